package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/wal"
)

// RestoreOptions are the options of [Restore]. The zero value and a nil pointer restore the newest point.
type RestoreOptions struct {
	// Time chooses the newest point that is not later than this time. That point may be much earlier, so
	// check the Time of the result. While the store was down, the archive got only one point for each
	// segment. If the log had already dropped records when the archive began, the first point is the end of
	// the first upload.
	Time time.Time

	// Piece chooses the point with this number, which [History] lists. Do not set Time too. You need Piece if
	// the object HEAD is lost, or if two points have the same time because the writer's clock went back.
	Piece uint64

	// LSN ends the log earlier, with that record of the point's history. It must be the last record of
	// its batch. To reach records that TruncateBack, Reset or a restore has dropped, also choose a point
	// from before that. For a set of streams, a machine or a queue, Restore may refuse an LSN within the first upload
	// or before the oldest point.
	LSN wal.LSN

	// First begins the log with that record at the latest, even if it had been dropped at the front. With 0
	// the log begins where it began at that point, or right after the snapshot if that is earlier.
	First wal.LSN

	// FirstTimeline is the timeline in which the caller has copied its state, such as the store of a machine. That
	// state ends with the record before First. Restore returns [ErrTimeline] unless the point has the same record.
	// Without First, and for a set of streams, the point must be in that timeline.
	//
	// Once the archive has a second timeline, a machine with a store needs FirstTimeline, also on a stream. So does
	// a plain log with First and without Snapshot. The exception is a state whose last record all timelines share.
	FirstTimeline int

	// Snapshot gets the newest snapshot that has no record after the log's end. It must make it durable.
	// The log then has all records after lsn. If there is no snapshot, Restore does not call it, and the
	// log has all records from LSN 1. So remove any older snapshot before you call Restore.
	// If Snapshot is nil, Restore reads no snapshot. Nor does it for a state machine: see [Point].
	Snapshot func(lsn wal.LSN, r io.Reader) error

	// Codec decodes the snapshot. The log needs none. But if Codec has keys, they must read the whole log.
	Codec *wal.Codec

	// AcceptLoss restores a log although Codec lacks some of its keys, and a set of streams, a machine or a queue
	// although it may lack records.
	AcceptLoss bool

	// Verify is called last, with the directory of the whole log. It may open the log for reading. If it
	// returns an error, so does the restore, and dir has no log.
	Verify func(dir string) error

	// Progress is called after each object, one call at a time. The total is that of the segments, and
	// grows while the snapshot is read.
	Progress func(bytes, total int64)

	// FS is the file system of the restored directory. The default is that of the operating system.
	FS wal.FS
}

// Restore makes dir the log as it was at a point of the archive, and returns that point. dir must be
// missing or empty. Restore only reads the archive, and may run beside its writer.
//
// The log is whole, verified and durable when Restore returns nil. Otherwise dir has no log. Once
// Restore has begun to write, wal.Open refuses dir until it has the whole log, also after a crash. The next
// Restore begins again. If ctx ends while the disk hangs, Restore returns 250 ms later, and removes its files in the background.
//
// New records get the LSNs that later records had. A raft node must not be restored: it has to join its
// group again as a new node. It has lost votes, and may have entries that were never committed. The raft
// adapters return [wal.ErrRestored] for such a log, unless their option AcceptRestored is set.
//
// The errors:
//   - [ErrNoPoint]: the text says how far the archive reaches.
//   - [ErrGap]: the archive lacks records between the snapshot, or First, and the point.
//   - [ErrTimeline]: the state before First may be of another history. See FirstTimeline.
//   - [wal.ErrCorrupt]: an object is damaged or missing. An earlier point may not need it. Or the log is
//     a set of streams that has given up damaged records, and the archive no longer has them.
//   - [io/fs.ErrNotExist]: the store has no archive.
//   - [io/fs.ErrExist], [wal.ErrLocked]: dir is not empty, or is in use.
//   - [wal.ErrKey], [wal.ErrCodec]: Codec does not fit the snapshot, or lacks a key of the log.
//   - An error of the store, of the file system, of Snapshot or of Verify. Restore waits up to two minutes
//     for a store that has answered before, or that answers with a server error.
func Restore(ctx context.Context, store Store, dir string, opts *RestoreOptions) (Point, error) {
	r := &restore{RestoreOptions: *cmp.Or(opts, &RestoreOptions{})}
	var restored *Point
	err := r.detached(ctx, dir, func(c *detach.Caller) error {
		p, err := r.run(ctx, store, dir)
		if err == nil {
			err = kind.Of(r.meta).Guard(r.target.lock, r.target.dir)
		}
		if err == nil {
			err = c.Do(func() error { // the commit point: a caller that has left gets no log
				restored = &p
				return nil
			})
		}
		if r.target != nil {
			r.target.end(err)
		}
		return err
	})
	if restored == nil {
		return Point{}, err
	}
	return *restored, nil
}

