package engine

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func (r *rig) epoch() int32 { return r.Logs()[0].LeaderEpoch(r.bounds().Epoch) }

func (r *rig) endOf(epoch int32) int {
	r.t.Helper()
	end, err := r.Logs()[0].EndOfEpoch(0, epoch)
	require.NoError(r.t, err)
	return int(end)
}

func TestEachForcedPromotionEndsAnEpochWhereItLosesRecords(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		old, next := f.nodes[0], f.standby()
		ends, id := map[int32]int{}, old.Logs()[0].UUID
		for round := range 4 { // the third has a term above 2^31
			old.fill(2, 1)
			f.settle()
			old.isolate()
			old.fill(3, 1)
			lost, err := old.CreateLog("lost", nil)
			require.NoError(f.t, err)
			epoch := old.epoch()
			next.force()
			next.fill(1, 1)
			require.Greater(f.t, next.epoch(), epoch)
			ends[epoch] = 3*round + 2
			for epoch, end := range ends {
				require.Equal(f.t, end, next.endOf(epoch))
			}
			again, err := next.CreateLog("lost", nil)
			require.NoError(f.t, err)
			require.NotEqual(f.t, lost.UUID, again.UUID)
			require.NoError(f.t, next.DeleteLog("lost"))
			old.connect()
			f.hold(0, uint64(3*round+3))
			require.Equal(f.t, "a", old.LogByUUID(id).Name)
			old, next = next, old
		}
	})
}

func TestCompactionNeverMovesTheEndOfAnEpochBack(t *testing.T) {
	withTunedFleet(t, 2, tuning{}, compacting(), func(f *fleet) {
		a, b := f.nodes[0], f.nodes[1]
		require.NoError(f.t, a.TransferLeadership(ctx, "a"))
		a.set("k x x")
		epoch := a.epoch()
		require.NoError(f.t, a.TransferLeadership(ctx, "b"))
		b.set("x y x")
		require.Equal(f.t, 3, b.endOf(epoch))
		b.compactTo("0k 4y 5x")
		require.Equal(f.t, 4, b.endOf(epoch))
	})
}

func TestARestoreKeepsTheIDOfALogAndEndsItsEpoch(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		r.fill(5, 1)
		v.run()
		r.fill(3, 1)
		n := v.restored()
		n.fill(9, 1)
		_, err := n.UpdateLog("a", nil)
		require.NoError(r.t, err)
		n.restart()
		require.Equal(r.t, r.Logs()[0].UUID, n.Logs()[0].UUID)
		require.Greater(r.t, n.epoch(), r.epoch())
		require.Equal(r.t, []int{5, 14}, []int{n.endOf(r.epoch()), n.endOf(n.epoch())})

		w := vaultOf(n)
		w.run()
		m := w.restored()
		require.Equal(r.t, r.Logs()[0].UUID, m.Logs()[0].UUID)
		require.Greater(r.t, m.epoch(), n.epoch())
		require.Equal(r.t, []int{5, 14}, []int{m.endOf(r.epoch()), m.endOf(n.epoch())})
	})
}
