//go:build linux

// The command world tests the log in situations that happen on real Linux systems, such as a full
// disk or a restored backup:
//
//	go run ./fuzz/world -fs ext4,xfs -run 'disk is full' -v
//
// It needs root. It prints a Markdown table, with a row for each situation and a column for each
// file system. Each cell says how the log behaved. If the log broke a promise, or if a tool failed,
// the command explains that below the table and exits with 1.
//
// Each cell is a process of its own, in its own mount namespace and on a new file system. When the
// process ends, also by Ctrl-C, the kernel removes the mounts and loop devices. The process keeps
// all acknowledged records in memory, and compares them with the log after each Open.
//
// The situations are functions in space.go, mounts.go and directory.go. They call methods of scene:
// those in scene.go use the log, and those in disk.go the file system.
//
// # How the log behaves
//
// While the disk is full, a quota is reached or no inode is free, appends return ErrNoSpace and are
// not in the log. Later appends succeed without another Open. After a btrfs snapshot, TruncateFront
// on a full disk returns ErrNoSpace too, because it needs a new block.
//
// In these situations the log returns ErrFailed, and takes no more appends. The next Open finds all
// acknowledged records, unless the directory was removed.
//
//   - A thin disk has less space than it reports.
//   - A tmpfs or another log is mounted over the log.
//   - The file system is unmounted with -l, is shut down, or turns read-only after an error.
//   - The directory is moved or removed, and another log is made there.
//
// If a backup replaces the directory or its files, a reader ends with ErrRewound. If a backup is
// copied over newer files, Open returns ErrCorrupt. On a frozen file system the log waits. In the
// other situations it goes on working.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

// situation is a row of the table.
type situation struct {
	name string
	play func(*scene)
}

// situations are the rows of the table, in order.
var situations = slices.Concat(space, mounts, directories)

