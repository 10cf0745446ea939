package partition

import (
	"cmp"
	"context"
	"sort"
	"time"

	"github.com/tidemark/tidemark/service/compact"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/aborts"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/ondisk"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// Restored is a partition that a restore has written. Its last entry is a trim, and its checkpoint has all entries.
//
// A backup keeps the records that compaction has dropped later. Retention by size would count them,
// and drop keys that the old server had. So Fit removes them before any server opens the partition.
type Restored struct {
	Config *pb.LogConfig
	Copied *pb.BackupPosition // nil: the partition is newer than the point
	Point  time.Time
	Aborts aborts.Roots // no transaction is open

	files *ondisk.Files
}

// Fit compacts the partition if it has a limit on its size. It reports whether retention by size will still drop records.
func (p *Restored) Fit(ctx context.Context, dir *storage.Dir, at storage.Location, log *wal.Log) (oversized bool, err error) {
	limit := SizeLimit(p.Config)
	if limit == 0 {
		return false, nil
	}
	p.files = ondisk.NewDirect(dir, at, log)
	defer p.files.CloseRuns()

	lag := millis(p.Config.MinCompactionLagMs)
	expiry := p.Point.Add(-cmp.Or(millis(p.Config.DeleteRetentionMs), compact.DefaultKeepTombstones))
	isLarge := func() bool { return p.Config.Compact && p.size() > limit/2 }
	switch old := p.Copied; {
	case old != nil && old.Compacted != nil:
		err = p.purge(ctx, func(h entry.Header) bool { return h.Base < old.Purged && h.Time < expiry.UnixMilli() })
		if err == nil {
			err = p.compact(ctx, func(h entry.Header) bool { return h.Base < *old.Compacted })
		}
	case isLarge(): // the backup does not say which tombstones had expired
		err = p.purge(ctx, func(h entry.Header) bool { return h.Time < expiry.Add(-lag).UnixMilli() })
	}
	if err == nil && isLarge() { // the server would do this too, but retention might come first
		newest := time.Now().Add(-lag).UnixMilli()
		err = p.compact(ctx, func(h entry.Header) bool { return lag == 0 || h.Time < newest })
	}
	if err != nil {
		return false, storage.Translate(at.Name, err)
	}
	start, err := p.files.StartForSize(limit, log.LastLSN())
	return start > p.Copied.GetStart(), err
}

// A prefix accepts the entries of a partition up to some entry, and none after it.
type prefix func(entry.Header) bool

// size returns the bytes that retention counts.
func (p *Restored) size() int64 {
	m := p.files.Manifest()
	size := m.Bytes()
	for _, s := range p.files.WAL().Segments() {
		if s.First >= m.Tail {
			size += s.Size
		}
	}
	return size
}

// compact moves entries into the runs, and keeps their tombstones.
func (p *Restored) compact(ctx context.Context, covers prefix) (err error) {
	first, last := p.files.WAL().Bounds()
	n := sort.Search(int(last-first), func(i int) bool {
		h, unread := p.files.Header(first+wal.LSN(i), new([]byte))
		err = cmp.Or(err, unread)
		return !covers(h)
	})
	if err != nil || n == 0 {
		return err
	}
	if err := p.files.BeginRuns(); err != nil {
		return err
	}
	return p.pass(ctx, first+wal.LSN(n), century)
}

// purge moves entries into the runs, and then drops all tombstones there.
func (p *Restored) purge(ctx context.Context, covers prefix) error {
	if err := p.compact(ctx, covers); err != nil {
		return err
	}
	m := p.files.Manifest()
	if _, hasTombstones := m.Expiry(0); !hasTombstones {
		return nil
	}
	return p.pass(ctx, m.Tail, -century)
}

// pass makes runs of the default size. Many small ones would add their headers to the size of the partition.
func (p *Restored) pass(ctx context.Context, before wal.LSN, keepTombstones time.Duration) error {
	void, err := p.files.Void(p.Aborts, p.files.Children, before)
	if err != nil {
		return err
	}
	return p.files.Runs().Compact(ctx, compact.Pass{Before: before, Start: p.Copied.GetStart(), KeepTombstones: keepTombstones, Void: void})
}
