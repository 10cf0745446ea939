package commit

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tidemark/tidemark/wal/internal/chain"
)

// retention decides between those who drop records at the front, and those who need them. It has the holds, and the
// TruncateFronts that have not returned. Whichever comes first wins: a hold limits later truncations, and a truncation
// refuses later holds and TruncateBacks below its first LSN.
//
// There is one exception. While a later Reset is pending, the log accepts such a hold, since the Reset gives those LSNs to
// new records. The Reset may fail. So a truncation asks the holds again when it begins to drop:
//
//	TruncateFront(50)          Reset(1)                   Hold(10)
//	announces 50
//	                           is queued
//	                                                      is accepted
//	                           fails: no space
//	begins: drops the records below 10
//
// This guarantees that no TruncateFront drops a record that a hold needs. All of it is under Line.mu.
type retention struct {
	holds       map[*HoldInfo]bool
	truncations []*frontTruncation // oldest first
}

// HoldInfo describes a Hold.
type HoldInfo struct {
	Name  string
	LSN   LSN       // of the first record that it keeps
	Since time.Time // when it began
}

// frontTruncation is a TruncateFront that has not returned.
type frontTruncation struct {
	seq   uint64 // position of the newest append when TruncateFront was called
	first LSN    // the first LSN after the truncation
	begun bool   // the TruncateFront has the lead, or waits for its sync
}

// front says where the log begins, without the truncations of a retention.
type front struct {
	visible  LSN    // the first LSN that readers see
	accepted LSN    // the first LSN if all appends in the queue succeed
	reset    uint64 // position of the newest Reset
}

// announce notes a TruncateFront to first that follows the append at position seq. The caller must call end.
func (r *retention) announce(first LSN, seq uint64) *frontTruncation {
	t := &frontTruncation{seq: seq, first: r.held(first)}
	r.truncations = append(r.truncations, t)
	return t
}

// begin notes that t begins to drop the records below t.first, which is final now.
func (r *retention) begin(t *frontTruncation) {
	t.first = r.held(t.first)
	t.begun = true
}

// end notes that the TruncateFront of t returns.
func (r *retention) end(t *frontTruncation) {
	r.truncations = slices.DeleteFunc(r.truncations, func(other *frontTruncation) bool { return other == t })
}

// truncates reports whether a TruncateFront has not returned.
func (r *retention) truncates() bool { return len(r.truncations) > 0 }

// held returns first or, if that is lower, the lowest LSN that a hold needs.
func (r *retention) held(first LSN) LSN {
	for h := range r.holds {
		first = min(first, h.LSN)
	}
	return first
}

// firstPlanned returns the first LSN that the log will have if all appends in the queue and all truncations succeed.
func (r *retention) firstPlanned(f front) LSN {
	first := f.accepted
	for _, t := range r.truncations {
		if t.seq >= f.reset { // otherwise the Reset replaces those records
			first = max(first, t.first)
		}
	}
	return first
}

// firstSafe returns the lowest LSN that a new hold may have.
func (r *retention) firstSafe(f front) LSN {
	first := max(r.firstPlanned(f), f.visible) // a Reset to a lower LSN may fail
	for _, t := range r.truncations {
		if t.begun { // a Reset that was called later may fail
			first = max(first, t.first)
		}
	}
	return first
}

// hold adds a hold, or returns chain.ErrTruncated.
func (r *retention) hold(name string, lsn LSN, f front) (*HoldInfo, error) {
	if first := r.firstSafe(f); lsn < first {
		return nil, fmt.Errorf("hold %.200q: %w", name, chain.Below(lsn, first))
	}
	if r.holds == nil {
		r.holds = map[*HoldInfo]bool{}
	}
	h := &HoldInfo{name, lsn, time.Now()}
	r.holds[h] = true
	return h, nil
}

// move moves h forward to lsn. It never moves it back, since those records may be gone.
func (r *retention) move(h *HoldInfo, lsn LSN) { h.LSN = max(h.LSN, lsn) }

func (r *retention) release(h *HoldInfo) { delete(r.holds, h) }

// list describes the holds, those with the lowest LSNs first.
func (r *retention) list() []HoldInfo {
	list := make([]HoldInfo, 0, len(r.holds))
	for h := range r.holds {
		list = append(list, *h)
	}
	slices.SortFunc(list, func(a, b HoldInfo) int {
		return cmp.Or(cmp.Compare(a.LSN, b.LSN), a.Since.Compare(b.Since))
	})
	return list
}
