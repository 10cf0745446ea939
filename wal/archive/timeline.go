package archive

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file keeps a restore from joining a state to a log of another history. The caller has a state that ends with
// the record before First, such as a copy of a machine's store. Timelines give the same LSN to different records, and
// only the archive knows where they fork.
//
// The bytes of a segment never change, and each segment has a random salt. So two histories have the same record if
// they have it in the same segment. Then they also have the same records before it.

// checkTimeline returns ErrTimeline if the caller's state may not be of the history of from. The log ends with record last.
// The check for the machines of a set comes later, in checkSetTimeline.
func (r *restore) checkTimeline(ctx context.Context, from piece, last wal.LSN) error {
	k := kind.Of(r.meta)
	hasStore := k.OnDamage == kind.Replays && !k.HasStreams && !kind.HasState(r.meta)
	ownsState := hasStore || k == kind.Plain && r.Snapshot == nil
	switch {
	case r.FirstTimeline == from.Timeline:
		return nil
	case r.FirstTimeline != 0 && (r.First == 0 || k.HasStreams): // a stream has LSNs of its own
		return fmt.Errorf("%w: the point is in timeline %d, and the state is of timeline %d. Choose a point of that timeline, by its time or its piece",
			ErrTimeline, from.Timeline, r.FirstTimeline)
	case r.First == 0 && hasStore:
		return r.needsOneTimeline(ctx, "the log is that of a machine with a store")
	case r.First <= 1 || r.First-1 > last || r.FirstTimeline == 0 && !ownsState:
		return nil
	}
	lsn := r.First - 1
	others, newest, err := r.otherTimelines(ctx, from, lsn)
	if err != nil {
		return err
	}
	sharing := 1 // timelines that are known to have this very record
	for _, other := range others {
		switch {
		case other.Timeline == r.FirstTimeline && other.shares:
			return nil
		case other.Timeline == r.FirstTimeline:
			return fmt.Errorf("%w: record %d of timeline %d is not that of timeline %d. Restore piece %d, which ends timeline %d, or use another copy of the state",
				ErrTimeline, lsn, other.Timeline, from.Timeline, other.Piece, other.Timeline)
		case other.shares:
			sharing++
		}
	}
	switch {
	case r.FirstTimeline != 0:
		return fmt.Errorf("%w: the archive has no record %d of timeline %d. Use a copy of the state from timeline %d",
			ErrTimeline, lsn, r.FirstTimeline, from.Timeline)
	case sharing < newest: // a timeline may also have had records that it never uploaded
		return fmt.Errorf("%w: the archive has %d timelines, and they may differ in record %d%s", ErrTimeline, newest, lsn, setFirstTimeline)
	}
	return nil
}

const setFirstTimeline = ". Set FirstTimeline or -first-timeline to the timeline in which the state was copied"

// needsOneTimeline is for a log that needs a state from elsewhere, for that reason. The caller has not said where its state
// ends. A rehearsal joins no state.
func (r *restore) needsOneTimeline(ctx context.Context, reason string) error {
	if r.FirstTimeline != 0 || r.First == 1 || r.rehearsal {
		return nil
	}
	_, newest, err := r.timelines(ctx)
	if err != nil || newest <= 1 {
		return err
	}
	return fmt.Errorf("%w: the archive has %d timelines, and %s%s", ErrTimeline, newest, reason, setFirstTimeline)
}

// checkSetTimeline is checkTimeline for the machines on the streams of a restored set.
func (r *restore) checkSetTimeline(ctx context.Context) error {
	if !kind.Of(r.meta).HasStreams {
		return nil
	}
	unless := r.needsOneTimeline(ctx, "the set may have a machine with a store")
	if unless == nil {
		return nil
	}
	set, err := streams.Open(r.target.dir, &streams.Options{Log: wal.Options{FS: r.FS, ReadOnly: true, Codec: r.Codec}})
	if err != nil { // as without its keys
		return unless
	}
	defer set.Close() // it was only read
	for _, st := range set.Streams() {
		if root, err := machinefmt.ParseRoot(st.Meta()); err == nil && root.Kind == machinefmt.InStore {
			return unless
		}
	}
	return nil
}

// rival is the newest point of another timeline that reaches a record.
type rival struct {
	Point
	shares bool // the timeline has had the same record there
}

// timelines returns the spans that retention and damage have left, and the number of the newest timeline.
func (r *restore) timelines(ctx context.Context) (spans []Span, newest int, err error) {
	all := r.catalog
	all.head.Oldest = all.head.Floor
	if all.head.Last == math.MaxUint64 { // HEAD is lost
		oldest, newest, err := all.listedPieces(ctx)
		if err != nil {
			return nil, 0, err
		}
		all.head.Oldest = max(1, pieceNumber(oldest))
		all.head.Last = pieceNumber(newest)
	}
	spans, err = all.history(ctx)
	if err != nil && !errors.Is(err, wal.ErrCorrupt) {
		return nil, 0, err
	}
	for _, span := range spans {
		newest = max(newest, span.To.Timeline)
	}
	return spans, newest, nil
}

// otherTimelines returns the timelines that have reached record lsn, except for that of from, and the number of the newest one.
func (r *restore) otherTimelines(ctx context.Context, from piece, lsn wal.LSN) (list []rival, newest int, err error) {
	spans, newest, err := r.timelines(ctx)
	if err != nil {
		return nil, 0, err
	}
	ours, err := r.saltAt(ctx, from.N, lsn)
	if err != nil {
		return nil, 0, err
	}
	for _, span := range spans {
		if span.To.Timeline == from.Timeline || span.To.Last < lsn {
			continue
		}
		theirs, err := r.saltAt(ctx, span.To.Piece, lsn)
		if err != nil {
			return nil, 0, err
		}
		if n := len(list); n == 0 || list[n-1].Timeline != span.To.Timeline {
			list = append(list, rival{})
		}
		other := &list[len(list)-1]
		other.Point = span.To
		other.shares = other.shares || ours != 0 && theirs == ours
	}
	return list, newest, nil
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
