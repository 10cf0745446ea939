package engine

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// drop makes the network lose the messages for which lost returns true.
func (f *fleet) drop(lost func(to string, m Message) bool) {
	f.update(func(f *fleet) { f.tamper = func(to string, m Message) bool { return !lost(to, m) } })
}

func (f *fleet) dropNothing() { f.update(func(f *fleet) { f.tamper = nil }) }

// commitSoon begins to commit an offset of the group "g".
func (n *node) commitSoon(offset uint64) <-chan error {
	done := make(chan error, 1)
	go func() { done <- n.CommitOffsets("g", []*pb.GroupOffset{{Log: "a", Offset: offset}}) }()
	return done
}

func TestCommitThatTheNextLeaderLacksFailsWithoutDoubt(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		f.endBonds()
		a := f.nodes[0]
		term := a.Coordinator().Epoch
		f.drop(func(_ string, m Message) bool { return m.GetType() == raftpb.MsgApp && m.GetTerm() == term })
		done := a.commitSoon(1)
		time.Sleep(TickEvery)
		f.drop(func(_ string, m Message) bool {
			return m.Group == 0 && m.GetFrom() == a.Self().Id && (m.GetTerm() == term || m.GetType() == raftpb.MsgPreVote)
		})
		requireReason(f.t, reason.NotLeader, <-done)
	})
}

func TestFormerLeaderWaitsForASlowSuccessorToCommit(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		f.endBonds()
		a := f.nodes[0]
		term := a.Coordinator().Epoch
		unconfirmed := func(_ string, m Message) bool { return m.Group == 0 && m.GetType() == raftpb.MsgAppResp }
		f.drop(unconfirmed)
		done := a.commitSoon(1)
		time.Sleep(TickEvery)
		f.drop(func(to string, m Message) bool {
			return unconfirmed(to, m) || m.Group == 0 && m.GetFrom() == a.Self().Id && m.GetTerm() == term
		})
		f.await("a successor", func() bool { return a.Coordinator().Epoch > term })
		time.Sleep(time.Second)
		f.dropNothing()
		require.NoError(f.t, <-done)
	})
}

func TestLeaderThatCannotSendReleasesItsWritersSoon(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a := f.nodes[0]
		term := a.a().Leader().Epoch
		a.cutOff(f.nodes[1:]...)
		done := make(chan error, 1)
		go func() { _, err := try(a.a(), batchAt(0, 1), Conditions{}); done <- err }()
		f.await("a successor", func() bool { return a.a().Leader().Epoch > term })
		time.Sleep(time.Second) // of the bubble's clock
		require.Len(f.t, done, 1)
		require.Error(f.t, <-done)
	})
}

func TestReplacementsAfterTransfersSucceedAndKeepTheRosterSmall(t *testing.T) {
	rounds := scale.Pick(t, keptRemoved+3, keptRemoved+3, 2*keptRemoved, 1000)
	withFleet(t, 3, func(f *fleet) {
		a, c := f.nodes[0], f.nodes[2]
		c.stop()
		first := c.disk.Kill().State().Oldest().Disk()
		for i := range rounds {
			c.wipe()
			require.NoError(f.t, a.TransferLeadership(ctx, "ba"[i%2:][:1]))
			require.NoError(f.t, a.AddMember(ctx, &pb.AddMemberRequest{Id: "c", Replace: true}))
			f.await("c to join", func() bool { return strings.Join(c.roles(), "") == "abc" })
			f.settle()
			require.EqualValues(f.t, 4+i, c.Self().Id)
		}
		_, roster := a.meta.Current()
		require.Len(f.t, roster.Members, 3+keptRemoved+1)

		c.stop()
		c.disk = first
		c.start()
		f.await("the first c to stop", func() bool { return c.Err() != nil })
		require.ErrorIs(f.t, c.Err(), ErrRemoved)
	})
}
