package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

const (
	// A pass rewrites all runs. So if there is little to do, the cleaner first waits: for
	// minPatience, plus a second for each idleRate bytes in the runs.
	minPatience = time.Minute
	idleRate    = 64 << 10

	// After a failed pass the cleaner waits for minPatience, plus retryFactor times the duration of that pass.
	retryFactor = 10

	century = 100 * 365 * 24 * time.Hour
)

// Compaction describes the compaction of a partition.
type Compaction struct {
	compact.Stats
	Clean uint64 // compaction has covered the offsets below it
	Dirty int64  // bytes in the segments with later offsets
	Err   error  // of the last pass
}

func millis(ms uint64) time.Duration {
	return time.Duration(min(ms, uint64(century.Milliseconds()))) * time.Millisecond
}

// A Cleaner compacts the partitions of a server, one at a time.
type Cleaner struct {
	share   float64
	maxKeys int
	slot    chan struct{} // is full during a pass
}

func NewCleaner(share float64, maxKeys int) *Cleaner {
	return &Cleaner{share, cmp.Or(maxKeys, compact.DefaultMaxKeys), make(chan struct{}, 1)}
}

// cleaning is the work of a cleaner on one partition.
type cleaning struct {
	*Log
	cleaner *Cleaner
}

// Compact covers all entries that are old enough. If lost is not nil, it gives up damaged records,
// and calls lost with their offsets.
func (c *Cleaner) Compact(ctx context.Context, log *Log, lost func(first, end uint64)) error {
	p := cleaning{log, c}
	return p.compact(ctx, p.coverAll, lost)
}

// CompactIfDue runs a pass if that is worth the work.
func (c *Cleaner) CompactIfDue(ctx context.Context, log *Log) {
	p := cleaning{log, c}
	p.mu.Lock()
	closed, failed, retry := p.mu.closed, p.mu.cleanerErr != nil, p.mu.cleanerRetry
	p.mu.Unlock()
	if closed != nil || p.committer.Err() != nil || failed && time.Now().Before(retry) {
		return
	}
	if cover := p.due(); cover != nil {
		p.compact(ctx, cover, nil) // it reports its error
	}
}

func (p cleaning) patience() time.Duration {
	return minPatience + time.Duration(p.Manifest().Bytes()/idleRate)*time.Second
}

// olderThan returns the end of the entries in the tail that are at least that old. It reports whether
// these have records that compaction has not covered.
func (p cleaning) olderThan(age time.Duration) (end wal.LSN, dirty bool, err error) {
	bounds, last, err := p.view()
	found, clean := hit{lsn: last + 1, base: bounds.HighWatermark}, max(p.Manifest().End, bounds.Start)
	if err == nil && age > 0 && clean < bounds.HighWatermark {
		newest := time.Now().Add(-age).UnixMilli()
		found, err = p.search(func(h entry.Header) bool { return h.Time >= newest })
	}
	return found.lsn, found.base > clean, cmp.Or(err, found.damage)
}

// due returns the function that prepares a pass, or nil if a pass is not worth the work yet.
func (p cleaning) due() (cover func() (wal.LSN, error)) {
	config, m := p.config.Load(), p.Manifest()
	lag, haste := millis(config.MinCompactionLagMs), min(p.patience(), millis(cmp.Or(config.GetSegmentMs(), math.MaxInt64)))
	end, dirty, err := p.olderThan(lag)
	if err != nil {
		return p.coverAll // it reports the error
	}
	if dirty {
		// A busy log ends its segments by itself.
		ratio := *cmp.Or(config.MinDirtyRatio, new(0.5))
		enough := func(size int64) bool { return float64(size) >= ratio*float64(size+m.Bytes()) }
		if before, size := p.sealedBelow(end); size > 0 && enough(size) {
			return func() (wal.LSN, error) { return before, nil }
		}
		wait := millis(*cmp.Or(config.MaxCompactionLagMs, new(uint64(math.MaxInt64))))
		if config.MinDirtyRatio == nil {
			wait = min(wait, lag+p.patience())
		}
		if (config.MinDirtyRatio != nil || config.GetSegmentMs() > 0) && enough(p.Stats().Bytes-m.Bytes()) {
			wait = min(wait, lag+haste)
		}
		if _, waiting, _ := p.olderThan(wait); waiting {
			return p.coverAll
		}
	}
	if at, ok := m.Expiry(millis(config.DeleteRetentionMs)); ok && time.Since(at) >= haste {
		return p.coverAll
	}
	return nil
}

// sealedBelow returns the end and the size of the dirty segments that lie wholly below LSN end.
func (p cleaning) sealedBelow(end wal.LSN) (before wal.LSN, size int64) {
	segments, tail := p.WAL.Segments(), p.Manifest().Tail
	for i := 1; i < len(segments) && segments[i].First < end; i++ {
		if segments[i].First > tail {
			before, size = segments[i].First, size+segments[i-1].Size
		}
	}
	return before, size
}

