package streams

import "sort"

// DurableLSN returns the LSN up to which the records of the stream are known to be durable. It is at
// least FirstLSN()-1 and at most LastLSN(). Only a truncation at the back, a reset or a restore lowers it.
// A deleted stream keeps the last value that it had returned.
//
// A read-only set counts only the records that the files prove durable: see [wal.Log.DurableLSN].
func (st *Stream) DurableLSN() LSN {
	s := st.set
	for {
		losses := s.losses.Load()
		pos := s.log.DurableLSN()
		s.look()
		sameLog := s.losses.Load() == losses
		if sameLog && s.mu.viewErr == nil && !st.deleted {
			st.prove(pos)
		}
		lsn := max(st.proof.durable, st.first-1)
		if st.deleted { // a relaxed set shows that before it is durable
			lsn = st.proof.durable
		}
		s.mu.Unlock()
		if sameLog {
			return lsn
		}
	}
}

// proof says which records of a stream are durable. If any copy of a record is durable, so is its
// append, and so are the appends of all earlier records.
type proof struct {
	durable LSN // all records up to here are

	// A move gives a durable record a position that is not durable yet.
	moved     LSN // no later record has moved since the table was loaded
	movedFrom LSN // all records up to moved have had a copy at or below this position
}

// noteMove notes that record lsn leaves the position from.
func (p *proof) noteMove(lsn, from LSN) {
	if lsn > p.moved {
		p.moved = lsn
		p.movedFrom = from
	}
}

// truncateBack forgets the records above last.
func (p *proof) truncateBack(last LSN) {
	p.durable = min(p.durable, last)
	p.moved = min(p.moved, last)
}

// prove notes that the log is durable up to position pos. If moves have left the positions out of order,
// the search may end early. It still ends after a durable record.
func (s *state) prove(pos LSN) {
	known := max(s.proof.durable, s.first-1)
	if s.proof.movedFrom <= pos {
		known = max(known, s.proof.moved)
	}
	from := int(known + 1 - s.first)
	n := sort.Search(s.places.len-from, func(i int) bool { return s.places.at(from+i).Pos > pos })
	s.proof.durable = known + LSN(n)
}
