package compact

import (
	"errors"

	"github.com/tidemark/tidemark/wal"
)

// givesUp reports whether the pass drops the records that have caused err.
func (r *round) givesUp(err error) bool { return r.Lost != nil && errors.Is(err, wal.ErrCorrupt) }

// lose reports the positions in [first, end) that no trim has dropped.
func (r *round) lose(first, end uint64) {
	if first = max(first, r.Start, r.Manifest().Start); first < end {
		r.Lost(first, end)
	}
}

// salvagePiece is copyPiece for a pass that gives up damaged records.
func (r *round) salvagePiece(source *run, p piece) error {
	read := source.reader()
	next, lost := p.rest.First, false // the position after the last readable record
	for lsn := p.rest.firstLSN(); lsn <= p.lastLSN; lsn++ {
		record, err := read(lsn)
		switch {
		case source.End <= r.Manifest().Start: // a Trim has closed it
			return nil
		case r.givesUp(err):
			lost = true
			continue
		case err != nil:
			return err
		case lost:
			r.lose(next, record.First)
		}
		if next, lost = record.Next, false; record.End > max(r.Start, r.Manifest().Start) {
			if err := r.copy(record); err != nil {
				return err
			}
		}
	}
	if lost {
		r.lose(next, p.end)
	}
	return nil
}

// passDamage finds the first readable record of the tail after the damaged one at lsn. It returns its
// LSN and its first position. Without such a record, nothing says which positions are lost, and the
// error is that of the last read.
func (r *round) passDamage(lsn wal.LSN) (next wal.LSN, first uint64, err error) {
	for last := r.tail.DurableLSN(); ; lsn++ {
		record, err := r.readTail(lsn)
		if lsn >= last || !r.givesUp(err) {
			return lsn, record.First, err
		}
	}
}
