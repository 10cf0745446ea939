package chain

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/segment"
)

// Keep makes a truncation at the front leave segments in the chain, for an archive that lacks them.
// The first LSN moves as usual. A Keep names a segment and not an LSN, since ids only rise. So it also
// covers the records that follow a truncation at the back or a reset.
type Keep struct {
	From     atomic.Uint64 // id of the oldest segment that it keeps
	Since    time.Time
	Exceeded atomic.Bool // the log has dropped segments, since they had more than most bytes
	Lapsing  atomic.Bool // its archiver is closed, so it ends soon
	most     int64       // bytes; it keeps the newest segments that fit; 0: no limit
}

// Keeps has the keeps of a chain. It is safe for concurrent use.
type Keeps struct {
	mu     sync.Mutex
	list   []*Keep // is replaced, and never changed
	frozen bool
}

// Add returns a Keep of all segments, which keeps at most that many bytes; 0: any number.
func (k *Keeps) Add(most int64) *Keep {
	k.mu.Lock()
	defer k.mu.Unlock()
	keep := &Keep{Since: time.Now(), most: most}
	k.list = append(slices.Clip(k.list), keep)
	return keep
}

// Remove ends keep, if it has not ended.
func (k *Keeps) Remove(keep *Keep) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.frozen {
		return
	}
	k.list = slices.DeleteFunc(slices.Clone(k.list), func(other *Keep) bool { return other == keep })
}

// RemoveLapsing ends the keeps of closed archivers at once. It is for an owner that needs the space now.
func (k *Keeps) RemoveLapsing() {
	for _, keep := range k.All() {
		if keep.Lapsing.Load() {
			k.Remove(keep)
		}
	}
}

// Freeze lets no keep end any more. It is for a log that will close.
func (k *Keeps) Freeze() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.frozen = true
}

// All returns the keeps. The caller must not change the result.
func (k *Keeps) All() []*Keep {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.list
}

// Oldest returns the index of the oldest segment that must stay, if the log itself needs l[needed:].
func (k *Keeps) Oldest(l List, needed int) int {
	oldest := needed
	for _, keep := range k.All() {
		oldest = min(oldest, keep.oldest(l, needed))
	}
	return oldest
}

// oldest gives up old segments before new ones. After a restart, From is 0 until the archive has answered,
// and the archive most likely has the old ones.
func (k *Keep) oldest(l List, needed int) int {
	from, size := l.From(k.From.Load()), int64(0)
	for at := needed - 1; at >= from && k.most > 0; at-- {
		_ = l.Load(at) // the archive reports a segment that cannot be read
		size += l[at].End.Load()
		if size > k.most {
			k.Exceeded.Store(true)
			return at + 1
		}
	}
	return from
}

// Spent returns the segments before the one with the first record. Only a Keep needs them.
func (c *Chain) Spent() List {
	list := *c.List()
	at, err := list.At(c.First.Load())
	if err != nil && !errors.Is(err, segment.ErrUnreadable) { // otherwise at may be a segment too early
		return nil
	}
	return list[:at]
}
