package raft

import (
	"cmp"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/service/internal/entry"
)

// verdict is the result of comparing a leader's message with this member's log.
type verdict struct {
	kind  verdictKind
	index uint64
}

type verdictKind int

const (
	harmless     verdictKind = iota // no entry is lost if raft steps the message
	replacesTail                    // raft would drop the entries from index on, which are not known to be committed
	diverges                        // the logs differ at index, and raft cannot or must not replace that entry
)

// compareAppend compares a MsgApp with the log, by content. commit is this member's commit index.
func (l *raftLog) compareAppend(m *raftpb.Message, commit uint64) verdict {
	previous := m.GetIndex()
	if term, known := l.termAt(previous); known && term != m.GetLogTerm() {
		if previous <= commit {
			return verdict{diverges, previous}
		}
		return verdict{kind: harmless} // raft rejects the message
	}
	if m.GetVote() != 0 && l.contradicts(m) {
		return verdict{diverges, previous}
	}
	for index, mine := range l.decoded(previous+1, previous+uint64(len(m.Entries))) {
		theirs, err := decode(m.Entries[index-previous-1], entry.Header{})
		abortOn(err, l.name)
		if mine.Term != theirs.Term && index > commit {
			return verdict{replacesTail, index}
		}
		if fingerprint(mine) != fingerprint(theirs) {
			return verdict{diverges, index}
		}
	}
	return verdict{kind: harmless}
}

// compareSnapshot compares the history in a snapshot with the log. Unless the log has the snapshot's
// last entry, raft drops all of it.
func (l *raftLog) compareSnapshot(at *raftpb.SnapshotMetadata, theirs History, commit uint64) verdict {
	mine := l.wholeHistory()
	fork := cmp.Or(l.spotCheck(theirs), mine.Fork(theirs))
	term, known := l.termAt(at.GetIndex())
	logStays := known && term == at.GetTerm()
	lastTerm, _ := l.termAt(l.last)
	tailCompared := mine.Covers(commit+1) && theirs.Covers(commit+1)
	switch {
	case fork != 0 && (fork <= commit || logStays):
		return verdict{diverges, fork}
	case at.GetIndex() <= commit && known && !logStays:
		return verdict{diverges, at.GetIndex()}
	case at.GetIndex() <= commit: // raft ignores the snapshot
		return verdict{kind: harmless}
	case at.GetTerm() < l.applied.term: // terms never fall along a log
		return verdict{diverges, l.applied.index}
	case logStays:
		return verdict{kind: harmless}
	case fork != 0 && tailCompared:
		return verdict{replacesTail, fork}
	case fork == 0 && l.last < at.GetIndex() && (tailCompared || lastTerm == at.GetTerm()):
		return verdict{kind: harmless} // the snapshot includes all entries
	}
	return verdict{replacesTail, commit + 1}
}

// contradicts reports whether m has the fingerprint of an entry, and the log has another entry at that index.
func (l *raftLog) contradicts(m *raftpb.Message) bool {
	mine := l.fingerprintAt(m.GetIndex())
	theirs := m.GetVote()
	return mine != 0 && theirs != 0 && mine != theirs
}

// fingerprintAt returns the fingerprint of an entry, or 0 if the log lacks it. In a failover, thousands
// of groups ask for their newest mark, so that takes no read.
func (l *raftLog) fingerprintAt(index uint64) uint64 {
	if newest := l.history.newest(); index == newest.index {
		return newest.fingerprint
	}
	for _, e := range l.decoded(index, index) {
		return fingerprint(e)
	}
	return 0
}

// wholeHistory returns the history with the entries that are not applied yet.
func (l *raftLog) wholeHistory() History {
	h := l.history
	for index, e := range l.decoded(l.applied.index+1, l.last) {
		h.note(index, e)
	}
	return h
}

// spotCheck returns the first mark of other that differs from an applied entry outside the log's
// history, or 0. So a member that has skipped Scan still notices a fork, at one read for each mark.
func (l *raftLog) spotCheck(other History) uint64 {
	for i, index := range other.indexes {
		if index > l.applied.index || l.history.Covers(index) {
			continue
		}
		if l.spotChecked == nil {
			l.spotChecked = map[uint64]uint64{}
		}
		if l.spotChecked[index] == 0 { // an applied entry never changes
			l.spotChecked[index] = l.fingerprintAt(index)
		}
		if mine := l.spotChecked[index]; mine != 0 && mine != other.fingerprints[i] {
			return index
		}
	}
	return 0
}
