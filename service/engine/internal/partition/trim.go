package partition

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// retentionTimeout bounds the wait for a trim, which full followers may not take.
const retentionTimeout = 5 * time.Second

func (p *Log) Trim(ctx context.Context, before uint64) (uint64, error) {
	bounds, _, err := p.view()
	if err != nil || before <= bounds.Start {
		return bounds.Start, err
	}
	if err := outOfRange(p.Name, before, bounds); err != nil {
		return 0, err
	}
	err = p.AppendTrim(ctx, before)
	if reason.Of(err) == reason.NoSpace {
		// Only the trim itself can make room for its entry.
		if err = p.DropBelow(before); err == nil {
			err = p.AppendTrim(ctx, before)
		}
	}
	if err != nil {
		return 0, err
	}
	if err := (retention{p}).reclaim(); err != nil {
		p.Logger.Warn("the trim is durable, but its files stay for now", "error", err)
	}
	bounds, _, _ = p.view()
	return bounds.Start, nil
}

func (p *Log) AppendTrim(ctx context.Context, before uint64) error {
	t, err := p.submit(func(at Position, _ int64) (entry.Entry, *ticket, error) {
		e := entry.Trim(before)
		e.MaxTime = at.maxTime
		return e, nil, nil
	})
	if err != nil {
		return err
	}
	return t.Wait(ctx)
}

// reclaim drops the trimmed entries from the log, if that frees a segment or a run.
func (p retention) reclaim() error {
	bounds, last, err := p.view()
	if err != nil || bounds.Start == 0 {
		return err
	}
	if runs := p.Manifest().Runs; len(runs) > 0 {
		if runs[0].End > bounds.Start {
			return nil
		}
		return p.DropBelow(bounds.Start)
	}
	segments := p.WAL.Segments()
	if len(segments) < 2 || segments[1].First > last {
		return nil
	}
	// If this entry is damaged, the search of DropBelow decides.
	if h, err := p.Header(segments[1].First, new([]byte)); err == nil && h.Base > bounds.Start {
		return nil
	}
	return p.DropBelow(bounds.Start)
}

// DropBelow drops the entries that have only offsets below start, as far as the committer allows.
func (p *Log) DropBelow(start uint64) error {
	return p.dir.Space.Ballast.Lend(storage.ForMaintenance, func() error { return p.tryDropBelow(start) })
}

