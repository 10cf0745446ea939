package group

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/reason"
)

// mixed returns a stable group in which the classic member has a0, and the modern one has a1.
func (r *rig) mixed(classic *consumer, x *reader) (*consumer, *reader) {
	r.t.Helper()
	classic.lead(0, 1)
	x.beat().has("")
	r.has(kerr.RebalanceInProgress, classic.heartbeat())
	classic.rejoins("a0")
	x.beat().has("a1")
	r.has(nil, classic.heartbeat())
	return classic, x
}

func TestAClassicMemberKeepsItsPartitionsUntilItReportsThem(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		classic, x := r.consumer().lead(0, 1), r.reader("x").beat()
		r.restart()
		x.beat().has("")
		require.NoError(t, classic.commit(1).answer())
		classic.owning(0, 1).rejoins("a0")
		x.beat().has("")
		r.has(kerr.RebalanceInProgress, classic.heartbeat())
		classic.owning(0).rejoins("a0")
		x.beat().has("a1")
		require.Equal(t, modern.Stable, r.view().State)
	})
}

func TestAnUpgradeWaitsForACooperativeRevocation(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		classic, x := r.consumer().owning(0, 1).lead(0), r.reader("x")
		x.beat().has("")
		classic.owning(0).rejoins("a0")
		x.beat().has("a1")
	})
}

func TestEachRevocationEndsWithAnEpoch(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.setPartitions("a", 4)
		classic, x := r.consumer().owning(0, 1, 2, 3).lead(1, 2, 3), r.reader("x").beat()
		for _, step := range []struct {
			owned []int32
			given uint32
			xGets string
		}{{[]int32{1, 2, 3}, 0, "a0"}, {[]int32{1, 2}, 3, "a0 a3"}} {
			before := classic.generation
			classic.owning(step.owned...).rejoins("a1 a2")
			x.beat().has(step.xGets)
			late := r.reader(classic.id).commitWith(before, step.given)
			require.ErrorIs(t, late.answer(), kerr.IllegalGeneration)
		}
	})
}

func TestTheUserDataOfLibrdkafkasStickyAssignorDoesNotStopAnUpgrade(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer("cooperative-sticky"), r.consumer("cooperative-sticky"))
		r.rejoin(a, b)
		req, echo := a.syncRequest(), kmsg.ConsumerMemberAssignment{UserData: []byte("its own")}
		req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: b.id, MemberAssignment: echo.AppendTo(nil)}}
		a.sendSync(req).answer()
		r.reader("x").beat()
	})
}

func TestAnUpgradeWaitsForTheEndOfARebalance(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		classic, x := r.consumer().lead(0, 1), r.reader("x")
		r.has(nil, classic.join().answer().ErrorCode)
		x.gets(kerr.CoordinatorLoadInProgress)
		r.has(nil, classic.sync().answer().ErrorCode) // an assignment of no bytes: KAFKA-17733
		x.beat()
		require.Equal(t, ModernType, r.view().Type())
	})
}

func TestAGroupWithAnAssignorOfItsOwnStaysClassic(t *testing.T) {
	both := []kmsg.ConsumerMemberAssignmentTopic{{Topic: "a", Partitions: []int32{0}}}
	for name, c := range map[string]struct {
		protocolType string
		assignment   kmsg.ConsumerMemberAssignment
	}{
		`its protocol type is "connect"`: {protocolType: "connect"},
		"sends data of its own":          {"consumer", kmsg.ConsumerMemberAssignment{UserData: []byte("tasks")}},
		"a partition to two members":     {"consumer", kmsg.ConsumerMemberAssignment{Topics: both}},
	} {
		run(t, func(t *testing.T, r *rig) {
			a, b, x := r.consumer(), r.consumer(), r.reader("x")
			a.req.ProtocolType, b.req.ProtocolType = c.protocolType, c.protocolType
			r.stable(a, b)
			r.rejoin(a, b)
			req := a.syncRequest()
			for _, id := range []string{a.id, b.id} {
				req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: c.assignment.AppendTo(nil)})
			}
			a.sendSync(req).answer()

			err := x.send(x.full()).answer().err
			require.ErrorIs(t, err, kerr.GroupIDNotFound)
			require.ErrorContains(t, err, name)
			r.is(Stable, a, b)
		})
	}
}

