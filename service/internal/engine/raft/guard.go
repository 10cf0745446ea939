package raft

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/service/internal/entry"
)

// Raft trusts that no member forgets an entry or a vote. So it compares only terms, and nothing below
// its commit index. The checks in this file hold even if a member has come back on an older copy of
// its files.

// Guard protects the entries that a leader would replace. The loop calls it as it calls a [Machine].
type Guard interface {
	// Diverged says that the group has stopped. The leader has another entry at that index, and raft
	// cannot or must not replace this member's. The logs may differ before the index too.
	Diverged(index uint64)

	// Keep gets the entries that the leader wants to replace. They may be committed, although this
	// member does not know it. They stay in the log until Keep has called saved, outside the loop.
	Keep(entries []entry.Entry, saved func())
}

// tail is the end of a log, from an index on.
type tail struct{ first, last, lastTerm uint64 }

// tailCopy is the state of the copy that the Guard makes before raft drops a tail.
//
// The first message that would replace a tail starts the copy. While saving is true, the group drops such messages.
// Afterwards it receives the first one again. That passes if the tail is still the saved one, and otherwise starts a new copy.
type tailCopy struct {
	saving bool
	saved  tail
}

// Diverge stops a running group, and reports to its guard, as if the leader had another entry at
// that index.
func (g *Group) Diverge(index uint64) {
	g.runStep(func() { g.diverge(index) })
}

func (g *Group) diverge(index uint64) {
	g.Guard.Diverged(index) // first, so that each caller that the stop wakes finds the cause
	g.leave()
}

// attachFingerprint lets a probed follower compare the entry before an append by its content, if that entry is
// of an earlier term. The fingerprint travels in the field Vote, and belongs to the entry with the message's Index.
func (g *Group) attachFingerprint(m *raftpb.Message) {
	if m.GetLogTerm() == m.GetTerm() || !g.isProbing(m.GetTo()) {
		return
	}
	if term, _ := g.log.termAt(m.GetIndex()); term != m.GetLogTerm() {
		return // raft is just replacing it
	}
	if mine := g.log.fingerprintAt(m.GetIndex()); mine != 0 {
		m.Vote = new(mine)
	}
}

// attachNewestMark adds a fingerprint to a granted pre-vote, in the same fields as attachFingerprint.
func (g *Group) attachNewestMark(m *raftpb.Message) {
	newest := g.log.history.newest()
	m.Index = &newest.index
	m.Vote = &newest.fingerprint
}

// abortIfForgotten notices that this member has lost entries. A heartbeat commits only entries that it has acknowledged.
func (g *Group) abortIfForgotten(heartbeat *raftpb.Message) {
	commit := heartbeat.GetCommit()
	if commit > g.log.last && heartbeat.GetTerm() >= g.leadership.Term {
		err := fmt.Errorf("%w: it has acknowledged entry %d, and its log ends at %d", ErrForgotten, commit, g.log.last)
		abortOn(err, g.Name)
	}
}

// admit reports whether raft may step a message. It may stop the group, or start a copy of its tail.
func (g *Group) admit(m *raftpb.Message) bool {
	if g.Guard == nil {
		return true
	}
	if m.GetType() == raftpb.MsgAppResp {
		return g.isPlausibleAnswer(m)
	}
	if !g.needsComparison(m) || m.GetTerm() < g.term() {
		return true
	}
	if g.node.HasReady() { // raft may have entries that the log has not seen
		g.handleReady()
	}
	if m.GetType() == raftpb.MsgPreVoteResp {
		return g.admitPreVote(m)
	}
	v := g.compare(m)
	switch v.kind {
	case diverges:
		g.diverge(v.index)
		return false
	case replacesTail:
		return g.saveTail(v.index, m)
	}
	return true
}

// needsComparison is false for the usual append, which only continues the log.
func (g *Group) needsComparison(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgApp:
		return m.GetIndex() < g.log.last || m.GetVote() != 0
	case raftpb.MsgSnap:
		return true
	case raftpb.MsgPreVoteResp:
		return !m.GetReject()
	}
	return false
}

// compare judges an append or a snapshot.
func (g *Group) compare(m *raftpb.Message) verdict {
	commit := g.node.BasicStatus().GetCommit()
	if m.GetType() == raftpb.MsgApp {
		return g.log.compareAppend(m, commit)
	}
	theirs := historyIn(g.unpack(m.GetSnapshot()).State)
	return g.log.compareSnapshot(m.GetSnapshot().GetMetadata(), theirs, commit)
}

// isPlausibleAnswer reports whether a MsgAppResp fits what the leader knows. Raft deals with those of other terms.
func (g *Group) isPlausibleAnswer(m *raftpb.Message) bool {
	if m.GetReject() {
		// If the follower has forgotten an entry that it confirmed, raft would repeat its probe without a pause.
		return m.GetTerm() != g.term() || m.GetIndex() > g.progress(m.GetFrom()).Match
	}
	// An index after the leader's log is the follower's commit index. It has not compared the entries up to there.
	return m.GetIndex() <= g.log.last || m.GetTerm() != g.term()
}

// admitPreVote refuses a granted pre-vote if this member lacks an entry that the voter has applied. Such a
// candidate can win only after a member has forgotten entries. It would then stop all its voters.
func (g *Group) admitPreVote(m *raftpb.Message) bool {
	hint := commitHintIn(m)
	term, known := g.log.termAt(hint.Index)
	if hint.Index > g.log.last || known && term != hint.LogTerm || g.log.contradicts(m) {
		g.readCommitHint(m)
		return false
	}
	return true
}

// saveTail reports whether raft may drop the entries from index first on. If they must be saved
// before, the group receives m again after that.
func (g *Group) saveTail(first uint64, m *raftpb.Message) (mayDrop bool) {
	firstTerm, _ := g.log.termAt(first)
	lastTerm, _ := g.log.termAt(g.log.last)
	t := tail{first, g.log.last, lastTerm}
	switch {
	case first > g.log.last || t == g.tailCopy.saved:
		return true
	case firstTerm == g.tenure.term && lastTerm == g.tenure.term:
		// This process has written the entries as the leader, and has acknowledged none. A later
		// leader has not committed them with this member either: its no-op would follow them.
		return true
	case g.tailCopy.saving:
		return false
	}
	var entries []entry.Entry
	for _, e := range g.log.decoded(first, g.log.last) {
		if e.Kind == entry.KindRecords || e.Kind == entry.KindMarker || e.Kind == entry.KindCommand {
			entries = append(entries, e)
		}
	}
	if len(entries) == 0 {
		return true
	}
	g.tailCopy.saving = true
	g.Guard.Keep(entries, func() {
		g.runStep(func() {
			g.tailCopy = tailCopy{saved: t}
			g.receive(m)
		})
	})
	return false
}
