package group

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAStaticMemberComesBackWithoutARebalance(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, old := r.stable(r.static("a"), r.static("b"))
		b := r.static("b")
		b.req.Protocols[0].Metadata = subscription("other user data", "a")
		resume := r.disk.stall("save")
		joining := b.join().waits()
		r.has(kerr.FencedInstanceID, old.heartbeat())
		r.has(kerr.FencedInstanceID, old.sync().answer().ErrorCode)
		r.has(kerr.FencedInstanceID, old.join().answer().ErrorCode)
		require.Equal(t, kerr.FencedInstanceID, old.commit(1).answer())
		resume(nil)
		require.EqualValues(t, 1, joining.answer().Generation)
		require.True(t, strings.HasPrefix(b.id, "b-"))

		r.restart()
		require.Equal(t, old.id, string(b.sync().answer().MemberAssignment))
		r.is(Stable, a, b)
	})
}

func TestAStaticMemberWaitsForTheCommitOfItsFormerProcess(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.static("a"), r.static("b"))
		resume := r.disk.stall("commit")
		a.commit(1)
		r.static("b").join().answer()
		joining := r.static("a").join().waits()
		resume(nil)
		r.has(nil, joining.answer().ErrorCode)
		r.has(kerr.FencedInstanceID, b.heartbeat())
	})
}

func TestEachStaticMemberWaitsForASaveThatHasItsID(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.stable(r.static("a"), r.static("b"))
		next := make(chan error)
		defer close(next)
		r.disk.setHook(func(string, string) error { return <-next })
		first, second := r.static("a").join(), r.static("b").join()
		next <- nil
		second.waits()
		next <- nil
		r.has(nil, first.answer().ErrorCode)
		r.has(nil, second.answer().ErrorCode)
	})
}

func TestAStaticLeaderThatComesBackDoesNotAssign(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		_, b := r.stable(r.static("a"), r.static("b"))
		modern, older := r.static("a"), r.static("a")
		resp := modern.join().answer()
		require.True(t, resp.SkipAssignment)
		require.Equal(t, modern.id, resp.LeaderID)
		require.Equal(t, new("b"), resp.Members[1].InstanceID)

		older.req.Version = 8
		resp = older.join().answer()
		require.Equal(t, modern.id, resp.LeaderID)
		require.Empty(t, resp.Members)
		r.has(nil, older.sync().answer().ErrorCode)
		require.Equal(t, b.id, string(b.sync().answer().MemberAssignment))
	})
}

func TestAStaticMemberThatComesBackChangedCausesARebalance(t *testing.T) {
	for name, protocol := range map[string]kmsg.JoinGroupRequestProtocol{
		"topics":   {Name: "range", Metadata: subscription("", "a", "b")},
		"protocol": {Name: "sticky", Metadata: subscription("", "a")},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				a, _ := r.stable(r.static("a", "range", "sticky"), r.static("b"))
				b := r.static("b")
				b.req.Protocols[0] = protocol
				b.join().waits()
				r.has(kerr.RebalanceInProgress, a.heartbeat())
			})
		})
	}
}

func TestAStaticMemberReplacedDuringARebalanceIsFenced(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, first := r.stable(r.static("a"), r.static("b"))
		leading := a.join()
		first.join().answer()
		leading.answer()

		syncing, second := first.sync(), r.static("b")
		joining := second.join() // the leader assigns to the former id
		r.has(kerr.FencedInstanceID, syncing.answer().ErrorCode)
		r.has(kerr.RebalanceInProgress, a.sync(a, first).answer().ErrorCode)
		third := r.static("b")
		r.settle(a, third)
		r.has(kerr.FencedInstanceID, joining.answer().ErrorCode)
		r.is(Stable, a, third)
	})
}

func TestAStaticMemberThatMissesARebalanceKeepsItsShare(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.static("a"), r.consumer())
		r.has(nil, b.leave())
		r.pass(rebalance, a)
		r.is(PreparingRebalance, a) // nobody can lead

		c := r.consumer()
		joining := c.join()
		r.pass(rebalance, a)
		resp := joining.answer()
		require.Equal(t, c.id, resp.LeaderID)
		require.Len(t, resp.Members, 2)
		c.sync(a, c).answer()
		r.pass(session, c)
		r.is(PreparingRebalance, c)
	})
}

func TestOneRequestRemovesMembersByInstanceID(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b, c := r.static("a"), r.static("b"), r.consumer()
		r.settle(a, b, c)
		leave := func(group string) (codes []error) {
			resp := r.Leave(&kmsg.LeaveGroupRequest{Version: 5, Group: group, Members: []kmsg.LeaveGroupRequestMember{
				{InstanceID: new("a")}, {InstanceID: new("a")}, {InstanceID: new("b"), MemberID: "former"}, {MemberID: c.id}, {},
			}})
			r.has(nil, resp.ErrorCode)
			for _, m := range resp.Members {
				codes = append(codes, kerr.ErrorForCode(m.ErrorCode))
			}
			return codes
		}
		unknown := kerr.UnknownMemberID
		require.Equal(t, []error{unknown, unknown, unknown, unknown, unknown}, leave("other"))
		require.Equal(t, []error{nil, unknown, kerr.FencedInstanceID, nil, unknown}, leave("g"))
		r.is(PreparingRebalance, b)
		require.Len(t, r.groups, 1)
	})
}
