package apache

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/ports"
)

var program string // the path of the command tidemark

var build = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "build", "-buildvcs=false", "-o", program, "../../cmd/tidemark").CombinedOutput()
})

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "apache")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	program = filepath.Join(dir, "tidemark")
	m.Run()
}

// server is a process of "tidemark serve". It keeps its addresses when it starts again.
type server struct {
	*Process
	name, data       string
	api, kafka, peer string // a single server has no peer address
}

func newServer(t *testing.T, name string) *server {
	output, err := build()
	require.NoError(t, err, "%s", output)
	return &server{name: name, data: t.TempDir(), api: ports.Reserve(t), kafka: ports.Reserve(t)}
}

// start returns once the server answers.
func (s *server) start(t *testing.T, flags ...string) {
	if s.peer != "" {
		flags = append(flags, "--name", s.name, "--peer-listen", s.peer)
	}
	s.Process = Start(t, "tidemark "+s.name, exec.Command(program, append([]string{"serve", "--json", "--no-auto-create", "--reserve=0", "--log-level=warn",
		"--data", s.data, "--listen", s.api, "--kafka-listen", s.kafka}, flags...)...))
	s.Await(t, func() error { return s.try("members") })
}

// try runs a command of tidemark against the server.
func (s *server) try(args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "TIDEMARK_SERVER="+s.api)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("tidemark %s: %w\n%s", strings.Join(args, " "), err, output)
	}
	return nil
}

func (s *server) run(t *testing.T, args ...string) {
	t.Helper()
	require.NoError(t, s.try(args...))
}

type cluster []*server

// startCluster starts a voter for each name.
func startCluster(t *testing.T, names ...string) (c cluster) {
	for _, name := range names {
		s := newServer(t, name)
		s.peer = ports.Reserve(t)
		if c = append(c, s); len(c) == 1 {
			s.start(t, "--bootstrap")
		} else {
			s.start(t)
			c[0].run(t, "members", "add", name, s.peer)
		}
	}
	c.settle(t)
	return c
}

// settle waits until all members have caught up.
func (c cluster) settle(t *testing.T) {
	for _, s := range c {
		s.Await(t, func() error { return s.try("status") })
	}
}

// brokers returns the value for bootstrap.servers.
func (c cluster) brokers() string {
	var list []string
	for _, s := range c {
		list = append(list, s.kafka)
	}
	return strings.Join(list, ",")
}