// coverAll returns the LSN below which all entries are old enough for compaction. It ends their
// segment, so that its space comes back.
func (p cleaning) coverAll() (before wal.LSN, err error) {
	lag := millis(p.config.Load().MinCompactionLagMs)
	before, dirty, err := p.olderThan(lag)
	if err != nil || !dirty {
		return 1, err
	}
	if segments := p.WAL.Segments(); len(segments) > 0 && segments[len(segments)-1].First < before {
		if err := p.WAL.Rotate(); err != nil {
			return 0, err
		}
		p.committer.Settle() // the segment may have taken more entries
		if before, _, err = p.olderThan(lag); err != nil {
			return 0, err
		}
	}
	if bounds, last, _ := p.view(); last < before && p.committer.KeepsLastEntry() {
		err = p.AppendTrim(context.Background(), bounds.Start)
	}
	return before, err
}

// compact runs one pass over the entries below the LSN that cover returns. lost is Pass.Lost.
func (p cleaning) compact(ctx context.Context, cover func() (wal.LSN, error), lost func(first, end uint64)) error {
	select {
	case p.cleaner.slot <- struct{}{}:
		defer func() { <-p.cleaner.slot }()
	case <-ctx.Done():
		return storage.Translate(p.Name, ctx.Err())
	}
	began := time.Now()
	pass, err := p.preparePass(cover)
	if pass.Lost = lost; err == nil {
		err = p.runPass(ctx, pass)
	}
	if errors.Is(err, compact.ErrStaged) { // the leader's runs replace these
		return nil
	}
	err = p.committer.Advise(p.Explain(err))
	if _, _, closed := p.view(); closed != nil || ctx.Err() != nil || reason.Of(err) == reason.Invalid {
		return err
	}
	if err != nil {
		p.Logger.Warn("compaction failed and has lost no record; trying again later", "error", err)
		err = fmt.Errorf("compaction has stopped: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.cleanerErr, p.mu.cleanerRetry = err, time.Now().Add(minPatience+retryFactor*time.Since(began))
	return err
}

// runPass runs a pass. If the appends were faster than the pass, the next pass gets twice the share of the time.
func (p cleaning) runPass(ctx context.Context, pass compact.Pass) error {
	p.mu.Lock()
	end := p.mu.committed.Next
	pass.Share = max(p.mu.share, p.cleaner.share)
	p.mu.Unlock()
	clean := max(p.Manifest().End, pass.Start)

	if err := p.runs.Load().Compact(ctx, pass); err != nil {
		return err
	}
	covered := max(p.Manifest().End, clean) - clean
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.share = pass.Share / 2; covered > 0 && p.mu.committed.Next-end > covered {
		p.mu.share = min(1, 2*pass.Share)
	}
	return nil
}

func (p cleaning) preparePass(cover func() (wal.LSN, error)) (pass compact.Pass, err error) {
	p.Maintenance.Lock()
	defer p.Maintenance.Unlock()
	if _, _, closed := p.view(); closed != nil {
		return pass, closed
	}
	if err := p.checkCompact(); err != nil {
		return pass, err
	}
	if err := p.BeginRuns(); err != nil {
		return pass, err
	}
	before, err := cover()
	if err != nil {
		return pass, err
	}
	// The pass drops trim entries and the batches of producers. Start and the checkpoint replace them.
	bounds, _, _ := p.view()
	config := p.config.Load()
	return compact.Pass{
		Before: before, Start: bounds.Start, KeepTombstones: millis(config.DeleteRetentionMs),
		MaxKeys: p.cleaner.maxKeys, RunSize: int64(config.SegmentBytes), Room: p.allowWrite,
	}, p.checkpoint()
}

// allowWrite returns an error unless the pass may go on, and write size more bytes.
func (p cleaning) allowWrite(size int64) error {
	return cmp.Or(p.checkCompact(), p.dir.Space.RoomToCompact(p.Name, size))
}

func (p cleaning) checkCompact() error {
	if !p.config.Load().Compact {
		return reason.New(reason.Invalid, "%s is not set to compact", p.Name)
	}
	return nil
}

// compaction returns nil if the partition has no runs, and is not set to compact.
func (p *Log) compaction(b Bounds, tailBytes int64) *Compaction {
	c := &Compaction{Clean: max(p.Manifest().End, b.Start), Err: p.CompactionErr()}
	if runs := p.runs.Load(); runs != nil {
		c.Stats = runs.Stats()
	} else if !p.config.Load().Compact {
		return nil
	}
	if c.Clean < b.HighWatermark {
		c.Dirty = tailBytes
	}
	return c
}

// CompactionErr returns the error of the last compaction.
func (p *Log) CompactionErr() error {
	if !p.config.Load().Compact {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.cleanerErr
}
