package offsets

import (
	"context"
	"iter"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/expand"
	"github.com/tidemark/tidemark/service/reason"
)

// place is an offset, and the timestamp of its record. Either is -1 if there is none.
type place struct{ offset, time int64 }

var nowhere = place{-1, -1}

// firstSince finds the first record with a timestamp of ms or later.
func firstSince(ctx context.Context, p engine.Partition, ms int64) (place, error) {
	offset, err := p.FindTime(ctx, ms)
	if err != nil {
		return nowhere, err
	}
	for r, err := range records(ctx, p, offset) {
		if err != nil {
			return nowhere, err
		} else if r.TimestampMs >= ms {
			return place{int64(r.Offset), r.TimestampMs}, nil
		}
	}
	return nowhere, nil
}

// newest finds the first record with the highest timestamp.
func newest(ctx context.Context, p engine.Partition, bounds engine.Bounds) (found place, err error) {
	found = nowhere
	if bounds.Start == bounds.HighWatermark {
		return found, nil
	}
	cursor, err := p.Cursor(bounds.HighWatermark - 1)
	if err != nil {
		return found, err
	}
	defer cursor.Close()
	for last, err := range cursor.Entries() {
		if err == nil {
			found, err = firstSince(ctx, p, last.MaxTime)
		}
		if err != nil || found != nowhere {
			return found, err
		}
	}
	// A trim or compaction has dropped the record with the timestamp MaxTime.
	for r, err := range records(ctx, p, bounds.Start) {
		if err != nil {
			return nowhere, err
		} else if found == nowhere || r.TimestampMs > found.time {
			found = place{int64(r.Offset), r.TimestampMs}
		}
	}
	return found, nil
}

// records returns an iterator over the records from an offset up to the high watermark.
func records(ctx context.Context, p engine.Partition, from uint64) iter.Seq2[*pb.Record, error] {
	return func(yield func(*pb.Record, error) bool) {
		cursor, err := p.Cursor(from)
		if err != nil {
			yield(nil, err)
			return
		}
		defer cursor.Close()
		for e, err := range cursor.Entries() {
			if err == nil {
				err = ctx.Err()
			}
			if err != nil {
				yield(nil, err)
				return
			}
			for r, err := range expand.Records(expand.LenderOf(ctx), e, from) {
				if err != nil {
					err = reason.New(reason.Corrupt, "the batch at offset %d: %w", e.Base, err)
				}
				if !yield(r, err) || err != nil {
					return
				}
			}
			cursor.Advance(e.Next())
		}
	}
}
