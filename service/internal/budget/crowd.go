package budget

import "github.com/tidemark/tidemark/service/internal/share"

// Crowd returns the booked bytes, in all and by caller.
func (b *Budget) Crowd() (total int64, held share.Ledger) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for caller, size := range b.mu.held {
		held.Add(string(caller), int(size))
	}
	return b.mu.used, held
}
