package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/reason"
)

// A Cleaner compacts the partitions of a server, one at a time.
//
// A pass merges the runs with the oldest entries of the tail, and keeps the last record of each key. Those
// entries are dirty before, and clean afterwards. A pass has three steps:
//
//  1. Under Maintenance, preparePass chooses the entries, and writes a checkpoint. No replay can read them
//     afterwards, so the checkpoint must have their producers and their trims.
//  2. Without that lock, package compact writes the new runs, and drops the entries from the write-ahead log.
//     Appends and reads go on meanwhile.
//  3. The partition's passHistory notes the outcome, which sets the time and the speed of the next pass.
//
// dueCoverage decides when a pass is worth the work.
type Cleaner struct {
	share   float64       // the least compact.Pass.Share
	maxKeys int           // compact.Pass.MaxKeys
	running chan struct{} // is full during a pass
}

// NewCleaner returns a cleaner whose passes work for that share of the time. A maxKeys of 0 means the default.
func NewCleaner(share float64, maxKeys int) *Cleaner {
	return &Cleaner{share: share, maxKeys: cmp.Or(maxKeys, compact.DefaultMaxKeys), running: make(chan struct{}, 1)}
}

// Compact covers all entries that are old enough. If lost is not nil, it gives up damaged records,
// and calls lost with their offsets.
func (c *Cleaner) Compact(ctx context.Context, p *Log, lost func(first, end uint64)) error {
	return c.compact(ctx, p, coverAll, lost)
}

// CompactIfDue runs a pass if that is worth the work.
func (c *Cleaner) CompactIfDue(ctx context.Context, p *Log) {
	if p.refusal() != nil || p.committer.Err() != nil || p.passes.isBackingOff() {
		return
	}
	if cover := dueCoverage(p); cover != nil {
		c.compact(ctx, p, cover, nil) // it reports its error
	}
}

// compact runs one pass over the entries below the LSN that cover returns. lost is Pass.Lost.
func (c *Cleaner) compact(ctx context.Context, p *Log, cover coverage, lost func(first, end uint64)) error {
	if !p.HasWAL() { // it has never had a record
		return cmp.Or(p.refusal(), checkSetToCompact(p))
	}
	select {
	case c.running <- struct{}{}:
		defer func() { <-c.running }()
	case <-ctx.Done():
		return storage.Translate(p.Name, ctx.Err())
	}
	began := time.Now()
	pass, err := c.preparePass(p, cover, lost)
	if err == nil {
		err = c.runPass(ctx, p, pass)
	}
	if errors.Is(err, compact.ErrStaged) { // the leader's runs replace these
		return nil
	}
	err = p.committer.Advise(p.Explain(err))
	if p.refusal() != nil || ctx.Err() != nil || reason.Of(err) == reason.Invalid {
		return err // the pass was called off, which is no failure
	}
	if err != nil {
		p.Logger.Warn("compaction failed and has lost no record; trying again later", "error", err)
		err = fmt.Errorf("compaction has stopped: %w", err)
	}
	p.passes.noteOutcome(err, time.Since(began))
	return err
}

func (c *Cleaner) preparePass(p *Log, cover coverage, lost func(first, end uint64)) (pass compact.Pass, err error) {
	p.Maintenance.Lock()
	defer p.Maintenance.Unlock()
	if closed := p.refusal(); closed != nil {
		return pass, closed
	}
	if err := checkSetToCompact(p); err != nil {
		return pass, err
	}
	if err := p.BeginRuns(); err != nil {
		return pass, err
	}
	before, err := cover(p)
	if err != nil {
		return pass, err
	}
	// The pass drops trim entries and the batches of producers. Start and the checkpoint replace them.
	bounds, _, roots, _ := p.viewWithAborts()
	config := p.Config()
	pass = compact.Pass{
		Before:         before,
		Start:          bounds.Start,
		KeepTombstones: millis(config.DeleteRetentionMs),
		MaxKeys:        c.maxKeys,
		RunSize:        int64(config.SegmentBytes),
		Lost:           lost,
		Room: func(size int64) error {
			return cmp.Or(checkSetToCompact(p), p.env.Dir.Space.RoomToCompact(p.Name, size))
		},
	}
	if p.HighestTransactionNumber() > 0 {
		children := p.Children
		if lost != nil {
			children = p.SalvagedChildren
		}
		pass.Void, err = p.Void(roots, children, before)
		if err != nil {
			return pass, err
		}
	}
	return pass, p.checkpoint()
}

// runPass runs a pass. If the appends were faster than the pass, the next pass gets twice the share of the time.
// Otherwise it gets half, down to the share of the cleaner.
func (c *Cleaner) runPass(ctx context.Context, p *Log, pass compact.Pass) error {
	endBefore := p.Committed().Next
	pass.Share = max(p.passes.nextShare, c.share)
	cleanBefore := max(p.Manifest().End, pass.Start)

	if err := p.Runs().Compact(ctx, pass); err != nil {
		return err
	}
	covered := max(p.Manifest().End, cleanBefore) - cleanBefore
	appended := p.Committed().Next - endBefore
	if covered > 0 && appended > covered {
		p.passes.nextShare = min(1, 2*pass.Share)
	} else {
		p.passes.nextShare = pass.Share / 2
	}
	return nil
}

func checkSetToCompact(p *Log) error {
	if !p.Config().Compact {
		return reason.New(reason.Invalid, "%s is not set to compact", p.Name)
	}
	return nil
}

// After a failed pass the cleaner waits for minPatience, plus retryFactor times the duration of that pass.
const retryFactor = 10

// A passHistory has the effects of a partition's last pass on its next one.
type passHistory struct {
	// Only a pass uses this, and the Cleaner runs one at a time.
	nextShare float64 // counts if it is above the share of the cleaner

	mu struct {
		sync.Mutex
		err     error     // of the last pass
		retryAt time.Time // after an error, no pass is due before it
	}
}

func (h *passHistory) noteOutcome(err error, took time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.err = err
	h.mu.retryAt = time.Now().Add(minPatience + retryFactor*took)
}

func (h *passHistory) lastErr() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.err
}

func (h *passHistory) isBackingOff() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.err != nil && time.Now().Before(h.mu.retryAt)
}
