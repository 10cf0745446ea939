package partition

import (
	"context"

	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// Trim implements [Partition].
//
// A trim has two steps. Its entry raises the start offset, on every replica. Then each server drops
// its own files, here or in a later Maintain. On a full disk the steps change places.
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
		if err := p.DropBelow(before); err != nil {
			return 0, err
		}
		err = p.AppendTrim(ctx, before)
	}
	if err != nil {
		return 0, err
	}
	if err := p.reclaim(); err != nil {
		p.Logger.Warn("the trim is durable, but its files stay for now", "error", err)
	}
	bounds, _, _ = p.view()
	return bounds.Start, nil
}

// AppendTrim appends an entry that raises the start offset to before, and waits for its commit. It drops no files.
func (p *Log) AppendTrim(ctx context.Context, before uint64) error {
	t, err := p.submit(func(at committed.Position, _ int64) (entry.Entry, *ticket, error) {
		e := entry.Trim(before)
		e.MaxTime = at.MaxTime
		return e, nil, nil
	})
	if err != nil {
		return err
	}
	return t.Wait(ctx)
}

// reclaim drops the trimmed entries from the log, if that frees a segment or a run.
func (p *Log) reclaim() error {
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
	segments := p.WAL().Segments()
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
	err := p.env.Dir.Space.Ballast.Lend(storage.ForMaintenance, func() error { return p.tryDropBelow(start) })
	if bounds, _, _ := p.view(); reason.Of(err) == reason.NoSpace && start > 0 && start == bounds.Next {
		return p.tryDropBelow(start - 1) // the last entry stays, so the older segments go without a new one
	}
	return err
}

func (p *Log) tryDropBelow(start uint64) error {
	p.Maintenance.Lock()
	defer p.Maintenance.Unlock()
	first, err := p.prepareDrop(start)
	if err != nil {
		return err
	}
	// The checkpoint keeps the producers of these entries. On a full disk, space matters more.
	if err := p.checkpoint(); err != nil {
		p.Logger.Warn("no checkpoint written; after a crash, a repeated append of a trimmed batch is not recognized",
			"error", err)
	}
	if runs := p.Runs(); runs != nil {
		first.base = start // a compaction may have overtaken the search, which then finds a later offset
		err = runs.Trim(start, first.lsn)
	} else {
		err = p.committer.TruncateFront(first.lsn)
	}
	if err != nil {
		return storage.Translate(p.Name, err)
	}
	p.tracker.raiseStart(first.base)
	return nil
}

// prepareDrop returns the first entry of the tail that stays, or the zero hit if start is in the runs.
// If no entry stays, it ends the active segment, since no later entry may come to do that.
func (p *Log) prepareDrop(start uint64) (hit, error) {
	_, last, err := p.view()
	if err != nil || start < p.Manifest().End {
		return hit{}, err
	}
	first, err := p.find(start)
	if err != nil || first.lsn <= last {
		return first, err
	}
	if p.committer.KeepsLastEntry() {
		h, err := p.Header(last, new([]byte))
		return hit{lsn: last, base: h.Base}, err
	}
	return first, p.endSegment()
}

func (p *Log) endSegment() error { return storage.Translate(p.Name, p.WAL().Rotate()) }
