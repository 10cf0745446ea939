package raft

import (
	"cmp"
	"encoding/binary"
	"errors"
	"iter"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/tidemark/tidemark/service/entry"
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

// vouch lets the receiver of a message compare one entry by its content. The fingerprint is in the
// field Vote, which raft uses only within a member. It belongs to the entry with the message's Index.
func (g *Group) vouch(m *raftpb.Message) {
	switch {
	case m.GetType() == raftpb.MsgPreVoteResp && !m.GetReject():
		index, print := g.history.newest()
		m.Index, m.Vote = &index, &print
	case m.GetType() == raftpb.MsgApp && m.GetLogTerm() != m.GetTerm() && g.progress(m.GetTo()).State == tracker.StateProbe:
		if term, _ := g.termAt(m.GetIndex()); term != m.GetLogTerm() {
			return // raft is just replacing it
		} else if print := g.fingerprintAt(m.GetIndex()); print != 0 {
			m.Vote = &print
		}
	}
}

// admits reports whether raft may step a message. It may stop the group.
func (g *Group) admits(m *raftpb.Message) bool {
	var check func(*Group, *raftpb.Message) bool
	switch t := m.GetType(); {
	case g.Guard == nil:
	case t == raftpb.MsgApp && (m.GetIndex() < g.last || m.GetVote() != 0):
		check = (*Group).admitsEntries
	case t == raftpb.MsgSnap:
		check = (*Group).admitsSnapshot
	case t == raftpb.MsgPreVoteResp && !m.GetReject():
		check = (*Group).admitsVote
	case t == raftpb.MsgAppResp && !m.GetReject() && m.GetIndex() > g.last:
		// The follower names its commit index, and has not compared the entries up to there.
		return m.GetTerm() != g.node.BasicStatus().GetTerm()
	case t == raftpb.MsgAppResp && m.GetReject() && m.GetTerm() == g.node.BasicStatus().GetTerm():
		// If the follower has forgotten an entry that it confirmed, raft would repeat its probe without a pause.
		return m.GetIndex() > g.progress(m.GetFrom()).Match
	}
	if check == nil || m.GetTerm() < g.node.BasicStatus().GetTerm() {
		return true
	}
	if g.node.HasReady() { // raft may have entries that the group has not seen
		g.ready()
	}
	return check(g, m)
}

// admitsVote refuses a pre-vote if this member lacks an entry that the voter has applied. Such a
// candidate can win only after a member has forgotten entries. It would then stop all its voters.
func (g *Group) admitsVote(m *raftpb.Message) bool {
	var news seatNews
	binary.Decode(m.GetContext(), binary.LittleEndian, &news) // if there is none, it stays zero
	term, known := g.termAt(news.Index)
	if news.Index > g.last || known && term != news.LogTerm || g.contradicts(m) {
		g.learnSeats(m)
		return false
	}
	return true
}

// contradicts reports whether this member has another entry than the one that m vouches for.
func (g *Group) contradicts(m *raftpb.Message) bool {
	print := g.fingerprintAt(m.GetIndex())
	return print != 0 && m.GetVote() != 0 && m.GetVote() != print
}

// fingerprintAt returns the fingerprint of an entry, or 0 if the log lacks it. In a failover, thousands
// of groups ask for their newest mark, so that takes no read.
func (g *Group) fingerprintAt(index uint64) uint64 {
	if newest, print := g.history.newest(); index == newest {
		return print
	}
	for _, e := range g.entries(index, index) {
		return fingerprint(e)
	}
	return 0
}

func (g *Group) admitsEntries(m *raftpb.Message) bool {
	previous, commit := m.GetIndex(), g.node.BasicStatus().GetCommit()
	if term, known := g.termAt(previous); known && term != m.GetLogTerm() {
		return previous > commit || g.diverge(previous) // raft rejects the message
	} else if m.GetVote() != 0 && g.contradicts(m) {
		return g.diverge(previous)
	}
	for index, mine := range g.entries(previous+1, previous+uint64(len(m.Entries))) {
		theirs, err := decode(m.Entries[index-previous-1], entry.Header{})
		g.check(err)
		if mine.Term != theirs.Term && index > commit {
			return g.mayDrop(index, m)
		} else if fingerprint(mine) != fingerprint(theirs) {
			return g.diverge(index)
		}
	}
	return true
}

// admitsSnapshot compares the log with the history in a snapshot. Unless the log has the snapshot's
// last entry, raft drops all of it.
func (g *Group) admitsSnapshot(m *raftpb.Message) bool {
	at, commit := m.GetSnapshot().GetMetadata(), g.node.BasicStatus().GetCommit()
	mine, theirs := g.wholeHistory(), historyIn(g.unpack(m.GetSnapshot()).State)
	fork := cmp.Or(g.spotCheck(theirs), mine.Fork(theirs))
	term, known := g.termAt(at.GetIndex())
	stays := known && term == at.GetTerm()
	lastTerm, _ := g.termAt(g.last)
	compared := mine.Covers(commit+1) && theirs.Covers(commit+1)
	switch {
	case fork != 0 && (fork <= commit || stays):
		return g.diverge(fork)
	case at.GetIndex() <= commit:
		return stays || !known || g.diverge(at.GetIndex())
	case at.GetTerm() < g.applied.term: // terms never fall along a log
		return g.diverge(g.applied.index)
	case stays:
		return true
	case fork != 0 && compared:
		return g.mayDrop(fork, m)
	case fork == 0 && g.last < at.GetIndex() && (compared || lastTerm == at.GetTerm()):
		return true // the snapshot includes all entries
	}
	return g.mayDrop(commit+1, m)
}

// mayDrop reports whether raft may drop the entries from index first on. If they must be saved
// before, the group receives m again after that.
func (g *Group) mayDrop(first uint64, m *raftpb.Message) bool {
	firstTerm, _ := g.termAt(first)
	lastTerm, _ := g.termAt(g.last)
	t, led := tail{first, g.last, lastTerm}, g.asLeader.term
	switch {
	case first > g.last || t == g.saved:
		return true
	case firstTerm == led && lastTerm == led:
		// This process has written the entries as the leader, and has acknowledged none. A later
		// leader has not committed them with this member either: its no-op would follow them.
		return true
	case g.saving:
		return false
	}
	var entries []entry.Entry
	for _, e := range g.entries(first, g.last) {
		if e.Kind == entry.KindRecords || e.Kind == entry.KindCommand {
			entries = append(entries, e)
		}
	}
	if g.saving = len(entries) > 0; g.saving {
		g.Guard.Keep(entries, func() {
			g.takeTurn(func() {
				g.saving, g.saved = false, t
				g.receive(m)
			})
		})
	}
	return !g.saving
}

// diverge stops the group. It returns false, as the verdict on the message.
func (g *Group) diverge(index uint64) bool {
	g.Guard.Diverged(index) // first, so that each caller that the stop wakes finds the cause
	g.leave()
	return false
}

// Diverge stops a running group, and reports to its guard, as if the leader had another entry at
// that index.
func (g *Group) Diverge(index uint64) { g.takeTurn(func() { g.diverge(index) }) }

// Fork returns the index of the first entry that differs from a history, or 0 if that shows none.
// It includes the entries that are not committed. The group may have stopped.
func (g *Group) Fork(other History) (index uint64, err error) {
	g.loop.turn.Lock()
	defer g.loop.turn.Unlock()
	err = catch(func() { index = cmp.Or(g.spotCheck(other), g.wholeHistory().Fork(other)) })
	return index, err
}

// wholeHistory returns the history with the entries that are not applied yet.
func (g *Group) wholeHistory() History {
	h := g.history
	for index, e := range g.entries(g.applied.index+1, g.last) {
		h.note(index, e)
	}
	return h
}

// termAt returns the term of an entry, if the log has it or starts right after it.
func (g *Group) termAt(index uint64) (term uint64, known bool) {
	switch back := g.last - index; {
	case index == g.applied.index:
		return g.applied.term, true
	case index > g.last || index < g.applied.index && g.shown < g.applied.index: // a snapshot is being written
		return 0, false
	case back < uint64(len(g.recent)):
		return g.recent[len(g.recent)-1-int(back)].GetTerm(), true
	}
	term, err := storage{g}.Term(index)
	return term, err == nil
}

// entries yields the entries from first to last, as far as the log has them. Raft's own ones lack
// their offset and their times.
func (g *Group) entries(first, last uint64) iter.Seq2[uint64, entry.Entry] {
	return func(yield func(uint64, entry.Entry) bool) {
		inMemory, end := g.last+1-uint64(len(g.recent)), min(last, g.last)+1
		if g.shown < g.applied.index { // the disk still has the log that a snapshot replaces
			first = max(first, g.applied.index+1)
		}
		for first < end {
			until := end
			if first < inMemory {
				until = min(end, inMemory)
			}
			read, err := storage{g}.Entries(first, until, maxMessage)
			if errors.Is(err, etcd.ErrCompacted) {
				oldest, _ := storage{g}.FirstIndex()
				first = max(first+1, oldest)
			} else if err != nil {
				return
			}
			for _, e := range read {
				decoded, err := decode(e, entry.Header{})
				if g.check(err); !yield(first, decoded) {
					return
				}
				first++
			}
		}
	}
}
