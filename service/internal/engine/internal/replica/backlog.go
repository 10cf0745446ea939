package replica

import (
	"context"
	"math"
	"sync"
	"sync/atomic"

	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
)

// Backlog says how far the open groups of a member are behind its catalog.
//
// The raft loop applies commands and notices damage, but it must not wait for files to be opened or closed.
// So it only notes here that a pass over the groups is due. Package member/hosted makes that pass on another
// goroutine, and then notes the version of the catalog that it has published.
//
// A pass takes the request before it reads the catalog. So a change during a pass always causes another one.
// Both versions only rise, except when the meta log is opened again for a takeover.
type Backlog struct {
	life    context.Context
	passDue atomic.Bool

	mu struct {
		sync.Mutex
		applied     uint64        // the version of the catalog
		published   uint64        // the version whose logs callers find
		nextPublish chan struct{} // NotePublished closes and replaces it
	}
}

func newBacklog(life context.Context) *Backlog {
	b := &Backlog{life: life}
	b.mu.nextPublish = make(chan struct{})
	return b
}

// RequestPass makes a pass due.
func (b *Backlog) RequestPass() { b.passDue.Store(true) }

// IsPassDue reports whether there was a request since the last TakeRequest.
func (b *Backlog) IsPassDue() bool { return b.passDue.Load() }

// TakeRequest is IsPassDue for the caller that then makes the pass.
func (b *Backlog) TakeRequest() bool { return b.passDue.Swap(false) }

func (b *Backlog) noteApplied(version uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.applied = version
	b.RequestPass()
}

// NotePublished says that callers find the logs of that version, and wakes AwaitPublished.
func (b *Backlog) NotePublished(version uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.published = version
	close(b.mu.nextPublish)
	b.mu.nextPublish = make(chan struct{})
}

// NoteWithdrawn says that callers find no logs.
func (b *Backlog) NoteWithdrawn() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.published = 0
}

// IsPublished reports whether callers find the logs of the catalog as it is now.
func (b *Backlog) IsPublished() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.published == b.mu.applied
}

// AwaitPublished returns once callers find the logs of the catalog as it was at the call.
func (b *Backlog) AwaitPublished(ctx context.Context) error {
	wanted := uint64(math.MaxUint64)
	for {
		b.mu.Lock()
		wanted = min(wanted, b.mu.applied) // it falls in a rejoin
		published := b.mu.published
		nextPublish := b.mu.nextPublish
		b.mu.Unlock()
		if published >= wanted {
			return nil
		}
		select {
		case <-nextPublish:
		case <-b.life.Done():
			return storage.ErrStopping
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
