package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/wal/internal/chansync"
)

const deletesAtOnce = 4

// retention is what Prune remembers, so that it does not read the same history at each run.
type retention struct {
	pruning chansync.Mutex // held by a call of Prune, which owns the other fields
	lines   lineCache

	named     map[string]bool // the prefixes of the snapshots that the pieces name,
	namedUpTo uint64          // up to this one
}

// lineCache has the pieces that this run and the one before have used. A nil cache has none.
type lineCache struct{ now, before map[uint64]piece }

func (c *lineCache) nextRun() {
	c.before = c.now
	c.now = map[uint64]piece{}
}

func (c *lineCache) get(n uint64) (p piece, ok bool) {
	if c == nil {
		return p, false
	}
	if p, ok = c.before[n]; ok {
		c.add(p)
	}
	p, ok = c.now[n]
	return p, ok
}

func (c *lineCache) add(p piece) {
	if c != nil {
		c.now[p.N] = p
	}
}

func (a *Archiver) pruneLoop() {
	for sleep(a.running, max(a.opts.Interval, min(a.opts.Keep/10, 10*time.Minute))) == nil {
		if err := a.prune(a.running); err != nil && a.running.Err() == nil && a.Status().Err == nil { // a fault is reported once
			a.progress.change(func() { a.progress.counts.Failures++ })
			a.opts.Logger.Warn("archive: retention has failed, and is tried again", "err", err)
		}
	}
}

// Prune deletes what no point of the last Options.Keep needs. Each of them keeps its snapshot, and all
// records after that. So does the point before them, however old it is. If the archive has snapshots, and
// the newest point has none, as after a gap, Prune gives up no point. It also deletes the chunks of
// snapshots that have failed. A point of a state machine needs only its log.
//
// While a set of streams has given up live records, Prune gives up no point, and returns wal.ErrCorrupt.
//
// The Archiver calls Prune every ten minutes, or ten times within Keep. A program that runs for a shorter
// time calls it itself. It does nothing if Keep is 0. The errors are those of [Archiver.Sync].
func (a *Archiver) Prune(ctx context.Context) error {
	if a.opts.Keep == 0 {
		return nil
	}
	return a.call(ctx, func(*detach.Caller) error { return a.prune(ctx) })
}

func (a *Archiver) prune(ctx context.Context) error {
	ctx, cancel := a.whileRunning(ctx)
	defer cancel()
	if err := lock(ctx, a.retention.pruning); err != nil {
		return a.unfinished(err)
	}
	defer a.retention.pruning.Unlock()
	c, tip, err := a.current(ctx)
	if err != nil || tip.N == 0 {
		return err
	}
	if !c.head.Snapshots || tip.Snapshot.LSN != 0 || tip.Machine != 0 {
		err = a.expire(ctx, c)
	}
	return errors.Join(err, a.deleteOrphans(ctx, c.store))
}

// expire gives up the points that are too old, and deletes their objects.
func (a *Archiver) expire(ctx context.Context, c catalog) error {
	meta := a.log.StoredMeta()
	if first, _ := a.log.Bounds(); meta != nil && streamop.LostBelow(meta.Data, first) != 0 {
		return fmt.Errorf("archive: retention waits, since old points may have the only copy: %w", streamop.ErrLost)
	}
	oldest, err := c.oldestToKeep(ctx, time.Now().Add(-a.opts.Keep))
	if err != nil {
		return err
	}
	if oldest > c.head.Oldest {
		c.lines = &a.retention.lines
		c.lines.nextRun()
		if c.head, err = a.raiseFloors(ctx, c, oldest); err != nil {
			return err
		}
		a.progress.change(func() { a.progress.audit.dropBelow(c.head.Floor) })
	}
	// A crash may have interrupted the last run, or a late put may have brought an object back.
	return errors.Join(c.deleteBelow(ctx, piecePrefix, c.head.Floor), c.deleteBelow(ctx, snapshotPrefix, c.head.SnapshotFloor))
}

// raiseFloors gives up the points before oldest, and returns HEAD. Most of the work is done on c, an
// earlier version of the archive, so that uploads go on meanwhile.
func (a *Archiver) raiseFloors(ctx context.Context, c catalog, oldest uint64) (h head, err error) {
	f := floors{oldest, oldest}
	if err := c.lower(ctx, &f, oldest); err != nil {
		return h, err
	}
	err = a.asOwner(ctx, func(ctx context.Context) error {
		w := &a.writer
		if h = w.head; h.Snapshots != c.head.Snapshots || h.Oldest != c.head.Oldest {
			return nil // f is out of date
		}
		if err := w.lower(ctx, &f, c.head.Last+1); err != nil {
			return err
		}
		h.Oldest, h.Floor, h.SnapshotFloor = oldest, max(h.Floor, f.piece), max(h.SnapshotFloor, f.snapshot)
		return w.write(ctx, h)
	})
	return h, err
}

// floors has the oldest piece and the oldest snapshot that some points need.
type floors struct{ piece, snapshot uint64 }

// lower lowers f to what the points from oldest on need. In a span, the first point needs the most.
func (c catalog) lower(ctx context.Context, f *floors, oldest uint64) error {
	var points []piece
	err := c.spans(ctx, oldest, func(p, _ piece) error {
		if p.Machine != 0 {
			points = append(points, p)
			return nil
		}
		if c.head.Snapshots {
			p.First = min(p.First, p.Snapshot.LSN+1)
		}
		f.snapshot = min(f.snapshot, p.Snapshot.At) // without one, that of a later point may have begun earlier
		points = append(points, p)
		return nil
	})
	if err != nil {
		return err
	}

	// The histories share most segments. The one that goes back farthest comes first, so each later walk
	// ends where it meets an earlier one.
	slices.SortFunc(points, func(a, b piece) int { return cmp.Compare(a.First, b.First) })
	seen := map[uint64]bool{}
	for _, p := range points {
		for r := p.Run; !seen[r.Start]; {
			seen[r.Start] = true
			f.piece = min(f.piece, r.Start)
			if r.Base <= p.First || r.PrevPiece == 0 {
				break
			}
			if r.PrevPiece < c.head.Floor { // retention has taken a part already
				f.piece = 0
				break
			}
			before, err := c.piece(ctx, r.PrevPiece)
			if err != nil {
				return err
			}
			r = before.Run
		}
	}
	return nil
}

// deleteBelow deletes the objects with that prefix whose number is below floor.
func (c catalog) deleteBelow(ctx context.Context, prefix string, floor uint64) error {
	end := fmt.Sprintf("%s%012d", prefix, floor)
	for after := ""; floor > 1; {
		names, err := c.store.List(ctx, prefix, after)
		if err != nil {
			return err
		}
		n, _ := slices.BinarySearch(names, end)
		err = each(ctx, uint64(n), deletesAtOnce, func(ctx context.Context, i uint64) error { return c.store.Delete(ctx, names[i]) })
		if err != nil || n == 0 || n < len(names) {
			return err
		}
		after = names[n-1]
	}
	return nil
}
