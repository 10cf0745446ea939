package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

const snapshotEvery = 50

// load writes each key once, with the key as its value.
type load struct {
	acked               sync.Map
	keys, writes, reads atomic.Int64
}

// step writes to any node, and then wants to read the value from any node.
func (l *load) step(c *cluster, random *rand.Rand) {
	key := fmt.Sprint(l.keys.Add(1))
	if code, _ := c.call(random.IntN(3), "PUT", "/keys/"+key, key); code != http.StatusNoContent {
		time.Sleep(10 * time.Millisecond)
		return
	}
	l.acked.Store(key, nil)
	l.writes.Add(1)
	if code, value := c.call(random.IntN(3), "GET", "/keys/"+key, ""); isClear(code) {
		l.reads.Add(1)
		if value != key {
			c.t.Errorf("a read after the write of key %s got %d %q", key, code, value)
		}
	}
}

func (l *load) await(c *cluster, writes int64) {
	goal := l.writes.Load() + writes
	c.until("writes succeed", func() bool { return l.writes.Load() >= goal })
}

func TestSIGKILLLosesNothing(t *testing.T) {
	c, l, rounds := newCluster(t), new(load), scale.Pick(t, 4, 8, 100, 500)
	var writers sync.WaitGroup
	defer writers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for writer := range uint64(16) {
		writers.Go(func() {
			random := rand.New(rand.NewPCG(2, writer))
			for ctx.Err() == nil {
				l.step(c, random)
			}
		})
	}
	random := rand.New(rand.NewPCG(1, 2))
	for round := 0; round < rounds || c.installed.Load() == 0; round++ {
		require.Less(t, round, rounds+40, "no node has needed a snapshot")
		l.await(c, 1+random.Int64N(snapshotEvery))
		leader := int(max(c.status(random.IntN(3)).Leader, 1) - 1)
		victims := [][]int{{leader}, {(leader + 1) % 3}, random.Perm(3)[:2], random.Perm(3)}[round%4]
		for _, i := range victims {
			c.kill(i)
		}
		if len(victims) == 1 {
			l.await(c, random.Int64N(5*snapshotEvery))
		}
		for _, i := range victims {
			c.replay(i, 0)
			c.start(i)
		}
	}
	l.await(c, snapshotEvery)
	stop()
	writers.Wait()
	l.verify(c)
	t.Logf("%d rounds, %d writes acknowledged, 0 lost, %d reads checked, %d snapshots installed, %d entries compared",
		rounds, l.writes.Load(), l.reads.Load(), c.installed.Load(), c.compared)
}

// verify kills the nodes once they agree. Their directories must then have the same entries, the
// same values, and all acknowledged keys.
func (l *load) verify(c *cluster) {
	var applied uint64
	c.until("all nodes have applied the same entries", func() bool {
		code, _ := c.call(0, "GET", "/keys/1", "") // brings this node up to date
		applied = c.status(0).Applied
		return isClear(code) && applied > 0 && c.status(1).Applied == applied && c.status(2).Applied == applied
	})
	for i := range c.members {
		c.kill(i)
	}
	var first *store
	for i := range c.members {
		s := c.replay(i, applied)
		for key := range l.acked.Range {
			require.Equal(c.t, key, string(s.values[key.(string)]), "node %d", i+1)
		}
		if first = cmp.Or(first, s); s.applied == first.applied { // a late write may be on some nodes only
			require.Equal(c.t, first.values, s.values)
		}
	}
	require.NotZero(c.t, c.compared)
}

