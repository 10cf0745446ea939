package engine

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

// After a power loss, such a leader could win the same term again, with another log.
func TestCandidateLeadsOnlyOnceItsTermIsDurable(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, b, c := f.nodes[0], f.nodes[1], f.nodes[2]
		c.disk.SetSyncTime(400 * time.Millisecond)
		soon, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		defer cancel()
		a.TransferLeadership(soon, "c")
		require.Nil(f.t, b.a().Leader().Peer)
		c.disk.SetSyncTime(0)
		f.settle()
	})
}

func TestLoneVoterLeadsEvenIfASyncOutlastsAnElection(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		a := f.nodes[0]
		a.stop()
		a.disk.SetSyncTime(1200 * time.Millisecond)
		a.start()
		defer a.disk.SetSyncTime(0)
		f.leader()
	})
}

func TestIdleReplicaStopsWriting(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a := f.leader()
		log := a.a().Stats().WAL
		requireRest := func() {
			for range 2 {
				require.NoError(f.t, a.Maintain(ctx))
			}
			last := log.LastLSN()
			require.NoError(f.t, a.Maintain(ctx))
			require.Equal(f.t, last, log.LastLSN())
			require.Len(f.t, log.Segments(), 1)
		}
		require.NoError(f.t, a.TransferLeadership(ctx, "b")) // each election adds an entry
		require.NoError(f.t, a.TransferLeadership(ctx, "a"))
		requireRest()

		a.fill(3, 1)
		withRecords := log.LastLSN()
		a.trim(3)
		requireRest()
		require.Greater(f.t, log.Segments()[0].First, withRecords)
	})
}

func TestPromotedMemberRemembersThatAfterACrash(t *testing.T) {
	withManualFleet(t, 3, func(f *fleet) {
		a, b, c := f.nodes[0], f.nodes[1], f.nodes[2]
		c.isolate()
		_, err := a.InitProducer("p") // so c cannot win the meta log
		require.NoError(f.t, err)
		a.crash()
		c.connect()
		require.NoError(f.t, b.promote())
		b.crash()
		b.start()
		f.await("b to lead", func() bool { return f.leader() == b }) // c may win first, and hands over
	})
}

func TestForceGivesWayToATakeoverThatItHearsOfMeanwhile(t *testing.T) {
	withManualFleet(t, 3, func(f *fleet) {
		a, b := f.nodes[0], f.nodes[1]
		a.fill(2, 1)
		f.settle()
		a.isolate()
		b.isolate()
		b.force()
		b.connect()
		b.fill(1, 1)

		time.AfterFunc(time.Second, a.connect)
		_, err := a.Promote(ctx, &pb.PromoteRequest{Id: "a", Force: true})
		requireReason(f.t, reason.Conflict, err)
		f.hold(0, 3)
	})
}

func TestStandbyDoubtsTheEntriesThatThePrimaryMayNotHaveSynced(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.standby()
		a.disk.SetSyncTime(time.Second)
		_, err := a.a().Append(batchAt(9, 1), Conditions{})
		require.NoError(f.t, err)
		time.Sleep(TickEvery)
		b.isolate()
		a.crash()
		a.start()
		require.Zero(f.t, f.leader().put(batchAt(0, 1), Conditions{}).Base)

		losses, err := b.Promote(ctx, &pb.PromoteRequest{Id: "b", Force: true, DryRun: true})
		require.NoError(f.t, err)
		require.EqualValues(f.t, 1, losses[0].FirstLost)
		require.Zero(f.t, losses[0].FirstDoubtful)
	})
}

func TestNewMemberGetsAnIdThatATakeoverHasLost(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.standby()
		b.isolate()
		lost := f.spare(waltest.New(512))
		require.NoError(f.t, a.AddMember(ctx, &pb.AddMemberRequest{Id: "c", PeerAddress: "c", Learner: true}))
		f.await("c to join", func() bool { return len(lost.Members()) == 3 })
		a.crash()
		b.force()
		b.connect()
		f.await("c to rejoin", func() bool { return lost.Identity().Takeover != nil && !lost.Identity().Rejoining })
		time.Sleep(time.Second)
		late := &peerpb.Hello{
			ClusterId: b.ClusterID(), From: b.Self(), Takeover: b.Identity().Takeover, Manual: true, Claims: true,
			ToId: lost.Self().Id, ToServerId: lost.Self().ServerId, ToName: "c",
		}
		lost.Receive(Packet{Hello: late})
		f.await("c to answer", func() bool { return len(b.Peers()) == 2 })

		d := f.spare(waltest.New(512))
		require.NoError(f.t, b.AddMember(ctx, &pb.AddMemberRequest{Id: "d", PeerAddress: "d", Learner: true}))
		f.await("d to join", func() bool { return d.Self().Id == lost.Self().Id })
	})
}

func TestNewLogGetsALeaderWhileADemotionWaitsForADeadVoter(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a := f.nodes[0]
		f.nodes[2].crash()
		time.Sleep(2 * time.Second)
		require.NoError(f.t, a.SetRole(ctx, "b", pb.Peer_LEARNER))
		log, err := a.CreateLog("new", nil)
		require.NoError(f.t, err)
		f.await("a leader", func() bool { return logset.PartitionsOf(log)[0].Leader().Peer != nil })
	})
}

func TestMemberRefusesPartitionsThatWouldFillItsDisk(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		a := f.nodes[0]
		a.stop()
		a.options.Reserve, a.options.Disk = 1<<20, diskOf(a.disk)
		a.options.Disk.Space = func(string) (int64, int64, error) { // the ballast takes a sixteenth
			ballast, _ := a.disk.ReadFile("data/ballast")
			return 1<<20 + 1<<20 + 4*storage.NewPartitionSize - int64(len(ballast)), 16 << 20, nil
		}
		a.open()
		f.settle()
		_, err := a.CreateLog("wide", &pb.LogConfig{Partitions: 5})
		requireReason(f.t, reason.NoSpace, err)
		_, err = a.UpdateLog("a", &pb.LogConfig{Partitions: 5})
		require.NoError(f.t, err)
	})
}