func (p *Log) tryDropBelow(start uint64) error {
	p.Maintenance.Lock()
	defer p.Maintenance.Unlock()
	_, last, err := p.view()
	if err != nil {
		return err
	}
	var first hit
	if start >= p.Manifest().End {
		first, err = p.find(start)
	}
	if err == nil && first.lsn > last && p.committer.KeepsLastEntry() {
		var h entry.Header
		h, err = p.Header(last, new([]byte))
		first = hit{lsn: last, base: h.Base}
	} else if err == nil && first.lsn > last { // no later entry may come to end the segment
		err = storage.Translate(p.Name, p.WAL.Rotate())
	}
	if err != nil {
		return err
	}
	// The checkpoint keeps the producers of these entries. On a full disk, space matters more.
	if err := p.checkpoint(); err != nil {
		p.Logger.Warn("no checkpoint written; after a crash, a repeated append of a trimmed batch is not recognized", "error", err)
	}
	if runs := p.runs.Load(); runs != nil {
		// A compaction may have overtaken the search, so first.base may be above start.
		err, first.base = runs.Trim(start, first.lsn), start
	} else {
		err = p.committer.TruncateFront(first.lsn)
	}
	if err != nil {
		return storage.Translate(p.Name, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.committed.Start = max(p.mu.committed.Start, first.base)
	return nil
}

// Maintain implements [Managed].
func (p *Log) Maintain(ctx context.Context) error {
	if config := p.config.Load(); p.committer.Err() != nil {
		return nil
	} else if bounds, _, err := p.view(); err == nil && bounds.Start == 0 && !config.GetDelete() && config.GetSegmentMs() == 0 {
		return p.checkpointIfDue() // nothing can be dropped, and thousands of partitions may be like this
	}
	ctx, cancel := context.WithTimeout(ctx, retentionTimeout)
	defer cancel()
	before, err := retention{p}.expired()
	if err == nil && p.Leader().Here {
		if _, err = p.Trim(ctx, before); reason.Of(err) == reason.NotLeader { // the next leader does it
			err = nil
		}
	}
	return errors.Join(err, retention{p}.roll(), retention{p}.retire(ctx), retention{p}.reclaim(), p.checkpointIfDue())
}

// retention finds what a partition no longer keeps.
type retention struct{ *Log }

// roll ends the active segment once its first entry is older than segment_ms.
func (p retention) roll() error {
	age, segments := millis(p.config.Load().GetSegmentMs()), p.WAL.Segments()
	bounds, last, err := p.view()
	if err != nil || age == 0 || len(segments) == 0 || segments[len(segments)-1].First > last {
		return err
	}
	first, err := p.Header(segments[len(segments)-1].First, new([]byte))
	if err != nil || first.Base == bounds.HighWatermark || time.Since(time.UnixMilli(first.Time)) < age {
		return nil // readers report damage
	}
	if err = storage.Translate(p.Name, p.WAL.Rotate()); reason.Of(err) == reason.NoSpace {
		return nil
	}
	return err
}

// retire ends the active segment of a partition that has only trimmed records, so that reclaim can
// drop it. Otherwise an idle log would keep them, and its space, for ever.
func (p retention) retire(ctx context.Context) error {
	bounds, last, err := p.view()
	first := p.WAL.FirstLSN()
	if err != nil || bounds.Start < bounds.Next || first >= last {
		return err
	}
	if p.committer.KeepsLastEntry() {
		if err = storage.Translate(p.Name, p.WAL.Rotate()); err == nil {
			err = p.AppendTrim(ctx, bounds.Start) // the entry that DropBelow keeps
		}
	} else if h, unread := p.Header(first, new([]byte)); unread == nil && h.Base < bounds.Start {
		err = p.DropBelow(bounds.Start)
	}
	if reason.Of(err) == reason.NoSpace {
		return nil
	}
	return err
}

// expired returns the offset below which retention drops the records. Age counts from the append,
// whatever timestamps the client has sent.
func (p retention) expired() (before uint64, err error) {
	config := p.config.Load()
	if !config.GetDelete() {
		return 0, nil
	}
	if age := config.GetRetentionMs(); age > 0 {
		oldest := time.Now().UnixMilli() - int64(age)
		found, err := p.searchAll(func(h entry.Header) bool { return h.Time >= oldest })
		if err != nil {
			return 0, err
		} else if found.damage == nil { // otherwise the damaged entry may be young
			before = found.base
		}
	}
	if limit := config.GetRetentionBytes(); limit > 0 {
		_, last, _ := p.view()
		base, err := p.startForSize(int64(limit), last)
		return max(before, base), err
	}
	return before, nil
}

// startForSize counts segments and runs from the newest to the oldest, until they hold at least
// size bytes. It returns the first offset in them. It reads no entry after last.
func (p *Files) startForSize(size int64, last wal.LSN) (uint64, error) {
	m, segments := p.Manifest(), p.WAL.Segments()
	for i := len(segments) - 1; i >= 0 && segments[i].First >= m.Tail; i-- {
		if size -= segments[i].Size; size <= 0 && i > 0 && segments[i].First <= last {
			h, err := p.Header(segments[i].First, new([]byte))
			if errors.Is(err, wal.ErrTruncated) { // the sizes have changed
				return 0, nil
			} else if reason.Of(err) != reason.Corrupt { // otherwise keep one more segment
				return h.Base, err
			}
		}
	}
	for _, run := range slices.Backward(m.Runs) {
		if size <= 0 {
			return run.End, nil
		}
		size -= run.Bytes
	}
	return 0, nil
}