// replay returns the store of a node that is down, up to its commit index and at least up to the
// entry last. Each of these entries must be the same as in all logs before.
func (c *cluster) replay(i int, last uint64) *store {
	storage, err := etcdraft.Open(c.members[i].dir, nil)
	require.NoError(c.t, err)
	defer storage.Close()
	s, err := loadStore(storage, snapshotEvery)
	require.NoError(c.t, err)
	hard, _, _ := storage.InitialState()
	first, _ := storage.FirstIndex()
	entries, err := storage.Entries(first, max(hard.GetCommit(), last)+1, math.MaxUint64)
	require.NoError(c.t, err)
	for _, e := range entries {
		if other := c.committed[e.GetIndex()]; other != nil {
			require.True(c.t, proto.Equal(other, e), "node %d has %v, want %v", i+1, e, other)
			c.compared++
		}
		c.committed[e.GetIndex()] = e
		if e.GetIndex() > s.applied {
			_, err := s.apply(e)
			require.NoError(c.t, err)
		}
	}
	return s
}

// alone returns the only node of a group, which does not run yet.
func alone(t *testing.T, d *waltest.Disk) *node {
	c := config{id: 1, members: []string{""}, isNew: true, tick: time.Second, snapshotEvery: 4}
	storage, err := etcdraft.Open("node", &etcdraft.Options{Files: d, Log: wal.Options{FS: d.FS()}})
	require.NoError(t, err)
	t.Cleanup(func() { storage.Close() })
	require.NoError(t, claim(storage, c))
	n, err := newNode(storage, c)
	require.NoError(t, err)
	return n
}

func TestReadWaitsForEntriesAboveAForgottenCommitIndex(t *testing.T) {
	d, one := waltest.New(512), new(uint64(1))
	require.NoError(t, alone(t, d).store.storage.Save(etcdraft.Update{
		HardState: &pb.HardState{Term: one, Commit: one},
		Entries:   []*pb.Entry{{Term: one, Index: one}, {Term: one, Index: new(uint64(2)), Data: []byte(`{"Key":"k"}`)}},
	}))
	n, r := alone(t, d.Kill()), newRequest(t.Context())
	require.NoError(t, n.raft.Campaign())
	for len(r.done) == 0 {
		switch {
		case n.raft.HasReady():
			require.NoError(t, n.handle(n.raft.Ready()))
		case n.status.Load().Leader == 1 && len(n.reading) == 0:
			n.read(r)
		default:
			<-n.appender.Done()
			require.NoError(t, n.respond())
		}
	}
	require.NoError(t, <-r.done)
	require.Contains(t, n.store.values, "k")
}

func TestHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		n := alone(t, d)
		ended := make(chan error, 1)
		go func() { ended <- n.run(t.Context()) }()
		call := func(method, path, body, want string) {
			t.Helper()
			w := httptest.NewRecorder()
			n.handler().ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
			require.Regexp(t, want, fmt.Sprint(w.Code, w.Body))
		}
		call("GET", "/keys/a/b", "", "503 there is no leader")
		call("PUT", "/keys/a/b", "red", "503")
		time.Sleep(time.Minute)
		call("PUT", "/keys/a/b", "blue", "204")
		call("GET", "/keys/a/b", "", "200 blue$")
		call("PUT", "/keys/a/b", "", "204")
		call("GET", "/keys/a/b", "", "200 $")
		call("DELETE", "/keys/a/b", "", "204")
		call("GET", "/keys/a/b", "", "404")
		call("PUT", "/keys/%ff", "", "400 .*UTF-8")
		call("PUT", "/keys/a", strings.Repeat("x", maxValue+1), "400 .*1 MiB")
		call("POST", "/raft", "\x00", "400 .*check -members")
		d.Fail(waltest.Fault{Match: waltest.Call.Changes, Sticky: true})
		call("PUT", "/keys/a", "lost", "503")
		require.ErrorIs(t, <-ended, syscall.EIO)
	})
}

func TestNodeRunsOnlyInItsOwnDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "node")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	start := func(flags ...string) error { return run(ended, append(flags, "-dir", dir, "-listen", "127.0.0.1:0")) }
	require.ErrorContains(t, start(), "-id is 0, want 1 to 3")
	require.ErrorContains(t, start("-id=1"), "use -new")
	require.NoError(t, start("-id=1", "-new"))
	require.NoError(t, start("-id=1"))
	require.ErrorContains(t, start("-id=2", "-new"), `belongs to "node 1 of 3"`)
}
