// Package daemon builds servers, and runs each in a process of its own. Tests, the fault rig and the
// benchmarks use it, for tidemark and for other servers. The caller makes the command, so it can put
// the server into a namespace or a cgroup, or under strace.
package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"
)

// patience is the time after which a wait fails. Only a server that hangs takes so long.
const patience = 3 * time.Minute

// Process is one run of a server. It is safe for concurrent use. On Linux, the kernel kills the
// server when this program ends, unless the server has changed its user.
type Process struct {
	cmd     *exec.Cmd
	output  string // the name of a file
	earlier int    // bytes in that file from before this run

	done chan struct{}
	exit error // set before done is closed
}

// Start starts cmd, and does not wait for the server. It appends the standard error to the file
// output, and also the standard output unless cmd has one.
func Start(cmd *exec.Cmd, output string) (*Process, error) {
	file, err := os.OpenFile(output, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	cmd.Stderr = file
	if cmd.Stdout == nil {
		cmd.Stdout = file
	}
	p := &Process{cmd: cmd, output: output, earlier: int(info.Size()), done: make(chan struct{})}
	started := make(chan error)
	go p.run(started)
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// run keeps its thread until the server has ended. Otherwise another goroutine could end the thread,
// and the server with it.
func (p *Process) run(started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	tieToThread(p.cmd)
	err := p.cmd.Start()
	started <- err
	if err == nil {
		p.exit = p.cmd.Wait()
		close(p.done)
	}
}

// PID returns the id of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Done is closed once the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Wait waits for the end of the process, and says how it has ended.
func (p *Process) Wait() *os.ProcessState {
	<-p.done
	return p.cmd.ProcessState
}

// Signal sends a signal. It fails if the process has ended.
func (p *Process) Signal(signal os.Signal) error { return p.cmd.Process.Signal(signal) }

// Stop sends a signal, and waits for the end. It returns an error unless the process got the signal,
// and exits with 0. It kills a process that does not stop.
func (p *Process) Stop(signal os.Signal) error {
	unsent := p.Signal(signal)
	select {
	case <-p.done:
		return cmp.Or(p.exit, unsent)
	case <-time.After(patience):
		p.Kill()
		return errors.New("it does not stop")
	}
}

// Kill ends the process at once, and waits for that. It does nothing if the process has ended.
func (p *Process) Kill() {
	p.cmd.Process.Kill()
	<-p.done
}

// Output returns all that this run has written to the file of [Start].
func (p *Process) Output() string {
	text, _ := os.ReadFile(p.output) // the caller may have removed it
	return string(text[min(p.earlier, len(text)):])
}

// LastOutput returns the end of the output, at most size bytes.
func (p *Process) LastOutput(size int) string {
	text := p.Output()
	return text[max(0, len(text)-size):]
}

// Explain adds the name of the program and the end of its output to an error. It returns nil for nil.
func (p *Process) Explain(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w\n%s", filepath.Base(p.cmd.Path), err, p.LastOutput(4096))
}
