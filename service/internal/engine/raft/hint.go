package raft

import (
	"encoding/binary"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// commitHint is the context of a pre-vote and of its answer. The order of its fields is part of the protocol.
//
// In raft only a leader announces commits. So after a leader fails, some members may not know that a change of
// the configuration is committed. They wait for a vote that the new configuration does not need. If their
// logs are the longest among the voters, no other member can win either. So the members tell each
// other of such a commit when they campaign. The idea is from TiKV's raft-rs.
type commitHint struct {
	Term           uint64 // the sender's term; the commit was in that term or an earlier one
	ConfIndex      uint64 // the index of the sender's configuration
	Index, LogTerm uint64 // of the sender's last applied entry
}

// commitHintIn returns the zero value if m has no hint.
func commitHintIn(m *raftpb.Message) commitHint {
	var hint commitHint
	binary.Decode(m.GetContext(), binary.LittleEndian, &hint) // after an error, hint is unchanged
	return hint
}

func (g *Group) attachCommitHint(m *raftpb.Message) {
	hint := commitHint{Term: g.term(), ConfIndex: g.members.conf.Index, Index: g.log.applied.index, LogTerm: g.log.applied.term}
	m.Context, _ = binary.Append(nil, binary.LittleEndian, hint)
}

// askLearnersForCommitHints sends the learners a pre-vote, only for the hints in their answers. Raft asks only the
// voters, but a learner may be the last running member that knows of a commit.
func (g *Group) askLearnersForCommitHints(term uint64) {
	for _, id := range g.members.conf.Learners {
		g.send(&raftpb.Message{Type: raftpb.MsgPreVote.Enum(), From: &g.Self, To: &id, Term: new(term + 1)})
	}
}

// readCommitHint commits the entries that the sender of m has applied, if the sender has a newer configuration.
func (g *Group) readCommitHint(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgPreVote && m.GetType() != raftpb.MsgPreVoteResp {
		return
	}
	hint := commitHintIn(m)
	if hint.ConfIndex <= g.members.conf.Index {
		return
	}
	status := g.node.BasicStatus()
	if status.RaftState == etcd.StateLeader || hint.Index <= status.GetCommit() {
		return
	}
	// Raft has no call for this. An empty append from member 0 has the same effect: raft commits only
	// if its own entry at the index has that term. The member also takes the sender's term, since a
	// leader of an earlier term may lack the committed entries.
	g.node.Step(&raftpb.Message{
		Type:    raftpb.MsgApp.Enum(),
		Term:    new(max(status.GetTerm(), hint.Term)),
		Index:   new(hint.Index),
		LogTerm: new(hint.LogTerm),
		Commit:  new(hint.Index),
	})
}
