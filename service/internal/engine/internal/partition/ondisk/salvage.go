package ondisk

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/aborts"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/outcome"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// This file finds the aborts below a damaged node of their index, by reading the range of its tree.

// salvaged keeps the results by the damaged node, since each read in that range needs them.
type salvaged struct {
	mu       sync.Mutex
	children map[entry.Link][]entry.Link
}

// SalvagedChildren is Children for readers, and for a pass that gives up damaged records. In place of a damaged marker's links,
// it returns one for each readable abort in the range of that marker's tree. If further damage there may hide the marker of
// a transaction, it adds a link for which [aborts.IsPresumed] holds.
func (f *Files) SalvagedChildren(of entry.Link) ([]entry.Link, error) {
	children, err := f.Children(of)
	if !isDamage(err) {
		return children, err
	}
	f.salvaged.mu.Lock()
	defer f.salvaged.mu.Unlock()
	if children, isKnown := f.salvaged.children[of]; isKnown {
		return children, nil
	}
	children, err = f.salvage(of)
	if err != nil {
		return nil, err
	}
	if f.salvaged.children == nil {
		f.salvaged.children = map[entry.Link][]entry.Link{}
	}
	f.salvaged.children[of] = children
	return children, nil
}

func isDamage(err error) bool {
	return reason.Of(err) == reason.Corrupt || errors.Is(err, wal.ErrUnreadable)
}

// salvage reads backwards, so it meets each marker before the batches of its transaction.
func (f *Files) salvage(of entry.Link) (children []entry.Link, _ error) {
	ended := map[uint64]uint64{}        // by producer: the transaction of the last marker that has ended records
	unmarked := map[uint64]entry.Link{} // by transaction
	hasPassedDamage := false
	for lsn := wal.LSN(of.LSN) - 1; lsn >= f.WAL().FirstLSN(); lsn-- {
		e, err := f.readEntry(lsn)
		if isDamage(err) {
			hasPassedDamage = true
			continue
		} else if err != nil {
			return nil, err
		}
		if e.Base < of.Lowest {
			break
		}
		switch m := e.Marker(); {
		case e.Kind == entry.KindMarker && m.First < e.Base: // a repeated marker ends none
			ended[e.Producer.ID] = e.Transaction
			m.Children = nil
			children = append(children, aborts.Roots{}.With(uint64(lsn), e.Header, m)...)
		case e.Kind != entry.KindRecords || outcome.IsSettled(e.Header):
		case hasPassedDamage && ended[e.Producer.ID] != e.Transaction:
			end := max(e.Next(), unmarked[e.Transaction].Offset)
			unmarked[e.Transaction] = aborts.Presume(e.Producer.ID, e.Base, end)
		}
	}
	err := f.dropContinued(unmarked, wal.LSN(of.LSN))
	return slices.AppendSeq(children, maps.Values(unmarked)), err
}

// dropContinued drops the transactions that were still open at an LSN. The rest of the index has their outcome.
func (f *Files) dropContinued(unmarked map[uint64]entry.Link, at wal.LSN) error {
	waiting := map[uint64]bool{} // the producers. The next entry of each decides
	for _, link := range unmarked {
		waiting[link.Producer] = true
	}
	for lsn, last := at+1, f.WAL().LastLSN(); lsn <= last && len(waiting) > 0; lsn++ {
		e, err := f.readEntry(lsn)
		if isDamage(err) {
			continue
		} else if err != nil {
			return err
		}
		isRepeated := e.Kind == entry.KindMarker && e.Marker().First == e.Base
		if e.Transaction != 0 && !isRepeated {
			delete(unmarked, e.Transaction)
			delete(waiting, e.Producer.ID)
		}
	}
	return nil
}