// Rehearse is [Restore], but removes the log again. If the archive has snapshots, the point must have one
// or reach back to LSN 1, even if opts.Snapshot is nil. Rehearse then verifies the snapshot itself. That needs
// no key, but with opts.Codec it also decodes the snapshot and each record. A set of streams is opened and
// read, unless that takes a codec and there is none. A state machine needs no snapshot from the archive.
func Rehearse(ctx context.Context, store Store, dir string, opts *RestoreOptions) (Point, error) {
	r := &restore{RestoreOptions: *cmp.Or(opts, &RestoreOptions{}), rehearsal: true}
	var p Point
	err := r.detached(ctx, dir, func(*detach.Caller) (err error) {
		p, err = r.run(ctx, store, dir)
		if r.target != nil {
			err = r.target.discard(err)
		}
		return err
	})
	if err != nil {
		return Point{}, err
	}
	return p, nil
}

// restore is one call of Restore or Rehearse.
type restore struct {
	RestoreOptions
	rehearsal bool
	catalog
	beginsLate bool        // the log may have had earlier records when it ended with that LSN
	meta       []byte      // the visible part of the newest one
	target     *target     // nil: the directory is untouched
	buffers    chan []byte // that no fetch uses

	mu          sync.Mutex
	done, total int64 // bytes
}

func (r *restore) run(ctx context.Context, store Store, dir string) (Point, error) {
	from, err := r.choose(ctx, store)
	if err != nil {
		return Point{}, err
	}
	p, list, err := r.gather(ctx, from, r.Snapshot != nil || r.rehearsal && (r.head.Snapshots || from.Snapshot.LSN != 0))
	var unlessMachine error // an older writer marks no machine in its pieces, so only the meta tells
	if r.rehearsal && isGone(err) {
		unlessMachine = err
		p, list, err = r.gather(ctx, from, false)
	}
	if err != nil {
		return Point{}, cmp.Or(unlessMachine, err)
	}
	if r.target, err = beginTarget(r.FS, dir); err != nil {
		return Point{}, err
	}
	front, err := r.fetch(ctx, p, list)
	if unlessMachine != nil && !kind.HasState(r.meta) {
		return Point{}, unlessMachine
	}
	if err == nil {
		err = r.checkTimeline(ctx, from, front.End.Last)
	}
	if err == nil {
		err = r.complete(ctx, &front, list[len(list)-1])
		p.First = front.First
	}
	if err == nil && p.Snapshot.LSN != 0 {
		err = r.pass(ctx, p.Snapshot)
	}
	if err == nil {
		err = r.target.commit(front, note{rand.Text(), from.N, r.head.Last})
	}
	if err == nil {
		err = r.checkSetTimeline(ctx)
	}
	if err == nil {
		err = r.checkLog(ctx, front)
	}
	if errors.Is(err, wal.ErrCorrupt) {
		err = fmt.Errorf("%w; an earlier piece may still be restored", err)
	}
	if err != nil {
		return Point{}, err
	}
	return p.point(), nil
}

