package partition

import (
	"cmp"
	"context"
	"math"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/outcome"
	"github.com/tidemark/tidemark/wal"
)

const (
	// A pass rewrites all runs. So if there is little to do, the cleaner first waits: for
	// minPatience, plus a second for each idleRate bytes in the runs.
	minPatience = time.Minute
	idleRate    = 64 << 10

	defaultDirtyRatio = 0.5

	// If room is short, a pass rewrites up to so many clean bytes for each dirty one without a rest.
	maxRewriteFactor = 32
)

// A coverage chooses the entries for a pass of the [Cleaner]: those below an LSN. It runs under Maintenance.
type coverage func(*Log) (before wal.LSN, err error)

// dueCoverage returns nil if a pass is not worth the work yet. A pass is due for one of five reasons:
//
//   - The last pass has failed. Only a pass ends that notice.
//   - Room is short: the tails of all compacted partitions are as large as the room that is left for appends.
//   - The sealed segments alone reach the dirty ratio. The pass leaves the active segment alone, since a
//     busy log ends its segments by itself.
//   - A dirty record has waited too long.
//   - A tombstone in the runs has expired a while ago.
func dueCoverage(p *Log, isShort bool) coverage {
	config := p.Config()
	m := p.Manifest()
	minLag := millis(config.MinCompactionLagMs)
	patience := minPatience + time.Duration(m.Bytes()/idleRate)*time.Second
	shortPatience := min(patience, millis(cmp.Or(config.GetSegmentMs(), math.MaxInt64)))

	end, dirty, err := olderThan(p, minLag)
	if err != nil || p.passes.lastErr() != nil {
		return coverAll // it reports the error
	}
	if dirty {
		// A few tombstones may free much space, so a small tail gets its pass too.
		if isShort && (maxRewriteFactor*dirtyBytesBelow(p, end) >= m.Bytes() || !p.passes.isResting()) {
			return coverAll
		}
		before, size := sealedBelow(p, end)
		if size > 0 && reachesDirtyRatio(config, size, m.Bytes()) {
			return func(*Log) (wal.LSN, error) { return before, nil }
		}
		maxWait := century
		if config.MaxCompactionLagMs != nil {
			maxWait = millis(*config.MaxCompactionLagMs)
		}
		if config.MinDirtyRatio == nil {
			maxWait = min(maxWait, minLag+patience)
		}
		tuned := config.MinDirtyRatio != nil || config.GetSegmentMs() > 0
		if tuned && reachesDirtyRatio(config, p.Stats().Bytes-m.Bytes(), m.Bytes()) {
			maxWait = min(maxWait, minLag+shortPatience)
		}
		if _, overdue, _ := olderThan(p, maxWait); overdue {
			return coverAll
		}
	}
	if at, ok := m.Expiry(millis(config.DeleteRetentionMs)); ok && time.Since(at) >= shortPatience {
		return coverAll
	}
	return nil
}

func reachesDirtyRatio(config *pb.LogConfig, dirtyBytes, cleanBytes int64) bool {
	ratio := defaultDirtyRatio
	if config.MinDirtyRatio != nil {
		ratio = *config.MinDirtyRatio
	}
	return float64(dirtyBytes) >= ratio*float64(dirtyBytes+cleanBytes)
}

// coverAll returns the LSN below which all entries are old enough for compaction. It ends their
// segment, so that its space comes back.
func coverAll(p *Log) (before wal.LSN, err error) {
	lag := millis(p.Config().MinCompactionLagMs)
	before, dirty, err := olderThan(p, lag)
	if err != nil || !dirty {
		return 1, err
	}
	if segments := p.WAL().Segments(); len(segments) > 0 && segments[len(segments)-1].First < before {
		if err := p.WAL().Rotate(); err != nil {
			return 0, err
		}
		p.committer.Settle() // the segment may have taken more entries
		before, _, err = olderThan(p, lag)
		if err != nil {
			return 0, err
		}
	}
	if bounds, last, _ := p.view(); last < before && p.committer.KeepsLastEntry() {
		err = p.AppendTrim(context.Background(), bounds.Start) // it trims nothing, and stays as the last entry
	}
	return before, err
}

// olderThan returns the end of the entries in the tail that are stable, and at least that old. It reports whether
// these have records that compaction has not covered.
func olderThan(p *Log, age time.Duration) (end wal.LSN, dirty bool, err error) {
	bounds, last, err := p.view()
	found := hit{lsn: last + 1, base: bounds.HighWatermark}
	clean := max(p.Manifest().End, bounds.Start)
	if err == nil && clean < bounds.HighWatermark && (age > 0 || bounds.Unstable > 0) {
		newest := time.Now().Add(-age).UnixMilli()
		coverable := coverableEnd(p, bounds, clean)
		found, err = p.searchTail(func(h entry.Header) bool { return age > 0 && h.Time >= newest || h.Next() > coverable })
	}
	return found.lsn, found.base > clean, cmp.Or(err, found.damage)
}

// coverableEnd returns the last stable offset, or that of a batch just before it that may be aborted. Kafka's consumers
// pass offsets only by a batch. If a pass dropped that one, they would not reach the end until the open transaction has ended.
func coverableEnd(p *Log, bounds Bounds, clean uint64) uint64 {
	stable := bounds.Stable()
	if bounds.Unstable == 0 || stable <= clean {
		return stable
	}
	last, err := p.searchTail(func(h entry.Header) bool { return h.Next() >= stable })
	if err != nil { // the caller's own search reports it
		return stable
	}
	h, err := p.Header(last.lsn, new([]byte))
	if err != nil || h.Kind != entry.KindRecords || outcome.IsSettled(h) {
		return stable
	}
	return min(h.Base, stable)
}

// dirtyBytesBelow estimates the size of the dirty entries below LSN end.
func dirtyBytesBelow(p *Log, end wal.LSN) int64 {
	first, last := p.WAL().Bounds()
	from := max(first, p.Manifest().Tail)
	if end <= from || last < first {
		return 0
	}
	return int64(float64(p.tailBytes()) * float64(end-from) / float64(last+1-first))
}

// tailBytes returns the size of the write-ahead log.
func (p *Log) tailBytes() (size int64) {
	for _, s := range p.WAL().Segments() {
		size += s.Size
	}
	return size
}

// sealedBelow returns the end and the size of the dirty segments that lie wholly below LSN end.
func sealedBelow(p *Log, end wal.LSN) (before wal.LSN, size int64) {
	segments := p.WAL().Segments()
	tail := p.Manifest().Tail
	for i := 1; i < len(segments) && segments[i].First < end; i++ {
		if segments[i].First > tail {
			before = segments[i].First
			size += segments[i-1].Size
		}
	}
	return before, size
}
