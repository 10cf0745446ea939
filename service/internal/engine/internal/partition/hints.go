package partition

import (
	"sync"

	"github.com/tidemark/tidemark/wal"
)

const maxHints = 128

// hints are the places where the last cursors have stopped. A client that reads a log with one
// request after another begins each at such a place, and so needs no search.
type hints struct {
	mu struct {
		sync.Mutex
		places []hint // a ring of up to maxHints
		oldest int    // the index that the next hint replaces, once the ring is full
	}
}

// A hint has the offset and the LSN of a closed cursor.
type hint struct {
	offset uint64
	lsn    wal.LSN
}

func (h *hints) find(offset uint64) (wal.LSN, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, place := range h.mu.places {
		if place.offset == offset && place.lsn != 0 {
			return place.lsn, true
		}
	}
	return 0, false
}

func (h *hints) add(place hint) {
	if _, known := h.find(place.offset); known {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.mu.places) < maxHints {
		h.mu.places = append(h.mu.places, place)
		return
	}
	h.mu.places[h.mu.oldest] = place
	h.mu.oldest = (h.mu.oldest + 1) % maxHints
}
