package main

import (
	"bufio"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

// exits has a command line for each exit code, and the log in the directory "log" for it. The
// directory "origin" has a sound log.
var exits = map[int]struct {
	line string
	log  string // its name in verdicts
}{
	exitSound:       {"verify log", "closed in order"},
	exitError:       {"verify log", "empty directory"},
	exitCorrupt:     {"verify log", "record in a sealed segment"},
	exitTorn:        {"verify log", "a header that never arrived"},
	exitAmbiguous:   {"verify log", "one bit of the last group, unclaimed"},
	exitDegraded:    {"verify log", "one slot of FRONT"},
	exitDiffers:     {"diff log origin", "process died"},
	exitInterrupted: {"dump -follow -from 1 log", "closed in order"},
}

func TestTheProcessHasEachExitCode(t *testing.T) {
	for _, e := range exitCodes {
		c, ok := exits[e.code]
		require.True(t, ok, "exit code %d has no test", e.code)
		here := t.TempDir()
		for _, v := range verdicts {
			if v.name == c.log {
				copyDir(t, v.make(t), dir, vfs.OS(), filepath.Join(here, "log"))
			}
		}
		copyDir(t, threeSegments(t), dir, vfs.OS(), filepath.Join(here, "origin"))
		run := process(strings.Fields(c.line)...)
		run.Dir = here
		if e.code == exitInterrupted {
			interrupt(t, run)
		} else if err := run.Run(); err != nil {
			require.IsType(t, new(exec.ExitError), err)
		}
		require.Equal(t, e.code, run.ProcessState.ExitCode(), c.line)
	}
}

// interrupt runs a command, and presses Ctrl-C when it has printed a line.
func interrupt(t *testing.T, run *exec.Cmd) {
	if runtime.GOOS == "windows" {
		t.Skip("a program cannot press Ctrl-C for another one")
	}
	out, err := run.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, run.Start())
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	require.NoError(t, run.Process.Signal(os.Interrupt))
	var exit *exec.ExitError
	require.True(t, errors.As(run.Wait(), &exit))
	require.False(t, exit.Sys().(syscall.WaitStatus).Signaled(), "the signal has ended it")
}

// TestEveryExitCodeIsInTheTable reads the constants of the source, and the documents.
func TestEveryExitCodeIsInTheTable(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "main.go", nil, parser.SkipObjectResolution)
	require.NoError(t, err)
	constants := 0
	ast.Inspect(file, func(n ast.Node) bool {
		if v, ok := n.(*ast.ValueSpec); ok && strings.HasPrefix(v.Names[0].Name, "exit") && v.Names[0].Name != "exitCodes" {
			constants++
		}
		return true
	})
	require.Len(t, exitCodes, constants)
	for _, e := range exitCodes {
		if e.code < exitDiffers { // the verdicts of verify
			require.Contains(t, document(t, "docs/library/operating.md"), fmt.Sprintf(" | %d | ", e.code))
		}
	}
}
