package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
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
// dueCoverage decides when a pass is worth the work. On a disk with little room, a pass takes small steps, and
// frees the input of each before the next.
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

// CompactDue runs the passes that are worth the work. All logs must be set to compact, and share space.
func (c *Cleaner) CompactDue(ctx context.Context, space *storage.Space, logs []*Log) {
	if len(logs) == 0 {
		return
	}
	room := space.Room()
	sizes := make(map[*Log]int64, len(logs))
	var dirty int64
	for _, p := range logs {
		sizes[p] = p.tailBytes()
		dirty += sizes[p]
	}
	// The largest tail may free the room that the others need.
	slices.SortStableFunc(logs, func(a, b *Log) int { return cmp.Compare(sizes[b], sizes[a]) })
	for _, p := range logs {
		if ctx.Err() != nil || p.refusal() != nil || p.committer.Err() != nil || p.passes.isBackingOff(space) {
			continue
		}
		if cover := dueCoverage(p, dirty >= room); cover != nil {
			c.compact(ctx, p, cover, nil) // it reports its error
			dirty -= sizes[p]
			room = space.Room()
		}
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
	pass, err := c.preparePass(ctx, p, cover, lost)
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
	p.passes.noteOutcome(err, time.Since(began), p.env.Dir.Space)
	return err
}

func (c *Cleaner) preparePass(ctx context.Context, p *Log, cover coverage, lost func(first, end uint64)) (pass compact.Pass, err error) {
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
	config, atBegin := p.Config(), p.Manifest()
	pass = compact.Pass{
		Before:         before,
		Start:          bounds.Start,
		KeepTombstones: millis(config.DeleteRetentionMs),
		MaxKeys:        c.maxKeys,
		RunSize:        int64(config.SegmentBytes),
		Lost:           lost,
		Step:           p.env.Dir.Space.CompactionStep,
		Room:           func(size int64) error { return cmp.Or(checkSetToCompact(p), awaitRoom(ctx, p, atBegin, size)) },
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

// awaitRoom is Pass.Room for a pass that has begun with that manifest. The space of the earlier steps may come a
// moment later: the write-ahead log deletes its segments in the background, and a dump may have one open.
func awaitRoom(ctx context.Context, p *Log, atBegin compact.Manifest, size int64) error {
	m := p.Manifest()
	isFirstStep := m.Tail == atBegin.Tail && slices.Equal(m.Runs, atBegin.Runs)
	for deadline := time.Now().Add(removalPatience); ; time.Sleep(removalPatience / 100) {
		err := p.env.Dir.Space.RoomToCompact(p.Name, size)
		if err == nil || isFirstStep || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
	}
}

const removalPatience = 2 * time.Second

// runPass runs a pass. If the appends were faster than the pass, the next pass gets twice the share of the time.
// Otherwise it gets half, down to the share of the cleaner. If appends are about to lack room, a pass does not rest.
func (c *Cleaner) runPass(ctx context.Context, p *Log, pass compact.Pass) error {
	endBefore := p.Committed().Next
	pass.Share = max(p.passes.nextShare, c.share)
	if p.tailBytes() >= p.env.Dir.Space.Room() {
		pass.Share = 1
	}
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

// After a pass a partition rests for minPatience, plus restFactor times the duration of that pass. A failed pass is
// repeated after the rest, and a small tail on a full disk waits as long.
const restFactor = 10

// minGain is the least growth of the free space that ends the rest after a pass without room.
const minGain = 1 << 20 // bytes

// A passHistory has the effects of a partition's last pass on its next one.
type passHistory struct {
	// Only a pass uses this, and the Cleaner runs one at a time.
	nextShare float64 // counts if it is above the share of the cleaner

	mu struct {
		sync.Mutex
		err     error // of the last pass
		restEnd time.Time
		free    int64 // bytes on the disk after that pass
	}
}

func (h *passHistory) noteOutcome(err error, took time.Duration, space *storage.Space) {
	free, _ := space.Size()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.err = err
	h.mu.restEnd = time.Now().Add(minPatience + restFactor*took)
	h.mu.free = free
}

func (h *passHistory) lastErr() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.err
}

func (h *passHistory) isResting() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Now().Before(h.mu.restEnd)
}

// isBackingOff reports whether the last pass has failed, and the next one would probably fail too.
func (h *passHistory) isBackingOff(space *storage.Space) bool {
	err := h.lastErr()
	if err == nil || !h.isResting() {
		return false
	}
	free, _ := space.Size()
	h.mu.Lock()
	defer h.mu.Unlock()
	return reason.Of(err) != reason.NoSpace || free < 2*h.mu.free+minGain
}
