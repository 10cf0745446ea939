package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"time"
)

// A role is an environment variable that makes this program a child. Its value is the child's job, as JSON.
type role string

const (
	soakRole   role = "TIDEMARK_KILL_SOAK"
	readerRole role = "TIDEMARK_KILL_READER"
)

// hang is a time that only a process that hangs takes.
const hang = time.Minute

// child is another process of this program. It works until its standard input ends, so it never outlives
// its parent. It reports to its standard output. Any text on its standard error is a complaint.
type child struct {
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	stdout *os.File
	stderr strings.Builder
}

func startChild[Job any](r role, job Job) (*child, error) {
	text, err := json.Marshal(job)
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	c := &child{cmd: exec.Command(self)}
	c.cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s", r, text))
	c.cmd.Stderr = &c.stderr
	c.stdin, err = c.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := c.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	c.stdout = stdout.(*os.File)
	return c, c.cmd.Start()
}

// stop asks the child to end in order.
func (c *child) stop() { _ = c.stdin.Close() }

// kill ends the child at once, unless it has ended already.
func (c *child) kill() { _ = c.cmd.Process.Kill() }

// wait waits for the end of the child, and returns its complaint. A kill is no error. The caller first reads stdout to its end.
func (c *child) wait() error {
	err := c.cmd.Wait()
	if c.stderr.Len() > 0 {
		return fmt.Errorf("the process: %v", &c.stderr)
	}
	var exit *exec.ExitError
	if errors.As(err, &exit) && (!exit.Exited() || runtime.GOOS == "windows" && exit.ExitCode() == 1) {
		return nil
	}
	return err
}

// runIfChild does the job of this process, if it has one, and returns the exit code.
func runIfChild() (code int, isChild bool) {
	if os.Getenv(string(soakRole)) != "" {
		return play(soakRole, soakJob.run), true
	}
	if os.Getenv(string(readerRole)) != "" {
		return play(readerRole, readerJob.run), true
	}
	return 0, false
}

// play does the job of a child, and returns the exit code.
func play[Job any](r role, do func(job Job, t *trial, report io.Writer) error) int {
	signal.Ignore(os.Interrupt)                 // the parent ends its children
	slog.SetLogLoggerLevel(slog.LevelError + 1) // the workloads cause trouble on purpose
	t := newTrial(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		t.end()
	}()
	var job Job
	err := json.Unmarshal([]byte(os.Getenv(string(r))), &job)
	if err == nil {
		err = do(job, t, os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "violation:", err)
		return 2
	}
	return 0
}
