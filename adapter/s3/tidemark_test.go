//go:build unix

package s3store_test

import (
	"crypto/rand"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheServerIsBackedUpAndRestored(t *testing.T) {
	needSeaweed(t)
	t.Parallel()
	program, dir := filepath.Join(scratch, "tidemark"), t.TempDir()
	out, err := exec.Command("go", "build", "-C", "../../service", "-buildvcs=false", "-ldflags=-s", "-o", program, "./cmd/tidemark").CombinedOutput()
	require.NoError(t, err, "%s", out)
	command := func(user, line string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), program, strings.Fields(line)...)
		cmd.Dir, cmd.Env = dir, []string{"AWS_ACCESS_KEY_ID=" + user, "AWS_SECRET_ACCESS_KEY=" + secret}
		return cmd
	}
	says := func(want, user, line string) {
		t.Helper()
		out, _ := command(user, line).CombinedOutput()
		require.Contains(t, string(out), want, line)
	}
	says("Added key", "", "keys add keys")
	server := command("", "serve --json --keys keys --listen 127.0.0.1:0")
	banner := must(server.StdoutPipe())
	require.NoError(t, server.Start())
	t.Cleanup(func() { server.Wait() })
	var summary struct{ URL string }
	require.NoError(t, json.NewDecoder(banner).Decode(&summary))

	url, to := at(seaweed(t), rand.Text()), " -s "+summary.URL
	says("offset 0", "", "append one"+to)
	says("AccessDenied", "reader", "backup "+url+to)
	says("Began series 1", "writer", "backup "+url+to)
	says("Began series 2", "writer", "backup --keep 1ms "+url+to)
	says("Began series 3", "writer", "backup --keep 1ms "+url+to)
	says("offset 1", "", "append two"+to)
	says("to series 3", "writer", "backup "+url+to)
	names, err := open(t, url).List(t.Context(), "", "")
	require.NoError(t, err)
	require.Equal(t, []string{"backup-000002-0000000001", "backup-000003-0000000001", "backup-000003-0000000002"}, names)

	says("Restored series 3", "reader", "restore "+url+" --data new --keys keys")
	says("one\ntwo\n", "", "dump new --values --keys keys")
}
