package raft

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/wal/waltest"
)

// sessions returns a policy in which member 1 has that session with members 2 and 3.
func sessions(session uint64) *Policy {
	return &Policy{Campaign: true, Bonds: map[uint64]uint64{2: session, 3: session}}
}

// heartbeat returns a heartbeat of member 2 that asks for a lease.
func heartbeat(term, session uint64) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(2)), Term: &term, Index: &session}
}

func TestLeaseEndsWithItsSessionTermOrLeader(t *testing.T) {
	var l grantedLease
	l.noteHeartbeat(heartbeat(5, 6), sessions(7))
	require.False(t, l.isFor(5, 2), "a heartbeat from another session")

	l.noteHeartbeat(heartbeat(5, 7), sessions(7))
	l.noteHeartbeat(heartbeat(4, 7), sessions(7))
	require.True(t, l.isValid(5, 2, sessions(7)), "a late heartbeat changes nothing")
	require.False(t, l.isValid(5, 2, sessions(8)))
	require.False(t, l.isValid(6, 2, sessions(7)))
	require.False(t, l.isValid(5, 3, sessions(7)))
}

func TestAckIsRepeatedOnlyAfterAHeartbeat(t *testing.T) {
	l := grantedLease{term: 5}
	ack := &raftpb.Message{Term: new(uint64(5)), Index: new(uint64(9))}
	require.False(t, l.noteAck(ack))
	require.True(t, l.noteAck(ack))
	l.noteHeartbeat(heartbeat(5, 0), sessions(7))
	require.False(t, l.noteAck(ack))
}

func TestSleepCountsAsTimeButNotAsSilence(t *testing.T) {
	clock := groupClock{now: 10, awake: true}
	timers := leaderTimers{heardAt: 10}
	clock.sleep(100)
	timers.skip(clock.wake(100 + lossTicks))
	require.Equal(t, 10+lossTicks, clock.now)
	require.False(t, timers.suspectsLoss(clock.now))
	require.True(t, timers.suspectsLoss(clock.now+lossTicks))
	require.False(t, timers.mayHaveProposals())
}

func TestLeaderSleepsWithAllLeasesAndWakesForAProposal(t *testing.T) {
	withLeader(t, func(t *testing.T, l *leading) {
		g := l.group(1)
		l.ack(1, 3, 2)
		for _, follower := range []uint64{2, 3} {
			l.Tick(*sessions(7))
			require.True(t, g.clock.awake, "without the lease of %d", follower)
			l.hear(1, follower, &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), Index: new(uint64(7))})
		}
		l.Tick(*sessions(7))
		require.False(t, g.clock.awake)

		l.write(1, 10)
		l.Tick(*sessions(7))
		require.True(t, g.clock.awake)
	})
}

func TestSleepingFollowerCampaignsWhenItsLeaderFallsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leading{Loop: NewLoop(func(uint64, []Message) {}, func(err error) { t.Error(err) })}
		g := startGroup(t, l.Loop, waltest.New(512), 2)
		l.Tick(*sessions(7))
		l.hear(2, 2, heartbeat(1, 7))
		l.Tick(*sessions(7))
		require.False(t, g.clock.awake)

		silent := sessions(7)
		delete(silent.Bonds, 2)
		l.Tick(*silent)
		require.Equal(t, etcd.StatePreCandidate, g.node.BasicStatus().RaftState)
	})
}
