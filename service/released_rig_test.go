package service_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/client"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// rig runs the servers of one sample, each on the directory of its name.
//
// The samples store addresses such as a.invalid:7070. The members keep them, and the rig connects
// them to its own listeners. Its clients follow no redirect. So nothing else is ever dialled.
type rig struct {
	*testing.T
	dir     string
	cluster *engine.Cluster // nil: a single server
	nodes   []*node
	peers   sync.Map // a stored address to that of a listener
}

// node is a running server, with a client that talks only to it.
type node struct {
	*client.Client
	engine         *engine.Engine
	address, kafka string
	stop           func()
}

func (r *rig) dialPeer(ctx context.Context, network, stored string) (net.Conn, error) {
	address, ok := r.peers.Load(stored)
	if !ok {
		return nil, fmt.Errorf("no member runs at %s", stored)
	}
	return new(net.Dialer).DialContext(ctx, network, address.(string))
}

func (r *rig) start(name string) *node {
	options := engine.Options{Dir: filepath.Join(r.dir, name), Name: name, Reserve: -1, CompactionShare: 1}
	host := name + ".invalid"
	peer := host + ":7070"
	if r.cluster != nil {
		member := *r.cluster
		member.PeerAddress = peer
		member.ClientAddress = "http://" + host + ":8080"
		member.KafkaAddress = host + ":9092"
		options.Cluster = &member
	}
	config := server.Config{ConsumerSession: group.MaxSession} // stored consumers send no heartbeats
	s := servertest.Start(r.T, servertest.Options{Engine: options, Server: config, DialPeer: r.dialPeer})
	r.peers.Store(peer, s.PeerAddr)
	r.peers.Store(host+":9092", s.KafkaAddr)
	r.peers.Store(s.KafkaAddr, s.KafkaAddr) // a single server advertises its listener

	c, err := client.New(s.Addr, &client.Options{Pinned: true})
	require.NoError(r, err)
	n := &node{Client: c, engine: s.Engine, address: s.Addr, kafka: s.KafkaAddr}
	n.stop = sync.OnceFunc(func() {
		r.peers.Delete(peer)
		n.Close()
		s.Stop()
		assert.NoError(r, s.EngineErr)
	})
	r.Cleanup(n.stop)
	r.nodes = append(r.nodes, n)
	return n
}

// restart stops the servers that run, and starts those with these names.
func (r *rig) restart(names ...string) {
	for _, n := range r.nodes {
		n.stop()
	}
	r.nodes = nil
	for _, name := range names {
		r.start(name)
	}
	r.requireUpgraded()
}

// requireUpgraded wants the newest format in each directory. In a cluster it waits until the roster has the
// new levels of the members that run. The stored rosters have those of the samples' releases.
func (r *rig) requireUpgraded() {
	r.Helper()
	for _, n := range r.nodes {
		if r.cluster == nil {
			require.Equal(r, 5, n.engine.Identity().Format)
			continue
		}
		require.Equal(r, 6, n.engine.Identity().Format)
		r.settle(func(t require.TestingT) {
			isSelf := func(p *pb.Peer) bool { return p.Id == n.engine.Self().Id && p.Level == 2 }
			require.True(t, slices.ContainsFunc(n.engine.Members(), isSelf), "%v", n.engine.Members())
		})
	}
}

// settle runs check. In a cluster it repeats check until that passes, since members elect leaders
// and catch up.
func (r *rig) settle(check func(require.TestingT)) {
	r.Helper()
	if r.cluster == nil {
		check(r)
		return
	}
	require.EventuallyWithT(r, func(t *assert.CollectT) { check(t) }, time.Minute, 20*time.Millisecond)
}

// atLeader makes the call at one server after the other, until it succeeds.
func (r *rig) atLeader(call func(*node) error) {
	r.Helper()
	r.settle(func(t require.TestingT) {
		var failures []error
		for _, n := range r.nodes {
			err := call(n)
			if err == nil {
				return
			}
			failures = append(failures, err)
		}
		require.Empty(t, failures)
	})
}

// franz returns a Kafka client of the servers that run. The caller closes it.
func (r *rig) franz(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(r.nodes[0].kafka), kgo.Dialer(r.dialPeer))...)
	require.NoError(r, err)
	return c
}

// post returns the body of the answer. Any status from 300 on is an error.
func (n *node) post(path string, header http.Header, body string) ([]byte, error) {
	request, err := http.NewRequest(http.MethodPost, "http://"+n.address+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header, request.Close = header, true
	response, err := new(http.Transport).RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode >= 300 {
		return nil, fmt.Errorf("%s: %s: %s", path, response.Status, answer)
	}
	return answer, err
}

// call calls a method of LogService. Unlike package client, it lets the caller choose the producer.
func (n *node) call(method string, request, response proto.Message) error {
	answer, err := n.post("/commitlog.v1.LogService/"+method, http.Header{"Content-Type": {"application/json"}}, protojson.Format(request))
	if err != nil {
		return err
	}
	return protojson.Unmarshal(answer, response)
}
