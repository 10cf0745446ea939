//go:build unix

package s3store_test

import (
	"crypto/rand"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/archive"
)

// build builds walctl and walctl-s3 into the directory scratch.
var build = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s", "-o", scratch,
		"github.com/tidemark/tidemark/cmd/walctl", "./cmd/walctl-s3").CombinedOutput()
})

// shell runs walctl in a directory.
type shell struct {
	t   *testing.T
	dir string
}

func newShell(t *testing.T) shell {
	out, err := build()
	require.NoError(t, err, "%s", out)
	return shell{t, t.TempDir()}
}

// command returns walctl in a process group of its own, as a terminal would start it.
func (s shell) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), filepath.Join(scratch, "walctl"), strings.Fields(line)...)
	cmd.Dir, cmd.SysProcAttr = s.dir, &syscall.SysProcAttr{Setpgid: true}
	cmd.Env = []string{"PATH=", "TMPDIR=" + s.dir, "AWS_ACCESS_KEY_ID=writer", "AWS_SECRET_ACCESS_KEY=" + secret}
	return cmd
}

func (s shell) expect(exit int, says, line string) {
	s.t.Helper()
	cmd := s.command(line)
	out, _ := cmd.CombinedOutput()
	require.Equal(s.t, exit, cmd.ProcessState.ExitCode(), "%s: %s", line, out)
	require.Contains(s.t, string(out), says, line)
}

// append appends n records to the log in the directory "log".
func (s shell) append(n int) {
	s.t.Helper()
	require.NoError(s.t, os.WriteFile(filepath.Join(s.dir, "lines"), []byte(strings.Repeat(rand.Text()+"\n", n)), 0o600))
	s.expect(0, "", "append log lines")
}

func TestWalctlArchivesAndRestores(t *testing.T) {
	needSeaweed(t)
	t.Parallel()
	sh, endpoint := newShell(t), seaweed(t)
	url := at(endpoint, rand.Text())
	sh.expect(1, "the store has no archive", "history "+url)
	sh.expect(1, "NoSuchBucket", "history s3://absent/log?endpoint="+endpoint)
	sh.expect(1, `unknown parameter "colour"`, "history "+url+"&colour=red")

	sh.append(3)
	sh.expect(0, "up to LSN 3", "archive log "+url)
	sh.append(2)
	sh.expect(0, "up to LSN 5", "archive -keep 1ns log "+url)
	sh.expect(0, "rehearsed", "restore -rehearse "+url)
	sh.expect(0, "restored", "restore "+url+" restored")
	sh.expect(0, "equal", "diff log restored")
}

func TestWalctlUploadsOnceMoreAfterASignalToItsGroup(t *testing.T) {
	needSeaweed(t)
	t.Parallel()
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			sh, url := newShell(t), at(seaweed(t), rand.Text())
			store := open(t, url)
			has := func(n int) bool {
				spans, _ := archive.History(t.Context(), store)
				return len(spans) == 1 && int(spans[0].To.Last) == n
			}
			sh.append(3)
			var out strings.Builder
			cmd := sh.command("archive -follow -every 1h log " + url)
			cmd.Stdout, cmd.Stderr = &out, &out
			require.NoError(t, cmd.Start())
			require.Eventually(t, func() bool { return has(3) }, time.Minute, 20*time.Millisecond)

			sh.append(2)
			require.NoError(t, syscall.Kill(-cmd.Process.Pid, signal))
			err := cmd.Wait()
			require.True(t, has(5), "%v: %s", err, &out)
		})
	}
}

func TestTheProgramDoesNotOutliveAKilledWalctl(t *testing.T) {
	t.Parallel()
	called, ended := make(chan struct{}), make(chan struct{})
	endpoint := script(t, func(_ http.ResponseWriter, r *http.Request) {
		close(called)
		select {
		case <-r.Context().Done():
			close(ended)
		case <-t.Context().Done():
		}
	})
	await := func(event chan struct{}, what string) {
		select {
		case <-event:
		case <-time.After(time.Minute):
			t.Fatal("walctl-s3 has not " + what)
		}
	}
	cmd := newShell(t).command("history " + at(endpoint, "log"))
	require.NoError(t, cmd.Start())
	await(called, "sent a request")
	require.NoError(t, cmd.Process.Kill())
	require.Error(t, cmd.Wait())
	await(ended, "closed its connection")
}
