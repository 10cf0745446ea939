//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
)

// inject makes strace tamper with the syncs of running servers, such as "error=EIO". The function
// undo ends that, and returns the number of calls that were hit. It ends the row if a server had
// none.
func (r *rig) inject(tamper string, members ...*member) (undo func() int) {
	var tracers []*exec.Cmd
	trace := func(m *member) []byte {
		text, _ := os.ReadFile(filepath.Join(r.dir, m.name+".strace"))
		return text
	}
	for _, m := range members {
		r.note("%s: inject %s", m.name, tamper)
		output, err := os.Create(filepath.Join(r.dir, m.name+".strace"))
		r.must(err)
		cmd := exec.Command("strace", "-f", "-p", fmt.Sprint(m.process.PID()),
			"-e", "signal=none", "-e", "trace=fdatasync,fsync", "-e", "inject=fdatasync,fsync:"+tamper)
		cmd.Stderr = output
		r.must(errors.Join(cmd.Start(), output.Close()))
		tracers = append(tracers, cmd)
		r.await("strace to attach", func() bool { return bytes.Contains(trace(m), []byte("attached")) })
	}
	return func() (hits int) {
		for i, m := range members {
			tracers[i].Process.Signal(os.Interrupt) // It may have ended with the server.
			tracers[i].Wait()
			n := bytes.Count(trace(m), []byte("(INJECTED)")) + bytes.Count(trace(m), []byte("(DELAYED)"))
			if hits += n; n == 0 {
				r.fatal("strace has hit no sync of %s with %s", m.name, tamper)
			}
			r.note("%s: strace has hit %d syncs", m.name, n)
		}
		return hits
	}
}

func delay(d time.Duration) string { return fmt.Sprint("delay_enter=", d.Microseconds()) }

// prepareDisks is like prepare, but gives each member an ext4 of its own on a loop device.
func (r *rig) prepareDisks(n int) {
	r.prepare(n)
	for _, m := range r.members {
		m.data = filepath.Join(m.disk(), "data")
		r.must(os.MkdirAll(m.disk(), 0o755))
		_, err := execute(patience, "mkfs.ext4", "-q", "-m0", "-b4096", "-Enodiscard,lazy_itable_init=0", r.image(m), "256M")
		r.must(err)
		r.mount(m)
	}
}

func (m *member) disk() string        { return "/run/disks/" + m.name }
func (r *rig) image(m *member) string { return filepath.Join(r.dir, m.name+".ext4") }

func (r *rig) mount(m *member) {
	_, err := execute(patience, "mount", "-o", "loop", r.image(m), m.disk())
	r.must(err)
}

// cutPower kills servers, and makes their file systems forget all that is only in the page cache.
// It returns the number of records that the files had before, and have no more.
func (r *rig) cutPower(members ...*member) (forgotten uint64) {
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	r.kill(members...)
	for _, m := range members {
		before := r.dump(m, logName, nil).Next
		root, err := os.Open(m.disk())
		r.must(err)
		r.must(errors.Join(unix.IoctlSetPointerInt(int(root.Fd()), shutdown, noLogFlush), root.Close()))
		r.system("umount %s", m.disk())
		r.mount(m)
		after := r.dump(m, logName, nil).Next
		r.note("%s: power cut, from %d records to %d", m.name, before, after)
		forgotten += before - min(before, after)
	}
	return forgotten
}

// fill takes all free space on the disk of a member.
func (r *rig) fill(m *member) (undo func()) {
	r.note("%s: fill the disk", m.name)
	file, err := os.CreateTemp(m.disk(), "filler")
	r.must(err)
	defer file.Close()
	if err := syscall.Fallocate(int(file.Fd()), 0, 0, 1<<30); err != syscall.ENOSPC {
		r.fatal("fill the disk of %s: got %v, want ENOSPC", m.name, err)
	}
	return func() { r.must(os.Remove(file.Name())) }
}

// dump reads the first partition of a log from the files of a member. The function visit may be nil.
func (r *rig) dump(m *member, log string, visit func(wal.LSN, entry.Entry)) engine.Report {
	return r.dumpPartition(m, log, 0, visit)
}

func (r *rig) dumpPartition(m *member, log string, partition uint32, visit func(wal.LSN, entry.Entry)) engine.Report {
	report, err := engine.Dump(context.Background(), engine.DumpOptions{Dir: m.data, Log: log, Partition: int(partition)}, func(_ uint64, lsn wal.LSN, e entry.Entry) error {
		if visit != nil {
			visit(lsn, e)
		}
		return nil
	})
	r.must(err)
	return report
}

// extent returns the first and the last LSN in a write-ahead log, or zeros if it cannot be read
// now.
func extent(dir string) (first, last wal.LSN) {
	outside := journal.NewOutside(nil)
	defer outside.Close()
	log, err := wal.Open(dir, &wal.Options{FS: outside.FS(), ReadOnly: true})
	if err != nil {
		return 0, 0
	}
	defer log.Close()
	return log.FirstLSN(), log.LastLSN()
}

// emptyJournal replays the journal of a stopped member. Otherwise its start would undo damage to the newest records.
func (r *rig) emptyJournal(m *member) {
	j, err := journal.Open(m.data, &journal.Options{MustExist: true})
	r.must(err)
	r.must(j.Close())
}

// segment is a file of a write-ahead log that has records.
type segment struct {
	path string
	data []byte // without the zeros at its end
}

func (r *rig) segments(m *member) []segment { return r.segmentsIn(r.dump(m, logName, nil).Dir) }

func (r *rig) segmentsIn(dir string) (segments []segment) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.seg"))
	r.must(err)
	for _, path := range paths {
		data, err := os.ReadFile(path)
		r.must(err)
		if data = bytes.TrimRight(data, "\x00"); bytes.Contains(data, []byte(padding)) {
			segments = append(segments, segment{path, data})
		}
	}
	return segments
}

// flip changes one bit of a record in the first half of a segment.
func (r *rig) flip(s segment) {
	at := r.random.IntN(len(s.data) / 2)
	at += max(bytes.Index(s.data[at:], []byte(padding)), 0)
	file, err := os.OpenFile(s.path, os.O_WRONLY, 0)
	r.must(err)
	_, err = file.WriteAt([]byte{s.data[at] ^ 1<<r.random.IntN(8)}, int64(at))
	r.must(errors.Join(err, file.Close()))
}

func (r *rig) truncate(s segment) { r.must(os.Truncate(s.path, int64(len(s.data)/2))) }
func (r *rig) delete(s segment)   { r.must(os.Remove(s.path)) }
