//go:build unix

package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

// install puts this test into PATH as the command tidemark.
func install(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.Symlink(self, filepath.Join(dir, "tidemark")))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv(asCommand, "1")
	t.Setenv("GORACE", "atexit_sleep_ms=0")
}

// spawn runs a command in a process of its own, and returns when it has printed its banner. The
// output of the process is its standard error.
func spawn(t *testing.T, words ...string) (process *daemon.Process, banner string, stdout *bufio.Scanner) {
	cmd := exec.Command(words[0], words[1:]...)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	process = daemon.StartFor(t, strings.Join(words, " "), cmd)
	stdout = bufio.NewScanner(out)
	return process, until(t, stdout, "Ctrl-C"), stdout
}

// spawnServer is spawn for serve on a free port.
func spawnServer(t *testing.T, args ...string) (process *daemon.Process, url string) {
	install(t)
	process, banner, _ := spawn(t, append([]string{"tidemark", "serve", "--listen=127.0.0.1:0"}, args...)...)
	return process, urlPattern.FindString(banner)
}

func TestSIGTERMUnderLoadLosesNoAcknowledgedAppend(t *testing.T) {
	const writers = 16
	dir := t.TempDir()
	process, url := spawnServer(t, "--data", dir)
	var acknowledged sync.Map
	var busy, ended sync.WaitGroup
	busy.Add(writers)
	for w := range writers {
		c, err := client.New(url, &client.Options{RetryFor: -1})
		require.NoError(t, err)
		ended.Go(func() {
			defer c.Close()
			ready := sync.OnceFunc(busy.Done)
			defer ready()
			for i := 0; ; i++ {
				value := fmt.Sprint(w, "-", i)
				offset, err := c.Log("default").Append(t.Context(), &client.Record{Value: []byte(value)})
				if err != nil {
					return
				}
				if acknowledged.Store(value, offset); i == 20 {
					ready()
				}
			}
		})
	}
	busy.Wait()
	require.NoError(t, process.Stop(syscall.SIGTERM))
	ended.Wait()

	tidemark("verify", dir).ok(t)
	_, url, _ = serve(t, "--data", dir)
	stored := strings.Fields(tidemark("read", "-s", url, "--values").ok(t))
	require.Greater(t, len(stored), 20*writers)
	for value, offset := range acknowledged.Range {
		require.Less(t, offset, uint64(len(stored)))
		require.Equal(t, value, stored[offset.(uint64)])
	}
}

func TestSIGHUPReloadsAndASecondSIGTERMStopsAtOnce(t *testing.T) {
	process, url := spawnServer(t, "--memory", "--shutdown-timeout=1h", "--stall-timeout=1h")
	require.NoError(t, process.Signal(syscall.SIGHUP))
	process.AwaitOutput(t, "reloading")

	// Half a request keeps the server from stopping in order.
	address := strings.TrimPrefix(url, "http://")
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer conn.Close()
	fmt.Fprintf(conn, "POST /v1/logs/default/records HTTP/1.1\r\nHost: %s\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n", address)
	until(t, bufio.NewScanner(conn), "100 Continue")

	require.NoError(t, process.Signal(syscall.SIGTERM))
	process.AwaitOutput(t, "stopping")
	require.EqualError(t, process.Stop(syscall.SIGTERM), "signal: terminated")
}

func TestTheSuggestedCommandsWorkAsPrinted(t *testing.T) {
	need.Programs(t, "sh", "curl")
	install(t)
	t.Chdir(t.TempDir())
	tidemark("certs", "dev", "my certs").ok(t)
	token := strings.TrimSpace(tidemark("token", "ann", "--tokens=tokens").ok(t))
	for _, access := range []string{"", "--reflection", "--client-ca=my certs/ca.pem", "--tokens=tokens"} {
		args := []string{"--memory"}
		if access != "" {
			args = append(args, access, "--tls-cert=my certs/server.pem", "--tls-key=my certs/server-key.pem")
		}
		banner, _, stop := serve(t, args...)
		if strings.Contains(banner, "a token in TIDEMARK_TOKEN") {
			t.Setenv("TIDEMARK_TOKEN", token)
		}
		commands := regexp.MustCompile(`(?m)^  (tidemark|curl) .*`).FindAllString(banner, -1)
		require.Len(t, commands, 3, banner)
		output, err := exec.Command("sh", "-c", strings.Join(commands, " &&")+" -n 2").CombinedOutput()
		require.NoError(t, err, "%s%s", banner, output)
		require.Regexp(t, `Z  hello\n1 .*Z  world\n$`, string(output))
		stop()
	}
}

func TestAClosedPipeEndsQuietlyAndAFullDiskDoesNot(t *testing.T) {
	install(t)
	dir := connect(t).Options.Engine.Dir
	piped(numbers(10_000), "append", "-f", "-").ok(t)
	for _, args := range [][]string{{"read"}, {"tail"}, {"dump", dir}, {"logs"}} {
		reader, writer, err := os.Pipe()
		require.NoError(t, err)
		reader.Close()
		var stderr strings.Builder
		process := exec.Command("tidemark", args...)
		process.Stdout, process.Stderr = writer, &stderr
		require.NoError(t, process.Run(), args)
		require.Empty(t, stderr.String())
		writer.Close()

		require.Equal(t, exitError, (&tool{ctx: t.Context(), stdout: fullDisk{}, stderr: io.Discard}).run(args), args)
	}
}

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

// onTerminal returns all that a command writes to a terminal.
func onTerminal(t *testing.T, args ...string) string {
	screen, terminal, err := pty.Open()
	require.NoError(t, err)
	defer screen.Close()
	const end = "END OF THE OUTPUT"
	code := make(chan int, 1)
	go func() {
		code <- (&tool{ctx: t.Context(), stdout: terminal, stderr: terminal}).run(args)
		fmt.Fprintln(terminal, end)
	}()
	defer terminal.Close()
	output := until(t, bufio.NewScanner(screen), end)
	require.Equal(t, exitDone, <-code, output)
	return strings.TrimSuffix(output, end+"\n")
}

func TestATerminalGetsProgressAndNoRawBytes(t *testing.T) {
	dir := connect(t).Options.Engine.Dir
	file := write(t, t.TempDir()+"/input", numbers(1000)+"\x1b[2J\n")
	require.Regexp(t, `(?s)append +0% .*\r +\rAppended 1001 records`, onTerminal(t, "append", "-f", file))
	require.Regexp(t, `(?s)verify +0% .*\r +\rLOG`, onTerminal(t, "verify", dir))
	require.Equal(t, `"\x1b[2J"`+"\n", onTerminal(t, "read", "--last=1", "--values"))
	require.Empty(t, tidemark("append", "-f", file).stderr+tidemark("verify", dir).stderr)
}
