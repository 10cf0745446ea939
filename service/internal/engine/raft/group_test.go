package raft

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// idle is the machine of a group that commits only raft's own entries.
type idle struct{ Machine }

func (idle) Lead(Leadership)                 {}
func (idle) Abandon()                        {}
func (idle) Apply(uint64, entry.Entry) error { return nil }

// startGroup starts member 1 of a group of three.
func startGroup(t *testing.T, l *Loop, d *waltest.Disk, id uint64) *Group {
	options := etcdraft.Options{Files: d, Log: wal.Options{FS: d.FS()}}
	g, err := l.Open(Config{ID: id, Self: 1, Logger: slog.New(slog.DiscardHandler)}, fmt.Sprint(id), options)
	require.NoError(t, err)
	t.Cleanup(func() { g.Close() })
	conf := &pb.Seats{Voters: []uint64{1, 2, 3}}
	require.NoError(t, g.Storage().Save(etcdraft.NewGroup(confState(conf), nil)))
	require.NoError(t, g.Save(nil, func(s *pb.ReplicaState) { s.Seats = conf }))
	require.NoError(t, g.Load(idle{}, 1, entry.Header{}))
	g.Start()
	return g
}

func TestManyAwakeGroupsGetFewerTicks(t *testing.T) {
	for groups, want := range map[uint64]int{1: 30, 2: 15, 4: 10, 20: 6} {
		l, d := NewLoop(func(uint64, []Message) {}, func(err error) { t.Error(err) }), waltest.New(512)
		l.clock.groupsPerSkip = 2
		var g *Group
		for id := range groups {
			g = startGroup(t, l, d, id)
		}
		for range 30 {
			l.Tick(Policy{})
		}
		require.Equal(t, want, g.clock.now, "%d groups", groups)
		l.Tick(Policy{})
		l.Tick(Policy{Resign: true})
		require.Equal(t, want+2, g.clock.now, "a new policy does not wait")
	}
}

func TestLeaderDoesNotRepeatAProbeForAForgottenEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		probes := 0
		l := NewLoop(func(to uint64, messages []Message) {
			for _, m := range messages {
				if to == 2 && m.GetType() == raftpb.MsgApp {
					probes++
				}
			}
		}, func(err error) { t.Error(err) })
		g := startGroup(t, l, waltest.New(512), 0)
		g.Guard = struct{ Guard }{}
		receive := func(kind raftpb.MessageType, term, index uint64, reject bool) {
			l.Receive([]Message{{Message: &raftpb.Message{
				Type: &kind, From: new(uint64(2)), To: &g.Self, Term: &term, Index: &index, Reject: &reject,
			}}})
			for l.Step() {
				synctest.Wait() // for the writes
			}
		}
		receive(raftpb.MsgTimeoutNow, 1, 0, false)
		receive(raftpb.MsgVoteResp, 2, 0, false)
		receive(raftpb.MsgAppResp, 2, 2, false)
		require.EqualValues(t, 2, g.progress(2).Match)

		g.node.ReportUnreachable(2)
		probes = 0
		receive(raftpb.MsgAppResp, 2, 2, true)
		require.Zero(t, probes)
	})
}

func TestRequestsForVotesNameOnlyDurableEntries(t *testing.T) {
	one, two := new(uint64(1)), new(uint64(2))
	write := Message{Message: &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: two, To: one, Term: one, Index: one, LogTerm: one,
		Entries: []*raftpb.Entry{{Index: two, Term: one}},
	}}
	campaign := Message{Message: &raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), From: two, To: one, Term: one}}
	for _, steps := range [][][]Message{{{write, campaign}}, {{write}, {campaign}}} {
		synctest.Test(t, func(t *testing.T) {
			requests, d := 0, waltest.New(512)
			l := NewLoop(func(_ uint64, messages []Message) {
				for _, m := range messages {
					if m.GetType() == raftpb.MsgVote {
						requests++
					}
				}
			}, func(err error) { t.Error(err) })
			g := startGroup(t, l, d, 0)

			d.SetSyncTime(time.Second)
			for _, messages := range steps {
				l.Receive(messages)
				l.Step()
			}
			require.Zero(t, requests, "asks before the entry is durable")
			require.NoError(t, g.storage.Sync())
			synctest.Wait() // the storage wakes the loop after Sync has its answer
			l.Step()
			require.Equal(t, 2, requests)
		})
	}
}

// A late packet has an old hello, and so changes the session until the next packet.
func TestFollowerIsCurrentAgainWhenItsSessionReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLoop(func(uint64, []Message) {}, func(err error) { t.Error(err) })
		g := startGroup(t, l, waltest.New(512), 1)
		g.Guard = struct{ Guard }{}
		roster := &pb.Roster{Members: []*pb.Peer{
			{Id: 1, Role: pb.Peer_VOTER}, {Id: 2, Role: pb.Peer_VOTER}, {Id: 3, Role: pb.Peer_VOTER},
		}}
		tick := func(session uint64) {
			l.Tick(Policy{Roster: roster, Bonds: map[uint64]uint64{2: session}})
			for l.Step() {
				synctest.Wait()
			}
		}
		tick(7)
		l.Receive([]Message{{Group: 1, Message: &raftpb.Message{
			Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(2)), To: &g.Self, Term: new(uint64(1)),
			Index: new(uint64(7)), LogTerm: new(g.log.last),
		}}})
		for _, session := range []uint64{7, 7, 7, 6, 7} {
			tick(session)
			require.Equal(t, session == 7, g.Current())
		}
		require.False(t, g.clock.awake)
	})
}
