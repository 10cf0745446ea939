package chain

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

// Rewinds remembers the truncations at the back and the resets. So a reader can tell whether the
// log has dropped a record that it has read.
//
// Each change begins a new epoch. The epoch is odd while the change is in progress. If a reader
// finds the same even epoch before and after a read, no change has happened meanwhile:
//
//	reader                     publisher
//	finds epoch 4
//	                           Change begins: epoch 5
//	                           replaces record 7
//	reads record 7
//	finds another epoch
//	                           Change ends: epoch 6
//	reads record 7 again
type Rewinds struct {
	epoch atomic.Uint64
	mu    sync.Mutex // held while the epoch is odd
	low   []Rewind   // epoch and Next rise: a rewind replaces earlier ones with the same or a higher Next
	all   uint64     // epoch of the newest reset
}

// Rewind is a truncation at the back, or a reset.
type Rewind struct {
	Next  LSN    // of the next append
	All   bool   // a reset: the records below Next were dropped too
	epoch uint64 // that it began
}

// maxRewinds is the most rewinds in Rewinds.low.
const maxRewinds = 1024

// Change calls f, which changes the records that readers see. list has the rewinds in that change.
func (r *Rewinds) Change(list []Rewind, f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.note(list, r.epoch.Add(1)+1)
	f()
	r.epoch.Add(1)
}

// note remembers the rewinds in list. epoch is the one after the change. Requires mu.
func (r *Rewinds) note(list []Rewind, epoch uint64) {
	for _, w := range list {
		n := len(r.low)
		for n > 0 && r.low[n-1].Next >= w.Next {
			n--
		}
		w.epoch = epoch
		r.low = append(r.low[:n], w)
		if w.All {
			r.all = epoch
		}
	}
	for len(r.low) > maxRewinds {
		// Of the older half, merge the two with the nearest LSNs. A reader that was last used
		// between them may get an ErrRewound although its records are still there.
		at := 1
		for i := 2; i < len(r.low)/2; i++ {
			if r.low[i].Next-r.low[i-1].Next < r.low[at].Next-r.low[at-1].Next {
				at = i
			}
		}
		r.low[at].Next = r.low[at-1].Next
		r.low = slices.Delete(r.low, at-1, at)
	}
}

// Now returns the epoch. If a change is in progress, Now waits for its end.
func (r *Rewinds) Now() uint64 {
	for {
		if epoch := r.epoch.Load(); epoch%2 == 0 {
			return epoch
		}
		r.wait()
	}
}

// Is reports whether no change has begun since Now returned epoch.
func (r *Rewinds) Is(epoch uint64) bool { return r.epoch.Load() == epoch }

func (r *Rewinds) wait() {
	r.mu.Lock()
	defer r.mu.Unlock()
}

// Since returns an [ErrRewound] if the log has dropped a record below next after epoch. next is the
// LSN that a reader reads next. read says that the reader has read a record. Then every reset
// counts, even one to next.
func (r *Rewinds) Since(epoch uint64, next LSN, read bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if read && r.all > epoch {
		return fmt.Errorf("%w: LSN %d was read, and all records were dropped since", ErrRewound, next-1)
	}
	for _, w := range r.low { // Next rises: the first one after epoch is the lowest
		if w.epoch > epoch && w.Next < next {
			return fmt.Errorf("%w: the next LSN was %d, the log was truncated to LSN %d", ErrRewound, next, w.Next-1)
		} else if w.epoch > epoch {
			break
		}
	}
	return nil
}

// Unchanged returns the highest LSN up to last that no rewind after epoch has dropped, or 0.
func (r *Rewinds) Unchanged(epoch uint64, last LSN) LSN {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all > epoch {
		return 0
	}
	if at := slices.IndexFunc(r.low, func(w Rewind) bool { return w.epoch > epoch }); at >= 0 {
		return min(last, r.low[at].Next-1)
	}
	return last
}
