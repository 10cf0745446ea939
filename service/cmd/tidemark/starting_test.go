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
	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

func TestServeAnswersProbesAndSignalsWhileItsStartHangs(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, unix.Mkfifo(filepath.Join(dir, "server.json"), 0o600)) // a read waits for ever
	address := ports.Reserve(t)
	install(t)
	cmd := exec.Command("tidemark", "serve", "--data", dir, "--listen", address, "--kafka-listen", "off")
	process := daemon.StartFor(t, "tidemark", cmd)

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
	require.NoError(t, process.Stop(syscall.SIGTERM))
}
