//go:build unix

package main

import (
	"context"
	"fmt"
	"net"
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
	"golang.org/x/sys/unix"

	"github.com/tidemark/tidemark/service/internal/ports"
	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

// manager plays systemd for one run of a server.
type manager struct {
	net.PacketConn
	t *testing.T
}

func newManager(t *testing.T) manager {
	dir, err := os.MkdirTemp("", "") // the path of t.TempDir may be too long for a socket
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket, err := net.ListenPacket("unixgram", filepath.Join(dir, "notify"))
	require.NoError(t, err)
	t.Cleanup(func() { socket.Close() })
	return manager{socket, t}
}

func (m manager) path() string { return m.LocalAddr().String() }

// until returns the messages before the first one that begins with prefix.
func (m manager) until(prefix string) (before []string) {
	m.t.Helper()
	m.SetDeadline(time.Now().Add(3 * time.Minute))
	for buffer := make([]byte, 4096); ; {
		n, _, err := m.ReadFrom(buffer)
		require.NoError(m.t, err, "want %q, got %q", prefix, before)
		if strings.HasPrefix(string(buffer[:n]), prefix) {
			return before
		}
		before = append(before, string(buffer[:n]))
	}
}

// rest returns the messages that have been sent, and not read yet.
func (m manager) rest() []string {
	go systemd{socket: m.path()}.notify(nil, "END")
	return m.until("END")
}

// serve runs a server in this process, until the test ends or calls stop.
func (m manager) serve(patience time.Duration, args ...string) (stop func() result) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan result, 1)
	go func() {
		var stdout strings.Builder
		t := &tool{ctx: ctx, program: "tidemark", systemd: systemd{true, m.path(), patience}, stdout: &stdout, stderr: m.t.Output()}
		code := t.run(append([]string{"serve", "--kafka-listen=off"}, args...))
		ended <- result{code: code, stdout: stdout.String()}
	}()
	stop = sync.OnceValue(func() result {
		cancel()
		return <-ended
	})
	m.t.Cleanup(func() {
		m.Close() // a full socket would block the server
		stop()
	})
	return stop
}

func readyz(t *testing.T, address string) int {
	response, err := http.Get("http://" + address + "/readyz")
	require.NoError(t, err)
	response.Body.Close()
	return response.StatusCode
}

func TestSystemdHearsWhenTheServerIsReadyAndWhenItStops(t *testing.T) {
	m, address := newManager(t), ports.Reserve(t)
	install(t)
	t.Setenv("NOTIFY_SOCKET", m.path())
	process := daemon.StartFor(t, "tidemark", exec.Command("tidemark", "serve", "--memory", "--listen", address, "--kafka-listen=off"))
	m.until("READY=1")
	require.Equal(t, http.StatusOK, readyz(t, address))
	require.NoError(t, process.Signal(syscall.SIGHUP))
	process.AwaitOutput(t, "reloading")
	require.NoError(t, process.Stop(syscall.SIGTERM))
	require.Equal(t, []string{"STOPPING=1"}, m.rest())
	require.NotRegexp(t, "terminal|Ctrl-C", process.Output())
}

func TestAServerThatCannotOpenItsDataIsNeverReady(t *testing.T) {
	m, dir := newManager(t), t.TempDir()
	write(t, filepath.Join(dir, "server.json"), "damaged")
	run := &tool{ctx: t.Context(), systemd: systemd{socket: m.path()}, stdout: t.Output(), stderr: t.Output()}
	require.NotEqual(t, exitDone, run.run([]string{"serve", "--data", dir, "--listen=127.0.0.1:0", "--kafka-listen=off"}))
	require.Empty(t, m.rest())
}

func TestAUnitWithoutASocketGetsABannerForItsLog(t *testing.T) {
	install(t)
	bannerWith := func(variable string) string {
		process := daemon.StartFor(t, variable, exec.Command("sh", "-c", variable+" exec tidemark serve --memory --listen=127.0.0.1:0 --kafka-listen=off"))
		process.AwaitOutput(t, "in a browser")
		require.NoError(t, process.Stop(syscall.SIGTERM))
		return process.Output()
	}
	require.NotRegexp(t, "terminal|Ctrl-C|systemd", bannerWith("SYSTEMD_EXEC_PID=$$"))
	require.Contains(t, bannerWith("SYSTEMD_EXEC_PID=$PPID"), "Ctrl-C", "the terminal is the unit")
	require.Contains(t, bannerWith("NOTIFY_SOCKET=/no/such/socket"), "AF_UNIX")
}

