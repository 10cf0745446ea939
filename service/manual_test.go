//go:build unix

package service

import (
	"bufio"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/need"
	"github.com/tidemark/tidemark/service/internal/manual"
)

const defaultAddress, defaultKafka = "127.0.0.1:8080", "127.0.0.1:9092"

// step is a command of the transcript, and its output.
type step struct{ command, output string }

var published = regexp.MustCompile(`(go install|go run) github\.com/tidemark/tidemark/service/(\S+)@latest`)

// transcript returns the steps in the console blocks of the first page. Their go commands build the
// checkout instead of the published module.
func transcript(t *testing.T) (steps []step) {
	page := published.ReplaceAllString(manual.Page(t, "start.md"), "$1 -buildvcs=false ./$2")
	for _, block := range regexp.MustCompile("(?s)```console(\n.*?)```").FindAllStringSubmatch(page, -1) {
		for _, text := range strings.Split(block[1], "\n$ ")[1:] {
			command, output, _ := strings.Cut(text, "\n")
			steps = append(steps, step{command, output})
		}
	}
	return steps
}

// varying matches times and the ids of logs.
var varying = regexp.MustCompile(`"log_id":"[^"]+"|\.0{16}\d+|\b\d{13}\b|\d{4}-\d\d-\d\dT[\d:.]+Z`)

func masked(output string) string {
	return strings.TrimSpace(varying.ReplaceAllString(output, "*"))
}

func TestTheTranscriptOfTheManualIsTrue(t *testing.T) {
	need.Programs(t, "sh", "curl", "kcat")
	// The cache of "go test" knows only the files that this process has looked at.
	require.NoError(t, filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		os.Stat(path)
		return err
	}))
	steps := transcript(t)
	require.Greater(t, len(steps), 6)
	install(t, steps[0])
	address, kafka := startServer(t, steps[1])
	ports := strings.NewReplacer(defaultAddress, address, defaultKafka, kafka)
	for _, s := range steps[2:] {
		shell := exec.CommandContext(t.Context(), "sh", "-c", ports.Replace(s.command))
		shell.Env, shell.Stderr = append(os.Environ(), "TIDEMARK_SERVER="+address), t.Output()
		output, err := shell.Output()
		require.NoError(t, err, s.command)
		require.Equal(t, masked(s.output), masked(string(output)), s.command)
	}
}

// install runs the first step, and puts the installed command first in PATH.
func install(t *testing.T, s step) {
	bin := t.TempDir()
	t.Setenv("GOBIN", bin)
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -ldflags=-s") // symbols and DWARF double the time to link
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	output, err := exec.CommandContext(t.Context(), "sh", "-c", s.command).CombinedOutput()
	require.NoError(t, err, "%s\n%s", s.command, output)
	require.FileExists(t, filepath.Join(bin, "tidemark"))
}

// startServer runs the second step on free ports and in an empty directory.
func startServer(t *testing.T, s step) (address, kafka string) {
	data := t.TempDir()
	shell := exec.Command("sh", "-c", s.command)
	shell.Env, shell.Stderr = append(os.Environ(), "TIDEMARK_LISTEN=127.0.0.1:0", "TIDEMARK_DATA="+data), t.Output()
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdout, err := shell.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, shell.Start())
	t.Cleanup(func() {
		syscall.Kill(-shell.Process.Pid, syscall.SIGINT) // as Ctrl-C does
		io.Copy(io.Discard, stdout)
		shell.Wait()
	})

	var banner string
	for lines := bufio.NewScanner(stdout); !strings.Contains(banner, "Ctrl-C") && lines.Scan(); {
		banner += lines.Text() + "\n"
	}
	addresses := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindAllString(banner, 2)
	require.Len(t, addresses, 2, banner)
	address, kafka = addresses[0], addresses[1]
	// At the default address the commands need no --server.
	defaults := strings.NewReplacer(" --server http://"+address, "", address, defaultAddress, kafka, defaultKafka, data, "./tidemark-data")
	require.Equal(t, masked(s.output), masked(defaults.Replace(banner)))
	return address, kafka
}
