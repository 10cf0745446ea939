package archive

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/wal"
)

// This file keeps a restore from joining a state to a log of another history. The caller has a state that ends with
// the record before First, such as a copy of a machine's store. Timelines give the same LSN to different records, and
// only the archive knows where they fork.
//
// The bytes of a segment never change, and each segment has a random salt. So two histories have the same record if
// they have it in the same segment. Then they also have the same records before it.

// checkTimeline returns ErrTimeline if the caller's state may not be of the history of from, which ends with record last.
func (r *restore) checkTimeline(ctx context.Context, from piece, last wal.LSN) error {
	k := kind.Of(r.meta)
	needsState := k.OnDamage == kind.Replays && !k.HasStreams && !kind.HasState(r.meta)
	if r.First <= 1 || r.First-1 > last || r.FirstTimeline == from.Timeline || r.FirstTimeline == 0 && !needsState {
		return nil
	}
	lsn := r.First - 1
	others, err := r.otherTimelines(ctx, from, lsn)
	if err != nil {
		return err
	}
	for _, other := range others {
		switch {
		case other.Timeline == r.FirstTimeline && other.shares:
			return nil
		case other.Timeline == r.FirstTimeline:
			return fmt.Errorf("%w: record %d of timeline %d is not that of timeline %d. Restore piece %d, which ends timeline %d, or use another copy of the state",
				ErrTimeline, lsn, other.Timeline, from.Timeline, other.Piece, other.Timeline)
		case r.FirstTimeline == 0 && !other.shares:
			return fmt.Errorf("%w: timeline %d has another record %d than timeline %d, which ended at %s. "+
				"Set FirstTimeline or -first-timeline to the timeline in which the store was copied",
				ErrTimeline, from.Timeline, lsn, other.Timeline, other.Time.Format(time.RFC3339))
		}
	}
	if r.FirstTimeline != 0 {
		return fmt.Errorf("%w: the archive has no record %d of timeline %d. Use a copy of the state from timeline %d",
			ErrTimeline, lsn, r.FirstTimeline, from.Timeline)
	}
	return nil
}

// rival is the newest point of another timeline that reaches a record.
type rival struct {
	Point
	shares bool // the timeline has had the same record there
}

// otherTimelines returns the timelines that have reached record lsn, except for that of from. It sees only the
// pieces that retention and damage have left.
func (r *restore) otherTimelines(ctx context.Context, from piece, lsn wal.LSN) (list []rival, err error) {
	all := r.catalog
	all.head.Oldest = all.head.Floor
	if all.head.Last == math.MaxUint64 { // HEAD is lost
		oldest, newest, err := all.listedPieces(ctx)
		if err != nil {
			return nil, err
		}
		all.head.Oldest = max(1, pieceNumber(oldest))
		all.head.Last = pieceNumber(newest)
	}
	spans, err := all.history(ctx)
	if err != nil && !errors.Is(err, wal.ErrCorrupt) {
		return nil, err
	}
	ours, err := r.saltAt(ctx, from.N, lsn)
	if err != nil {
		return nil, err
	}
	for _, span := range spans {
		if span.To.Timeline == from.Timeline || span.To.Last < lsn {
			continue
		}
		theirs, err := r.saltAt(ctx, span.To.Piece, lsn)
		if err != nil {
			return nil, err
		}
		if n := len(list); n == 0 || list[n-1].Timeline != span.To.Timeline {
			list = append(list, rival{})
		}
		other := &list[len(list)-1]
		other.Point = span.To
		other.shares = other.shares || ours != 0 && theirs == ours
	}
	return list, nil
}

// saltAt returns the salt of the segment with record lsn in the history of piece n. It is 0 if the archive does not say.
func (c catalog) saltAt(ctx context.Context, n uint64, lsn wal.LSN) (salt uint64, err error) {
	p, err := c.piece(ctx, n)
	for s := p.stretch(); err == nil; s, err = c.before(ctx, s) {
		if s.Run.Base <= lsn {
			return s.end.Salt, nil
		}
		if s.Run.Base == lsn+1 { // in case the archive lacks the segment before
			salt = s.Run.Prev.Salt
		}
		if s.Run.PrevPiece == 0 {
			break
		}
	}
	if isGone(err) {
		err = nil
	}
	return salt, err
}
