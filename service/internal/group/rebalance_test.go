package group

import (
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestConsumersThatStartTogetherShareAGeneration(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.consumer(), r.consumer()
		first, second := a.join().waits(), b.join().waits()
		r.is(PreparingRebalance, a, b)
		r.pass(InitialDelay)
		leader, follower := first.answer(), second.answer()
		require.Equal(t, []kmsg.JoinGroupResponseMember{
			{MemberID: a.id, ProtocolMetadata: subscription("range", "a")}, {MemberID: b.id, ProtocolMetadata: subscription("range", "a")},
		}, leader.Members)
		require.Equal(t, &kmsg.JoinGroupResponse{
			Version: 9, Generation: 1, ProtocolType: new("consumer"), Protocol: new("range"), LeaderID: a.id, MemberID: b.id,
		}, follower)
		r.is(CompletingRebalance, a, b)
		r.has(nil, b.heartbeat())

		waiting := b.sync(a, b).waits() // only the leader's assignments count
		require.Empty(t, a.sync(b).answer().MemberAssignment)
		require.Equal(t, b.id, string(waiting.answer().MemberAssignment))
		r.is(Stable, a, b)
	})
}

func TestANewMemberStartsARebalance(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		c := r.consumer()
		c.req.Version = 3 // needs no id to join
		joining := c.join().waits()
		r.has(kerr.RebalanceInProgress, a.heartbeat())
		r.has(kerr.RebalanceInProgress, a.sync().answer().ErrorCode)
		b.join().waits()
		require.Equal(t, a.id, a.join().answer().LeaderID)
		require.EqualValues(t, 2, joining.answer().Generation)
		r.has(kerr.IllegalGeneration, b.heartbeat())
		r.has(kerr.IllegalGeneration, b.sync().answer().ErrorCode)
	})
}

func TestAPendingMemberHoldsARebalanceUntilItExpires(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.consumer(), r.consumer()
		r.has(kerr.MemberIDRequired, b.send().answer().ErrorCode)
		joining := a.join()
		r.pass(session - 1)
		joining.waits()
		r.pass(1)
		require.Len(t, joining.answer().Members, 1)
		r.has(kerr.UnknownMemberID, b.send().answer().ErrorCode)
	})
}

func TestAPendingMemberMayLeave(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.consumer()
		a.send().answer()
		r.has(nil, a.leave())
		r.has(kerr.UnknownMemberID, a.leave())
		require.Empty(t, r.groups)
	})
}

func TestMembersVoteForAProtocol(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		protocol := func() string { return r.views()[0].Membership.Protocol }
		a, b := r.stable(r.consumer("own", "range", "sticky"), r.consumer("sticky", "range"))
		require.Equal(t, "range", protocol(), "the leader breaks a tie")
		r.settle(a, b, r.consumer("other", "sticky", "range"))
		require.Equal(t, "sticky", protocol())

		r.has(kerr.InconsistentGroupProtocol, r.consumer("own").send().answer().ErrorCode)
		worker := r.consumer("range")
		worker.req.ProtocolType = "connect"
		r.has(kerr.InconsistentGroupProtocol, worker.send().answer().ErrorCode)
		req := a.syncRequest()
		req.Protocol = new("range")
		r.has(kerr.InconsistentGroupProtocol, a.sendSync(req).answer().ErrorCode)
		r.has(nil, a.heartbeat())
	})
}

func TestASilentMemberIsRemovedAfterItsSession(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		r.pass(session-1, b)
		r.is(Stable, a, b)
		r.pass(1)
		r.has(kerr.UnknownMemberID, a.heartbeat())
		r.settle(b)
		r.pass(session)
		require.Empty(t, r.groups)
		require.Nil(t, r.disk.Group("g"))
	})
}

func TestAMemberThatDoesNotRejoinIsRemovedAfterTheRebalanceTimeout(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		b.req.Protocols[0].Metadata = subscription("", "b")
		joining := b.join()
		r.pass(rebalance-1, a) // b outlives its session, since it waits
		joining.waits()
		r.pass(1)
		require.Equal(t, b.id, joining.answer().LeaderID)
		r.is(CompletingRebalance, b)
	})
}

func TestAMemberThatNeverSyncsIsRemoved(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		joining := a.join()
		b.join().answer()
		joining.answer()
		waiting := b.sync()
		r.pass(rebalance-1, a)
		waiting.waits()
		r.pass(1)
		r.has(kerr.RebalanceInProgress, waiting.answer().ErrorCode)
		r.is(PreparingRebalance, b)

		c := r.consumer() // and a follower, from a stable group
		joining = c.join()
		b.join().answer()
		joining.answer()
		b.sync(b, c).answer()
		r.pass(rebalance-1, b, c)
		r.is(Stable, b, c)
		r.pass(1)
		r.is(PreparingRebalance, b)
	})
}

func TestOnlyAFollowerRejoinsWithoutARebalance(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		require.EqualValues(t, 1, b.join().answer().Generation)
		require.Equal(t, b.id, string(b.sync().answer().MemberAssignment))
		r.is(Stable, a, b)
		a.join().waits()
		r.is(PreparingRebalance, a, b)
	})
}

