package killtest

import (
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// This file chooses the input of the command crash. Disks differ by a factor of 1,000 in the time
// of an fsync, so no fixed input is both quick on a slow disk and worth watching on a fast one.

// Limits of the default input.
const (
	diskTime = 1500 * time.Millisecond // that its puts wait for the disk
	maxLines = 150_000                 // on a fast disk, the processor sets the pace
)

// findInput lists the files of the input, and checks that they have enough lines.
func (t *crashTest) findInput() (err error) {
	t.all = t.all || len(t.roots) > 0
	if len(t.roots) == 0 {
		out, err := exec.Command("go", "env", "GOROOT").Output()
		if err != nil {
			return fmt.Errorf("crash: looking for input with go env GOROOT: %w; name files or directories instead", err)
		}
		t.roots = []string{filepath.Join(strings.TrimSpace(string(out)), "src")}
	}
	t.in, err = findInput(t.roots)
	if err != nil {
		return err
	}
	n, err := t.in.readUpTo(t.minLines())
	if err != nil || n == t.minLines() {
		return err
	}
	return fmt.Errorf("crash: %d lines of input are too few for %d rounds of %d writers", n, t.Rounds+1, t.Writers)
}

// minLines gives each writer four puts in each round.
func (t *crashTest) minLines() int { return 4 * t.Writers * (t.Rounds + 1) }

// fitInput measures the disk, and reads as much of the input as the run will load.
func (t *crashTest) fitInput() (err error) {
	t.fsync, err = timeFsync(t.Dir)
	if err != nil {
		return err
	}
	lines := math.MaxInt
	if !t.all {
		lines = max(t.minLines(), linesFor(t.Writers, t.fsync))
	}
	t.lines, err = t.in.readUpTo(lines)
	t.quota = t.lines / (t.Rounds + 1)
	return err
}

// linesFor returns the size of the default input. An fsync makes one put of each writer durable.
func linesFor(writers int, fsync time.Duration) int {
	return int(min(maxLines, int64(writers)*int64(diskTime/max(fsync, time.Microsecond))))
}

// timeFsync returns the median time of a small write and its fsync in dir, which it creates.
func timeFsync(dir string) (time.Duration, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return 0, err
	}
	f, err := os.CreateTemp(dir, "fsync-")
	if err != nil {
		return 0, err
	}
	times := make([]time.Duration, 7)
	for i := 0; i < len(times) && err == nil; i++ {
		start := time.Now()
		_, err = f.WriteAt(make([]byte, 4096), 0)
		err = errors.Join(err, f.Sync())
		times[i] = time.Since(start)
	}
	slices.Sort(times)
	return times[len(times)/2], errors.Join(err, f.Close(), os.Remove(f.Name()))
}
