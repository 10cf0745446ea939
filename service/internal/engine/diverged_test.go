package engine

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

// divergedFiles returns the names of the files *.diverged that begin with prefix.
func (n *node) divergedFiles(prefix string) (names []string) {
	for _, name := range n.names("data") {
		if strings.HasPrefix(name, prefix) && strings.HasSuffix(name, divergedSuffix) {
			names = append(names, name)
		}
	}
	return names
}

func (n *node) diverged() bool { return errors.Is(n.a().Stats().Err, ErrDiverged) }

func (n *node) warnings() string { return strings.Join(n.Status(ctx).Warnings, "\n") }

// putOthers appends records that differ from those of fill, one to a batch.
func (n *node) putOthers(count int) {
	for range count {
		n.put(pack(&pb.Record{Key: []byte("key"), Value: []byte("other" + strings.Repeat("~", 200))}), Conditions{})
	}
}

// lead moves all leaders to n.
func (n *node) lead() {
	n.t.Helper()
	n.fleet.settle()
	require.NoError(n.t, n.TransferLeadership(ctx, n.name))
	n.fleet.settle()
}

// campaigner lets only n campaign. nil lets all do it.
func (f *fleet) campaigner(n *node) {
	var only uint64
	if n != nil {
		only = n.Self().Id
	}
	f.update(func(f *fleet) {
		f.tamper = func(_ string, m Message) bool {
			return only == 0 || m.GetFrom() == only || m.GetType() != raftpb.MsgPreVote
		}
	})
}

// rollback is a way in which b forgets records that a and b have acknowledged.
type rollback struct {
	known    bool // a has stored that they are committed
	sameTerm bool // b also forgets a vote, so that both sides use one term
	meta     bool // the meta log has a command that only a and b have
}

// run leaves a stopped with the offsets 0 to 3. b and c run, and have only offset 0.
func (r rollback) run(f *fleet) (a, b, c *node) {
	a, b, c = f.nodes[0], f.nodes[1], f.nodes[2]
	a.fill(1, 1)
	_, err := a.CreateLog("other", nil)
	require.NoError(f.t, err)
	f.settle()
	require.NoError(f.t, c.stop())
	require.NoError(f.t, b.stop())
	older := b.disk.State().Oldest().Disk()
	b.start()
	f.settle()
	if group := a.a().(*replica.Replica).Group.ID; r.sameTerm { // a wins another term, in this partition only
		f.endBonds()
		f.update(func(f *fleet) {
			f.tamper = func(to string, m Message) bool { return m.Group != group }
		})
		f.await("a to step down", func() bool { return !a.a().Leader().Here })
		f.campaigner(a)
		require.Same(f.t, a, f.leader())
		f.update(func(f *fleet) { clear(f.unbonded) })
	}
	if r.meta {
		require.NoError(f.t, a.CommitOffsets("forgotten", []*pb.GroupOffset{{Log: "a", Offset: 1}}))
	}
	a.put(batchAt(1, 3), Conditions{})
	term := a.a().Leader().Epoch
	if a.isolate(); r.known {
		require.NoError(f.t, a.stop())
	} else {
		a.crash()
	}
	a.connect()
	b.crash()
	b.disk = older
	f.campaigner(b)
	b.start()
	c.start()
	f.settle()
	f.campaigner(nil)
	require.Equal(f.t, r.sameTerm, b.a().Leader().Epoch == term)
	return a, b, c
}

