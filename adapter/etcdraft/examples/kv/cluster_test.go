package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/internal/testkit/child"
)

func TestMain(m *testing.M) {
	child.Main(m, func(args []string) error { return run(context.Background(), args) })
}

// member is a node in a child process. The child gets a new port at each start, so the test keeps
// a port for it, and relays the connections.
type member struct {
	dir     string
	relay   net.Listener
	address atomic.Pointer[string] // of the child; nil: it does not listen
	process *child.Process
}

type cluster struct {
	t         *testing.T
	members   [3]member
	client    http.Client
	installed atomic.Int64         // snapshots that a leader has sent
	committed map[uint64]*pb.Entry // by index, from the logs of killed nodes
	compared  int                  // entries that were the same as those in committed
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, client: http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32}}}
	c.committed = map[uint64]*pb.Entry{}
	for i := range c.members {
		m := &c.members[i]
		relay, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(func() { relay.Close() })
		m.dir, m.relay = filepath.Join(t.TempDir(), "a node"), relay
		go func() {
			for conn, err := relay.Accept(); err == nil; conn, err = relay.Accept() {
				go m.forward(conn)
			}
		}()
	}
	for i := range c.members {
		c.start(i, "-new")
	}
	return c
}

func (m *member) forward(in net.Conn) {
	defer in.Close()
	address := m.address.Load()
	if address == nil {
		return
	}
	out, err := net.Dial("tcp", *address)
	if err != nil {
		return
	}
	defer out.Close()
	if m.address.Load() != address { // another process may have the port by now
		return
	}
	go func() {
		_, _ = io.Copy(out, in)
		out.Close()
	}()
	_, _ = io.Copy(in, out)
}

func (c *cluster) start(i int, flags ...string) {
	var addresses []string
	for i := range c.members {
		addresses = append(addresses, c.members[i].relay.Addr().String())
	}
	m, listens := &c.members[i], false
	m.process = child.Start(c.t, func(line string) {
		if address, ok := strings.CutPrefix(line, "listening on "); ok {
			m.address.Store(&address)
			listens = true
		} else if listens && strings.HasPrefix(line, "loaded snapshot") {
			c.installed.Add(1)
		}
	}, append(flags, "-id", fmt.Sprint(i+1), "-dir", m.dir, "-members", strings.Join(addresses, ","),
		"-listen", "127.0.0.1:0", "-tick", "15ms", "-snapshot-every", fmt.Sprint(snapshotEvery))...)
	c.until("a node listens", func() bool { return m.address.Load() != nil })
}

func (c *cluster) kill(i int) {
	c.members[i].address.Store(nil)
	c.members[i].process.Kill()
}

// call returns the status 0 if there is no answer.
func (c *cluster) call(i int, method, path, body string) (code int, answer string) {
	request, _ := http.NewRequest(method, "http://"+c.members[i].relay.Addr().String()+path, strings.NewReader(body))
	response, err := c.client.Do(request)
	if err != nil {
		return 0, ""
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, ""
	}
	return response.StatusCode, string(data)
}

func isClear(code int) bool { return code != 0 && code != http.StatusServiceUnavailable }

func (c *cluster) status(i int) (st status) {
	_, answer := c.call(i, "GET", "/status", "")
	_ = json.Unmarshal([]byte(answer), &st) // a node that is down has the zero status
	return st
}

func (c *cluster) until(what string, holds func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(2 * time.Millisecond) {
		if c.t.Failed() || time.Now().After(deadline) {
			c.t.Fatal("gave up waiting until", what)
		}
	}
}
