package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/tidemark/tidemark/wal"
)

// catalog reads an archive, as one version of HEAD has it. Committed pieces never change.
type catalog struct {
	store timed
	head  head
	lines *lineCache // may be nil
}

// readCatalog reads HEAD. If there is no archive, the error is fs.ErrNotExist.
func readCatalog(ctx context.Context, store timed) (c catalog, version string, err error) {
	c.store = store
	data, version, err := c.store.Get(ctx, headName, 0, nil)
	if err == nil {
		c.head, _, err = decode[head](headName, data)
	}
	if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, wal.ErrCorrupt) {
		return c, version, err
	}
	_, newest, listErr := c.listedPieces(ctx)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case listErr != nil:
		return c, "", listErr
	case missing && newest == "":
		return c, "", fmt.Errorf("%w; so the store has no archive", err)
	case missing:
		err = errNoHead
	}
	return c, "", fmt.Errorf("%w; a restore works without it if you name the number of a piece, such as that of %s", err, cmp.Or(newest, "any"))
}

var errNoHead = damaged(headName, "is missing")

// listedPieces returns the names of the first and the last piece in the store, or "". They may not be committed.
func (c catalog) listedPieces(ctx context.Context) (oldest, newest string, _ error) {
	for name, err := range c.store.names(ctx, piecePrefix, "") {
		if err != nil {
			return "", "", err
		}
		if pieceNumber(name) != 0 {
			oldest = cmp.Or(oldest, name)
			newest = name
		}
	}
	return oldest, newest, nil
}

// get reads an object that the archive must have.
func (c catalog) get(ctx context.Context, name string, limit int, dst []byte) ([]byte, error) {
	data, _, err := c.store.Get(ctx, name, limit, dst)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, damaged(name, "is missing, unless retention has just removed it")
	}
	return data, err
}

// piece returns the line of piece n.
func (c catalog) piece(ctx context.Context, n uint64) (p piece, err error) {
	if n < c.head.Floor {
		return p, errRemoved(pieceName(n))
	}
	if p, ok := c.lines.get(n); ok {
		return p, nil
	}
	data, err := c.get(ctx, pieceName(n), lineRoom, nil)
	if err == nil {
		p, err = decodeLine[piece](pieceName(n), data)
	}
	err = cmp.Or(err, c.check(p, n))
	if err == nil {
		c.lines.add(p)
	}
	return p, err
}

// soundPiece returns the first piece in [from, to) that is not damaged; zero: there is none. It also
// returns the damage of piece from.
func (c catalog) soundPiece(ctx context.Context, from, to uint64) (p piece, damage, err error) {
	for n := from; n < to; n++ {
		p, err = c.piece(ctx, n)
		if !errors.Is(err, wal.ErrCorrupt) {
			return p, damage, err
		}
		damage = cmp.Or(damage, err)
	}
	return piece{}, damage, nil
}

func errRemoved(name string) error {
	return fmt.Errorf("%w: retention has removed %s", ErrNoPoint, name)
}

// check returns an error unless p is piece n of this archive.
func (c catalog) check(p piece, n uint64) error {
	if p.N != n || p.Log != cmp.Or(c.head.Log, p.Log) {
		return damaged(pieceName(n), "has the content of another piece")
	}
	return nil
}

// search returns the number of the first piece from from to to for which is holds, or to+1. It must
// also hold for all later ones. A damaged piece is an error only if it may be the result.
func (c catalog) search(ctx context.Context, from, to uint64, is func(piece) bool) (uint64, error) {
	var unsure error // the damage of piece to
	for to++; from < to; {
		middle := from + (to-from)/2
		p, damage, err := c.soundPiece(ctx, middle, to)
		switch {
		case err != nil:
			return 0, err
		case p.N == 0 || is(p):
			to = middle
			unsure = damage
		default:
			from = p.N + 1
		}
	}
	return from, unsure
}

// upTo returns the number of the newest point up to piece n, or one below Oldest.
func (c catalog) upTo(ctx context.Context, n uint64) (uint64, error) {
	for n >= c.head.Oldest {
		p, err := c.piece(ctx, n)
		if err != nil || !p.Partial {
			return n, err
		}
		n = p.Fork - 1
	}
	return n, nil
}

// stretch is a segment in a history: the run up to a piece, and where the history ends the segment.
type stretch struct {
	piece
	end pin
}

func (p piece) stretch() stretch { return stretch{p, p.End} }

// before returns the segment before s, which must have a PrevPiece.
func (c catalog) before(ctx context.Context, s stretch) (stretch, error) {
	p, err := c.piece(ctx, s.Run.PrevPiece)
	return stretch{p, s.Run.Prev}, err
}

// shorten returns s up to its first piece whose end is enough.
func (c catalog) shorten(ctx context.Context, s stretch, enough func(pin) bool) (stretch, error) {
	n, err := c.search(ctx, s.Run.Start, s.N-1, func(p piece) bool { return enough(p.End) })
	if err == nil && n != s.N {
		s.piece, err = c.piece(ctx, n)
	}
	return s, err
}

// since returns s and the segments before it, newest first, as far as a log that begins with record
// first needs them. With ErrGap it returns those that the history has.
func (c catalog) since(ctx context.Context, s stretch, first wal.LSN) (list []stretch, err error) {
	for ; err == nil; s, err = c.before(ctx, s) {
		switch list = append(list, s); {
		case s.Run.Start < c.head.Floor:
			return nil, errRemoved(pieceName(s.Run.Start))
		case s.Run.Base <= first:
			return list, nil
		case s.Run.PrevPiece == 0:
			return list, fmt.Errorf("%w: LSN %d is needed, and the history begins with LSN %d", ErrGap, first, s.Run.Base)
		}
	}
	return nil, err
}

// reachesBack returns the error of since. s is in the history of from. If that is a kept point and needs
// record first itself, the archive has it, and reachesBack reads nothing.
func (c catalog) reachesBack(ctx context.Context, s stretch, from piece, first wal.LSN) error {
	if from.N >= c.head.Oldest && s.Run.Start >= c.head.Floor && first >= from.firstNeeded() {
		return nil
	}
	_, err := c.since(ctx, s, first)
	return err
}

// firstNeeded returns the first record that a restore of p with its snapshot has.
func (p piece) firstNeeded() wal.LSN {
	if p.neededSnapshot().LSN == 0 {
		return p.First
	}
	return min(p.First, p.Snapshot.LSN+1)
}

// snapshotAt returns the newest snapshot, s or an earlier one, that has no record after last.
func (c catalog) snapshotAt(ctx context.Context, s snapshot, last wal.LSN) (snapshot, error) {
	for s.LSN > last {
		p, err := c.piece(ctx, s.Earlier)
		if err != nil {
			return snapshot{}, err
		}
		s = p.Snapshot
	}
	if s.LSN != 0 && s.At < c.head.SnapshotFloor {
		return snapshot{}, errRemoved(fmt.Sprintf("the snapshot of LSN %d", s.LSN))
	}
	return s, nil
}

// spans calls do for each span of the pieces from oldest on, newest first.
func (c catalog) spans(ctx context.Context, oldest uint64, do func(from, to piece) error) error {
	for n := c.head.Last; n >= oldest; {
		to, err := c.piece(ctx, n)
		if err != nil {
			return err
		}
		from, err := c.piece(ctx, max(to.Fork, oldest))
		if err == nil {
			err = do(from, to)
		}
		if err != nil {
			return err
		}
		n = from.N - 1
	}
	return nil
}
