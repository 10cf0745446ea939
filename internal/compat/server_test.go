package compat

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// server is a running "tidemark serve" on loopback. It has TLS, since some metrics need that.
type server struct {
	URL, Kafka string // from its first line

	program string
	ca      string // the file
	tls     *tls.Config
}

func startServer(t *testing.T, service tree, flags ...string) *server {
	dir := t.TempDir()
	s := &server{program: service.program(t, "tidemark"), ca: filepath.Join(dir, "ca.pem"), tls: &tls.Config{RootCAs: x509.NewCertPool()}}
	run(t, dir, s.program, "certs", "dev", ".")
	require.True(t, s.tls.RootCAs.AppendCertsFromPEM([]byte(read(t, s.ca))))

	cmd := exec.Command(s.program, append([]string{
		"serve", "--json", "--log-level", "error", "--listen", "127.0.0.1:0", "--kafka-listen", "127.0.0.1:0", "--reserve", "0",
		"--tls-cert", "server.pem", "--tls-key", "server-key.pem",
	}, flags...)...)
	cmd.Dir, cmd.Stderr = dir, t.Output()
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		if cmd.Process.Signal(os.Interrupt) != nil {
			cmd.Process.Kill()
		}
		cmd.Wait()
	})
	require.NoError(t, json.NewDecoder(stdout).Decode(s), "the first line of the server of %s", service.name)
	require.NotEmpty(t, s.URL, "the first line of the server of %s", service.name)
	return s
}

// client adds the flags that point a command at the server.
func (s *server) client(args ...string) []string {
	return append(args, "--server", s.URL, "--ca", s.ca)
}

// get returns the body of the answer.
func (s *server) get(t *testing.T, path string) string {
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, strings.TrimSuffix(s.URL, "/")+path, nil)
	require.NoError(t, err)
	response, err := (&http.Transport{TLSClientConfig: s.tls, DisableKeepAlives: true}).RoundTrip(request)
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return string(body)
}
