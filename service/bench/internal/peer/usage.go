package peer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// DiskBytes returns the space of all files and directories in p.Data. Each counts with its length
// or its allocated blocks, whichever is more.
func (p *Process) DiskBytes() (total int64, err error) {
	err = filepath.WalkDir(p.Data, func(_ string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if err == nil {
			total += max(info.Size(), allocated(info))
		} else if errors.Is(err, fs.ErrNotExist) { // A running server removes files.
			return nil
		}
		return err
	})
	return total, err
}

// Descriptors returns the files and sockets that the server has open, one name for each descriptor.
func (p *Process) Descriptors() (names []string, err error) {
	dir := fmt.Sprintf("/proc/%d/fd", p.PID())
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if name, err := os.Readlink(filepath.Join(dir, entry.Name())); err == nil { // or it is closed by now
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, err
}

// Memory returns the bytes of the server that are in memory now.
func (p *Process) Memory() (int64, error) {
	kib, err := p.counter("status", "VmRSS")
	return kib << 10, err
}

// CompilerTime returns the CPU time of the compiler threads that the JVMs have now.
func (g Group) CompilerTime() (sum time.Duration) {
	for _, used := range g.compilers() {
		sum += used
	}
	return sum
}

// FavourCompilers lets the JVMs warm up sooner, if the user may raise priorities. Otherwise a compiler gets no more time
// than each of the many threads that serve the load.
func (g Group) FavourCompilers() {
	for thread := range g.compilers() {
		favour(thread)
	}
}

// compilers returns the CPU time of each compiler thread, by its id.
func (g Group) compilers() map[int]time.Duration {
	const tick = 10 * time.Millisecond
	used := map[int]time.Duration{}
	for _, p := range g {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", p.PID()))
		for _, name := range threads {
			stat, _ := os.ReadFile(name) // The thread may have ended.
			if head, rest, compiles := strings.Cut(string(stat), " CompilerThre) "); compiles {
				id, _ := strconv.Atoi(strings.Fields(head)[0])
				fields := strings.Fields(rest)
				user, _ := strconv.Atoi(fields[11])
				system, _ := strconv.Atoi(fields[12])
				used[id] = time.Duration(user+system) * tick
			}
		}
	}
	return used
}

// counter returns the number after a name in a file of the server in /proc.
func (p *Process) counter(file, name string) (n int64, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", p.PID(), file))
	if err == nil {
		_, rest, _ := strings.Cut(string(text), "\n"+name+":")
		_, err = fmt.Sscan(rest, &n)
	}
	return n, p.Explain(err)
}

// MachineTime counts the time of all processors of the machine.
type MachineTime struct{ idle, all int64 }

// ReadMachineTime returns the time since the boot. A processor that waits for the disk is idle.
func ReadMachineTime() (MachineTime, error) {
	var user, nice, system, idle, waiting, irq, softIRQ, stolen int64
	text, err := os.ReadFile("/proc/stat")
	if err == nil {
		_, err = fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &waiting, &irq, &softIRQ, &stolen)
	}
	return MachineTime{idle + waiting, user + nice + system + idle + waiting + irq + softIRQ + stolen}, err
}

// BusySince returns the share of the time in which the processors were not idle.
func (t MachineTime) BusySince(before MachineTime) float64 {
	return 1 - float64(t.idle-before.idle)/float64(max(1, t.all-before.all))
}
