package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/wal/waltest"
)

// withhold drops the entries of the partitions on their way to a member. Heartbeats still arrive.
func (f *fleet) withhold(name string) {
	f.update(func(f *fleet) {
		f.tamper = func(to string, m Message) bool { return to != name || m.Group == 0 || len(m.Entries) == 0 }
	})
}

func (f *fleet) deliverAll() { f.update(func(f *fleet) { f.tamper = nil }) }

// requireBehind checks what each member says about all of them.
func (f *fleet) requireBehind(want ...string) {
	f.t.Helper()
	for _, n := range f.members() {
		var named []string
		for _, m := range n.Status(ctx).Members {
			if m.Behind {
				named = append(named, m.Id)
			}
		}
		require.Equal(f.t, want, named, "the status of %s", n.name)
		require.Len(f.t, n.InSync(), len(f.members())-len(want), "seen from %s", n.name)
		for _, p := range n.InSync() {
			require.NotContains(f.t, want, p.Name, "seen from %s", n.name)
		}
	}
}

func (f *fleet) awaitCaughtUp(n *node) {
	f.t.Helper()
	f.await(n.name+" to catch up", func() bool { _, lately := n.CaughtUp(); return lately })
	f.settle()
}

func TestRestartedMemberIsBehindUntilItHasWhatItMissed(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		c := f.nodes[2]
		require.NoError(t, c.stop())
		f.leader().fill(1, 1)
		f.withhold("c")
		c.start()
		time.Sleep(2 * maxLag)
		once, _ := c.CaughtUp()
		require.False(t, once)
		f.requireBehind("c")

		f.deliverAll()
		f.awaitCaughtUp(c)
		f.requireBehind()
	})
}

func TestNewMemberIsBehindUntilItHasEachPartition(t *testing.T) {
	withFleet(t, 2, func(f *fleet) {
		f.update(func(f *fleet) { f.tamper = func(to string, m Message) bool { return to != "c" || m.Group == 0 } })
		c := f.spare(waltest.New(512))
		require.NoError(t, f.nodes[0].AddMember(ctx, &pb.AddMemberRequest{Id: "c", PeerAddress: "c", Learner: true}))
		time.Sleep(maxLag)
		f.requireBehind("c")

		f.deliverAll()
		f.awaitCaughtUp(c)
		f.requireBehind()
	})
}

func TestOnlyALongLagCounts(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		c := f.nodes[2]
		f.awaitCaughtUp(c)
		for range 3 { // c gets its entries only every 5 s
			f.withhold("c")
			for range 5 {
				f.leader().fill(1, 1)
				time.Sleep(time.Second)
				f.requireBehind()
			}
			f.deliverAll()
			time.Sleep(time.Second)
		}
		f.withhold("c")
		f.leader().fill(1, 1)
		time.Sleep(maxLag + time.Second)
		f.requireBehind("c")
		once, _ := c.CaughtUp()
		require.True(t, once)
	})
}

func TestPartitionsWithoutALeaderMakeNoMemberBehind(t *testing.T) {
	partitions := scale.Pick[uint32](t, 1, 520, 520, 520) // five turns of barriers would take longer than maxLag
	withTunedFleet(t, 3, tuning{}, &pb.LogConfig{Partitions: partitions}, func(f *fleet) {
		f.endBonds()
		f.update(func(f *fleet) {
			f.tamper = func(_ string, m Message) bool { return m.Group == 0 }
		})
		time.Sleep(maxLag + 3*time.Second)
		require.EqualValues(t, partitions, f.nodes[0].Status(ctx).Leaderless)
		f.requireBehind()
	})
}
