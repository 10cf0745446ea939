package combined

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/waltest"
)

// This file has the steps of the archive. The store is up between two steps.

const keep = 10 * time.Minute

var quiet = slog.New(slog.DiscardHandler)

// archived is an archive, and what it has promised.
type archived struct {
	store    *store
	archiver *archive.Archiver
	maxHeld  int64

	points    []point
	deletes   int64  // of the store, at the last check of the points
	segment   uint64 // the id of the newest one at the last upload
	gaps      uint64 // of this archiver, then
	snapshots int    // that have succeeded
}

// point is a state for which Sync has returned nil.
type point struct {
	piece uint64
	time  time.Time
	views []oracle.View
}

// startArchiver starts one that uploads once, and then only when it is asked to.
func (h *history) startArchiver() {
	a := h.archive
	archiver, err := archive.Start(h.program.Logs()[0], a.store, &archive.Options{Interval: year, Keep: keep, MaxHeld: a.maxHeld, Logger: quiet})
	h.must(err)
	a.archiver = archiver
	a.gaps = 0
	synctest.Wait()
}

func (h *history) closeArchiver() {
	if a := h.archive; a != nil {
		err := a.archiver.Close(h.t.Context())
		h.require(err == nil || a.store.down.Load(), "Close of the archiver: %v", err)
	}
}

func (h *history) abortArchiver() {
	if h.archive != nil && h.archive.archiver != nil {
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		_ = h.archive.archiver.Close(ended) // it uploads nothing
		h.archive.archiver = nil            // the next run must not touch its channels
		synctest.Wait()
	}
}

// synced begins an archive if there is none, and uploads. It returns nil if the shape can have none.
func (h *history) synced() *archived {
	if h.shape.HasFiles {
		return nil
	}
	h.syncQueue()
	if h.archive == nil {
		h.archive = &archived{store: newStore(), maxHeld: pick[int64](h, 0, 4*segmentSize)}
		h.startArchiver()
	}
	a, newest := h.archive, uint64(0)
	h.must(a.archiver.Sync(h.t.Context()))
	for _, s := range h.program.Logs()[0].Segments() {
		newest = s.ID
	}
	status, lacked := a.archiver.Status(), int64(newest-a.segment)*segmentSize
	h.must(status.Err)
	h.require(status.Gaps == a.gaps || a.maxHeld > 0 && lacked >= a.maxHeld, "a gap, although the archive lacked at most %d bytes, and MaxHeld is %d", lacked, a.maxHeld)
	a.gaps = status.Gaps
	a.segment = newest
	return a
}

func (h *history) restore(o archive.RestoreOptions) (*waltest.Disk, archive.Point, error) {
	disk := waltest.New(512)
	o.FS = disk.FS()
	p, err := archive.Restore(h.t.Context(), h.archive.store.clone(), logDir, &o)
	h.say("restore: %+v: %v", p, err)
	return disk, p, err
}

func (h *history) upload() {
	a := h.synced()
	if a == nil {
		return
	}
	disk, p, err := h.restore(archive.RestoreOptions{Time: time.Now()})
	h.must(err)
	h.checkCopy("newest point", disk, logDir, h.codecFrom(h.retired), h.views())
	a.points = append(a.points, point{p.Piece, time.Now(), h.views()})
}

// checkPoints restores all points that retention must have kept, if an object was deleted.
func (h *history) checkPoints() {
	a := h.archive
	if a == nil || a.deletes == a.store.deletes.Load() {
		return
	}
	a.deletes = a.store.deletes.Load()
	a.points = slices.DeleteFunc(a.points, func(p point) bool {
		disk, _, err := h.restore(archive.RestoreOptions{Piece: p.piece})
		if errors.Is(err, archive.ErrNoPoint) && time.Since(p.time).Abs() >= keep {
			return true
		}
		h.must(err)
		h.checkCopy("kept point", disk, logDir, h.codecFrom(0), p.views)
		return false
	})
}

// snapshot stores one, or fails after its chunk has arrived.
func (h *history) snapshot() {
	v := h.logs[0].Now()
	if h.isOwned() || len(v.Records) == 0 {
		return
	}
	a, state := h.synced(), v.Records[len(v.Records)-1]
	a.store.losesChunks.Store(h.oneIn(2))
	err := a.archiver.Snapshot(h.t.Context(), v.Last(), strings.NewReader(state))
	if a.store.losesChunks.Swap(false) {
		h.require(errors.Is(err, errDown), "Snapshot without an answer of the store: %v", err)
		return
	}
	h.must(err)
	a.snapshots++
	h.must(a.archiver.Prune(h.t.Context()))
	var got []byte
	_, _, err = h.restore(archive.RestoreOptions{Codec: h.codecFrom(0), Snapshot: func(_ wal.LSN, r io.Reader) (err error) {
		got, err = io.ReadAll(r)
		return err
	}})
	h.require(err == nil && string(got) == state, "the snapshot is %.20q, want %.20q: %v", got, state, err)
	h.checks["snapshot"]++
}

