package group

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/reason"
)

var errDisk = errors.New("the disk has failed")

// fail makes each write of one kind fail, until the hook is set again.
func (d *disk) fail(write string, err error) {
	d.setHook(func(w, _ string) error {
		if w == write {
			return err
		}
		return nil
	})
}

func TestNoPartitionIsGivenBeforeItsSave(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.handover()
		x.obey().beat()
		resume := r.disk.stall("save")
		takeover := y.send(y.full()).waits()
		x.beat().has("a0") // it has no change, so it does not wait
		resume(nil)
		takeover.answer()
		y.has("a1")
	})
}

func TestNoEpochIsGivenBeforeItsSave(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, idle := r.reader("x").beat(), r.reader("idle")
		idle.logs = []string{"missing"}
		resume := r.disk.stall("save")
		idle.send(idle.full()).waits()
		beat := x.send(x.full()).waits()
		require.NoError(t, r.CheckFetch("g", "x", x.epoch))
		resume(nil)
		require.NoError(t, beat.answer().err)
	})
}

func TestModernMembersGoOnAfterARestart(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.handover()
		r.restart()
		y.beat().has("")
		x.obey().beat()
		r.restart()
		y.beat().has("a1")

		idle := r.reader("idle")
		r.agree(x, y, idle)
		epoch := x.epoch
		require.Less(t, r.disk.Group("g").Membership.Members[1].Ownership.Epoch, epoch, "the epoch alone is not saved")
		r.restart()
		require.NoError(t, x.commitWith(epoch, 0).answer())
		require.NoError(t, r.CheckFetch("g", "y", epoch))
		require.NoError(t, idle.send(idle.brief()).answer().err)
		r.agree(x, y, idle)
		require.Equal(t, epoch, x.epoch)
		x.has("a0")
	})
}

func TestAJoinSavesAndStopsOnlyWhatMoves(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.setPartitions("a", 1005)
		var members []*reader
		for i := range 200 {
			members = append(members, r.reader(fmt.Sprint("m", i)))
		}
		r.agree(members...)
		stored, had := r.disk.Group("g").Membership.Members, map[*reader]int{}
		for _, c := range members {
			had[c] = len(c.reads)
		}

		newcomer := r.reader("new").beat()
		givers := 0
		for _, c := range members {
			givers += had[c] - len(c.beat().told)
		}
		require.Equal(t, 5, givers)
		r.agree(append(members, newcomer)...)
		require.Len(t, newcomer.told, 5)
		rewritten := 0
		for _, m := range r.disk.Group("g").Membership.Members {
			if !slices.Contains(stored, m) {
				rewritten++
			}
		}
		require.Equal(t, givers+1, rewritten)
	})
}

func TestAFailedSaveIsRepeated(t *testing.T) {
	for _, write := range []string{"save", "saved"} {
		run(t, func(t *testing.T, r *rig) {
			x, y := r.pair(r.reader("x"), r.reader("y"))
			r.disk.fail(write, errDisk)
			require.ErrorIs(t, y.leave(modern.Leaving).answer().err, kerr.CoordinatorNotAvailable)
			again := x.send(x.brief()).waits() // the pause after a failure
			r.live(saveAfter)
			require.ErrorIs(t, again.answer().err, kerr.CoordinatorNotAvailable)

			r.disk.setHook(nil)
			r.live(saveAfter)
			r.restart()
			require.Equal(t, []string{"x"}, r.memberIDs())
			x.beat().has("a0 a1")
		})
	}
}

func TestADeposedCoordinatorGivesNoPartition(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.handover()
		resume := r.disk.stall("save")
		release, takeover := x.obey().send(x.full()).waits(), y.send(y.full()).waits()
		r.loseLead()
		resume(errDisk)
		require.ErrorIs(t, release.answer().err, kerr.NotCoordinator)
		require.ErrorIs(t, takeover.answer().err, kerr.NotCoordinator)
		x.gets(kerr.NotCoordinator)
		r.live(2 * DefaultSession)

		r.takeLead()
		y.beat().has("")
		r.agree(x, y)
		y.has("a1")
	})
}

func TestWithoutRoomOnlyTheNewMemberIsRefused(t *testing.T) {
	for name, fill := range map[string]func(*rig){
		"members": func(r *rig) { r.limits.members = 1 },
		"bytes":   func(r *rig) { r.limits.groupBytes = r.size + memberCost/2 },
		"targets": func(r *rig) { r.limits.groupBytes = r.size + 2*memberCost },
		"stored":  func(r *rig) { r.disk.fail("save", reason.New(reason.TooLarge, "full")) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				r.setPartitions("b", 100)
				x, y := r.reader("x").beat(), r.reader("y")
				y.logs = []string{"b"}
				fill(r)
				y.gets(kerr.GroupMaxSizeReached)
				r.disk.setHook(nil)
				r.live(saveAfter)
				r.agree(x)
				x.has("a0 a1")
				require.Equal(t, []string{"x"}, r.memberIDs())
			})
		})
	}
}

func TestAGroupWithoutRoomForNewPartitionsSharesItsOldOnes(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.pair(r.reader("x"), r.reader("y"))
		r.limits.groupBytes = r.size
		r.setPartitions("a", 100)
		x.beat().has("a0")
		y.leave(modern.Leaving).answer()
		x.beat().has("a0 a1")

		r.limits = defaultLimits
		r.live(modern.RightsEvery+time.Second, x)
		require.Len(t, x.told, 100)
		x.leave(modern.Leaving).answer()
		require.Zero(t, r.size)
	})
}
