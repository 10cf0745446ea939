package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/archive"
)

const (
	listEvery = time.Hour        // a Writer looks for lost pieces, and for series to delete, at least so often
	peekTime  = 20 * time.Second // after it, a Writer lists the store instead
)

// Writer brings the backup in a store up to date. It is for one goroutine.
type Writer struct {
	Store archive.Store
	Read  func(context.Context, *pb.ReadBackupRequest) (*pb.BackupPiece, error) // asks the server

	// Full begins a new series, also for another cluster. Run clears it.
	Full bool

	// Keep, if it is above 0, is how far back a restore must reach. Once a series covers that time, the
	// Writer begins a new one, and deletes the older ones.
	Keep time.Duration

	// PruneFor, if it is above 0, is about how long one Run deletes. The next one goes on with that.
	PruneFor time.Duration

	// Trust turns off the checks of the store. Otherwise the Writer reads back each piece, and probes the store once.
	Trust bool

	Progress func(size int)    // is called for each stored piece; may be nil
	Warn     func(text string) // gets the problems that do not end a run

	series *series // the newest one; nil: list the store
	last   Piece   // of that series, without its data. Its fields are nil if there is none
	listed time.Time
	probed bool

	cluster  string    // of the server, once it has answered in this Run
	unneeded []*series // wait for their deletion
	surveyed bool      // unneeded is up to date
}

// Result describes a run.
type Result struct {
	// AsOf is when the last run that has stored a piece began. The backup has all records that were
	// acknowledged before, and [Find] returns that run for this time.
	AsOf time.Time `json:"as_of"`

	Series     uint64 `json:"series"`
	Full       bool   `json:"full"` // the run has begun that series
	Pieces     int    `json:"pieces"`
	Bytes      int64  `json:"bytes"`
	Warned     bool   `json:"warned,omitempty"` // the server has named a partition that lacks records, or may
	Incomplete bool   `json:"incomplete"`       // some partitions lack records: see Writer.Warn
}

// Run returns once the store has all records that the server had acknowledged before the call.
// After an error the earlier points stay, and the next Run uses the pieces that this one has stored.
func (w *Writer) Run(ctx context.Context) (r Result, err error) {
	store, began := archive.Patient(w.Store), time.Now()
	err = w.run(ctx, store, began, &r)
	for w.prune(ctx, store, began) && err != nil && reason.Of(err) == reason.None { // the store may have been full
		err = w.run(ctx, store, began, &r)
	}
	return r, err
}

func (w *Writer) run(ctx context.Context, store archive.Store, now time.Time, r *Result) (err error) {
	defer func() {
		if err != nil {
			w.series = nil // a failed put may have succeeded
		}
	}()
	w.cluster = ""
	if err := w.load(ctx, store); err != nil {
		return err
	}
	if !w.Full {
		// An old series gets a last run too. A full copy takes long, and compaction drops records meanwhile.
		isOld := w.isOld(w.last.Cursor, now)
		if isOld {
			w.surveyed = false
		}
		err := w.copy(ctx, &pb.ReadBackupRequest{Cursor: w.last.Stored.GetCursor(), Begin: true}, r)
		if err != nil || !isOld {
			return err
		}
	}
	err = w.copy(ctx, &pb.ReadBackupRequest{Cursor: w.last.Stored.GetCursor(), Begin: true, Full: true}, r)
	if w.cluster == "" && reason.Of(err) == reason.Conflict { // the server has refused the cursor, and Full overrides that
		err = w.copy(ctx, &pb.ReadBackupRequest{Begin: true}, r)
	}
	return err
}

// copy stores the pieces of one run.
func (w *Writer) copy(ctx context.Context, req *pb.ReadBackupRequest, r *Result) error {
	warned := false // add resets r for a new series
	for {
		piece, err := w.Read(ctx, req)
		if mayBeOnePartition(err) && !req.Skip {
			if req.Skip = true; reason.Of(err) == reason.NotLeader { // each try takes long
				w.Warn("trying once more, without the partitions that have no leader: " + err.Error())
			}
			continue
		} else if err != nil {
			return err
		}
		for _, problem := range piece.Problems {
			w.Warn("the backup may lack records: " + problem)
		}
		warned = warned || len(piece.Problems) > 0
		if len(piece.Cursor) == 0 {
			r.AsOf, r.Series, r.Incomplete = time.UnixMilli(w.last.Cursor.GetBeganMs()).UTC(), w.series.id, piece.Incomplete
			r.Warned = warned
			w.cluster = w.last.Cursor.GetClusterId()
			return nil
		} else if err := w.add(ctx, piece, r); err != nil {
			return err
		}
		req = &pb.ReadBackupRequest{Cursor: piece.Cursor, Skip: req.Skip}
	}
}

// mayBeOnePartition reports whether the other partitions may be readable. The caller of the server
// has already tried its other members.
func mayBeOnePartition(err error) bool {
	return slices.Contains([]reason.Reason{reason.Corrupt, reason.Failed, reason.NotLeader, reason.NoSuchLog, reason.Unsupported}, reason.Of(err))
}

// isCurrent reports whether the store still has both ends of the series that w knows, and no newer series.
func (w *Writer) isCurrent(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, peekTime)
	defer cancel()
	peek := func(s *series, number uint64) error {
		_, _, err := w.Store.Get(ctx, s.name(number), 1, nil)
		return err
	}
	s := w.series
	return s != nil && peek(s, s.last) == nil &&
		!errors.Is(peek(s, 1), fs.ErrNotExist) && // in cold storage, it has another error
		errors.Is(peek(&series{id: s.id + 1}, 1), fs.ErrNotExist)
}

// load finds the last piece.
func (w *Writer) load(ctx context.Context, store archive.Store) error {
	if !w.Full && time.Since(w.listed) < listEvery && w.isCurrent(ctx) {
		return nil
	}
	all, err := list(ctx, store, "")
	if err != nil {
		return err
	}
	w.listed = time.Now()
	w.surveyed = false // if the store was emptied, the ids are now those of other series
	if w.series, w.last = (&series{store: store}), (Piece{}); len(all) > 0 {
		w.series = all[len(all)-1]
	}
	switch s := w.series; {
	case s.last == 0:
	case w.Full:
		if last, err := s.get(ctx, s.last); err == nil { // only for BackupCursor.earlier_series
			w.last = last
		}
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
	w.cluster = c.ClusterId
	if c.Number == 1 {
		w.series = &series{store: w.series.store, id: w.series.id + 1}
		*r = Result{Full: true}
	}
	size, err := w.series.add(ctx, piece)
	if err == nil {
		err = w.check(ctx, piece)
	}
	if err != nil {
		return err
	}
	w.Full, w.last = false, Piece{Cursor: c, Stored: &pb.BackupPiece{Cursor: piece.Cursor}}
	if r.Pieces, r.Bytes = r.Pieces+1, r.Bytes+int64(size); w.Progress != nil {
		w.Progress(size)
	}
	return nil
}