func TestARepeatedRequestReleasesTheEarlierOne(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		first, second := a.join(), a.join()
		r.has(kerr.RebalanceInProgress, first.answer().ErrorCode)
		b.join().answer()
		require.Equal(t, second.answer(), a.join().answer(), "the leader has missed the answer")

		early, late := b.sync(), b.sync()
		r.has(kerr.RebalanceInProgress, early.answer().ErrorCode)
		resume := r.disk.stall("save")
		req := a.syncRequest()
		req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: b.id, MemberAssignment: []byte("second thoughts")}}
		early, repeated := a.sync(a, b), a.sendSync(req)
		r.has(kerr.RebalanceInProgress, early.answer().ErrorCode)
		resume(nil)
		require.Equal(t, a.id, string(repeated.answer().MemberAssignment))
		require.Equal(t, b.id, string(late.answer().MemberAssignment))
	})
}

func TestAnAssignmentEndsWithItsGeneration(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		r.rejoin(a, b)
		a.sync(a).answer()
		require.Empty(t, b.sync().answer().MemberAssignment)
	})
}

func TestTheCallerMayReuseTheBytesOfARequest(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		r.rejoin(a, b)
		req := a.syncRequest()
		req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: b.id, MemberAssignment: []byte("share")}}
		a.sendSync(req).answer()
		clear(req.GroupAssignment[0].MemberAssignment)
		clear(b.req.Protocols[0].Metadata)
		v, _ := r.View("g")
		require.Equal(t, "share", string(v.Membership.Members[1].Assignment))
		require.Equal(t, subscription("range", "a"), Metadata(v.Membership.Members[1], "range"))
	})
}

func TestARequestEndsWithItsConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		ctx, cut := context.WithCancel(t.Context())
		cut()
		a.ctx, b.ctx = ctx, ctx
		r.has(kerr.NotCoordinator, a.join().answer().ErrorCode)
		b.join().answer()
		b.generation = 2
		r.has(kerr.NotCoordinator, b.sync().answer().ErrorCode)
		r.is(CompletingRebalance, a, b)
		r.pass(2 * session)
		require.Empty(t, r.groups)
	})
}

func TestLeavingReleasesTheMembersRequest(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		joining := a.join()
		r.has(nil, a.leave())
		r.has(kerr.UnknownMemberID, joining.answer().ErrorCode)
		r.settle(b)
	})
}

func TestAMalformedJoinIsRefused(t *testing.T) {
	type request = kmsg.JoinGroupRequest
	run(t, func(t *testing.T, r *rig) {
		refused := func(want *kerr.Error, change func(*request)) {
			t.Helper()
			c := r.consumer()
			change(&c.req)
			r.has(want, c.send().answer().ErrorCode)
			require.Empty(t, r.groups)
		}
		refused(kerr.InvalidGroupID, func(req *request) { req.Group = "" })
		refused(kerr.InvalidSessionTimeout, func(req *request) { req.SessionTimeoutMillis = 999 })
		refused(kerr.InvalidSessionTimeout, func(req *request) { req.SessionTimeoutMillis = 1_800_001 })
		refused(kerr.InvalidRequest, func(req *request) { req.InstanceID = new(strings.Repeat("i", MaxName+1)) })
		refused(kerr.InconsistentGroupProtocol, func(req *request) { req.ProtocolType = "" })
		refused(kerr.InconsistentGroupProtocol, func(req *request) { req.Protocols = nil })
		refused(kerr.InconsistentGroupProtocol, func(req *request) { req.Protocols[0].Name = "\xff" })
		refused(kerr.InconsistentGroupProtocol, func(req *request) {
			req.Protocols = r.consumer(strings.Split(strings.Repeat("p", maxProtocols+1), "")...).req.Protocols
		})
	})
}

func TestTheRebalanceTimeoutHasADefaultAndALimit(t *testing.T) {
	for sent, want := range map[int32]time.Duration{-1: session, 5000: 5 * time.Second, math.MaxInt32: MaxRebalance} {
		s := stateOf(Client{}, &kmsg.JoinGroupRequest{Version: 1, SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: sent})
		require.Equal(t, want, milliseconds(s.RebalanceTimeoutMs))
	}
}

func TestLimitsRefuseNewcomersAndKeepMembers(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.limits = limits{groups: 2, members: 3, groupBytes: 10_000, totalBytes: 12_000}
		join := func(group string, metadata int) *consumer {
			c := r.static("big")
			c.req.Group, c.req.Protocols[0].Metadata = group, make([]byte, metadata)
			return c
		}
		a, b := r.stable(r.consumer(), r.consumer())
		r.has(kerr.GroupMaxSizeReached, join("g", 9000).send().answer().ErrorCode)
		r.has(kerr.MemberIDRequired, r.consumer().send().answer().ErrorCode)
		r.has(kerr.GroupMaxSizeReached, r.consumer().send().answer().ErrorCode)
		r.has(kerr.GroupMaxSizeReached, join("g", 0).send().answer().ErrorCode)

		r.settle(join("h", 9000))
		r.has(kerr.CoordinatorNotAvailable, join("i", 0).send().answer().ErrorCode)
		b.req.Protocols[0].Metadata = make([]byte, 2000)
		r.has(kerr.CoordinatorNotAvailable, b.send().answer().ErrorCode)
		r.is(Stable, a, b)

		r.pass(session, a, b)
		r.settle(a, b)
		joining := a.join()
		b.join().answer()
		joining.answer()
		req := a.syncRequest()
		req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: a.id, MemberAssignment: make([]byte, 9000)}}
		waiting := b.sync()
		r.has(kerr.GroupMaxSizeReached, a.sendSync(req).answer().ErrorCode)
		r.has(kerr.GroupMaxSizeReached, waiting.answer().ErrorCode)
		r.pass(session)
		require.Zero(t, r.size)
	})
}
