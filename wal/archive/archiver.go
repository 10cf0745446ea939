package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/chansync"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// Options are the options of [Start]. The zero value and a nil pointer lose nothing: the log keeps
// all that the archive lacks, and the archive keeps all that it gets.
type Options struct {
	// Interval is the time between two uploads. The default is one second. A lost disk costs the records of
	// about that time. An upload takes at least two puts, unless nothing is new.
	Interval time.Duration

	// MaxHeld is the most bytes of dropped segments that the log keeps until they are uploaded. With 0 it
	// keeps all of them, until the disk is full. A TruncateFront that would keep more deletes the oldest ones.
	// If the archive lacks one of them, it gets a gap. The log remembers the limit, also for runs without an
	// Archiver. A read-only log keeps none.
	MaxHeld int64

	// Keep is how long a point can be restored. With 0 the archive keeps all points. Otherwise
	// [Archiver.Prune] deletes the objects that only older points need.
	//
	// Times come from the writer's clock, so a clock that jumps ahead expires points early. If it then goes
	// back, new points get the right time, and retention goes on.
	Keep time.Duration

	// AwaitSnapshot says that the engine stores snapshots. Until the first one, retention then keeps all
	// records, and [Rehearse] demands them from LSN 1. The archive remembers the option. It has no effect
	// on the points of a state machine: see [Point].
	AwaitSnapshot bool

	// MustExist lets no new archive begin. Uploads fail while the store has none, as when its disk is not
	// mounted. The error is then [io/fs.ErrNotExist]. A log that remembers its archive needs no such option.
	MustExist bool

	// NewTimeline lets this log take over the archive at once, although it does not continue it, or another
	// writer may still run. It is the number of the timeline to begin, as the error names it. Once that exists,
	// the option has no effect.
	NewTimeline int

	// Logger gets a line when uploads begin to fail and when they work again, for a gap, for a new
	// timeline, for a takeover from a writer that may still run, and when the Archiver stops; nil: [slog.Default] gets the warnings and errors.
	Logger *slog.Logger
}

// Archiver copies a log to an archive. Its methods are safe for concurrent use.
type Archiver struct {
	// Set by Start, then read-only.
	log       *inner.Source
	store     Store
	opts      Options
	pieceSize int64
	kick      chan struct{}           // holds one: a Wait wants a round now
	running   context.Context         // ends when the Archiver stops, with the reason as its cause
	stop      context.CancelCauseFunc // ends running
	loops     sync.WaitGroup
	calls     detach.Group // of the exported methods

	// Owned by the goroutine that holds writing.
	writing chansync.Mutex
	writer  writer

	snapshots chansync.Mutex           // held by a call of Snapshot
	storing   atomic.Pointer[snapshot] // the one of that call, from before its first chunk; nil: none

	retention retention
	progress  progress
}

// Start begins to copy log to the archive in store, in the background. Appends never wait for the archive.
// For a set of streams, pass the result of Set.Log. If the store is empty, a new archive begins.
//
// From now on the log remembers its archive, until [End]. It keeps the segments that the archive lacks, also
// after Close and in later runs, and it accepts no other store. If the log may be truncated before the very
// first Start, open it with wal.Options.AwaitArchive.
//
// The log may also be read-only, while another process writes it. It then keeps and remembers nothing.
//
// Start does not use the store, so a program starts while its bucket is down. The only error is an
// invalid option. To learn at once whether the archive works, call [Archiver.Sync].
func Start(log *wal.Log, store Store, opts *Options) (*Archiver, error) {
	return start(log, store, opts, thisHost(), pieceSize)
}

