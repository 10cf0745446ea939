package apache

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tidemark/tidemark/service/internal/ports"
	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

func TestMain(m *testing.M) { daemon.Main(m) }

// server is a process of "tidemark serve". It keeps its addresses when it starts again.
type server struct {
	*daemon.Process
	program          string
	name, data       string
	api, kafka, peer string // a single server has no peer address
}

func newServer(t *testing.T, name string) *server {
	return &server{program: daemon.Program(t), name: name, data: t.TempDir(), api: ports.Reserve(t), kafka: ports.Reserve(t)}
}

// start returns once the server answers.
func (s *server) start(t *testing.T, flags ...string) {
	if s.peer != "" {
		flags = append(flags, "--name", s.name, "--peer-listen", s.peer)
	}
	args := []string{"serve", "--json", "--no-auto-create", "--reserve=0", "--log-level=warn",
		"--data", s.data, "--listen", s.api, "--kafka-listen", s.kafka}
	s.Process = daemon.StartFor(t, "tidemark "+s.name, exec.Command(s.program, append(args, flags...)...))
	s.Await(t, func() error { return s.try("members") })
}

// try runs a command of tidemark against the server.
func (s *server) try(args ...string) error {
	cmd := exec.Command(s.program, args...)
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
		c = append(c, s)
		if len(c) == 1 {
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

func leaderOf(t *testing.T, c cluster, topic string, n int32) *server {
	metadata, err := connect(t, c.brokers()).Metadata(t.Context(), topic)
	require.NoError(t, err)
	return c.member(t, metadata, metadata.Topics[topic].Partitions[n].Leader)
}

// coordinatorOf returns the leader of the meta log, which the members name as Kafka's controller.
func coordinatorOf(t *testing.T, c cluster) *server {
	metadata, err := connect(t, c.brokers()).BrokerMetadata(t.Context())
	require.NoError(t, err)
	return c.member(t, metadata, metadata.Controller)
}

func (c cluster) member(t *testing.T, metadata kadm.Metadata, id int32) *server {
	i := slices.IndexFunc(metadata.Brokers, func(b kadm.BrokerDetail) bool { return b.NodeID == id })
	require.NotEqual(t, -1, i, "no broker has the id %d", id)
	return c[slices.IndexFunc(c, func(s *server) bool { return s.kafka == fmt.Sprint("127.0.0.1:", metadata.Brokers[i].Port) })]
}
