package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// Cause says why a [Span] does not just continue the one before it.
type Cause string

// The causes.
const (
	CauseStart      Cause = "start"      // the archive began
	CauseTruncation Cause = "truncation" // TruncateBack has dropped archived records
	CauseReset      Cause = "reset"      // Reset has dropped all records
	CauseGap        Cause = "gap"        // the log has dropped segments before the archive had all of them
	CauseTimeline   Cause = "timeline"   // a restored log, or Options.NewTimeline
)

// Point is a state of the log that the archive has.
type Point struct {
	Piece    uint64    // numbers the points of an archive, from 1
	Time     time.Time // the log had all these records by then
	Timeline int       // 1, and one more for each restored log that has written the archive

	First, Last wal.LSN // the log's FirstLSN and LastLSN at that point
	Snapshot    wal.LSN // the last record in the snapshot that belongs to the point; 0: none does

	// Machine says that the log is that of a state machine, and has its snapshots itself. The point then needs none
	// from the archive. In a [Span], Snapshot still names the last one of an earlier engine.
	Machine bool
}

func (p piece) point() Point {
	return Point{p.N, p.Time, p.Timeline, p.First, p.End.Last, p.Snapshot.LSN, p.Machine != 0}
}

// Span is a series of points in which the log has only grown, and dropped records at the front.
type Span struct {
	Cause    Cause
	From, To Point
}

// History returns the points that can be restored, oldest first. If the store has no archive, the
// error is [io/fs.ErrNotExist]. If History meets an object that is damaged or missing, it returns
// [wal.ErrCorrupt] and the spans of the other pieces. Some of their points may need that object.
func History(ctx context.Context, store Store) ([]Span, error) {
	c, _, damage := readCatalog(ctx, patient(store))
	if errors.Is(damage, wal.ErrCorrupt) {
		oldest, newest, err := c.listedPieces(ctx)
		if err != nil {
			return nil, err
		}
		c.head = head{Floor: 1, Oldest: max(1, pieceNumber(oldest)), Last: pieceNumber(newest)}
	} else if damage != nil {
		return nil, damage
	}
	spans, err := c.history(ctx)
	if err == nil && damage == nil {
		err = c.checkListed(ctx)
	}
	return spans, cmp.Or(err, damage)
}

// checkListed returns an error if the store lacks one of the newest pieces.
func (c catalog) checkListed(ctx context.Context) error {
	u, err := c.findHoles(ctx, firstAudit)
	if err != nil || u.lost() == 0 {
		return err
	}
	c, _, err = readCatalog(ctx, c.store) // retention may have deleted them meanwhile
	u.dropBelow(c.head.Floor)
	return cmp.Or(err, u.err())
}

func (c catalog) history(ctx context.Context) (spans []Span, damage error) {
	for n := c.head.Last; n >= c.head.Oldest; n-- {
		to, err := c.piece(ctx, n)
		if err == nil {
			n = max(to.Fork, c.head.Oldest)
		}
		if err == nil && !to.Partial {
			var from piece
			from, err = c.firstPoint(ctx, n, to)
			spans = append(spans, Span{to.Cause, from.point(), to.point()})
		}
		if err != nil && !errors.Is(err, wal.ErrCorrupt) {
			return nil, err
		}
		damage = cmp.Or(damage, err)
	}
	slices.Reverse(spans)
	return spans, damage
}

// firstPoint returns the first point from piece n to the point to. With wal.ErrCorrupt it returns a later one.
func (c catalog) firstPoint(ctx context.Context, n uint64, to piece) (piece, error) {
	from, damage, err := c.soundPiece(ctx, n, to.N)
	if err == nil && from.Partial {
		n, err = c.search(ctx, from.N, to.N, func(p piece) bool { return !p.Partial })
		if err == nil {
			from, err = c.piece(ctx, n)
		}
	}
	if err != nil || from.N == 0 {
		from = to
	}
	return from, cmp.Or(err, damage)
}