func start(log *wal.Log, store Store, opts *Options, on host, pieceSize int64) (*Archiver, error) {
	o := *cmp.Or(opts, &Options{})
	switch {
	case log == nil || store == nil:
		return nil, errors.New("archive: Start needs a log and a store")
	case o.Interval < 0 || o.MaxHeld < 0 || o.Keep < 0 || o.NewTimeline < 0:
		return nil, fmt.Errorf("archive: Options has Interval %v, MaxHeld %d, Keep %v and NewTimeline %d, want none below 0",
			o.Interval, o.MaxHeld, o.Keep, o.NewTimeline)
	}
	a := &Archiver{log: inner.Of(log).NewSource(o.MaxHeld), pieceSize: pieceSize, kick: make(chan struct{}, 1), writing: chansync.NewMutex(), snapshots: chansync.NewMutex()}
	o.Interval, o.Logger = cmp.Or(o.Interval, time.Second), warnings.OrDefault(o.Logger).With("wal", a.log.Dir)
	a.opts = o
	a.store = store
	a.writer.store, a.writer.place = timed{Store: store}, fmt.Sprintf("%.64s:%.200s, process ", on.name, a.log.Dir)
	a.writer.host = on
	a.writer.inside, a.progress.current = !a.log.IsReadOnly(), time.Now()
	a.writer.mustExist = o.MustExist
	a.writer.awaitsSnapshot = o.AwaitSnapshot
	a.retention = retention{pruning: chansync.NewMutex(), named: map[string]bool{}}
	a.running, a.stop = context.WithCancelCause(context.Background())
	a.storeMark()
	a.loops.Go(a.uploadLoop)
	a.loops.Go(a.auditLoop)
	a.loops.Go(a.claimLoop)
	if o.Keep > 0 {
		a.loops.Go(a.pruneLoop)
	}
	return a, nil
}

// longestPause is the most time between two rounds that fail.
const longestPause = 15 * time.Second

func (a *Archiver) uploadLoop() {
	for pause := a.opts.Interval; ; {
		began, kick := time.Now(), a.kick
		var lapse *lapseError
		switch err := a.upload(a.running, false, nil); {
		case err == nil:
			pause = a.opts.Interval
		case errors.As(err, &lapse):
			began, kick, pause = time.Now(), nil, min(lapse.left, longestPause)
		default:
			began, kick, pause = time.Now(), nil, max(a.opts.Interval, min(2*pause, longestPause))
		}
		select {
		case <-time.After(pause - time.Since(began)):
		case <-kick:
		case <-a.running.Done():
			return
		}
	}
}

// tries limits how often a round begins again at once.
const tries = 20

// do calls f while it holds writing, and again if f says so. It stops the Archiver if no later round can succeed.
func (a *Archiver) do(ctx context.Context, f func(context.Context) (again bool, err error)) error {
	ctx, cancel := a.whileRunning(ctx)
	defer cancel()
	if err := lock(ctx, a.writing); err != nil {
		return a.unfinished(err)
	}
	defer a.writing.Unlock()
	if a.running.Err() != nil { // the last call has stopped it, and ctx ends only a moment later
		return context.Cause(a.running)
	}
	for try := 1; ; try++ {
		trusted := a.writer.fresh
		again, err := f(ctx)
		// After an error the next try reads HEAD. Another writer may have changed it, and deleted pieces.
		a.writer.fresh = a.writer.fresh && err == nil
		again = again || errors.Is(err, ErrConflict) || trusted && errors.Is(err, wal.ErrCorrupt)
		switch {
		case again && try < tries && sleep(ctx, time.Duration(try)*time.Millisecond) == nil:
			continue
		case err != nil && ctx.Err() != nil:
			return a.unfinished(context.Cause(ctx))
		case stops(err):
			a.opts.Logger.Error("archive: stopped for good; the log is no longer archived", "err", err)
			a.progress.failed(err)
			a.stop(err)
		}
		return err
	}
}

// stops reports whether no round can succeed after err.
func stops(err error) bool {
	return slices.ContainsFunc([]error{ErrFenced, ErrDiverged, errors.ErrUnsupported, wal.ErrVersion, wal.ErrClosed}, func(e error) bool { return errors.Is(err, e) })
}

// unfinished returns the error for a call whose context has ended with err.
func (a *Archiver) unfinished(err error) error {
	if a.running.Err() != nil {
		return context.Cause(a.running)
	}
	s := a.Status()
	_, last := a.log.Bounds()
	err = fmt.Errorf("archive: %w, while the archive is known to reach LSN %d of %d", err, s.Archived, last)
	if s.Err != nil {
		err = fmt.Errorf("%w; the last upload: %w", err, s.Err)
	}
	return err
}

