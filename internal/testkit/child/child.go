// Package child runs the test binary as a child process, for tests that kill an engine while it
// writes. The child prints a line for each write that the engine has acknowledged. After the kill,
// the test looks for these writes.
package child

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
)

// variable is set in the environment of a child.
const variable = "TIDEMARK_TEST_CHILD"

// ownExit is the exit code of a child that was not killed. A panic has the same one.
const ownExit = 2

// Main is the body of TestMain. In a child it calls run with the arguments of [Start]. Otherwise it
// runs the tests. A child ends when the test's process ends.
func Main(m *testing.M, run func(args []string) error) {
	if os.Getenv(variable) == "" {
		os.Exit(m.Run())
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(ownExit)
	}()
	fmt.Fprintln(os.Stderr, "the child has returned:", run(os.Args[1:]))
	os.Exit(ownExit)
}

// Process is a child.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{}
}

// Start starts a child, and kills it at the end of the test. If the child ends by itself, the test
// fails with the child's standard error.
//
// One goroutine calls line for each complete line that the child prints, without the newline.
func Start(t testing.TB, line func(string), args ...string) *Process {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatalf("start the child %q: %v", args, err)
		}
	}
	self, err := os.Executable()
	must(err)
	var stderr bytes.Buffer
	p := &Process{cmd: exec.Command(self, args...), done: make(chan struct{})}
	p.cmd.Env = append(os.Environ(), variable+"=1", "GORACE=halt_on_error=1")
	p.cmd.Stderr = &stderr
	_, err = p.cmd.StdinPipe()
	must(err)
	stdout, err := p.cmd.StdoutPipe()
	must(err)
	must(p.cmd.Start())
	t.Cleanup(p.Kill)

	go func() {
		defer close(p.done)
		for r := bufio.NewReader(stdout); ; {
			text, err := r.ReadString('\n')
			if err != nil {
				break
			}
			line(strings.TrimSuffix(text, "\n"))
		}
		if err := p.cmd.Wait(); p.cmd.ProcessState.ExitCode() != killedExit() {
			t.Errorf("the child %q has ended by itself: %v\n%s", args, err, &stderr)
		}
	}()
	return p
}

// killedExit returns the exit code of a process that was killed.
func killedExit() int {
	if runtime.GOOS == "windows" {
		return 1
	}
	return -1
}

// Kill sends SIGKILL, and waits for [Process.Done]. Further calls do nothing.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // fails only if the child has ended
	<-p.done
}

// Done is closed once the child has ended and the last call of line has returned.
func (p *Process) Done() <-chan struct{} { return p.done }
