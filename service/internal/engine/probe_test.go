package engine

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/wal/waltest"
)

// echo is a link that repeats each answer to a heartbeat, as a burst after a partition does.
type echo struct{ link }

func (e echo) Send(to *pb.Peer, p Packet) {
	for _, m := range p.Messages {
		for i := 0; i < 100 && m.GetType() == raftpb.MsgHeartbeatResp; i++ {
			e.link.Send(to, Packet{Hello: p.Hello, Messages: []Message{m}})
		}
	}
	e.link.Send(to, p)
}

// meter is a link that counts the entries for one member.
type meter struct {
	link
	to      string
	entries *atomic.Int64
}

func (c meter) Send(to *pb.Peer, p Packet) {
	for _, m := range p.Messages {
		if to.Name == c.to {
			c.entries.Add(int64(len(m.Entries)))
		}
	}
	c.link.Send(to, p)
}

func TestBurstOfHeartbeatAnswersCausesNoBurstOfProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t).grow(3, small())
		behind, entries := f.nodes[2], new(atomic.Int64)
		behind.stop()
		for _, n := range f.nodes[:2] { // A new leader probes all members.
			n.stop()
			n.options.Cluster.Network = meter{link{f, n.name}, behind.name, entries}
			n.start()
		}
		f.leader().fill(50, 1)
		time.Sleep(time.Second)

		entries.Store(0)
		behind.options.Cluster.Network = echo{link{f, behind.name}}
		behind.start()
		f.hold(0, 50)
		require.Less(t, entries.Load(), int64(3*50))
	})
}

func TestMemberThatIsBehindInManyPartitionsGetsThemInTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const partitions = 40
		f := newFleet(t).grow(1, &pb.LogConfig{Partitions: partitions})
		log, _ := f.nodes[0].Log("a")
		for _, p := range logset.PartitionsOf(log) {
			_, err := try(p, pack(&pb.Record{Value: make([]byte, 1<<20)}), Conditions{})
			require.NoError(t, err)
		}
		b := f.spare(waltest.New(512))
		require.NoError(t, f.nodes[0].AddMember(ctx, &pb.AddMemberRequest{Id: "b", PeerAddress: "b"}))
		for have := 0; have < partitions; time.Sleep(TickEvery) {
			synctest.Wait()
			before := have
			if log, err := b.Log("a"); err == nil {
				have = len(slices.DeleteFunc(log.Stats(), func(s Stats) bool { return s.HighWatermark == 0 }))
			}
			require.LessOrEqual(t, have-before, 20)
		}
	})
}
