//go:build unix

package daemon

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func shell(script string) *exec.Cmd { return exec.Command("sh", "-c", script) }

func TestAddressesComeFromTheSummaryOfThisRun(t *testing.T) {
	output := filepath.Join(t.TempDir(), "output")
	for _, listen := range []string{"a:1", "a:2"} {
		p, err := Start(shell(`echo starting >&2; echo '{"url":"u","listen":"`+listen+`","kafka":"k:3"}'`), output)
		require.NoError(t, err)
		addresses, err := p.AwaitAddresses()
		require.NoError(t, err)
		require.Equal(t, Addresses{listen, "k:3"}, addresses)
		require.True(t, p.Wait().Success())
	}
}

func TestAWaitEndsWithTheProcess(t *testing.T) {
	p := StartFor(t, "sh", shell("echo no space >&2; exit 3"))
	_, err := p.AwaitAddresses()
	require.ErrorContains(t, p.Explain(err), "the process has ended: exit status 3\nno space")
}

func TestStopWantsAnOrderlyEndAfterItsSignal(t *testing.T) {
	p := StartFor(t, "sleep", exec.Command("sleep", "600"))
	require.EqualError(t, p.Stop(syscall.SIGTERM), "signal: terminated")

	p = StartFor(t, "sh", shell("exit 0"))
	p.Wait()
	require.ErrorIs(t, p.Stop(syscall.SIGTERM), os.ErrProcessDone)
}

func TestAMissingProgramIsAnError(t *testing.T) {
	dir := t.TempDir()
	_, err := Start(exec.Command(filepath.Join(dir, "missing")), filepath.Join(dir, "output"))
	require.ErrorIs(t, err, os.ErrNotExist)
}
