//go:build linux

package oldage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// This file is the process of a program. It makes one run after the other, until one is killed.

// orderVariable has the order of such a process, in JSON.
const orderVariable = "OLDAGE_ORDER"

type order struct {
	Owner int // its index
	Dir   string
	Seed  uint64
	Runs  int
	From  int // the first run of this process
}

// A finding is a line of the process's output. A run that is killed in Open may lack it.
type finding struct {
	Run          int
	Files, Bytes int64 // before Open; the bytes are those of the blocks
	Reserve      int64 // bytes of the file RESERVE, which Bytes leaves out
	Calls, Read  int64 // of Open: its reads and writes, and the bytes that it has read
}

func TestMain(m *testing.M) {
	text := os.Getenv(orderVariable)
	if text == "" {
		os.Exit(m.Run())
	}
	var o order
	err := json.Unmarshal([]byte(text), &o)
	if err == nil {
		err = o.obey()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func (o order) obey() error {
	runs := plan(o.Seed, o.Runs)
	for n := o.From; n < len(runs); n++ {
		if err := o.run(n, runs[n]); err != nil {
			return fmt.Errorf("run %d: %w", n, err)
		}
	}
	return nil
}

func (o order) run(n int, r run) error {
	f := finding{Run: n}
	if err := filepath.WalkDir(o.Dir, f.count); err != nil {
		return err
	}
	calls, read := countIO()
	if r.ending == killedInOpen {
		time.AfterFunc(r.killAfter, die)
	}
	p, err := owners[o.Owner].open(o.Dir)
	if err != nil {
		return err
	}
	f.Calls, f.Read = countIO()
	f.Calls -= calls
	f.Read -= read
	if err := json.NewEncoder(os.Stdout).Encode(f); err != nil {
		return err
	}
	if err := work(p, r); err != nil {
		return err
	}
	if r.ending != closed {
		die()
	}
	return p.Close()
}

func work(p program, r run) error {
	if last, err := p.last(); err != nil || last != r.before.next-1 && r.liveRuns > 0 {
		return errors.Join(err, fmt.Errorf("the last record is %d, want %d", last, r.before.next-1))
	}
	for n := r.before.next; n < r.after.next; n++ {
		if err := p.add(n, r.record()); err != nil {
			return err
		}
	}
	switch dead := (span{r.before.first, r.after.first}); {
	case dead.first == dead.next:
		return nil
	case dead.next == r.after.next:
		return p.dropAll(dead)
	default:
		return p.drop(dead)
	}
}

func die() {
	_ = syscall.Kill(os.Getpid(), syscall.SIGKILL) // a process may kill itself
	select {}
}

// count is a fs.WalkDirFunc.
func (f *finding) count(_ string, entry fs.DirEntry, err error) error {
	if err != nil || entry.IsDir() {
		return err
	}
	info, err := entry.Info()
	if err != nil {
		return err
	}
	f.Files++
	size := info.Sys().(*syscall.Stat_t).Blocks * 512
	if entry.Name() == "RESERVE" {
		f.Reserve += size
	} else {
		f.Bytes += size
	}
	return nil
}

// countIO returns the reads and writes of this process so far, and the bytes that it has read.
func countIO() (calls, read int64) {
	var written, reads, writes int64
	text, err := os.ReadFile("/proc/self/io")
	if err == nil {
		_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d\nsyscr: %d\nsyscw: %d", &read, &written, &reads, &writes)
	}
	if err != nil {
		panic(err)
	}
	return reads + writes, read
}
