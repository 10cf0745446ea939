package raft

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

func TestFollowersAgreeOnTheFirstCandidate(t *testing.T) {
	conf := &pb.Seats{Voters: []uint64{4, 3, 2, 1}} // 4 has led, and 3 is down
	for group, want := range map[uint64]uint64{10: 1, 11: 2} {
		for self, other := range map[uint64]uint64{1: 2, 2: 1} {
			policy := &Policy{Bonds: map[uint64]uint64{other: 7, 4: 7}}
			require.Equal(t, want, firstCandidate(&membership{group: group, self: self, policy: policy, conf: conf}, 4))
		}
	}
}

func TestRefusingACandidateMakesEagerOnceInAFailover(t *testing.T) {
	var e election
	e.beginFailover(5)
	require.False(t, e.isEager(5, 100))
	e.noteRefusedPreVote(5, 100)
	require.True(t, e.isEager(5, 100))
	require.False(t, e.isEager(6, 100))
	e.noteRefusedPreVote(5, 101)
	require.False(t, e.isEager(5, 100+electionTicks))
}

func TestLateTicksCountOnlyWithinTheWindow(t *testing.T) {
	var lag diskLag
	for range lateLimit {
		require.False(t, lag.isTooHigh())
		lag.noteLateTick()
	}
	lag.skip(lateWindow - lateLimit)
	require.True(t, lag.isTooHigh())
	lag.skip(1)
	require.False(t, lag.isTooHigh())
}

func TestPausesBetweenClaimsDoubleUntilTheRosterChanges(t *testing.T) {
	var b claimBackoff
	for _, want := range []int{20, 40, 80, 160, 320, 640, 1200, 1200} {
		now := b.notBeforeTick
		b.resetIfStale(1, now)
		b.noteClaim(now)
		require.Equal(t, now+want, b.notBeforeTick)
	}
	b.resetIfStale(2, b.notBeforeTick-1)
	require.Zero(t, b.notBeforeTick)
}

func TestClaimScanGoesRoundUnlessItIsSuspended(t *testing.T) {
	var s claimScan
	var claimed []int
	claim := func(i int) bool {
		claimed = append(claimed, i)
		return true
	}
	s.tick(0, 6, claim)
	s.suspend(0)
	s.tick(noClaimTicks-1, 6, claim)
	s.tick(noClaimTicks, 6, claim)
	require.Equal(t, []int{1, 2, 3, 4, 5, 0, 1, 2}, claimed)
}

func TestPinHoldsForOneTermAndRoster(t *testing.T) {
	var p pin
	p.request(0)
	p.noteLeading(4, 1, pinTicks)
	require.False(t, p.holds(4, 1), "it leads too late")

	p.request(100)
	p.noteLeading(5, 1, 101)
	require.True(t, p.holds(5, 1))
	require.False(t, p.holds(5, 2))
	p.noteLeading(6, 1, 102)
	require.False(t, p.holds(6, 1))
}
