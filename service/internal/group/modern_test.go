package group

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/reason"
)

func TestAPartitionMovesOnlyOnceItsOwnerHasGivenItUp(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.handover()
		require.Equal(t, modern.Reconciling, r.view().State)
		x.beat()
		require.NoError(t, x.send(x.brief()).answer().err, "silence is no release")
		waiting := y.send(y.full()).answer()
		y.has("")
		require.Equal(t, waitingInterval, r.IntervalAfter(waiting.Answer))

		x.obey().beat()
		served := y.send(y.brief()).answer()
		y.has("a1")
		require.Equal(t, maxInterval, r.IntervalAfter(served.Answer))
		require.Equal(t, modern.Stable, r.view().State)
	})
}

// KAFKA-16147, KAFKA-19449
func TestAPartitionMayReturnWhileItIsRevoked(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.handover()
		y.leave(modern.Leaving).answer()
		x.obey().beat().has("a0 a1")
		r.reader("z").beat().has("")
	})
}

func TestTheNextOwnerWaitsForTheCommitsOfTheLast(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.handover()
		resume := r.disk.stall("commit")
		commit := x.commitWith(x.epoch, 1).waits()
		release, takeover := x.obey().send(x.full()).waits(), y.send(y.full()).waits()
		resume(nil)
		require.NoError(t, errors.Join(commit.answer(), release.answer().err, takeover.answer().err))
		y.has("a1")
	})
}

func TestACommitMayCrossANewEpoch(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.handover()
		old := x.epoch
		require.NoError(t, x.commitWith(old, 1).answer(), "it is still revoking")
		r.agree(x, y)
		require.NoError(t, x.commitWith(old, 0).answer())
		require.ErrorIs(t, x.commitWith(old, 1).answer(), kerr.StaleMemberEpoch)
		require.ErrorIs(t, x.commitWith(x.epoch+1, 0).answer(), kerr.StaleMemberEpoch)

		y.leave(modern.Leaving).answer()
		x.beat().has("a0 a1")
		r.restart()
		require.NoError(t, x.commitWith(old, 0).answer())
		require.ErrorIs(t, x.commitWith(old, 1).answer(), kerr.StaleMemberEpoch, "y has had the partition since")
		require.ErrorIs(t, y.commitWith(old, 1).answer(), kerr.UnknownMemberID)
	})
}

func TestOnlyAMemberWithItsEpochCommitsAndFetches(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x := r.reader("x").beat()
		require.ErrorIs(t, r.CommitAs("", Committer{Caller{"g", x.epoch, "x", nil}, 8}, at("a", 1)), kerr.UnsupportedVersion)
		require.ErrorIs(t, r.CommitAs("", Committer{Caller{"g", -1, "", nil}, 9}, at("a", 1)), kerr.UnknownMemberID)
		require.Equal(t, reason.GroupInUse, reason.Of(r.Commit("", "g", at("a", 1))))
		require.Empty(t, r.view().Offsets)
		require.NoError(t, r.CheckFetch("g", "x", x.epoch))
		require.ErrorIs(t, r.CheckFetch("g", "x", x.epoch+1), kerr.StaleMemberEpoch)
		require.ErrorIs(t, r.CheckFetch("g", "y", x.epoch), kerr.UnknownMemberID)
	})
}

func TestALostAnswerIsRepeated(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.pair(r.reader("x"), r.reader("y"))
		y.leave(modern.Leaving).answer()
		late := x.full()
		x.lose(x.full()).answer()
		r.setPartitions("a", 3)
		x.lose(x.full()).answer()
		x.beat().has("a0 a1 a2")

		x.beat()
		require.ErrorIs(t, x.lose(late).answer().err, kerr.FencedMemberEpoch, "its report is too old to release a partition")
		x.beat().has("a0 a1 a2")
	})
}

// KAFKA-19233
func TestAFencedMemberJoinsAgainWithItsID(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.handover()
		x.epoch += 5
		x.gets(kerr.FencedMemberEpoch)
		x.forget().beat().has("a0")
		y.forget().beat().has("a1")
	})
}

