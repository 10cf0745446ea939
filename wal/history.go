package wal

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/wal/internal/chain"
)

// This file checks whether a read-only log still has the records that a reader has read.
//
// A log that takes appends tells its readers about each truncation: see chain.Rewinds. A read-only
// log reads the directory only now and then. Between two looks another process may truncate the
// log at both ends, restore it from a copy, or replace it. So a reader remembers the segment of the
// last record that it has read. It goes on only if that segment still has the record.
//
// This is enough because each segment has a random salt, has one writer, and names the segment
// before it. If the segment is the same, every earlier record is the same too.

// segmentName tells segments apart even if a restored log has others with the same ids. The zero
// value is none.
type segmentName struct{ id, salt uint64 }

func nameOf(s *chain.Segment) segmentName { return segmentName{s.ID, s.Header.Salt} }

// segmentBefore returns the segment that has record lsn-1, or had it before a TruncateFront.
// list[at] is the segment of record lsn. The result is none if no segment had record lsn-1, as
// after a reset to lsn.
func segmentBefore(list chain.List, at int, lsn LSN) (segmentName, error) {
	for ; at > 0 && list[at].Base() >= lsn; at-- {
		err := list.Load(at - 1)
		if err == nil {
			err = list[at].Follows(list[at-1])
		}
		if err != nil {
			return segmentName{}, err
		}
	}
	switch e := list[at]; {
	case e.Base() < lsn:
		return nameOf(e), nil
	case e.Base() == lsn:
		return segmentName{e.First.Prev.ID, e.First.Prev.Salt}, nil
	}
	return segmentName{}, nil
}

// nameBefore is segmentBefore for a reader that has read nothing yet. The result is none if the log
// takes appends. It is also none if a segment cannot be read, which Next reports.
func (l *Log) nameBefore(lsn LSN) (name segmentName) {
	if list := *l.chain.List(); l.viewer != nil && len(list) > 0 {
		if at, err := list.At(lsn); err == nil {
			name, _ = segmentBefore(list, at, lsn)
		}
	}
	return name
}

// stays reports whether the log still has the records that r has read. If not, it sets r.err. If a
// segment cannot be read, stays returns true, and Next reports the error.
func (r *Reader) stays() bool {
	err := r.rewound()
	r.moved = err != nil
	if errors.Is(err, ErrRewound) {
		r.err = err
	}
	return r.err == nil
}

// rewound returns an [ErrRewound] unless the log certainly has the records that r has read. Any
// other error says that a segment could not be read.
func (r *Reader) rewound() error {
	was, list := r.before, *r.log.chain.List()
	if r.of != nil {
		was = nameOf(r.of)
	}
	last := r.log.chain.Last.Load()
	if r.next > last+1 {
		return fmt.Errorf("%w: the next LSN was %d, the log ends with %d now", ErrRewound, r.next, last)
	}
	if was == (segmentName{}) {
		return nil
	}
	if len(list) == 0 {
		return fmt.Errorf("%w: LSN %d was read, and the log is empty now", ErrRewound, r.next-1)
	}
	at, err := list.At(r.next)
	if err != nil {
		return err
	}
	now, err := segmentBefore(list, at, r.next)
	if err != nil || now == was || r.of == nil && now == (segmentName{}) { // r has read nothing, and a reset has begun the log at r.next
		return err
	}
	return fmt.Errorf("%w: the log has another record, or none, as LSN %d now", ErrRewound, r.next-1)
}

// confirm makes sure that segments which were read since heads was counted belong to the log.
// Another log may have taken the place of a read-only one. Then confirm begins a new epoch of
// rewinds.
func (l *Log) confirm(heads uint64) {
	if l.viewer != nil && l.chain.Heads.Load() != heads {
		_ = l.viewer.Look() // Err returns an error that lasts
	}
}
