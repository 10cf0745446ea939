package combined

import (
	"testing/synctest"
	"time"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

// rest lets all points expire but the newest. Requests, objects and segments must then be within their bounds.
func (h *history) rest() {
	h.appendToAll()
	a := h.synced()
	if a == nil {
		return
	}
	const minutes, audits = 11, 2 // each audit lists the pieces, and takes two listings for a snapshot
	before := a.store.requests.Load()
	time.Sleep(minutes * time.Minute)
	synctest.Wait()
	requests := a.store.requests.Load() - before
	h.require(requests <= minutes+3*audits, "%d requests in %d idle minutes", requests, minutes)

	h.must(a.archiver.Prune(h.t.Context()))
	h.checkObjects()
	h.synced()
	h.checkSegments()
	h.checks["bounds"]++
}

func (h *history) checkObjects() {
	a, ctx := h.archive, h.t.Context()
	chunks := len(h.names("snapshot-"))
	h.require(chunks <= a.snapshots, "%d chunks for %d snapshots", chunks, a.snapshots)
	if a.lacksSnapshot() {
		return
	}
	store := a.store.clone()
	spans, err := archive.History(ctx, store)
	h.must(err)
	h.require(len(spans) == 1 && spans[0].From.Piece == spans[0].To.Piece, "retention has left more than the newest point: %+v", spans)
	_, err = archive.Rehearse(ctx, store, logDir, &archive.RestoreOptions{FS: wal.NewMemFS()})
	h.must(err)
	oldest := h.names("piece-")[0]
	h.require(store.fetched[oldest], "no point needs %s", oldest)
}

func (h *history) checkSegments() {
	if set := h.program.Set(); set != nil {
		const perRecord = 80 // bytes, with encryption
		s := set.Stats()
		h.must(s.ReclaimErr)
		// The header takes half of these small segments, so the set may have twice its usual bound.
		h.require(s.LogBytes <= 2*(2*(s.Bytes+perRecord*s.Records)+4*segmentSize), "the set is too large: %+v", s)
		return
	}
	l := h.program.Logs()[0]
	if list := l.Segments(); len(list) > 1 {
		h.require(list[1].First >= l.FirstLSN(), "the log begins at %d, and has the segments %+v", l.FirstLSN(), list)
	}
}
