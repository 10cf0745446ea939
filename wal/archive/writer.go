package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
	"time"
)

// writer changes an archive, as long as no other writer does.
//
// A put that has timed out may arrive at any later time, and so may those of a writer that has lost
// the archive. They do no harm, since each put has a condition that a later write of HEAD makes false:
//
//   - HEAD is replaced only by its version. Each version has a new token, so none comes back.
//   - A piece is created only if there is none, and counts only once HEAD names it. If it is below
//     Floor by then, that write of HEAD fails.
//   - A piece that HEAD does not name is replaced only by its version, which the writer reads before
//     it writes HEAD again. So the one who had put that piece cannot commit it any more.
type writer struct {
	catalog
	version string // of HEAD; "": there is none
	tip     piece  // piece head.Last; zero: there is none

	host           host
	place          string      // head.Writer without the number of the process
	inside         bool        // it is the log's own program
	closing        atomic.Bool // Close has begun; any goroutine sets it
	mustExist      bool        // of Options
	awaitsSnapshot bool

	site        site   // as the last round has found it
	holdVersion uint64 // of the durable mark, if that names this archive
	markErr     error  // not nil: no durable mark names this archive
	claimant    claimant

	term    int       // counts how often this writer has taken the archive back
	joined  bool      // the log has continued the archive
	claimed bool      // this writer has written a version of HEAD
	probed  bool      // the store has passed probe
	fresh   bool      // head, version and tip are what this writer has written last, and no call has failed since
	ousted  string    // the running writer that it was about to fence last
	wrote   time.Time // when HEAD was written last
	trying  string    // token of all writes of HEAD since the last one that is known to have succeeded
}

// read reads HEAD and the tip. The error is ErrFenced if another writer has followed this one.
func (w *writer) read(ctx context.Context) error {
	c, version, err := readCatalog(ctx, w.store)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !w.claimed && w.mustExist:
		return fmt.Errorf("%w, and none may begin: is its disk mounted?", err)
	case errors.Is(err, fs.ErrNotExist) && !w.claimed:
		c.head = head{Floor: 1, Oldest: 1}
	case w.claimed && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoHead)):
		return errors.New("archive: the store no longer has the object HEAD: was it deleted, or is a disk not mounted?")
	case err != nil:
		w.claimant.missed()
		return err
	case c.head.Token == w.trying:
		w.claimed, w.trying, w.head = true, "", c.head
	case c.head.Token == w.head.Token || !w.claimed:
	default:
		if err := w.supplanted(ctx, c); err != nil {
			return err
		}
	}
	var tip piece
	if c.head.Last > 0 {
		if tip, err = c.piece(ctx, c.head.Last); err != nil {
			return err
		}
	}
	w.catalog, w.version, w.tip = c, version, tip
	return nil
}

// supplanted handles a HEAD that this writer has not written last. It returns nil if the writer may join again.
func (w *writer) supplanted(ctx context.Context, c catalog) error {
	was, now := w.head, c.head
	isEarlierOwn := now.Writer == was.Writer && !now.Busy.IsZero() && now.Busy.Before(was.Busy)
	if now.Log == was.Log && (now.Last < was.Last || now.Last == was.Last && isEarlierOwn) {
		return &rollbackError{now.Last}
	}
	fenced := fmt.Errorf("%w: %s", ErrFenced, now.Writer)
	if !w.inside || now.Inside || now.Log != was.Log {
		return fenced
	}
	if now.Last > was.Last {
		tip, err := c.piece(ctx, now.Last)
		if err != nil || tip.Timeline > max(w.tip.Timeline, 1) {
			return cmp.Or(err, fenced)
		}
	}
	// An outage or a step of the clock has ended the claim, and a reader of this log has stood in.
	w.claimed = false
	w.joined = false
	w.trying = ""
	w.term++
	w.claimant = claimant{}
	return nil
}

// rollbackError is an ErrFenced that no other writer has caused.
type rollbackError struct{ last uint64 }

func (e *rollbackError) Error() string {
	return fmt.Sprintf("archive: the store was put back to an older copy: it ends with piece %d. "+
		"If that is intended, start the archiver again", e.last)
}

func (e *rollbackError) Unwrap() error { return ErrFenced }

// claim writes h as HEAD, which fences any other writer.
func (w *writer) claim(ctx context.Context, h head) error {
	h.Snapshots = h.Snapshots || w.awaitsSnapshot
	err := w.write(ctx, h)
	if err == nil && !w.probed {
		err = w.probe(ctx)
	}
	if errors.Is(err, ErrConflict) && !w.probed {
		err = w.explainConflict(ctx, err)
	}
	w.fresh = err == nil
	return err
}

// renew writes HEAD again if the claim is due. It is for a writer that has read or written HEAD last.
func (w *writer) renew(ctx context.Context) error {
	if time.Since(w.wrote) < claimEvery {
		return nil
	}
	return w.write(ctx, w.head)
}

// write replaces HEAD by h.
func (w *writer) write(ctx context.Context, h head) error {
	w.trying = cmp.Or(w.trying, rand.Text())
	h.Token, h.Writer, h.Inside, h.Busy = w.trying, fmt.Sprintf("%s%d", w.place, os.Getpid()), w.inside, time.Time{}
	if !w.closing.Load() {
		h.Busy = time.Now().Add(claimLasts).UTC()
	}
	h.Hold = max(h.Hold, w.holdVersion)
	h.Dir = w.site.dir
	h.Lock = w.site.lock
	h.Pids = w.host.pids
	data, err := encode(h, withRoom(nil))
	if err != nil {
		return err
	}
	version, err := w.store.Put(ctx, headName, data, w.version)
	if err != nil {
		w.fresh = false
		return err
	}
	w.head, w.version, w.claimed, w.trying, w.wrote = h, version, true, "", time.Now()
	return nil
}

// put stores p, which comes after the tip. buf is as for encode.
func (w *writer) put(ctx context.Context, p piece, buf []byte) (err error) {
	defer func() { w.fresh = w.fresh && err == nil }()
	if err := w.renew(ctx); err != nil { // a long round on a slow link
		return err
	}
	p.Log, p.Token = w.head.Log, w.head.Token
	data, err := encode(p, buf)
	if err != nil {
		return err
	}
	if _, err = w.store.Put(ctx, pieceName(p.N), data, ""); !errors.Is(err, ErrConflict) {
		return err
	}
	_, left, err := w.store.Get(ctx, pieceName(p.N), 0, nil)
	if err == nil {
		err = w.write(ctx, w.head)
	}
	if err == nil {
		_, err = w.store.Put(ctx, pieceName(p.N), data, left)
	}
	return err
}

// commit makes p the tip. This is the commit point of all pieces up to p.
func (w *writer) commit(ctx context.Context, p piece) error {
	h := w.head
	h.Last, h.Snapshots = p.N, h.Snapshots || p.Snapshot.LSN != 0
	h.Era = p.Era
	err := w.write(ctx, h)
	if err == nil {
		w.tip = p
	}
	return err
}
