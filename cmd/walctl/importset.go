package main

import (
	"errors"
	"fmt"
	"math"

	"github.com/tidemark/tidemark/internal/streamop"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file is import for a set of streams. The set knows its records by their LSNs in the log, so
// these must stay. It takes an empty record for a damaged one.

// takeRoot takes the meta of a set.
func (i *importer) takeRoot(meta []byte) error {
	if i.keep || i.renumber || i.from != 0 || i.to != math.MaxUint64 {
		return errors.New("this is a set of streams, which needs all its LSNs: -keep-to-gap, -renumber, -from and -to would undo truncations " +
			"or lose records in any stream. Leave them out: import then keeps all that can be read")
	}
	root, err := streamop.DecodeRoot(meta)
	i.root = &root
	return err
}

// mostFilled is more records than a gap of some GiB has.
const mostFilled = 1 << 28

// fillGap appends an empty record for each one in the gap p.
func (i *importer) fillGap(p recovery.Piece) error {
	if p.Last == recovery.Unknown { // at least one, so that the set notices, and after the recap that the root names
		p.Last = max(p.LSN, i.root.Recap+1)
	}
	i.next = max(p.LSN, p.Last+1)
	return i.appendEmpty(p, 0)
}

// appendEmpty appends the records of the gap p, without data and with that codec.
func (i *importer) appendEmpty(p recovery.Piece, form segment.Codec) error {
	if p.Last >= p.LSN && p.Last-p.LSN >= mostFilled {
		return fmt.Errorf("%s: want at most %d records in a gap of a set of streams or a queue", gapText(p), mostFilled)
	}
	err := i.begin(p.LSN)
	for lsn := p.LSN; lsn <= p.Last && err == nil; lsn++ {
		i.batch.Add(i.stored(recovery.Piece{Codec: form}))
		i.read, i.empty = i.read+1, i.empty+1
		if err = i.added(recovery.Piece{More: lsn < p.Last && lsn%256 != 0}); err == nil {
			err = i.ctx.Err()
		}
	}
	return err
}

// endSet fills the gap at the end of a set, if there is one. next is the LSN after the input.
func (i *importer) endSet(next segment.LSN) error {
	switch {
	case i.next == 0:
		return nil
	case i.cut || i.open || i.root.Recap >= max(i.next, next):
		return i.fillGap(recovery.Piece{LSN: i.next, Last: recovery.Unknown})
	}
	return i.fillGap(recovery.Piece{LSN: i.next, Last: max(i.next, next) - 1})
}