func TestASilentMemberLosesItsPartitions(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.pair(r.reader("x"), r.reader("y"))
		r.live(DefaultSession-time.Second, x)
		x.beat().has("a0")
		r.live(time.Second, x)
		x.beat().has("a0 a1")
		y.gets(kerr.UnknownMemberID)

		r.live(DefaultSession + saveAfter)
		require.Nil(t, r.disk.Group("g"))
		require.Empty(t, r.groups)
		require.Equal(t, ModernType, r.view().Type())
		x.gets(kerr.UnknownMemberID)
	})
}

func TestAMemberThatKeepsARevokedPartitionIsRemoved(t *testing.T) {
	for _, restart := range []bool{false, true} {
		run(t, func(t *testing.T, r *rig) {
			x, y := r.handover()
			if restart {
				r.restart()
			}
			r.live(rebalance, x, y)
			x.gets(kerr.UnknownMemberID)
			y.beat().has("a0 a1")
		})
	}
}

func TestTheNextProcessOfAStaticMemberGetsItsPartitions(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.pair(r.staticReader("x", "i"), r.reader("y"))
		epoch, next := x.epoch, r.staticReader("z", "i")
		next.gets(kerr.UnreleasedInstanceID)
		require.NoError(t, x.leave(modern.Away).answer().err)
		require.ErrorIs(t, x.commitWith(epoch, 0).answer(), kerr.StaleMemberEpoch)
		r.restart()
		y.beat().has("a1")
		info, err := r.Describe("g")
		require.NoError(t, err)
		require.Equal(t, []bool{true, false}, []bool{info.Members[0].Away, info.Members[1].Away})

		next.lose(next.full()).answer() // apache/kafka#23542
		next.beat().has("a0")
		require.Equal(t, epoch, next.epoch)
		x.epoch = epoch
		x.gets(kerr.FencedInstanceID)
		require.ErrorIs(t, y.leave(modern.Away).answer().err, kerr.InvalidRequest)
		r.staticReader("y", "j").gets(kerr.InvalidRequest)
	})
}

// KAFKA-20434
func TestStaticMembersMayReturnWithAnotherAssignor(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.pair(r.staticReader("x", "2"), r.staticReader("y", "1"))
		for _, c := range []*reader{x, y} {
			c.leave(modern.Away).answer()
			c.assignor = new("range")
		}
		r.agree(x, y)
		x.has("a1")
		y.has("a0")
		require.Equal(t, "range", r.view().Membership.Protocol)
	})
}

func TestTheAssignmentFollowsTheLogs(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x := r.reader("x")
		x.logs = []string{"c"}
		x.beat().has("")
		r.setPartitions("c", 1)
		x.beat().has("c0")
		r.setPartitions("c", 2)
		x.beat().has("c0 c1")

		old := x.epoch
		r.setPartitions("other", 1)
		require.Equal(t, old, x.beat().epoch)

		require.NoError(t, r.disk.DeleteLog("c"))
		r.setPartitions("c", 1)
		x.beat().has("")
		x.obey().beat().has("c0")
	})
}

// KAFKA-16930, KAFKA-19899
func TestAPatternMatchesWholeNames(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.setPartitions("bb", 1)
		r.setPartitions("cb", 1)
		x, idle := r.reader("x"), r.reader("idle")
		x.logs, x.pattern, idle.logs = []string{"b"}, new("b|bb"), []string{}
		r.agree(x, idle)
		x.has("b0 b1 bb0")
		idle.has("")
		subscribed, err := r.DeleteOffsets("g", at("bb", 0))
		require.NoError(t, err)
		require.Equal(t, map[string]bool{"b": true, "bb": true}, subscribed)

		x.pattern = new("")
		x.beat().has("b0 b1")
	})
}

