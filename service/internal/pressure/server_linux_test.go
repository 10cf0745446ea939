package pressure

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

const (
	memoryCap = 512 << 20
	forever   = 2 * time.Minute
)

func TestMain(m *testing.M) { daemon.Main(m) }

// site is a server in a process of its own.
type site struct {
	t          *testing.T
	web, kafka string // host:port
}

// start starts a server. The test fails if the server dies, or if its memory exceeds memoryCap.
func start(t *testing.T, flags ...string) *site {
	procs := os.DevNull
	if scale.Of(t) == scale.Long {
		file, err := cgroup(t)
		if err != nil {
			t.Logf("no cgroup, so only the peak of the resident memory is checked: %v", err)
		} else {
			procs = file
		}
	}
	args := []string{"-c", `echo $$ >"$0" && exec "$@"`, procs,
		daemon.Program(t), "serve", "--json", "--log-level=error", "--listen=127.0.0.1:0", "--data", t.TempDir()}
	server := daemon.StartFor(t, "tidemark", exec.Command("sh", append(args, flags...)...))
	t.Cleanup(func() { // runs before the server is killed
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", server.PID()))
		_, peak, alive := strings.Cut(string(status), "VmHWM:")
		require.True(t, alive, "the server has died")
		var kib int
		fmt.Sscan(peak, &kib)
		t.Logf("peak of the resident memory: %d MiB", kib>>10)
		require.Less(t, kib<<10, memoryCap)
	})
	addresses, err := server.AwaitAddresses()
	require.NoError(t, err)
	return &site{t, addresses.Listen, addresses.Kafka}
}

// cgroup makes a child of this process's cgroup, and returns the file that takes its processes.
func cgroup(t *testing.T) (procs string, err error) {
	own, _ := os.ReadFile("/proc/self/cgroup")
	root, limit, match := "/sys/fs/cgroup/memory", "memory.limit_in_bytes", regexp.MustCompile(`:memory:(.*)`).FindSubmatch(own)
	if match == nil {
		root, limit, match = "/sys/fs/cgroup", "memory.max", regexp.MustCompile(`0::(.*)`).FindSubmatch(own)
	}
	if match == nil {
		return "", errors.New("this process is in none")
	}
	dir, err := os.MkdirTemp(filepath.Join(root, string(match[1])), "tidemark")
	if err != nil {
		return "", err
	}
	t.Cleanup(func() { require.NoError(t, os.Remove(dir)) })
	file, err := os.OpenFile(filepath.Join(dir, limit), os.O_WRONLY, 0)
	if err != nil {
		return "", err
	}
	defer file.Close()
	if _, err = fmt.Fprint(file, memoryCap); err == nil {
		t.Logf("the server runs in a cgroup with %s = %d MiB", limit, memoryCap>>20)
	}
	return filepath.Join(dir, "cgroup.procs"), err
}

// caller is a client with an address of its own.
type caller struct {
	*site
	dialer net.Dialer
}

// from returns the caller at 127.0.0.n.
func (s *site) from(n byte) *caller {
	return &caller{s, net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, n)}}}
}

// send connects, and sends data in the background. The server may answer before it has read all.
func (c *caller) send(address string, data []byte) (net.Conn, error) {
	conn, err := c.dialer.Dial("tcp", address)
	if err == nil {
		conn.SetDeadline(time.Now().Add(forever))
		go conn.Write(data)
	}
	return conn, err
}

// request returns the bytes of "METHOD /path" over HTTP/1.1. Each header is "Name: value".
func request(line string, body []byte, headers ...string) []byte {
	headers = append(headers, "Host: localhost", fmt.Sprint("Content-Length: ", len(body)))
	return fmt.Appendf(nil, "%s HTTP/1.1\r\n%s\r\n\r\n%s", line, strings.Join(headers, "\r\n"), body)
}

// http returns the status and the body of the answer, or the error.
func (c *caller) http(request []byte) string {
	conn, err := c.send(c.web, request)
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err.Error()
	}
	body, _ := io.ReadAll(response.Body)
	return fmt.Sprintf("%d %s", response.StatusCode, body)
}

// must returns the answer to a request that must succeed.
func (c *caller) must(line string, body []byte, headers ...string) string {
	c.t.Helper()
	answer := c.http(request(line, body, headers...))
	require.True(c.t, strings.HasPrefix(answer, "20"), "%s: %.300s", line, answer)
	return answer
}

func (c *caller) metric(series string) (value float64) {
	_, rest, _ := strings.Cut(c.must("GET /metrics", nil), "\n"+series+" ")
	fmt.Sscan(rest, &value)
	return value
}

func frame(r kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, r, 0) }

// ask sends a Kafka request in a version without tagged fields, and decodes its answer.
func (c *caller) ask(request []byte, response kmsg.Response) error {
	conn, err := c.send(c.kafka, request)
	if err != nil {
		return err
	}
	defer conn.Close()
	var header struct{ Length, Correlation int32 }
	if err := binary.Read(conn, binary.BigEndian, &header); err != nil {
		return err
	}
	var body bytes.Buffer
	if _, err := io.CopyN(&body, conn, int64(header.Length-4)); err != nil {
		return err
	}
	return response.ReadFrom(body.Bytes())
}