// requireStopped requires that n serves nothing of the log "a", that all members say so, and that n
// has saved the offsets 1 to 3.
func (n *node) requireStopped() {
	n.t.Helper()
	n.fleet.await("the stop", func() bool { return n.diverged() && len(n.divergedFiles("a-0.")) > 0 })
	_, appending := try(n.a(), batchAt(0, 1), Conditions{})
	_, reading := n.a().Cursor(0)
	for _, err := range []error{appending, reading, n.a().ReadBarrier(ctx)} {
		require.ErrorIs(n.t, err, ErrDiverged)
		require.Contains(n.t, requireReason(n.t, reason.NotLeader, err).Message, "tidemark members replace "+n.name)
	}
	require.NoError(n.t, n.Maintain(ctx))
	for _, m := range n.fleet.members() {
		n.fleet.await("the status", func() bool { return strings.Contains(m.warnings(), "log a is stopped on "+n.name) })
		require.Equal(n.t, m == n, m.diverged())
	}
	require.Equal(n.t, []uint64{1, 2, 3}, n.saved("a-0.")[:3])
}

func TestMemberStopsThePartitionWhoseCommittedRecordsTheLeaderLacks(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		rollback
		meanwhile func(*fleet)
	}{
		"longer":            {rollback{known: true}, func(f *fleet) { f.leader().putOthers(5) }},
		"idle":              {rollback{known: true}, func(*fleet) {}},
		"one term":          {rollback{known: true, sameTerm: true}, func(f *fleet) { f.leader().putOthers(1) }},
		"one term, idle":    {rollback{known: true, sameTerm: true}, func(*fleet) {}},
		"one term, unknown": {rollback{sameTerm: true}, func(f *fleet) { f.leader().putOthers(1) }},
		"one term, and then another": {rollback{sameTerm: true}, func(f *fleet) {
			f.leader().putOthers(1)
			f.nodes[2].lead()
		}},
		"trimmed":           {rollback{known: true}, trimAllOthers},
		"compacted":         {rollback{known: true}, compactOthers},
		"one term, trimmed": {rollback{known: true, sameTerm: true}, trimAllOthers},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 3, func(f *fleet) {
				a, _, _ := test.run(f)
				test.meanwhile(f)
				a.start()
				a.requireStopped()
			})
		})
	}
}

// dropHistory gives a stopped member the checkpoint of the release 2797597, which has no history.
func (n *node) dropHistory() {
	data, err := n.disk.ReadFile(n.path("checkpoint"))
	require.NoError(n.t, err)
	const header = 8 // bytes
	saved := new(pb.Checkpoint)
	require.NoError(n.t, proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data[header:], saved))
	replaceFile(n.t, n.disk, n.path("checkpoint"), committed.CheckpointFile(saved, saved.Owner))
}

func TestSnapshotReplacesNoRecordsOfACheckpointWithoutHistory(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, _, _ := rollback{known: true}.run(f)
		trimAllOthers(f)
		a.dropHistory()
		a.options.Cluster.Network = released{link{f, a.name}} // so no audit comes first
		a.start()
		a.requireStopped()
	})
}

// trimAllOthers leaves the running members without entries, and restarts them.
func trimAllOthers(f *fleet) {
	leader := f.leader()
	leader.putOthers(5)
	leader.trim(leader.bounds().Next)
	f.settle()
	for _, n := range f.members() {
		require.NoError(f.t, n.Maintain(ctx))
		require.Greater(f.t, n.a().Stats().WAL.FirstLSN(), n.last())
		require.NoError(f.t, n.stop())
		n.start()
	}
	f.settle()
}

// compactOthers moves the entries of the running members into runs.
func compactOthers(f *fleet) {
	leader := f.leader()
	leader.putOthers(5)
	_, err := leader.UpdateLog("a", compacting())
	require.NoError(f.t, err)
	f.settle()
	for _, n := range f.members() {
		require.NoError(f.t, n.CompactLog(ctx, "a"))
		require.Greater(f.t, n.a().Stats().WAL.FirstLSN(), n.last())
	}
}