func TestAClassicMemberJoinsAModernGroup(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, classic := r.reader("x").beat(), r.consumer()
		classic.rejoins("")
		r.has(nil, classic.heartbeat())
		x.beat().obey().beat()
		r.has(kerr.RebalanceInProgress, classic.heartbeat())
		classic.rejoins("a1")

		stranger, other, connect := r.consumer(), r.consumer("sticky"), r.consumer()
		stranger.id, connect.req.ProtocolType = "stranger", "connect"
		r.has(kerr.UnknownMemberID, stranger.send().answer().ErrorCode)
		r.has(kerr.InconsistentGroupProtocol, other.send().answer().ErrorCode)
		r.has(kerr.InconsistentGroupProtocol, connect.send().answer().ErrorCode)
		classic.generation--
		r.has(kerr.IllegalGeneration, classic.heartbeat())
		require.ErrorIs(t, classic.commit(1).answer(), kerr.IllegalGeneration)
	})
}

func TestAClassicMemberThatDoesNotRejoinIsRemoved(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		classic, x := r.consumer().lead(0, 1), r.reader("x").beat()
		r.pass(rebalance, classic)
		r.has(kerr.UnknownMemberID, classic.heartbeat())
		x.beat().has("a0 a1")
	})
}

func TestTheGroupIsClassicAgainAfterItsLastModernMember(t *testing.T) {
	for _, restart := range []bool{false, true} {
		run(t, func(t *testing.T, r *rig) {
			classic, x := r.mixed(r.consumer(), r.reader("x"))
			require.NoError(t, x.leave(modern.Leaving).answer().err)
			if restart {
				r.restart()
			}
			r.is(PreparingRebalance, classic)
			r.has(kerr.RebalanceInProgress, classic.heartbeat())
			require.NoError(t, classic.commit(1).answer(), "it commits before it gives up its partitions")
			classic.lead(0, 1)
			require.False(t, r.disk.Group("g").Membership.Modern)
		})
	}
}

func TestClassicMembersReachOneGenerationBeforeTheGroupIsClassic(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		first, x := r.mixed(r.consumer(), r.reader("x"))
		second := r.consumer()
		second.rejoins("")
		x.leave(modern.Leaving).answer()
		require.Equal(t, ModernType, r.view().Type())
		for _, c := range []*consumer{first, second} {
			require.NoError(t, c.commit(1).answer())
			r.has(kerr.RebalanceInProgress, c.heartbeat())
			r.has(nil, c.join().answer().ErrorCode)
		}
		require.Equal(t, ClassicType, r.view().Type())
		req := second.syncRequest()
		req.Protocol = new("range")
		r.has(kerr.RebalanceInProgress, second.sendSync(req).answer().ErrorCode)
	})
}

// KAFKA-17228, KAFKA-18687, KAFKA-19546, KAFKA-19720
func TestAStaticMemberChangesItsProtocolAndBack(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		old, x := r.static("i").lead(0, 1), r.staticReader("x", "i")
		x.beat().has("a0 a1")
		require.Equal(t, old.generation, x.epoch)
		r.has(kerr.FencedInstanceID, old.heartbeat())

		x.pattern = new("b")
		y := r.reader("y")
		r.agree(x, y)
		x.has("b0 b1")
		back := r.static("i")
		back.rejoins("")
		x.gets(kerr.FencedInstanceID)
		y.leave(modern.Leaving).answer()
		r.is(PreparingRebalance, back)
	})
}

func TestAnEmptyGroupTakesTheTypeOfItsNextMember(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x := r.reader("x").beat()
		require.NoError(t, x.commitWith(x.epoch, 0).answer())
		x.leave(modern.Leaving).answer()
		r.restart()
		require.Equal(t, ModernType, r.view().Type())

		classic := r.consumer().lead(0, 1)
		require.Equal(t, ClassicType, r.view().Type())
		r.has(nil, classic.leave())
		x.beat().has("a0 a1")
		require.Len(t, r.view().Offsets, 1)
	})
}

func TestAnOperatorRemovesAStaticModernMember(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		x, y := r.pair(r.staticReader("x", "i"), r.reader("y"))
		x.leave(modern.Away).answer()
		left := r.Leave(&kmsg.LeaveGroupRequest{Version: 5, Group: "g", Members: []kmsg.LeaveGroupRequestMember{{InstanceID: new("i")}, {InstanceID: new("j")}}})
		r.has(nil, left.Members[0].ErrorCode)
		r.has(kerr.UnknownMemberID, left.Members[1].ErrorCode)
		y.beat().has("a0 a1")
	})
}

func TestAnUpgradeWithoutRoomLeavesTheClassicMembersTheirGroup(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		classic := r.consumer().lead(0, 1)
		r.disk.fail("save", reason.New(reason.TooLarge, "full"))
		r.reader("x").gets(kerr.GroupMaxSizeReached)
		r.is(PreparingRebalance, classic)
	})
}
