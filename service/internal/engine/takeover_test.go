package engine

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

func (n *node) promote() error {
	_, err := n.Promote(ctx, &pb.PromoteRequest{Id: n.name})
	return err
}

// force returns the first offset of the log "a" that may be lost.
func (n *node) force() uint64 {
	n.t.Helper()
	losses, err := n.Promote(ctx, &pb.PromoteRequest{Id: n.name, Force: true})
	require.NoError(n.t, err)
	return losses[0].FirstLost
}

// standby adds a learner.
func (f *fleet) standby() *node {
	n := f.spare(waltest.New(512))
	require.NoError(f.t, f.nodes[0].AddMember(ctx, &pb.AddMemberRequest{Id: n.name, PeerAddress: n.name, Learner: true}))
	f.settle()
	return n
}

// saved returns the offsets in a file of diverged records, and checks their values.
func (n *node) saved(prefix string) (offsets []uint64) {
	n.t.Helper()
	names := n.divergedFiles(prefix)
	require.Len(n.t, names, 1)
	data, err := n.disk.ReadFile("data/" + names[0])
	require.NoError(n.t, err)
	for line := range bytes.Lines(data) {
		var r struct {
			Offset uint64
			Value  string
		}
		require.NoError(n.t, json.Unmarshal(line, &r))
		require.Equal(n.t, string(valueAt(r.Offset)), r.Value)
		offsets = append(offsets, r.Offset)
	}
	return offsets
}

func TestManualClusterWaitsForPromoteWhichLosesNothing(t *testing.T) {
	withManualFleet(t, 3, func(f *fleet) {
		a, b, c := f.nodes[0], f.nodes[1], f.nodes[2]
		b.isolate()
		a.fill(5, 1) // only c has these too
		a.crash()
		b.connect()
		time.Sleep(time.Minute)
		require.Nil(f.t, c.a().Leader().Peer)

		_, err := c.Promote(ctx, &pb.PromoteRequest{Id: "b"})
		require.Equal(f.t, "http://b", requireReason(f.t, reason.NotLeader, err).LeaderAddress)
		_, err = b.Promote(ctx, &pb.PromoteRequest{Id: "b", Force: true})
		require.ErrorContains(f.t, err, "a majority answers")
		require.NoError(f.t, b.promote())
		b.fill(1, 1)

		a.start()
		b.crash()
		b.start()
		time.Sleep(5 * time.Second)
		require.Same(f.t, b, f.leader())
		f.hold(0, 6)
	})
}

func TestPlannedSwitchSwapsPrimaryAndStandby(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.standby()
		a.fill(5, 1)
		require.NoError(f.t, b.promote())
		b.fill(1, 1)
		f.hold(0, 6)
		require.Equal(f.t, []string{"a learner", "b"}, a.roles())
		a.crash()
		b.fill(1, 1)
	})
}

func TestForceLosesWhatItSaysAndTheOldLeaderSavesThat(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.standby()
		a.put(batchAt(0, 5), by(7, 0, 0))
		f.settle()
		a.isolate()
		a.put(batchAt(5, 2), by(7, 0, 5))
		lost, err := a.CreateLog("lost", nil)
		require.NoError(f.t, err)
		try(logset.PartitionsOf(lost)[0], batchAt(0, 1), Conditions{})

		require.ErrorContains(f.t, b.promote(), "--force")
		losses, err := b.Promote(ctx, &pb.PromoteRequest{Id: "b", Force: true, DryRun: true})
		require.NoError(f.t, err)
		require.EqualValues(f.t, 5, losses[0].FirstLost)
		require.EqualValues(f.t, 5, b.force())
		b.fill(1, 1)
		_, err = b.CreateLog("new", nil) // it gets the id of the lost log
		require.NoError(f.t, err)
		a.fill(1, 1) // it does not know yet

		a.connect()
		f.hold(0, 6)
		require.Equal(f.t, []uint64{5, 6, 7}, a.saved("a-0."))
		require.Equal(f.t, []uint64{0}, a.saved("lost-0."))
		require.Equal(f.t, []string{"a learner", "b"}, a.roles())
		require.Len(f.t, a.Logs(), 2)
		require.NoError(f.t, checkValues(partitionOf(f.t, a.Engine, "new"), 0, 0))

		require.NoError(f.t, a.promote())
		require.False(f.t, a.put(batchAt(6, 2), by(7, 0, 5)).Duplicate)
		f.hold(0, 8)
	})
}

