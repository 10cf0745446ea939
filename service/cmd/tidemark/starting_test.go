//go:build unix

package main

import (
	"net/http"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/tidemark/tidemark/service/internal/ports"
)

func TestServeAnswersProbesAndSignalsWhileItsStartHangs(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, unix.Mkfifo(filepath.Join(dir, "server.json"), 0o600)) // a read waits for ever
	address := ports.Reserve(t)
	install(t)
	process := exec.CommandContext(t.Context(), "tidemark", "serve", "--data", dir, "--listen", address, "--kafka-listen", "off")
	require.NoError(t, process.Start())

	probe := func(path string) int {
		response, err := (&http.Client{Timeout: time.Minute}).Get("http://" + address + path)
		if err != nil {
			return 0
		}
		response.Body.Close()
		return response.StatusCode
	}
	require.Eventually(t, func() bool { return probe("/livez") == http.StatusOK }, time.Minute, 5*time.Millisecond)
	require.Equal(t, http.StatusServiceUnavailable, probe("/readyz"))
	require.NoError(t, process.Process.Signal(syscall.SIGTERM))
	require.NoError(t, process.Wait())
}