// upload makes a round, and then calls then while it holds writing, unless that is nil. With flush, the round has
// all earlier appends, and proves that the archive is still this writer's.
func (a *Archiver) upload(ctx context.Context, flush bool, then func(context.Context) error) error {
	var outcome error // of the last round
	ended := false    // it was not interrupted
	err := a.do(ctx, func(ctx context.Context) (again bool, err error) {
		again, outcome = a.round(ctx, flush)
		if ended = ctx.Err() == nil; outcome != nil || then == nil {
			return again, outcome
		}
		return false, then(ctx)
	})
	if ended && !stops(err) {
		a.noteOutcome(outcome)
	}
	return err
}

// whileRunning returns a context that also ends when the Archiver stops.
func (a *Archiver) whileRunning(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if a.running.Err() != nil {
		cancel(context.Cause(a.running))
	}
	forget := context.AfterFunc(a.running, func() { cancel(context.Cause(a.running)) })
	return ctx, func() { forget(); cancel(nil) }
}

// Sync uploads now, and returns once the archive has all earlier appends and truncations that have
// succeeded. Of a read-only log it has those that the log's files prove durable.
//
// If a writer in another place has the archive, Sync waits up to 90 seconds for its claim to lapse. It returns
// an error as soon as that writer shows that it runs.
//
// After an error of the store, [wal.ErrCorrupt] or [wal.ErrUnreadable], the Archiver tries again in the
// background. It has stopped after [ErrFenced], [ErrDiverged], [wal.ErrVersion], [wal.ErrClosed], and
// [errors.ErrUnsupported], which says that the store cannot be safe. A gap is no error here: see
// [Archiver.Wait]. The error is also wal.ErrCorrupt if the store is known to have lost an object that the
// newest point needs.
func (a *Archiver) Sync(ctx context.Context) error {
	return a.call(ctx, func(*detach.Caller) error { return a.sync(ctx) })
}

func (a *Archiver) sync(ctx context.Context) error {
	var tip piece
	err := a.flush(ctx, func(context.Context) error { tip = a.writer.tip; return nil })
	if err == nil {
		err = a.awaitProof(ctx, tip)
	}
	if err == nil {
		err = a.checkNewest(ctx)
	}
	return err
}

// awaitProof uploads again until the archive has a point, and the first LSN that tip waits for. It gives the log proofTime to
// prove the records for that. It looks often, since a writer in another process may soon drop their segment.
func (a *Archiver) awaitProof(ctx context.Context, tip piece) error {
	const lookEvery, mostGaps = 10 * time.Millisecond, 4
	awaited, deadline, gaps := tip.Pending, time.Now().Add(proofTime), 0
	look := func(context.Context) error { tip = a.writer.tip; return nil }
	for tip.Partial || awaited.First != 0 && tip.Pending == awaited {
		if gaps == mostGaps || sleep(ctx, lookEvery) != nil {
			break
		}
		fork, isLast := tip.Fork, !time.Now().Before(deadline)
		if err := a.upload(ctx, false, look); err != nil {
			return err
		}
		if tip.Partial && tip.Fork != fork { // the history after a gap needs a proof of its own
			gaps++
			deadline = time.Now().Add(proofTime)
		} else if isLast {
			break
		}
	}
	switch {
	case !tip.Partial:
		return nil
	case gaps > 0:
		return errOvertaken
	}
	return errUnproved
}

var (
	errUnproved = errors.New("archive: the upload is no point yet, since the log's files do not prove its newest records durable. " +
		"Let the log's program call Sync, and upload again")
	errOvertaken = errors.New("archive: the upload is no point yet, since the log's program drops its newest records before they can be " +
		"uploaded. Let that program call archive.Start, which keeps them. Or upload again while it truncates less often")
)

// proofTime is a little longer than a log takes to prove its newest records durable, except under SyncNone.
const proofTime = 250 * time.Millisecond

// Close calls [Archiver.Sync], stops the Archiver, and returns the error of Sync. Call it before you
// close the log. Later calls return [wal.ErrClosed], or the error that had stopped the Archiver.
//
// The log still keeps what the archive lacks, for the next Archiver. Only [End] ends that.
func (a *Archiver) Close(ctx context.Context) error {
	a.writer.closing.Store(true)
	err := a.Sync(ctx)
	a.stop(wal.ErrClosed)
	a.awaitEnd(ctx)
	a.log.Close()
	return err
}
