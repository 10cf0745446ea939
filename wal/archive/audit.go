package archive

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// This file notices that the store has lost an object, before a restore needs it. An audit lists the
// pieces, and the chunks of the newest snapshot. It reads no body: that is the job of a rehearsal.

const (
	auditEvery    = 10 * time.Minute      // or, in a large archive,
	pausePerPiece = 10 * time.Millisecond // this: one listing of S3 for each ten seconds

	firstAudit = 100_000 // the most pieces that History and the first Sync wait for
	smallAudit = 1_000   // the most pieces of an audit that each Sync repeats
)

// audit is the result of one audit.
type audit struct {
	pieces  uint64   // that it has looked for; 0: there was none
	isSmall bool     // it has taken one listing
	holes   []hole   // in order
	chunks  []string // the missing ones
}

// hole is the missing pieces in [first, next).
type hole struct{ first, next uint64 }

func (u *audit) lost() uint64 {
	n := uint64(len(u.chunks))
	for _, h := range u.holes {
		n += h.next - h.first
	}
	return n
}

func (u *audit) err() error {
	switch {
	case len(u.chunks) > 0:
		return damaged(u.chunks[0], "is missing: store a new snapshot")
	case len(u.holes) > 0:
		return damaged(pieceName(u.holes[len(u.holes)-1].first), "is missing: put it back, or begin another archive")
	}
	return nil
}

// lacks reports whether a piece of s is missing.
func (u *audit) lacks(s stretch) bool {
	at := sort.Search(len(u.holes), func(i int) bool { return u.holes[i].next > s.Run.Start })
	return at < len(u.holes) && u.holes[at].first <= s.N
}

// dropBelow forgets the pieces that retention has given up.
func (u *audit) dropBelow(floor uint64) {
	u.holes = slices.DeleteFunc(slices.Clone(u.holes), func(h hole) bool { return h.next <= floor })
	if len(u.holes) > 0 {
		u.holes[0].first = max(u.holes[0].first, floor)
	}
}

func (a *Archiver) lastAudit() (u audit) {
	a.progress.change(func() { u = a.progress.audit })
	return u
}

func (a *Archiver) auditLoop() {
	for sleep(a.running, max(auditEvery, time.Duration(a.lastAudit().pieces)*pausePerPiece)) == nil {
		if a.Status().Timeline != 0 { // otherwise no upload has succeeded
			_ = a.audit(a.running, math.MaxUint64) // the uploads report a fault of the store
		}
	}
}

// checkNewest returns an error if the newest point needs an object that is known to be lost.
func (a *Archiver) checkNewest(ctx context.Context) error {
	if last := a.lastAudit(); last.pieces == 0 || last.isSmall {
		_ = a.audit(ctx, firstAudit) // the upload has succeeded, and the next audit follows
	}
	u := a.lastAudit()
	if u.lost() == 0 {
		return nil
	}
	c, tip, err := a.current(ctx)
	if err != nil {
		return err
	}
	list, err := c.since(ctx, tip.stretch(), tip.firstNeeded())
	if len(u.chunks) > 0 || slices.ContainsFunc(list, u.lacks) || errors.Is(err, wal.ErrCorrupt) {
		return fmt.Errorf("%w; the newest point cannot be restored", u.err())
	}
	return err
}

// current returns the archive as this writer has left it.
func (a *Archiver) current(ctx context.Context) (c catalog, tip piece, err error) {
	err = a.asOwner(ctx, func(context.Context) error {
		c = a.writer.catalog
		tip = a.writer.tip
		return nil
	})
	return c, tip, err
}

// audit looks for the newest pieces, up to most of them. Uploads and retention go on meanwhile.
func (a *Archiver) audit(ctx context.Context, most uint64) error {
	c, tip, err := a.current(ctx)
	if err != nil || tip.N == 0 {
		return err
	}
	u, err := c.findHoles(ctx, most)
	if err == nil {
		u.chunks, err = c.missingChunks(ctx, tip.neededSnapshot())
	}
	if err != nil {
		return err
	}
	return a.asOwner(ctx, func(ctx context.Context) error {
		if u.lost() > 0 { // retention may have deleted them, also that of another writer
			if err := a.writer.write(ctx, a.writer.head); err != nil {
				return err
			}
		}
		u.dropBelow(a.writer.head.Floor)
		if a.writer.tip.Snapshot.Token != tip.Snapshot.Token {
			u.chunks = nil
		}
		a.noteAudit(u)
		return nil
	})
}

func (a *Archiver) noteAudit(u audit) {
	if last := a.lastAudit(); u.lost() > last.lost() {
		a.opts.Logger.Error("archive: the store has lost objects; the points that need them cannot be restored", "objects", u.lost(), "err", u.err())
	}
	a.progress.change(func() { a.progress.audit = u })
}

// findHoles audits the newest pieces, up to most of them.
func (c catalog) findHoles(ctx context.Context, most uint64) (u audit, _ error) {
	end := c.head.Last + 1
	next := max(c.head.Floor, end-min(most, end))
	u.pieces = end - next
	u.isSmall = u.pieces <= smallAudit
	reach := func(n uint64) {
		if n > next {
			u.holes = append(u.holes, hole{next, n})
		}
		next = max(next, n+1)
	}
	for pages, after := 1, pieceName(next-1); next < end; pages++ {
		names, err := c.store.List(ctx, piecePrefix, after)
		if err != nil {
			return u, err
		}
		if len(names) == 0 || names[len(names)-1] <= after {
			break
		}
		for _, name := range names {
			reach(min(pieceNumber(name), end))
		}
		after = names[len(names)-1]
		u.isSmall = u.isSmall && pages == 1
	}
	reach(end)
	return u, nil
}

// missingChunks returns the names of the chunks of s that the store does not list.
func (c catalog) missingChunks(ctx context.Context, s snapshot) (missing []string, _ error) {
	if s.Chunks == 0 {
		return nil, nil
	}
	listed := map[string]bool{}
	for name, err := range c.store.names(ctx, s.prefix(), "") {
		if err != nil {
			return nil, err
		}
		listed[name] = true
	}
	for i := range s.Chunks {
		if !listed[s.chunkName(i)] {
			missing = append(missing, s.chunkName(i))
		}
	}
	return missing, nil
}
