package queuefmt

import (
	"slices"

	"github.com/tidemark/tidemark/segment"
)

// Skip says that the item at LSN has the number ID. The queue has left out the IDs just before it, since lost items may
// have had them.
type Skip struct{ LSN, ID segment.LSN }

// Skips translates between the LSNs of a queue's log and the IDs of its items. Both rise from one skip to the next.
type Skips []Skip

// ID returns the ID of the item at lsn.
func (s Skips) ID(lsn segment.LSN) segment.LSN {
	for _, skip := range slices.Backward(s) {
		if lsn >= skip.LSN {
			return skip.ID + (lsn - skip.LSN)
		}
	}
	return lsn
}

// LSN returns the place of the item with that ID. If the queue has left id out, ok is false, and lsn is the place
// of the next ID.
func (s Skips) LSN(id segment.LSN) (lsn segment.LSN, ok bool) {
	var from Skip
	for _, next := range s {
		if id >= next.ID {
			from = next
			continue
		}
		if id-from.ID >= next.LSN-from.LSN {
			return next.LSN, false
		}
		break
	}
	return from.LSN + (id - from.ID), true
}

// With returns the skips with one more, which must have the highest ID. It forgets those that only items below
// front have needed. Beyond MaxSkips, the items from front on get new IDs too.
func (s Skips) With(skip Skip, front segment.LSN) Skips {
	var kept Skips
	for _, old := range s {
		if old.LSN <= front {
			kept = kept[:0]
		}
		if old.LSN < skip.LSN {
			kept = append(kept, old)
		}
	}
	if len(kept) == MaxSkips {
		return Skips{{LSN: front, ID: skip.ID}}
	}
	return append(kept, skip)
}
