//go:build unix

package service

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/manual"
	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/service/internal/ports"
)

func TestTranscripts(t *testing.T) {
	need.Programs(t, "bash", "curl", "kcat", "jq", "openssl")
	// The cache of "go test" knows only the files that this process has looked at.
	require.NoError(t, filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		os.Stat(path)
		return err
	}))
	bin := manual.Build(t, "./cmd/tidemark")
	manual.EachTranscript(t, manual.ServerDirs, func(t *testing.T, steps []manual.Step) {
		if strings.Contains(t.Name(), "/cluster/") {
			need.Night(t, "a member that stalls for a second loses its leadership, and a command of the page then fails")
		}
		addresses := portMap{t, map[string]string{}}
		shell := manual.Start(t, bin, "GOBIN="+t.TempDir(),
			addresses.toReserved("TIDEMARK_LISTEN=127.0.0.1:8080"),
			addresses.toReserved("TIDEMARK_SERVER=127.0.0.1:8080"),
			addresses.toReserved("TIDEMARK_KAFKA_LISTEN=127.0.0.1:9092"))
		shell.Rewrite = func(output string) string { return masked(addresses.toShown(output)) }
		for _, step := range steps {
			require.NotRegexp(t, computedPort, step.Command, "the test can replace only a port that is written out")
			step.Command = addresses.toReserved(fromCheckout(step.Command))
			step.Output = masked(step.Output)
			shell.Follow(step)
		}
	})
}

var published = regexp.MustCompile(`go (install|run) github\.com/tidemark/tidemark/service/(\S+)@latest`)

// fromCheckout lets a go command build the checkout instead of the published module.
func fromCheckout(command string) string {
	return published.ReplaceAllString(command, `go $1 -C "$$CHECKOUT/service" -buildvcs=false -ldflags=-s ./$2`)
}

// varying matches times and the ids of logs.
var varying = regexp.MustCompile(`\b[a-z2-7]{8}-\d+"|\.0{16}\d+|\b\d{13}\b|\d{4}-\d\d-\d\dT[\d:.]+Z`)

// masked removes the text that differs between runs. At its default address, the server also prints
// its sample commands without --server.
func masked(output string) string {
	output = strings.ReplaceAll(output, " --server http://127.0.0.1:8080", "")
	return varying.ReplaceAllString(output, "*")
}

var (
	loopback     = regexp.MustCompile(`(127\.0\.0\.1|localhost):[1-9]\d*`)
	computedPort = regexp.MustCompile(`(127\.0\.0\.1|localhost):\d*[${]`)
)

// portMap gives each port of a page a reserved port, so that the page meets no other server.
type portMap struct {
	t        *testing.T
	reserved map[string]string // by the port on the page
}

func (m portMap) toReserved(command string) string {
	command = strings.ReplaceAll(command, "tidemark dev ", "tidemark dev --free-ports ")
	return loopback.ReplaceAllStringFunc(command, func(address string) string {
		host, port, _ := strings.Cut(address, ":")
		if m.reserved[port] == "" {
			_, m.reserved[port], _ = strings.Cut(ports.Reserve(m.t), ":")
		}
		return host + ":" + m.reserved[port]
	})
}

func (m portMap) toShown(output string) string {
	return loopback.ReplaceAllStringFunc(output, func(address string) string {
		host, port, _ := strings.Cut(address, ":")
		for shown, reserved := range m.reserved {
			if port == reserved {
				return host + ":" + shown
			}
		}
		return address
	})
}
