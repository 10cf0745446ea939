package streams

import (
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/wal/internal/inner"
)

// pace tells the cleaner when the next sync of a caller is due. Under a heavy load the cleaner leaves its steps
// to that sync. With syncs of its own, it would make a lone caller wait.
type pace struct {
	last time.Time    // of the last note; under Set.order
	gap  atomic.Int64 // nanoseconds between the last two notes; 0: the callers may have stopped

	grown atomic.Int64 // about the bytes that the log has accepted since the cleaner began its work
}

// heavyGap is the longest gap of a heavy load.
const heavyGap = 16 * time.Millisecond

// note notes that the log has grown by applyEvery bytes, and that a caller waits for them. Requires order.
func (p *pace) note() {
	now := time.Now()
	p.gap.Store(int64(now.Sub(p.last)))
	p.last = now
}

func (p *pace) forget() { p.gap.Store(0) }

// patience returns how long to wait for the sync of a caller; 0: the load is light.
func (p *pace) patience() time.Duration {
	gap := time.Duration(p.gap.Load())
	if gap > heavyGap {
		return 0
	}
	return 2 * gap
}

// mustHurry reports whether the cleaner needs syncs of its own. At one step for each batch of a caller, a long
// work would let the log grow too much. On a full disk, a step could fail with that batch.
func (s *Set) mustHurry() bool { return s.cleaner.pace.grown.Load() > s.sizes.segment/8 || s.isFull() }

// leaveSync gives the callers time to make p durable. It promises nothing: the cleaner must still wait for p.
func (s *Set) leaveSync(p Pending) {
	patience := s.cleaner.pace.patience()
	if patience == 0 || s.mustHurry() {
		return
	}
	timeout := time.After(patience)
	for {
		news := inner.Of(s.log).News()
		if s.log.LastLSN() >= p.log.Last {
			return
		}
		select {
		case <-news:
		case <-s.cleaner.ctx.Done():
			return
		case <-timeout:
			s.cleaner.pace.forget()
			return
		}
	}
}
