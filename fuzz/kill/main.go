package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"
)

const usage = `usage: kill [-for DURATION] [-dir DIR] WORKLOAD

  soak        kill a writing process again and again, and watch another for leaks
  histories   read a log from several processes, while its writer reuses LSNs

The exit code is 1 if the log breaks a promise. Ctrl-C ends the run early, with all checks.

`

// A workload uses logs in the empty directory dir until ctx ends. Its error is a broken promise.
type workload func(ctx context.Context, dir string, out io.Writer) error

var workloads = map[string]workload{"soak": soak, "histories": histories}

func main() {
	if code, isChild := runIfChild(); isChild {
		os.Exit(code)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run runs the command line and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("kill", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() {
		fmt.Fprint(stderr, usage)
		flags.PrintDefaults()
	}
	length := flags.Duration("for", time.Minute, "how long to run")
	parent := flags.String("dir", "", "make the logs in a new directory below this `directory`; the default is the one for temporary files")
	err := flags.Parse(args)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		return 2
	}
	work := workloads[flags.Arg(0)]
	if work == nil || flags.NArg() > 1 || *length <= 0 {
		flags.Usage()
		return 2
	}
	ctx, cancel := context.WithTimeout(ctx, *length)
	defer cancel()
	if err := work.runBelow(ctx, *parent, stdout); err != nil {
		fmt.Fprintln(stderr, "kill:", err)
		return 1
	}
	return 0
}

// runBelow runs the workload in a new directory, and removes that if the workload succeeds.
func (w workload) runBelow(ctx context.Context, parent string, out io.Writer) error {
	dir, err := os.MkdirTemp(parent, "tidemark-kill-")
	if err != nil {
		return err
	}
	if err := w(ctx, dir, out); err != nil {
		return fmt.Errorf("%w\nthe logs are kept in %s", err, dir)
	}
	return os.RemoveAll(dir)
}