func TestStoppedPartitionStaysSoWhileTheOthersGoOnUntilTheMemberIsReplaced(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, b, c := rollback{known: true}.run(f)
		a.start()
		a.requireStopped()
		a.crash()
		a.isolate()
		a.start()
		require.True(f.t, a.diverged())
		a.connect()
		time.Sleep(2 * maxLag)
		f.requireBehind("a")

		require.NoError(f.t, c.stop())
		f.await("an append with the vote of a", func() bool {
			_, atA := try(partitionOf(f.t, a.Engine, "other"), batchAt(0, 1), Conditions{})
			_, atB := try(partitionOf(f.t, b.Engine, "other"), batchAt(0, 1), Conditions{})
			return atA == nil || atB == nil
		})
		time.Sleep(10 * time.Second)
		require.Nil(f.t, b.a().Leader().Peer, "a has voted")

		c.start()
		a.wipe()
		require.NoError(f.t, f.leader().AddMember(ctx, &pb.AddMemberRequest{Id: "a", Replace: true}))
		f.hold(0, 1)
		f.await("a good status", func() bool { return a.warnings()+b.warnings()+c.warnings() == "" })
	})
}

func TestVerifyNamesAStoppedPartition(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, _, _ := rollback{known: true}.run(f)
		a.start()
		a.requireStopped()
		require.NoError(f.t, a.stop())
		reports, err := Verify(ctx, a.export().options.Dir, nil, func(_, _ int64) {})
		require.NoError(f.t, err)
		for _, report := range reports {
			require.Equal(f.t, report.Log == "a", report.Verdict == Doubtful, "%+v", report)
		}
	})
}

func TestMemberThatDiffersDoesNotWinAnElection(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, b, c := rollback{known: true, sameTerm: true}.run(f)
		f.campaigner(a)
		b.putOthers(1) // the logs have equal lengths and terms
		f.settle()
		for _, n := range []*node{b, c} {
			require.NoError(f.t, n.stop())
		}
		a.start()
		b.start()
		f.await("the doubt", func() bool { return a.diverged() && b.diverged() })
		require.Contains(f.t, b.warnings(), "log a: the copy on b differs from that on a")
		time.Sleep(10 * time.Second)
		require.False(f.t, a.a().Leader().Here)

		f.campaigner(nil)
		c.start()
		f.await("b to serve again", func() bool { return !b.diverged() })
		a.requireStopped()
	})
}

// released is the network of a member that compares no histories, and vouches for no entry.
type released struct{ Network }

func (r released) Send(to *pb.Peer, p Packet) {
	for _, m := range p.Messages {
		m.Vote = nil
	}
	r.Network.Send(to, p)
}

func (r released) Call(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	if req.GetHistories() != nil {
		return &peerpb.PeerResponse{Error: "this version does not know the request"}, nil
	}
	return r.Network.Call(ctx, to, req)
}

func TestMemberThatDiffersBeforeACommonEndIsOutvotedAtRest(t *testing.T) {
	t.Run("with history", func(t *testing.T) { outvoteAtRest(t, func(*node) {}) })
	t.Run("without history", func(t *testing.T) { outvoteAtRest(t, (*node).dropHistory) })
}

func outvoteAtRest(t *testing.T, upgrade func(*node)) {
	withFleet(t, 3, func(f *fleet) {
		for _, n := range f.nodes {
			n.options.Cluster.Network = released{link{f, n.name}}
		}
		a, b, c := rollback{sameTerm: true}.run(f)
		other := &pb.Record{Value: []byte("other")}
		f.leader().put(pack(other, other, other), Conditions{})
		c.lead()
		a.start()
		c.fill(2, 1)
		a.lead()
		a.holds(0, 6)
		require.Error(f.t, checkValues(c.a(), 0, 6))

		for _, n := range []*node{b, c} { // the upgrade
			require.NoError(f.t, n.stop())
			n.options.Cluster.Network = link{f, n.name}
			n.start()
			f.settle()
		}
		f.await("the audits", func() bool {
			return strings.Contains(c.warnings(), "log a: the copy on c differs from that on a") && !b.diverged() && !c.diverged()
		})

		require.NoError(f.t, a.stop())
		upgrade(a)
		a.options.Cluster.Network = link{f, a.name}
		a.start()
		a.requireStopped()
		f.leader().fill(1, 1)
	})
}

