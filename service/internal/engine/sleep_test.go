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
)

// The times are those of the bubble's clock, so they do not depend on the machine.

// withSleepers runs a test on three members with 6 idle partitions, which a leads.
func withSleepers(t *testing.T, test func(f *fleet, a, b, c *node)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t).found(3)
		for _, name := range []string{"b", "c"} { // so no partition prefers them
			_, err := PlacementOf(f.nodes[0].Engine).Rebalance(ctx, &pb.RebalanceRequest{Drain: name})
			require.NoError(t, err)
		}
		_, err := f.nodes[0].CreateLog("a", &pb.LogConfig{Partitions: 6})
		require.NoError(t, err)
		f.requireSleep()
		test(f, f.nodes[0], f.nodes[1], f.nodes[2])
	})
}

// messagesDuring counts the messages of the partitions while work runs, and for 3 s more.
func (f *fleet) messagesDuring(work func()) int {
	var count atomic.Int64
	f.drop(func(_ string, m Message) bool {
		if m.Group != 0 {
			count.Add(1)
		}
		return false
	})
	defer f.dropNothing()
	work()
	time.Sleep(3 * time.Second)
	return int(count.Load())
}

// requireSleep requires that the partitions soon cost no message and no tick.
func (f *fleet) requireSleep() {
	f.t.Helper()
	time.Sleep(2 * time.Second)
	require.Zero(f.t, f.messagesDuring(func() {}), "messages of idle partitions")
	for _, n := range f.members() {
		_, awake := n.member.Loop.Count()
		require.LessOrEqual(f.t, awake, 1, "groups that are awake on %s", n.name) // the meta log checks the lag
	}
}

// leaders returns the name and the epoch of each partition's leader, as n knows them.
func (n *node) leaders() (names []string, epochs []uint64) {
	log, err := n.Log("a")
	require.NoError(n.t, err)
	for _, p := range logset.PartitionsOf(log) {
		names, epochs = append(names, p.Leader().Peer.GetName()), append(epochs, p.Leader().Epoch)
	}
	return names, epochs
}

func TestSleepingGroupsReplaceTheirLeaderInOneElection(t *testing.T) {
	for name, fail := range map[string]func(a, b, c *node){
		"it dies":             func(a, _, _ *node) { a.crash() },
		"it restarts at once": func(a, _, _ *node) { a.crash(); a.start() },
		"it resigns":          func(a, _, _ *node) { a.Resign(ctx) },
		"it cannot send":      func(a, b, c *node) { a.cutOff(b, c) },
		"it is isolated":      func(a, _, _ *node) { a.isolate() },
	} {
		t.Run(name, func(t *testing.T) {
			withSleepers(t, func(f *fleet, a, b, c *node) {
				_, before := b.leaders()
				fail(a, b, c)
				time.Sleep(time.Second)
				names, after := b.leaders()
				for i := range names {
					require.Contains(f.t, []string{"b", "c"}, names[i], "partition %d", i)
					require.Equal(f.t, before[i]+1, after[i], "partition %d", i)
				}
				require.False(f.t, a.a().Leader().Here)
			})
		})
	}
}

func TestSleepingLeaderThatHearsNobodyIsReplaced(t *testing.T) {
	withSleepers(t, func(f *fleet, a, b, c *node) {
		b.cutOff(a)
		c.cutOff(a)
		time.Sleep(time.Second)
		require.False(f.t, a.a().Leader().Here)
		require.NotSame(f.t, a, f.leader())
	})
}

func TestFollowerWithTheLongerLogDoesNotWaitForItsTurn(t *testing.T) {
	withSleepers(t, func(f *fleet, a, b, _ *node) {
		f.withhold("c")
		log, _ := a.Log("a")
		for _, p := range logset.PartitionsOf(log) {
			_, err := try(p, batchAt(0, 1), Conditions{})
			require.NoError(f.t, err)
		}
		a.crash()
		f.deliverAll()
		time.Sleep(time.Second)
		names, _ := b.leaders()
		require.Equal(f.t, []string{"b"}, slices.Compact(names))
	})
}

func TestGroupsSleepWithoutAFollowerAndAfterItsReturn(t *testing.T) {
	withSleepers(t, func(f *fleet, a, _, c *node) {
		_, before := a.leaders()
		c.crash()
		a.fill(1, 1)
		f.requireSleep()
		c.start()
		f.requireSleep()
		f.hold(0, 1)
		_, after := c.leaders()
		require.Equal(f.t, before, after)
	})
}

func TestGroupsStayAwakeForAMemberWithoutBonds(t *testing.T) {
	withSleepers(t, func(f *fleet, _, _, c *node) {
		_, before := c.leaders()
		f.update(func(f *fleet) { f.unbonded["c"] = true })
		time.Sleep(5 * time.Second)
		require.Greater(f.t, f.messagesDuring(func() {}), 6*2*25) // a heartbeat and its answer, 10 times a second
		names, after := c.leaders()
		require.Equal(f.t, before, after)
		require.NotContains(f.t, names, "")
	})
}

func TestLateMessagesCauseNoElection(t *testing.T) {
	withSleepers(t, func(f *fleet, a, b, _ *node) {
		_, before := b.leaders()
		f.drop(func(string, Message) bool { return true }) // only the pings pass
		done := make(chan error, 1)
		go func() { _, err := try(a.a(), batchAt(0, 1), Conditions{}); done <- err }()
		time.Sleep(5 * time.Second)
		f.dropNothing()
		require.NoError(f.t, <-done)
		_, after := b.leaders()
		require.Equal(f.t, before, after)
	})
}

func TestFollowerAsksForALostCommit(t *testing.T) {
	withSleepers(t, func(f *fleet, a, b, _ *node) {
		f.drop(func(_ string, m Message) bool { return m.GetType() == raftpb.MsgApp && len(m.Entries) == 0 })
		a.fill(1, 1)
		time.Sleep(time.Second)
		b.holds(0, 1)
	})
}

func TestAppendTakesThreeMessagesForEachFollower(t *testing.T) {
	withSleepers(t, func(f *fleet, a, _, _ *node) {
		require.Equal(f.t, 2*3, f.messagesDuring(func() { a.fill(1, 1) })) // the entry, the answer, the commit
	})
}

func TestOnlyASlowerDiskCostsTheLead(t *testing.T) {
	withSleepers(t, func(f *fleet, a, _, _ *node) {
		for _, n := range f.nodes {
			n.disk.SetSyncTime(2201 * time.Millisecond) // a tick at the end of the syncs could see one disk ahead
		}
		go try(a.a(), batchAt(0, 1), Conditions{})
		for range 100 {
			time.Sleep(TickEvery)
			require.True(f.t, a.a().Leader().Here)
		}
		for _, n := range f.nodes[1:] {
			n.disk.SetSyncTime(0)
		}
		f.hold(0, 1)
		go try(a.a(), batchAt(1, 1), Conditions{})
		f.await("a to hand over", func() bool { return !a.a().Leader().Here })
		a.disk.SetSyncTime(0)
	})
}