func TestPowerLossAfterARejoinBringsNoDeletedLogBack(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.standby()
		a.isolate()
		_, err := a.CreateLog("deleted", nil)
		require.NoError(f.t, err)
		require.NoError(f.t, a.DeleteLog("deleted"))
		b.force()
		a.connect()
		f.settle()
		a.crash()
		logs, err := a.disk.ReadDir("data/logs")
		require.NoError(f.t, err)
		require.Len(f.t, logs, 1, "the next log of b would get those files")
		a.start()
	})
}

func TestOldLeaderThatHasTrimmedPastTheForkGetsTheWholeLog(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.standby()
		a.fill(5, 1)
		f.settle()
		a.isolate()
		a.fill(600, 1)
		a.trim(600)
		require.EqualValues(f.t, 5, b.force())
		a.connect()
		f.hold(0, 5)
		require.Contains(f.t, a.saved("a-0."), uint64(604))
	})
}

func TestOfTwoForcedLeadersOneGivesWay(t *testing.T) {
	withManualFleet(t, 3, func(f *fleet) {
		b, c := f.nodes[1], f.nodes[2]
		f.leader().fill(2, 1)
		f.settle()
		f.nodes[0].crash()
		b.isolate()
		b.force()
		c.force()
		b.fill(3, 1)
		c.fill(1, 1)
		b.connect()
		f.nodes[0].start()
		f.hold(0, 3)
		require.Equal(f.t, []uint64{0, 1, 2, 3, 4}, b.saved("a-0."))
		require.Equal(f.t, []string{"a learner", "b learner", "c"}, b.roles())
	})
}

func TestEpochThatATakeoverHasLostStaysFenced(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.standby()
		a.InitProducer("p")
		f.settle()
		a.isolate()
		lost, err := a.InitProducer("p")
		require.NoError(f.t, err)
		b.force()
		_, err = b.InitProducer("p")
		require.NoError(f.t, err)
		b.refuses(reason.Fenced, batchAt(0, 1), Conditions{Producer: lost})
	})
}

func TestMemberThatForgetsItsPromotionInACrashComesToLead(t *testing.T) {
	withManualFleet(t, 3, func(f *fleet) {
		a, b := f.nodes[0], f.nodes[1]
		b.crash()
		_, err := a.mode.Decide(func(c *catalog.Catalog) (*pb.Command, error) {
			r := proto.CloneOf(c.Roster)
			r.Promoted = 2 // as if b's command had been committed just before its crash
			return rosters.NextVersion(r), nil
		})
		require.NoError(f.t, err)
		f.settle()
		a.crash()
		b.start()
		f.await("b to lead", func() bool { return b.a().Leader().Here })
	})
}

// missForce stops the primary, and promotes its standby by force.
func (f *fleet) missForce() (a, b *node) {
	a, b = f.nodes[0], f.standby()
	require.NoError(f.t, a.stop())
	b.force()
	return a, b
}

func (n *node) awaitRemoval() {
	n.t.Helper()
	n.fleet.await("the stop", func() bool { return n.Err() != nil })
	require.ErrorIs(n.t, n.stop(), ErrRemoved)
}

func TestRemovedMemberThatHasMissedATakeoverStopsAndKeepsItsLogs(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.missForce()
		require.NoError(f.t, b.SetRole(ctx, "a", pb.Peer_REMOVED))
		f.settle()
		for range 2 {
			a.start()
			a.awaitRemoval()
			require.False(f.t, a.IsNew())
		}
	})
}

func TestMemberThatIsRemovedWhileItRejoinsStops(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.missForce()
		a.disk.SetSyncTime(time.Second / 4)
		a.start()
		f.await("the rejoin", func() bool { return a.Identity().Rejoining })
		a.isolate()
		require.NoError(f.t, b.SetRole(ctx, "a", pb.Peer_REMOVED))
		f.settle()
		a.connect()
		a.awaitRemoval()
	})
}
