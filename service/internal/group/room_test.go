package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/share"
)

func (r *rig) consumerOf(principal, group string) *consumer {
	c := r.consumer()
	c.principal, c.req.Group = principal, group
	return c
}

func TestMembersOfOnePrincipalLeaveRoomForAnother(t *testing.T) {
	for _, fill := range []func(*rig){
		func(r *rig) { r.limits.totalBytes = r.size },
		func(r *rig) { r.limits.groups = len(r.groups) },
	} {
		run(t, func(t *testing.T, r *rig) {
			for i := range 16 {
				r.settle(r.consumerOf("ann", fmt.Sprint("a", i)))
			}
			fill(r)
			r.restart()
			r.has(kerr.CoordinatorNotAvailable, r.consumerOf("ann", "more").send().answer().ErrorCode)
			require.ErrorContains(t, r.Warnings()[0], "ann has 100 %")
			require.True(t, share.IsNotice(r.Warnings()[0]))
			r.pass(share.LongestPeak + time.Millisecond)
			require.ErrorContains(t, r.Warnings()[0], "clients were refused")
			r.settle(r.consumerOf("bob", "b"))

			for _, name := range []string{"a0", "a1", "a2"} {
				require.NoError(t, r.ForceDelete(name))
			}
			r.restart()
			r.settle(r.consumerOf("ann", "more"))
			r.disk.leader = engine.Leader{}
			require.ErrorContains(t, r.Warnings()[0], "ann has 93 %")
		})
	}
}

func TestAnOfferedIDHoldsItsRoomBriefly(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.consumerOf("ann", "g")
		c.req.SessionTimeoutMillis = int32(MaxSession.Milliseconds())
		r.has(kerr.MemberIDRequired, c.send().answer().ErrorCode)
		r.pass(maxPending)
		require.Empty(t, r.held.bytes)
	})
}
