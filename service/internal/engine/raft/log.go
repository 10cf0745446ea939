package raft

import (
	"errors"
	"iter"
	"slices"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// raftLog is a group's log as it will be once the writes under way are durable. It only reads the storage.
//
//	machineIndex <= applied.index <= last
//
// The first two differ only while a snapshot of the leader is written. The log then continues after the snapshot
// already, but the disk and the machine still have the old log.
//
// An entry stays in cached from its append until it is applied, so applying it takes no read. Entries from before the
// start of this process are only on the disk, even if they are not applied.
//
// An error of the storage aborts the step, unless raft expects it.
type raftLog struct {
	// Set by Open.
	name    string // of the group
	storage *store

	machineIndex uint64 // the machine has the entries up to here
	applied      position
	last         uint64          // the index of the last entry that was submitted to the storage
	cached       []*raftpb.Entry // they end at last

	history     History           // of the applied entries
	spotChecked map[uint64]uint64 // the fingerprints that spotCheck has read, by index
	bytesRead   int               // of entries, from the storage; it only rises
}

// position is the position of a log after an entry.
type position struct {
	index, term uint64
	header      entry.Header
}

// load finds the end of the stored log. The machine has applied it up to index.
func (l *raftLog) load(index uint64, header entry.Header) {
	term, err := l.storage.durable().Term(index)
	abortOn(err, l.name)
	l.last, err = l.storage.durable().LastIndex()
	abortOn(err, l.name)
	l.applied = position{index, term, header}
	l.machineIndex = index
}

// restartAt drops all entries for a snapshot.
func (l *raftLog) restartAt(snapshot position, history History) {
	l.applied = snapshot
	l.last = snapshot.index
	l.cached = nil
	l.history = history
}

func (l *raftLog) isRestoring() bool { return l.machineIndex < l.applied.index }

// firstCached returns the index of cached[0], or last+1 if there is none.
func (l *raftLog) firstCached() uint64 { return l.last + 1 - uint64(len(l.cached)) }

// append makes entries the new end of the log, in place of any that it has from their first index on.
// It returns them in their stored form.
func (l *raftLog) append(entries []*raftpb.Entry) []*raftpb.Entry {
	if len(entries) == 0 {
		return nil
	}
	l.truncateAfter(entries[0].GetIndex() - 1)
	stored := make([]*raftpb.Entry, len(entries))
	for i, e := range entries {
		stored[i] = l.storedForm(e)
		l.cached = append(l.cached, e)
		l.last = e.GetIndex()
	}
	return stored
}

func (l *raftLog) truncateAfter(index uint64) {
	dropped := min(l.last-index, uint64(len(l.cached)))
	l.cached = l.cached[:len(l.cached)-int(dropped)]
	l.last = index
}

// storedForm returns the next entry with its record as data. A leader's own proposal has that form already.
func (l *raftLog) storedForm(e *raftpb.Entry) *raftpb.Entry {
	var previous entry.Header
	if isRaftsOwn(e) {
		previous = l.lastHeader()
	} else if proposed, err := entry.Decode(e.GetData()); err == nil && proposed.Term == e.GetTerm() {
		return e
	}
	decoded, err := decode(e, previous) // a forwarded proposal gets its term here
	abortOn(err, l.name)
	return &raftpb.Entry{Index: e.Index, Term: e.Term, Type: e.Type, Data: decoded.Append(nil)}
}

// lastHeader returns a header with the offset and the times after the last entry.
func (l *raftLog) lastHeader() entry.Header {
	for _, e := range slices.Backward(l.cached) {
		if !isRaftsOwn(e) {
			decoded, _ := entry.Decode(e.GetData()) // storedForm has checked it
			return decoded.Header
		}
	}
	index := l.firstCached() - 1
	if index == l.applied.index || !l.storage.hasFiles() { // raft's own entries change neither
		return l.applied.header
	}
	record, err := l.storage.files.Load().Log().Read(wal.LSN(index), nil) // from before the start of this process
	abortOn(err, l.name)
	decoded, err := entry.Decode(record)
	abortOn(err, l.name)
	return decoded.Header
}

func (l *raftLog) noteApplied(index uint64, e entry.Entry) {
	l.history.note(index, e)
	l.applied = position{index, e.Term, e.Header}
	l.machineIndex = index
}

func (l *raftLog) evictApplied() {
	if n := len(l.cached) - int(l.last-l.applied.index); n > 0 {
		l.cached = slices.Delete(l.cached, 0, n)
	}
}

// FirstIndex, LastIndex, Term and Entries are those of etcd.Storage.

func (l *raftLog) FirstIndex() (uint64, error) {
	index, err := l.storage.durable().FirstIndex()
	l.abortIfUnexpected(err)
	return index, err
}

func (l *raftLog) LastIndex() (uint64, error) {
	index, err := l.storage.durable().LastIndex()
	l.abortIfUnexpected(err)
	return index, err
}

func (l *raftLog) Term(index uint64) (uint64, error) {
	term, err := l.storage.durable().Term(index)
	l.abortIfUnexpected(err)
	return term, err
}

func (l *raftLog) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	first := l.firstCached()
	if lo < first || hi > l.last+1 {
		entries, err := l.storage.durable().Entries(lo, hi, maxSize)
		for _, e := range entries {
			l.bytesRead += len(e.GetData())
		}
		l.abortIfUnexpected(err)
		return entries, err
	}
	entries := l.cached[lo-first : hi-first]
	var size uint64
	for i, e := range entries {
		size += uint64(len(e.GetData()))
		if size > maxSize && i > 0 {
			return slices.Clone(entries[:i]), nil
		}
	}
	return slices.Clone(entries), nil
}