// hangUpWhileItReads starts a server, and sends SIGHUP while it reads the file of the flag.
func hangUpWhileItReads(t *testing.T, flag, content string) *daemon.Process {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, unix.Mkfifo(path, 0o600))
	install(t)
	args := []string{"serve", flag, path, "--data", t.TempDir(), "--listen=127.0.0.1:0", "--kafka-listen=off"}
	process := daemon.StartFor(t, "tidemark", exec.Command("tidemark", args...))

	pipe, err := os.OpenFile(path, os.O_WRONLY, 0) // returns when the server has opened it too
	require.NoError(t, err)
	defer pipe.Close()
	require.NoError(t, process.Signal(syscall.SIGHUP))
	require.NoError(t, os.Rename(write(t, path+".new", content), path)) // for a second read
	fmt.Fprint(pipe, content)
	return process
}

func TestSIGHUPBeforeTheFlagsAreParsedIsHarmless(t *testing.T) {
	process := hangUpWhileItReads(t, "--config", "{}")
	process.AwaitOutput(t, "Ctrl-C")
	require.NoError(t, process.Stop(syscall.SIGTERM))
}

func TestSIGHUPDuringTheStartReloadsTheKeysLater(t *testing.T) {
	keys := filepath.Join(t.TempDir(), "keys")
	tidemark("keys", "add", keys).ok(t)
	content, err := os.ReadFile(keys)
	require.NoError(t, err)
	hangUpWhileItReads(t, "--keys", string(content)).AwaitOutput(t, "reloaded the keys")
}

func TestSIGHUPIsCaughtBeforeTheLargePackagesAreInitialized(t *testing.T) {
	install(t)
	t.Setenv("GODEBUG", "inittrace=1")
	trace, err := exec.Command("tidemark", "version").CombinedOutput()
	require.NoError(t, err)
	earlier, _, found := strings.Cut(string(trace), "/internal/hangup @")
	require.True(t, found)
	require.NotRegexp(t, `init (net/http|github.com/aws/.*/service/s3|.*/gen/commitlog/v1) @`, earlier)
}

func TestTheStartOfAServerThatWaitsToBeAddedEnds(t *testing.T) {
	m := newManager(t)
	stop := m.serve(time.Hour, "--data", t.TempDir(), "--name=b", "--listen=127.0.0.1:0", "--peer-listen", ports.Reserve(t))
	m.until("READY=1")
	require.Contains(t, stop().ok(t), "tidemark members add")
}

// units are the seeds a, b and c, each under a manager of its own.
type units struct {
	t             *testing.T
	dir           string
	clients, peer map[string]string
	stop          map[string]func() result
}

func newUnits(t *testing.T) *units {
	u := &units{t, t.TempDir() + "/", map[string]string{}, map[string]string{}, map[string]func() result{}}
	for _, name := range []string{"a", "b", "c"} {
		u.clients[name] = ports.Reserve(t)
		u.peer[name] = ports.Reserve(t)
	}
	return u
}

func (u *units) start(name string, patience time.Duration, args ...string) manager {
	m := newManager(u.t)
	u.stop[name] = m.serve(patience, append(args, "--name", name, "--data", u.dir+name, "--listen", u.clients[name], "--peer-listen", u.peer[name],
		fmt.Sprintf("--seeds=a=%s,b=%s,c=%s", u.peer["a"], u.peer["b"], u.peer["c"]))...)
	return m
}

// startInTurn is a script that waits for each start. The last one must end with a member that is ready.
func (u *units) startInTurn(names ...string) {
	var statuses []string
	for _, name := range names {
		m := u.start(name, 0)
		statuses = m.until("READY=1")
		go m.drain()
	}
	// A probe of the test could come too late: on a busy machine, the member may lose touch again.
	if len(statuses) > 0 {
		require.Equal(u.t, "STATUS=", statuses[len(statuses)-1])
	}
}

func (m manager) drain() {
	m.SetDeadline(time.Time{})
	for err := error(nil); err == nil; {
		_, _, err = m.ReadFrom(make([]byte, 1))
	}
}

func TestMembersStartAndRestartOneAfterAnother(t *testing.T) {
	t.Parallel()
	u := newUnits(t)
	u.startInTurn("b", "a", "c")

	// A restart ends only when the member is ready, even without any patience.
	u.stop["b"]().ok(t)
	u.startInTurn("b")

	// The others refuse a member that alone has TLS. Its start goes on, so the script stops no second member.
	u.stop["b"]().ok(t)
	tidemark("certs", "dev", u.dir, "--members=b").ok(t)
	m := u.start("b", 0, "--peer-ca", u.dir+"peer-ca.pem", "--peer-cert", u.dir+"peer-b-cert.pem", "--peer-key", u.dir+"peer-b-key.pem")
	require.NotContains(t, m.until("STATUS=not ready: the server is not in touch"), "READY=1")
	time.Sleep(5 * lookEvery) // a busy machine can only hide a fault
	u.stop["b"]().ok(t)
	require.NotContains(t, m.rest(), "READY=1")

	// After a stop of all, the first member has no majority.
	u.stop["a"]().ok(t)
	u.stop["c"]().ok(t)
	u.start("a", 0).until("READY=1")
	require.Equal(t, http.StatusServiceUnavailable, readyz(t, u.clients["a"]))
}
