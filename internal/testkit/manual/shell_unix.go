//go:build unix

package manual

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Shell is a bash in an empty directory. The end of the test kills it, with all that it has started.
type Shell struct {
	// Rewrite changes a command's output before the comparison with the page.
	Rewrite func(output string) string
	// Patience limits the wait for a command that repeats or runs in the background.
	Patience time.Duration

	t       testing.TB
	input   io.Writer
	codes   *bufio.Scanner // a line with the exit code of each command
	outputs string         // a directory with a file for each command
	count   int
}

// Start starts a shell that finds the programs in the directory bin. It adds env to the environment.
func Start(t testing.TB, bin string, env ...string) *Shell {
	t.Helper()
	outputs := t.TempDir()
	codes, codesWriter, err := os.Pipe()
	check(t, err)
	defer codesWriter.Close()

	bash := exec.Command("bash")
	bash.Dir = t.TempDir()
	bash.Env = append(bash.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "CHECKOUT="+checkout(t), "OUTPUTS="+outputs)
	bash.Env = append(bash.Env, env...)
	bash.ExtraFiles = []*os.File{codesWriter}
	bash.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, err := bash.StdinPipe()
	check(t, err)
	check(t, bash.Start())
	t.Cleanup(func() {
		syscall.Kill(-bash.Process.Pid, syscall.SIGKILL)
		bash.Wait()
		// All descendants have inherited the pipe. At its end, none of them can write to the directory.
		io.Copy(io.Discard, codes)
		codes.Close()
	})
	return &Shell{
		Rewrite:  func(output string) string { return output },
		Patience: time.Minute,
		t:        t,
		input:    input,
		codes:    bufio.NewScanner(codes),
		outputs:  outputs,
	}
}

// Follow runs a step, and ends the test if the result differs from the page. With the page of a release, it
// reports the step as [Broken] instead, and the test goes on.
func (s *Shell) Follow(step Step) {
	s.t.Helper()
	if os.Getenv(ReleaseVariable) == "" {
		check(s.t, s.Run(step))
	} else if err := s.Run(step.promised()); err != nil {
		s.t.Errorf("%s%s\n%v", Broken, s.Rewrite(step.firstLine()), err)
	}
}

// Run runs a step. It returns an error if the result differs from the page.
func (s *Shell) Run(step Step) error {
	s.t.Helper()
	deadline := time.Now().Add(s.Patience)
	waits := step.InBackground() || step.Repeats()
	code := s.execute(step.Command)
	for {
		err := step.Compare(code, s.Rewrite(s.lastOutput()))
		if err == nil || !waits || time.Now().After(deadline) {
			return err
		}
		time.Sleep(50 * time.Millisecond)
		if step.Repeats() {
			code = s.execute(step.Command)
		}
	}
}

// execute runs a command, and returns its exit code. With eval, an open quote is an error, and does
// not make bash wait for more lines.
func (s *Shell) execute(command string) (code string) {
	s.t.Helper()
	s.count++
	quoted := "'" + strings.ReplaceAll(command, "'", `'\''`) + "'"
	_, err := fmt.Fprintf(s.input, "eval %s </dev/null >\"$OUTPUTS/%d\" 2>&1; echo $? >&3\n", quoted, s.count)
	check(s.t, err)
	if !s.codes.Scan() {
		s.t.Fatalf("$ %s%s\nbash has ended", command, s.lastOutput())
	}
	return s.codes.Text()
}

func (s *Shell) lastOutput() string {
	output, err := os.ReadFile(filepath.Join(s.outputs, fmt.Sprint(s.count)))
	check(s.t, err)
	return killedJob.ReplaceAllString(string(output), "")
}

// killedJob matches the notice that bash prints at some moment after a signal has ended a job.
var killedJob = regexp.MustCompile(`(?m)^bash: line \d+: +\d+ (Killed|Terminated).*\n`)

// Build builds the command in a directory, and returns a new directory with the program.
func Build(t testing.TB, dir string) (bin string) {
	t.Helper()
	bin = t.TempDir()
	// Symbols and DWARF would double the time to link.
	output, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s", "-o", bin, dir).CombinedOutput()
	if err != nil {
		t.Fatalf("go build %s: %v\n%s", dir, err, output)
	}
	return bin
}

// EachTranscript calls run in a subtest for each page of the directories that has a transcript.
func EachTranscript(t *testing.T, dirs []string, run func(*testing.T, []Step)) {
	found := false
	for _, name := range Pages(t, dirs) {
		steps, err := Transcript(Page(t, name))
		if err == nil && len(steps) == 0 {
			continue
		}
		found = true
		t.Run(strings.TrimSuffix(name, ".md"), func(t *testing.T) {
			t.Parallel()
			check(t, err)
			run(t, steps)
		})
	}
	if !found {
		t.Fatalf("no page in %q has a transcript", dirs)
	}
}
