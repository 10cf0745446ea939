package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// truncationDelay is how long a leader keeps compacted entries for a live follower that lacks them.
// For a follower that copies the runs, it counts from the last chunk.
const truncationDelay = time.Minute

// delayedTruncation keeps compacted entries for a follower that lags a little, which then need not copy all runs.
//
// It is idle until a truncation would drop entries that a follower needs. That truncation is then pending, and
// the log starts no later than the follower needs. It is idle again once the follower has passed the
// pending LSN, or at the deadline. Later truncations move neither of the two, so a slow follower cannot fill the disk.
type delayedTruncation struct {
	mu       sync.Mutex
	pending  wal.LSN // the first LSN after that truncation; 0: idle
	deadline time.Time
}

// limit returns the LSN at which the log may start now. Compaction has covered the entries below wanted.
// No live follower lacks one below needed.
func (d *delayedTruncation) limit(wanted, needed wal.LSN) wal.LSN {
	d.mu.Lock()
	defer d.mu.Unlock()
	if needed >= d.pending {
		d.pending = 0
	}
	switch {
	case needed >= wanted:
		return wanted
	case d.pending == 0:
		d.pending = wanted
		d.deadline = time.Now().Add(truncationDelay)
		return needed
	case time.Now().Before(d.deadline):
		return needed
	}
	overdue := d.pending
	d.pending = 0
	return min(overdue, wanted)
}

// extend begins the delay again. A follower that copies the runs will need the entries after them.
func (d *delayedTruncation) extend() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.deadline = time.Now().Add(truncationDelay)
}

// TruncateFront makes a snapshot at the entry before first, and drops the entries up to there.
// In a partition with runs, it may leave some of them to a later Maintain.
func (p *Replica) TruncateFront(first wal.LSN) error {
	present, err := p.Group.Stored().FirstIndex()
	if uint64(first) > present && p.Runs() != nil {
		first = p.truncation.limit(first, wal.LSN(p.Group.Needed()))
	}
	if err != nil || uint64(first) <= present {
		return err
	}
	snapshot, err := p.Snapshot(first - 1)
	if errors.Is(err, wal.ErrTruncated) { // a snapshot of the leader was faster
		return nil
	}
	if err != nil {
		return err
	}
	return p.Group.Truncate(uint64(first-1), snapshot)
}

// Maintain is partition.Log.Maintain, and also repeats a delayed truncation. It skips retention while a write
// waits for space, since the retention of other partitions may free that.
func (p *Replica) Maintain(ctx context.Context) error {
	if p.refusal() != nil {
		return nil
	}
	var err error
	if p.Group.Stall() == nil {
		err = p.Log.Maintain(ctx)
	}
	if runs := p.Runs(); runs != nil && p.Err() == nil {
		truncateErr := p.TruncateFront(runs.Manifest().Tail)
		err = errors.Join(err, p.Explain(truncateErr))
	}
	return err
}
