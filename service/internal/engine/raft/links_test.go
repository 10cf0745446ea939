package raft

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal/waltest"
)

// leading is member 1, which leads groups 1 to 3 in term 2. Member 2 has their entries up to index 2.
// Member 3 has not answered the probes.
type leading struct {
	*Loop
	queued [4]int      // bytes, by member
	got    [4][]uint64 // by member: the group of each message with entries
}

func withLeader(t *testing.T, test func(*testing.T, *leading)) {
	synctest.Test(t, func(t *testing.T) {
		l, d := new(leading), waltest.New(512)
		l.Loop = NewLoop(func(to uint64, messages []Message) {
			for _, m := range messages {
				if len(m.Entries) > 0 {
					l.got[to] = append(l.got[to], m.Group)
					l.queued[to] += len(m.Entries[0].Data)
				}
			}
		}, func(err error) { t.Error(err) })
		l.WatchLinks(func(member uint64) int { return l.queued[member] })
		for id := uint64(1); id <= 3; id++ {
			startGroup(t, l.Loop, d, id)
			l.hear(id, 2, &raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), Term: new(uint64(1))})
			l.hear(id, 2, &raftpb.Message{Type: raftpb.MsgVoteResp.Enum()})
			l.ack(id, 2, 2)
		}
		l.tick()
		clear(l.got[:])
		test(t, l)
	})
}

func (l *leading) settle() {
	for l.Step() {
		synctest.Wait()
	}
}

func (l *leading) tick() {
	l.Tick(Policy{Bonds: map[uint64]uint64{2: 0, 3: 0}})
	l.settle()
}

func (l *leading) hear(group, from uint64, m *raftpb.Message) {
	m.From, m.To = &from, new(uint64(1))
	if m.Term == nil {
		m.Term = new(uint64(2))
	}
	l.Receive([]Message{{group, m}})
	l.settle()
}

func (l *leading) ack(group, from, index uint64) {
	l.hear(group, from, &raftpb.Message{Type: raftpb.MsgAppResp.Enum(), Index: &index})
}

func (l *leading) write(group uint64, size int) {
	e := entry.Entry{Header: entry.Header{Kind: entry.KindCommand, Term: 2}, Payload: make([]byte, size)}
	l.group(group).Propose(2, e.Append(nil))
	l.settle()
}

// leaveRoom fills the link to a member, except for so many bytes.
func (l *leading) leaveRoom(member uint64, bytes int) {
	l.queued[member] = congestedBytes - bytes
	l.links.to(member).queuedBytes = congestedBytes
	l.settle()
}

func TestProbeIsRepeatedOnlyOnceItIsLost(t *testing.T) {
	withLeader(t, func(t *testing.T, l *leading) {
		for range 3 {
			l.tick()
			l.hear(1, 3, heartbeatRespFrom(3))
		}
		require.Empty(t, l.got[3])
		for range 3 { // one refusal for each check
			l.hear(1, 3, &raftpb.Message{
				Type: raftpb.MsgAppResp.Enum(), Reject: new(true), Index: new(uint64(2)), RejectHint: new(uint64(1)),
			})
		}
		require.Equal(t, []uint64{1}, l.got[3])
	})
}

// After a rollback, a term may have two leaders. The follower's entry 3 is then another one.
func TestAFollowerGetsTheEntriesThatItHasCommittedBeyondAProbe(t *testing.T) {
	withLeader(t, func(t *testing.T, l *leading) {
		l.write(1, 100)
		l.ack(1, 3, 3)
		require.EqualValues(t, 2, l.groups[0].progress(3).Match)
		require.Equal(t, []uint64{1}, l.got[3])
	})
}

func TestGroupsCatchUpInTurnOverACongestedLink(t *testing.T) {
	withLeader(t, func(t *testing.T, l *leading) {
		l.leaveRoom(3, 0)
		order := []uint64{2, 3, 1}
		for _, group := range order {
			l.write(group, smallProposalBytes)
			l.ack(group, 2, 3)
			l.ack(group, 3, 2)
		}
		require.Equal(t, order, l.got[2], "the majority does not wait")
		require.Empty(t, l.got[3])
		for i := range order {
			l.leaveRoom(3, 1)
			require.Equal(t, order[:i+1], l.got[3])
		}
	})
}

func TestFollowerThatLacksLittleNeedsNoTurn(t *testing.T) {
	withLeader(t, func(t *testing.T, l *leading) {
		l.leaveRoom(3, 0)
		l.write(1, 100)
		l.ack(1, 2, 3)
		l.ack(1, 3, 2)
		require.Equal(t, []uint64{1}, l.got[3])
	})
}

func TestOnlyQuietGroupsProposeWhileTheMajorityIsCongested(t *testing.T) {
	withLeader(t, func(t *testing.T, l *leading) {
		l.leaveRoom(2, 0)
		l.leaveRoom(3, 0)
		l.write(2, smallProposalBytes)
		l.write(1, smallProposalBytes)
		l.write(3, 1)
		require.Equal(t, []uint64{3}, l.got[2])
		l.leaveRoom(2, 1)
		require.Equal(t, []uint64{3, 2}, l.got[2])

		l.links.to(2).bytesSinceTurn = congestedBytes
		l.settle()
		require.Equal(t, []uint64{3, 2, 1}, l.got[2], "quiet groups do not starve the line")
	})
}

func TestFollowerTakesAProbeThatBeginsBelowItsCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leading{Loop: NewLoop(func(uint64, []Message) {}, func(err error) { t.Error(err) })}
		g := startGroup(t, l.Loop, waltest.New(512), 1)
		one, two := new(uint64(1)), new(uint64(2))
		entries := []*raftpb.Entry{{Index: two, Term: two}, {Index: new(uint64(3)), Term: two}}
		for n := range entries {
			l.hear(1, 2, &raftpb.Message{
				Type: raftpb.MsgApp.Enum(), Index: one, LogTerm: one, Commit: two, Entries: entries[:n+1],
			})
		}
		require.EqualValues(t, 3, g.log.last)
	})
}

func TestHandOverArrivesWithTheCommitOfANewConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leading{Loop: NewLoop(func(uint64, []Message) {}, func(err error) { t.Error(err) })}
		g := startGroup(t, l.Loop, waltest.New(512), 1)
		change, err := proto.Marshal(changeOf(raftpb.ConfChangeAddLearnerNode, 4))
		require.NoError(t, err)
		one, two := new(uint64(1)), new(uint64(2))
		l.hear(1, 2, &raftpb.Message{Type: raftpb.MsgApp.Enum(), Index: one, LogTerm: one, Entries: []*raftpb.Entry{
			{Index: two, Term: two, Type: raftpb.EntryConfChangeV2.Enum(), Data: change},
		}})
		l.Receive([]Message{{1, &raftpb.Message{
			Type: raftpb.MsgApp.Enum(), From: two, To: one, Term: two, Index: two, LogTerm: two, Commit: two,
		}}})
		l.hear(1, 2, &raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum()})
		require.EqualValues(t, 3, g.leadership.Term)
	})
}