func TestForcedPromotionOfTheStoppedMemberKeepsItsRecords(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, b, _ := rollback{known: true, sameTerm: true}.run(f)
		f.leader().fill(1, 1)
		a.options.Cluster.Manual = true
		a.start()
		a.requireStopped()
		a.force()
		f.hold(0, 4)
		require.Equal(f.t, []uint64{0, 1}, b.saved("a-0."))
		f.await("a good status", func() bool { return !strings.Contains(a.warnings()+b.warnings(), "log a") })
	})
}

func TestMemberWithAnotherMetaLogStops(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, b, c := rollback{known: true, meta: true}.run(f)
		a.start()
		f.await("the stop", func() bool { return a.Err() != nil })
		require.ErrorIs(f.t, a.Err(), ErrDiverged)
		<-a.Down()
		a.stop()
		require.ErrorContains(f.t, a.tryStart(), ErrDiverged.Error())
		require.NoError(f.t, errors.Join(b.Err(), c.Err()))
	})
}

func TestKilledMemberSavesTheCommandsThatTheLeaderLacks(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, _, _ := rollback{meta: true}.run(f)
		a.start()
		f.hold(0, 1)
		names := a.divergedFiles("meta.")
		require.Len(f.t, names, 1)
		saved, err := a.disk.ReadFile("data/" + names[0])
		require.NoError(f.t, err)
		require.Contains(f.t, string(saved), `{"commit_offsets":{"group":"forgotten"`)
	})
}

func TestKilledMemberSavesItsTailBeforeItFollowsTheLeader(t *testing.T) {
	for name, meanwhile := range map[string]func(*fleet){"entries": func(*fleet) {}, "snapshot": trimAllOthers} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 3, func(f *fleet) {
				a, b, _ := rollback{}.run(f)
				meanwhile(f)
				a.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return strings.Contains(c.Name, divergedSuffix) }, Sticky: true, Err: syscall.ENOSPC})
				a.start()
				last := a.last()
				time.Sleep(10 * time.Second)
				require.Equal(f.t, last, a.last())
				require.Less(f.t, a.a().(*replica.Replica).Group.Storage().Log().FirstLSN(), last)
				require.EqualValues(f.t, 1, a.bounds().HighWatermark)

				a.disk.Heal()
				f.settle()
				a.crash()
				a.start()
				f.settle()
				require.Equal(f.t, []uint64{1, 2, 3}, a.saved("a-0."))
				require.Equal(f.t, b.bounds(), a.bounds())
				require.Empty(f.t, a.warnings())
			})
		})
	}
}

func TestOrdinaryFailuresLeaveNoFile(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, b, c := f.nodes[0], f.nodes[1], f.nodes[2]
		a.isolate()
		_, err := try(a.a(), batchAt(7, 1), Conditions{})
		requireReason(f.t, reason.UnknownOutcome, err)
		f.leader().fill(1, 1)
		a.connect()
		b.lead()

		b.fill(1, 1)
		f.settle()
		c.crash() // it has not stored the last commit
		a.lead()
		trimAllOthers(f)
		c.start()
		f.settle()
		require.Equal(f.t, a.bounds(), c.bounds())
		time.Sleep(time.Second)
		for _, n := range f.nodes {
			require.Empty(f.t, n.divergedFiles(""))
			require.Empty(f.t, n.warnings())
		}
	})
}

func TestFilesOfLogsThatDifferInCaseHaveDifferentNames(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.standby()
		_, err := a.CreateLog("A", nil)
		require.NoError(f.t, err)
		f.settle()
		a.isolate()
		a.fill(1, 1)
		_, err = try(partitionOf(f.t, a.Engine, "A"), batchAt(0, 1), Conditions{})
		require.NoError(f.t, err)
		b.force()
		a.connect()
		f.settle()
		names := a.divergedFiles("")
		require.Len(f.t, names, 2)
		require.False(f.t, strings.EqualFold(names[0], names[1]), names)
	})
}