func TestAMemberGetsOnlyTheLogsThatItMayRead(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		var annReadsA atomic.Bool
		r.config.MayRead = func(principal, log string) bool {
			return principal == "ann" && (log == "b" || annReadsA.Load())
		}
		r.restart()
		ann, bob := r.reader("ann"), r.reader("bob")
		ann.principal, ann.logs, ann.pattern = "ann", nil, new(".*")
		bob.principal, bob.pattern = "bob", new(".*")
		r.agree(ann, bob)
		ann.has("b0 b1")
		bob.has("")

		annReadsA.Store(true)
		r.live(modern.RightsEvery, ann, bob)
		ann.beat().has("a0 a1 b0 b1")
	})
}

func TestARefusedMemberLearnsThatItsSessionHasEnded(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.pair(r.reader("x"), r.reader("y"))
		denied := x.full()
		denied.Logs, denied.Denied = []string{"b"}, kerr.TopicAuthorizationFailed
		require.ErrorIs(t, x.send(denied).answer().err, kerr.TopicAuthorizationFailed)
		require.Equal(t, modern.Stable, r.view().State)
		r.live(DefaultSession, y)
		require.ErrorIs(t, x.send(denied).answer().err, kerr.UnknownMemberID)
	})
}

// slowPlans restarts the coordinator. A plan for the principal "slow" then waits until the channel is closed.
func (r *rig) slowPlans() (resume chan struct{}) {
	resume = make(chan struct{})
	r.config.MayRead = func(principal, _ string) bool {
		if principal == "slow" {
			select {
			case <-resume:
			case <-r.disk.ended:
			}
		}
		return true
	}
	r.restart()
	return resume
}

func TestASlowPlanStopsNoOtherMemberAndMissesNoLog(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		resume := r.slowPlans()
		old, slow, other := r.reader("old").beat(), r.reader("slow"), r.reader("other")
		slow.principal, slow.logs, slow.pattern, other.group = "slow", nil, new("c"), "h"
		join := slow.send(slow.full()).waits()
		old.beat().has("a0 a1")
		other.beat().has("a0 a1")
		r.setPartitions("c", 1) // twmb/franz-go#1256
		close(resume)
		require.NoError(t, join.answer().err)
		slow.beat().has("c0")
	})
}

func TestARemovedMemberCannotCommitWhileItJoinsAgain(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.pair(r.reader("x"), r.reader("y"))
		old := x.epoch
		r.slowPlans()
		r.live(DefaultSession+time.Second, y)
		x.principal = "slow"
		x.forget().send(x.full()).waits()
		require.ErrorIs(t, x.commitWith(old, 0).answer(), kerr.StaleMemberEpoch)
	})
}

func TestTheHighestEpochStillRebalances(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		require.NoError(t, r.Commit("", "g", at("a", 1)))
		require.NoError(t, r.disk.For("").ChangeMembers(&pb.MembersChange{Group: "g", Epoch: math.MaxInt32 - 1}))
		x, _ := r.pair(r.reader("x"), r.reader("y"))
		require.EqualValues(t, math.MaxInt32, x.epoch)
	})
}

func TestAModernGroupIsDescribedAndDeleted(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, _ := r.handover()
		require.NoError(t, x.commitWith(x.epoch, 0).answer())
		live, err := r.Describe("g")
		require.NoError(t, err)
		for _, info := range []*pb.GroupInfo{live, r.DescribeSaved(r.disk.Group("g"))} {
			require.Equal(t, "consumer Reconciling uniform consumer", fmt.Sprint(info.Type, " ", info.State, " ", info.Protocol, " ", info.Members[1].Type))
			require.Equal(t, []string{"x", "x"}, []string{info.Partitions[0].MemberId, info.Partitions[1].MemberId})
		}

		require.Equal(t, reason.GroupInUse, reason.Of(r.Delete("g")))
		require.NoError(t, r.ForceDelete("g"))
		x.gets(kerr.UnknownMemberID)
		r.live(saveAfter)
		_, err = r.View("g")
		require.Equal(t, reason.NoSuchGroup, reason.Of(err))
		require.Nil(t, r.disk.Group("g"))
		x.forget().beat().has("a0 a1")
	})
}
