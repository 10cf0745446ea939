// Command soak uses two logs on a real file system for hours, and verifies that no record is lost
// and that no resource leaks:
//
//	go run ./fuzz/soak -for 2h -dir DIR
//
// Two processes use one log each. One process is killed at random moments and started again. The
// other runs all the time, and sometimes closes and opens its log. Both append, follow, read single
// records, and truncate at both ends. Sometimes the disk seems to be full: calls that need space
// fail within the process. So the command needs neither root nor its own disk.
//
// The processes report each call. After each kill, and at the end, the judge of package kill compares
// the log with these reports. The command also measures the memory, descriptors, goroutines and disk
// space of the process that is not killed. They must not grow: see slopes.go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"time"
)

const usage = `usage: soak [-for DURATION] [-dir DIR] [-writers N] [-rate N]

Uses two logs in two processes, and kills one of the processes again and again.
Sometimes the disk seems to be full. The exit code is 1 if an acknowledged record
is lost, if a dropped one comes back, or if memory, descriptors, goroutines or disk
space grow. Ctrl-C ends the run early, with all checks.

`

// settings are the command line.
type settings struct {
	last    time.Duration
	dir     string
	writers int
	rate    int // appends a second, of each of the two processes

	// For child processes.
	child  string // "killed" or "lasting"; "": this is the parent
	round  int
	policy int // a wal.SyncPolicy
}

var errUsage = errors.New("usage")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// run runs the command line and returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	s, err := parse(args, stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		return 2
	case s.child != "":
		signal.Ignore(os.Interrupt) // the parent ends its children
		err = child(s, stdin, stdout)
	default:
		err = inDir(&s, func() error { return soak(ctx, s, stdout, stderr) })
	}
	if err != nil {
		fmt.Fprintln(stderr, "soak:", err)
		return 1
	}
	return 0
}

func parse(args []string, stderr io.Writer) (s settings, err error) {
	flags := flag.NewFlagSet("soak", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() {
		fmt.Fprint(stderr, usage)
		flags.PrintDefaults()
	}
	flags.DurationVar(&s.last, "for", time.Minute, "how long to run")
	flags.StringVar(&s.dir, "dir", "", "an empty or new `directory` for the logs, which are kept; the default is a temporary one")
	flags.IntVar(&s.writers, "writers", 8, "goroutines that append, in each process")
	flags.IntVar(&s.rate, "rate", 4000, "most appends a second, in each process")
	flags.StringVar(&s.child, "child", "", "internal: for child processes")
	flags.IntVar(&s.round, "round", 0, "internal: for child processes")
	flags.IntVar(&s.policy, "policy", 0, "internal: for child processes")
	if err := flags.Parse(args); err != nil {
		return s, err
	}
	if flags.NArg() > 0 || s.last <= 0 || s.writers < 1 || s.rate < 1 {
		flags.Usage()
		return s, errUsage
	}
	return s, nil
}

// inDir makes sure that s.dir exists and is empty, and calls f. Without s.dir it makes a temporary
// directory, and removes that if f succeeds.
func inDir(s *settings, f func() error) error {
	if s.dir != "" {
		list, err := os.ReadDir(s.dir)
		switch {
		case err == nil && len(list) > 0:
			return fmt.Errorf("%s is not empty: it has %s", s.dir, list[0].Name())
		case errors.Is(err, os.ErrNotExist):
			err = os.MkdirAll(s.dir, 0o755)
		}
		if err != nil {
			return err
		}
		return f()
	}
	dir, err := os.MkdirTemp("", "soak-")
	if err != nil {
		return err
	}
	s.dir = dir
	if err := f(); err != nil {
		return fmt.Errorf("%w\nthe logs are kept in %s", err, dir)
	}
	return os.RemoveAll(dir)
}

// logDir returns the directory of a child's log.
func (s settings) logDir(child string) string { return filepath.Join(s.dir, child) }
