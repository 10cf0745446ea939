package budget

import (
	"time"

	"github.com/tidemark/tidemark/service/internal/share"
)

// A shorter peak is the normal work of a busy server, and ends by itself.
const longestPeak = time.Second

// Crowd returns the booked bytes, in all and by caller, if the budget has been [share.Crowded] for
// longer than a peak. Otherwise total is 0.
func (b *Budget) Crowd() (total int64, held share.Ledger) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.crowdedAt.IsZero() || time.Since(b.mu.crowdedAt) <= longestPeak {
		return 0, nil
	}
	for caller, size := range b.mu.held {
		held.Add(string(caller), int(size))
	}
	return b.mu.used, held
}

// noteCrowd follows each change of the booked bytes. The caller holds mu.
func (b *Budget) noteCrowd() {
	switch {
	case !share.Crowded(int(b.mu.used), int(b.Limit)):
		b.mu.crowdedAt = time.Time{}
	case b.mu.crowdedAt.IsZero():
		b.mu.crowdedAt = time.Now()
	}
}