// lacksSnapshot reports whether the archive waits for a snapshot, as after a gap or a reset.
func (a *archived) lacksSnapshot() bool { return a.snapshots > 0 && a.archiver.Status().Snapshot == 0 }

// rehearse may leave out old keys. If it succeeds, the others must read the newest point.
func (h *history) rehearse() {
	a := h.synced()
	if a == nil || a.lacksSnapshot() {
		return
	}
	without := pick(h, 0, max(0, len(h.keys)-1))
	_, err := archive.Rehearse(h.t.Context(), a.store, logDir, &archive.RestoreOptions{FS: wal.NewMemFS(), Codec: h.codecFrom(without)})
	if without > 0 && errors.Is(err, wal.ErrKey) {
		return
	}
	h.must(err)
	disk, _, err := h.restore(archive.RestoreOptions{})
	h.must(err)
	h.checkCopy("rehearsed point", disk, logDir, h.codecFrom(without), h.views())
}

// restoreToLSN may be refused. Otherwise a log ends with that record, and each stream, machine or queue
// is as it once was.
func (h *history) restoreToLSN() {
	h.syncQueue() // it may truncate
	first, last := h.program.Logs()[0].Bounds()
	if first > last || h.synced() == nil {
		return
	}
	lsn := first + wal.LSN(h.random.Uint64N(uint64(last-first+1)))
	disk, _, err := h.restore(archive.RestoreOptions{LSN: lsn})
	if errors.Is(err, archive.ErrNoPoint) || err != nil && strings.Contains(err.Error(), "given up damaged records") {
		return
	}
	if errors.Is(err, archive.ErrGap) && (h.snapshotEndsAfter(lsn) || h.shape.isQueue && first > 1) {
		return // that point needs an older snapshot or older items, and the archive may begin after them
	}
	h.must(err)
	if h.shape.isQueue {
		h.checkQueueCopy("point at an LSN", disk, logDir, lsn, 0)
		return
	}
	for _, v := range h.readCopy("point at an LSN", disk, logDir, h.codecFrom(0)) {
		if h.program.Set() != nil || h.shape.hasMachines {
			h.require(h.had[v.Digest()], "no stream or machine has had %v", v)
			continue
		}
		got, want := v.TruncateFront(first), h.logs[0].Now().TruncateBack(lsn)
		h.require(got.First == first && slices.Equal(got.Records, want.Records), "the restored log has\n%v, want\n%v", got, want)
	}
}

// snapshotEndsAfter reports whether the log has a machine whose snapshot was not complete at lsn.
func (h *history) snapshotEndsAfter(lsn wal.LSN) bool {
	for r, err := range h.program.Logs()[0].Records(lsn + 1) {
		h.must(err)
		if slices.Equal(r.Data, machinefmt.End()) {
			return true
		}
	}
	return false
}

// archiveBeside does what walctl archive does, a while after an upload of the program.
func (h *history) archiveBeside() {
	a := h.synced()
	if a == nil {
		return
	}
	time.Sleep(2*time.Minute + time.Second)
	l, err := wal.Open(logDir, &wal.Options{FS: h.disk.FS(), Codec: h.codec, ReadOnly: true})
	h.must(err)
	defer l.Close()
	beside, err := archive.Start(l, a.store, &archive.Options{Logger: quiet})
	h.must(err)
	h.require(beside.Close(h.t.Context()) != nil, "a reader has taken the archive from the running program")
	h.checks["claim"]++
}

// loseObject deletes an object that the newest point may need, and then puts it back.
func (h *history) loseObject() {
	a, ctx := h.synced(), h.t.Context()
	if a == nil {
		return
	}
	name := pick(h, h.names("piece-")...)
	data, _, err := a.store.Get(ctx, name, 0, nil)
	h.must(errors.Join(err, a.store.Delete(ctx, name)))
	syncErr := a.archiver.Sync(ctx)
	if _, _, err := h.restore(archive.RestoreOptions{}); err != nil {
		h.require(syncErr != nil && a.archiver.Status().Err != nil, "Sync or Status reports health without %s", name)
		h.checks["lost object"]++
	}
	_, err = a.store.Put(ctx, name, data, "")
	h.must(err)
	h.synced()
}

func (h *history) names(prefix string) []string {
	names, err := h.archive.store.List(h.t.Context(), prefix, "")
	h.must(err)
	return names
}