// abortIfUnexpected lets only the errors pass that raft can handle.
func (l *raftLog) abortIfUnexpected(err error) {
	if err != etcd.ErrCompacted && err != etcd.ErrUnavailable && err != etcd.ErrSnapshotTemporarilyUnavailable {
		abortOn(err, l.name)
	}
}

// fitsIn reports whether the entries in [lo, hi) have at most size bytes. It reads about as many.
func (l *raftLog) fitsIn(lo, hi, size uint64) bool {
	entries, _ := l.Entries(lo, hi, size)
	return uint64(len(entries)) == hi-lo && uint64(payloadBytes(entries)) <= size
}

// termAt returns the term of an entry, if the log has it or starts right after it.
func (l *raftLog) termAt(index uint64) (term uint64, known bool) {
	switch {
	case index == l.applied.index:
		return l.applied.term, true
	case index > l.last, index < l.applied.index && l.isRestoring():
		return 0, false
	case index >= l.firstCached():
		return l.cached[index-l.firstCached()].GetTerm(), true
	}
	term, err := l.Term(index)
	return term, err == nil
}

// decoded yields the entries from first to last, as far as the log has them. Raft's own ones lack
// their offset and their times.
func (l *raftLog) decoded(first, last uint64) iter.Seq2[uint64, entry.Entry] {
	return func(yield func(uint64, entry.Entry) bool) {
		next := first
		if l.isRestoring() {
			next = max(next, l.applied.index+1)
		}
		end := min(last, l.last) + 1
		for next < end {
			until := end
			if next < l.firstCached() { // the storage may not have the cached ones yet
				until = min(end, l.firstCached())
			}
			entries, err := l.Entries(next, until, maxMessage)
			if errors.Is(err, etcd.ErrCompacted) {
				oldest, _ := l.FirstIndex()
				next = max(next+1, oldest)
			} else if err != nil {
				return
			}
			for _, e := range entries {
				decoded, err := decode(e, entry.Header{})
				abortOn(err, l.name)
				if !yield(next, decoded) {
					return
				}
				next++
			}
		}
	}
}