// choose reads HEAD, and returns the point that Time or Piece names.
func (r *restore) choose(ctx context.Context, store Store) (p piece, err error) {
	if r.Piece != 0 && !r.Time.IsZero() {
		return p, errors.New("archive: RestoreOptions has both Time and Piece, want at most one")
	}
	if r.FirstTimeline < 0 {
		return p, fmt.Errorf("archive: RestoreOptions has FirstTimeline %d, want none below 0", r.FirstTimeline)
	}
	r.catalog, _, err = readCatalog(ctx, patient(store))
	if errors.Is(err, wal.ErrCorrupt) && r.Piece != 0 {
		r.head, err = head{Floor: 1, Oldest: 1, Last: math.MaxUint64}, nil
	}
	n := r.Piece
	if err == nil && n == 0 {
		if r.Time.IsZero() {
			n, err = r.upTo(ctx, r.head.Last)
		} else {
			n, err = r.at(ctx, r.Time)
		}
	}
	switch {
	case err != nil:
		return p, err
	case n > r.head.Last:
		return p, fmt.Errorf("%w: the newest piece is %d", ErrNoPoint, r.head.Last)
	case n >= r.head.Oldest:
		return r.piece(ctx, n)
	}
	spans, err := r.history(ctx)
	switch {
	case err != nil:
		return p, err
	case len(spans) > 0:
		return p, fmt.Errorf("%w: the oldest point is piece %d, of %s", ErrNoPoint, spans[0].From.Piece, spans[0].From.Time.Format(time.RFC3339Nano))
	case r.head.Last > 0:
		return p, fmt.Errorf("%w: the first upload has not finished. Piece %d has a part of the log", ErrNoPoint, r.head.Last)
	}
	return p, fmt.Errorf("%w: nothing has been archived yet", ErrNoPoint)
}

// gather returns the log to restore from the history of from, and its segments, newest first. With LSN,
// the end of the newest segment has only an upper bound. wantsSnapshot has no effect on a machine.
func (r *restore) gather(ctx context.Context, from piece, wantsSnapshot bool) (p piece, list []stretch, err error) {
	s := from.stretch()
	if r.LSN != 0 {
		if s, err = r.holding(ctx, s); err != nil {
			return p, nil, err
		}
	}
	p = s.piece
	p.End.Last, p.Snapshot = s.end.Last, snapshot{}
	most := min(cmp.Or(r.First, math.MaxUint64), p.End.Last+1) // first LSN
	if r.LSN != 0 && r.LSN < p.Machine {
		p.Machine = 0
	}
	engine := wantsSnapshot && p.Machine == 0
	if engine {
		if p.Snapshot, err = r.snapshotAt(ctx, from.Snapshot, p.End.Last); err != nil {
			return p, nil, err
		}
		most = min(most, p.Snapshot.LSN+1)
	}
	r.beginsLate = p.Partial
	p.First = min(p.First, most)
	if list, err = r.since(ctx, s, p.First); errors.Is(err, ErrNoPoint) && (engine || from.First <= r.LSN) {
		p.First = min(from.First, most) // retention has kept no more than the point needs
		r.beginsLate = true
		list, err = r.since(ctx, s, p.First)
	}
	if p.First == 1 || !from.Partial && p.End.Last == from.End.Last {
		r.beginsLate = false
	}
	if err != nil && engine && p.Snapshot.LSN == 0 {
		err = fmt.Errorf("%w; the point has no snapshot", err)
	}
	return p, list, err
}

// holding returns the segment with record r.LSN, s or an earlier one, up to the piece with that record.
func (r *restore) holding(ctx context.Context, s stretch) (_ stretch, err error) {
	if r.LSN > s.end.Last {
		return s, fmt.Errorf("%w: LSN %d is after the last one, %d. To reach dropped records or an earlier timeline, also name a time or a piece", ErrNoPoint, r.LSN, s.end.Last)
	}
	for s.Run.Base > r.LSN && s.Run.PrevPiece != 0 && err == nil {
		s, err = r.before(ctx, s)
	}
	if err == nil && s.Run.Base > r.LSN {
		err = fmt.Errorf("%w: LSN %d is before LSN %d, with which this history begins. It may be in a gap. If an earlier point has it, also name a time or a piece",
			ErrNoPoint, r.LSN, s.Run.Base)
	}
	if err == nil {
		s, err = r.shorten(ctx, s, func(end pin) bool { return end.Last >= r.LSN })
	}
	if s.End.Length < s.end.Length {
		s.end = s.End
	}
	s.end.Last = r.LSN
	return s, err
}
