package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/archive"
)

// Writer brings the backup in a store up to date. It is for one goroutine.
type Writer struct {
	Store archive.Store
	Read  func(context.Context, *pb.ReadBackupRequest) (*pb.BackupPiece, error) // asks the server

	// Full begins a new series, also for another cluster. Run clears it.
	Full bool

	// Keep, if it is above 0, is how far back a restore must reach. Once a series covers that time, the
	// Writer deletes the older ones, and begins a new one.
	Keep time.Duration

	Progress func(size int)    // is called for each stored piece; may be nil
	Warn     func(text string) // gets the problems that do not end a run

	series *series // the newest one; nil: list the store
	last   Piece   // of that series, without its data. Its fields are nil if there is none
}

// Result describes a run.
type Result struct {
	AsOf       time.Time `json:"as_of"` // the backup has all records that were acknowledged before
	Series     uint64    `json:"series"`
	Full       bool      `json:"full"` // the run has begun that series
	Pieces     int       `json:"pieces"`
	Bytes      int64     `json:"bytes"`
	Incomplete bool      `json:"incomplete"` // some partitions lack records: see Writer.Warn
}

// Run returns once the store has all records that the server had acknowledged before the call.
// After an error the earlier points stay, and the next Run uses the pieces that this one has stored.
func (w *Writer) Run(ctx context.Context) (r Result, err error) {
	defer func() {
		if err != nil {
			w.series = nil // a failed put may have succeeded
		}
	}()
	if err := w.load(ctx); err != nil {
		return r, err
	}
	req := &pb.ReadBackupRequest{Cursor: w.last.Stored.GetCursor(), Begin: true, Full: w.isOld(w.last.Cursor)}
	for {
		piece, err := w.Read(ctx, req)
		if mayBeOnePartition(err) && !req.Skip {
			if req.Skip = true; reason.Of(err) == reason.NotLeader { // each try takes long
				w.Warn("trying once more, without the partitions that have no leader: " + err.Error())
			}
			continue
		} else if err != nil {
			return r, err
		}
		for _, problem := range piece.Problems {
			w.Warn("the backup lacks records: " + problem)
		}
		if len(piece.Cursor) == 0 {
			r.AsOf, r.Series, r.Incomplete = time.UnixMilli(piece.AsOfMs).UTC(), w.series.id, piece.Incomplete
			return r, nil
		} else if err := w.add(ctx, piece, &r); err != nil {
			return r, err
		}
		req = &pb.ReadBackupRequest{Cursor: piece.Cursor, Skip: req.Skip}
	}
}

// mayBeOnePartition reports whether the other partitions may be readable. The caller of the server
// has already tried its other members.
func mayBeOnePartition(err error) bool {
	return slices.Contains([]reason.Reason{reason.Corrupt, reason.Failed, reason.NotLeader, reason.NoSuchLog, reason.Unsupported}, reason.Of(err))
}

// load finds the last piece, unless the store still has the one that w knows, and no newer series.
func (w *Writer) load(ctx context.Context) error {
	if s := w.series; s != nil && !w.Full {
		has, _ := s.has(ctx, s.last) // the listing reports errors
		newer, err := (&series{store: w.Store, id: s.id + 1}).has(ctx, 1)
		if has && !newer && err == nil {
			return nil
		}
	}
	all, err := list(ctx, w.Store)
	if err != nil {
		return err
	}
	if w.series, w.last = (&series{store: w.Store}), (Piece{}); len(all) > 0 {
		w.series = all[len(all)-1]
	}
	switch s := w.series; {
	case w.Full || s.last == 0:
	case s.missing != 0:
		err = Damaged(s.name(s.missing), "it is missing")
	default:
		w.last, err = s.get(ctx, s.last)
	}
	if reason.Of(err) == reason.Corrupt {
		return fmt.Errorf("%w; begin a new series with --full", err)
	}
	return err
}

func (w *Writer) add(ctx context.Context, piece *pb.BackupPiece, r *Result) error {
	c, err := DecodeCursor(piece.Cursor)
	if err != nil {
		return err
	}
	if c.Number == 1 {
		if err := w.prune(ctx, c.ClusterId); err != nil {
			w.Warn("an old series stays: " + err.Error())
		}
		w.series, r.Full = &series{store: w.Store, id: w.series.id + 1}, true
	}
	size, err := w.series.add(ctx, piece)
	if err != nil {
		return err
	}
	w.Full, w.last = false, Piece{Cursor: c, Stored: &pb.BackupPiece{Cursor: piece.Cursor}}
	if r.Pieces, r.Bytes = r.Pieces+1, r.Bytes+int64(size); w.Progress != nil {
		w.Progress(size)
	}
	return nil
}

// isOld reports whether the series with that cursor has a whole point from before the time to keep.
func (w *Writer) isOld(c *pb.BackupCursor) bool {
	return w.Keep > 0 && c.GetFirstWholeMs() != 0 && time.Since(time.UnixMilli(c.FirstWholeMs)) >= w.Keep
}

// prune deletes the series of a cluster that come before its newest old one. It leaves those that it
// cannot read, since they may be of another cluster.
func (w *Writer) prune(ctx context.Context, cluster string) error {
	if w.Keep == 0 {
		return nil
	}
	all, err := list(ctx, w.Store)
	covered := false
	for _, s := range slices.Backward(all) {
		switch last, failed := s.get(ctx, s.last); {
		case failed != nil:
			err = failed
		case last.Cursor.ClusterId != cluster:
		case !covered:
			covered = s.missing == 0 && w.isOld(last.Cursor)
		default:
			if err := s.remove(ctx); err != nil {
				return err
			}
		}
	}
	return err
}