func main() {
	playIfAsked()
	names := flag.String("fs", strings.Join(fileSystems, ","), "the file systems to test")
	match := flag.String("run", "", "run only the situations whose names match this regular expression")
	verbose := flag.Bool("v", false, "print each command, and each error that the log returns")
	dir := flag.String("dir", "", "the directory for the images of the file systems, up to 512 MiB; the default is the one for temporary files")
	flag.Parse()
	rows, err := regexp.Compile(*match)
	columns := strings.Split(*names, ",")
	for _, name := range columns {
		if !slices.Contains(fileSystems, name) {
			err = errors.Join(err, fmt.Errorf("-fs: unknown file system %q, want some of %s", name, strings.Join(fileSystems, ",")))
		}
	}
	if abs, _ := filepath.Abs(*dir); *dir != "" && strings.HasPrefix(abs+"/", hidden+"/") {
		err = errors.Join(err, fmt.Errorf("-dir: %s cannot be used, since this command mounts file systems over %s", abs, hidden))
	}
	if os.Geteuid() != 0 {
		err = errors.Join(err, errors.New("run this command as root: it mounts file systems"))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if !table(ctx, columns, rows, *dir, *verbose) {
		os.Exit(1)
	}
}

// table prints the table, and then the broken promises. It returns true if there are none.
func table(ctx context.Context, columns []string, rows *regexp.Regexp, dir string, verbose bool) bool {
	fmt.Printf("| situation | %s |\n|---|%s\n", strings.Join(columns, " | "), strings.Repeat("---|", len(columns)))
	var broken []string
	for _, s := range situations {
		if !rows.MatchString(s.name) {
			continue
		}
		fmt.Printf("| %s |", s.name)
		for _, fs := range columns {
			began := time.Now()
			c := play(ctx, s.name, fs, dir)
			if ctx.Err() != nil {
				fmt.Println("\ninterrupted")
				return false
			}
			if verbose {
				fmt.Fprintf(os.Stderr, "\n%s, %s, %.1f s:\n%s", fs, s.name, time.Since(began).Seconds(), c.trace)
			}
			if word := map[result]string{isBroken: "broken", isUnset: "not tried"}[c.result]; word != "" {
				broken = append(broken, fmt.Sprintf("%s, %s: %s", fs, s.name, c.says))
				c.says = fmt.Sprintf("**%s (%d)**", word, len(broken))
			}
			fmt.Printf(" %s |", c.says)
		}
		fmt.Println()
	}
	for i, b := range broken {
		fmt.Printf("\n%d. %s\n", i+1, b)
	}
	return len(broken) == 0
}

// result is the result of a cell, and the exit code of its process.
type result int

const (
	isKept   result = 0 // the log kept its promises
	isBroken result = 1 // the log broke a promise, panicked or hung
	isNone   result = 3 // the situation cannot happen on this file system
	isUnset  result = 4 // a tool failed, so the log was not tested
)

// cell has the result and the output of a process.
type cell struct {
	result result
	says   string
	trace  string
}

// cellOf is an environment variable. It tells a process the file system, the situation, and the
// directory for images.
const cellOf = "TIDEMARK_WORLD_CELL"

// longest is how long a cell may take. Most take a few seconds.
const longest = 2 * time.Minute

// play runs the process of a cell.
func play(ctx context.Context, name, fs, dir string) cell {
	base, err := os.MkdirTemp(dir, "tidemark-world-")
	if err != nil {
		return cell{result: isBroken, says: err.Error()}
	}
	defer os.RemoveAll(base)
	ctx, cancel := context.WithTimeout(ctx, longest)
	defer cancel()
	runtime.LockOSThread() // Pdeathsig kills the process when this thread ends
	defer runtime.UnlockOSThread()

	self, err := os.Executable()
	cmd := exec.CommandContext(ctx, self)
	// Ctrl-C reaches only this process, which then kills the cell. The process that thaws a frozen
	// file system survives.
	attr := &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	if fs != here {
		// With CAP_SYS_RESOURCE a process may exceed its quota.
		cmd = exec.CommandContext(ctx, "setpriv", "--bounding-set=-sys_resource", self)
		attr.Unshareflags = syscall.CLONE_NEWNS
	}
	var says, trace bytes.Buffer
	cmd.Env = append(os.Environ(), cellOf+"="+strings.Join([]string{fs, name, base}, "\n"))
	cmd.SysProcAttr, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = attr, &says, &trace, 10*time.Second
	err = errors.Join(err, cmd.Run())
	c := cell{isKept, says.String(), trace.String()}
	if err == nil {
		return c
	}
	c.result = isBroken
	if code := result(cmd.ProcessState.ExitCode()); code == isNone || code == isUnset { // nil: -1
		c.result = code
	}
	switch {
	case ctx.Err() != nil:
		c.says = fmt.Sprintf("still running after %v; %s", longest, lastLines(c.trace, 3))
	case c.says == "":
		c.says = fmt.Sprintf("%v; %s", err, lastLines(c.trace, 30))
	}
	return c
}

// lastLines returns the last n lines of text as one line.
func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "; ")
}

// playIfAsked does the work of a child process, and does not return from it. In the parent it does
// nothing.
func playIfAsked() {
	if dir := os.Getenv(writerOf); dir != "" {
		write(dir)
	}
	asked := strings.Split(os.Getenv(cellOf), "\n")
	if len(asked) != 3 {
		return
	}
	at := slices.IndexFunc(situations, func(s situation) bool { return s.name == asked[1] })
	s := newScene(asked[0], asked[2])
	situations[at].play(s)
	s.end(isKept, s.told())
}

// newScene returns the scene of a cell, with a new file system.
func newScene(fs, base string) *scene {
	s := &scene{fs: fs, base: base, disk: filepath.Join(base, "disk"), acked: map[lsn]string{}, unknown: map[string]bool{}}
	if fs != here {
		s.makeDisk()
	}
	s.dir = filepath.Join(s.disk, "log")
	return s
}
