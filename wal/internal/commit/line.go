package commit

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/spin"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/supply"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// LSN is the number of a record.
type LSN = segment.LSN

// Errors of appends, in addition to those of package tail. Package wal says what to do about each.
var (
	ErrClosed   = errors.New("wal: closed")
	ErrFailed   = errors.New("wal: failed")
	ErrConflict = errors.New("wal: conflict")
)

// ConflictError is an ErrConflict: the first record of an append would get another LSN than the
// caller asked for.
type ConflictError struct {
	Want LSN // that the caller asked for
	Next LSN // that the record would get
}

func (e *ConflictError) Error() string {
	return fmt.Sprintf("%v: the append wants LSN %d, and would get %d", ErrConflict, e.Want, e.Next)
}

func (e *ConflictError) Unwrap() error { return ErrConflict }

// Config says how a Line commits.
type Config struct {
	Relaxed   bool          // appends return after the write, and syncs run in the background
	SyncAfter time.Duration // a write is synced at most this much later; 0: only on demand
	Logger    *slog.Logger
	Path      string // of the log's directory
	Events    Events
	NoGather  bool // for tests: committers do not wait for one another
}

// Events are called while the Line is locked. They must not block, nor call the Line.
type Events struct {
	NoSpace func(error)
	Failed  func(error)

	// Turn gets what a leader wrote, and the longest time that a caller waited for it. The time is
	// -1 if no caller waited, or the write failed.
	Turn func(tail.Counts, time.Duration)
}

// Line queues the appends of a log, and has one of the callers write them for all. Its methods are
// safe for concurrent use.
type Line struct {
	// Set by New, then read-only.
	Config
	chain  *chain.Chain
	supply *supply.Supply
	syncer *tail.Syncer
	edge   *tail.Edge // its lock comes after mu

	// No goroutine calls the file system while it holds the lock.
	mu struct {
		spin.Mutex

		// Each committer writes these. They lie together, so that few cache lines move between processors.
		next    LSN    // of the next record
		seq     uint64 // position of the newest append
		riders  riders // of the queue
		waiters waiters
		queue   queue // appends that no leader has taken

		lead       *lead   // nil: a goroutine has it
		turnRiders riders  // of the turn
		notice     *waiter // the newest one that Done has made
		gather     gather

		// The stream of appends. synced <= written <= taken <= seq.
		spare   queue     // memory for the next queue; empty while a leader uses it
		turn    []tail.Op // appends that the leader writes now; nobody changes them
		turnBuf []byte    // their drafts, which the leader changes: see tail.Edge
		backlog backlog   // appends that wait for room in the queue
		taken   uint64    // leaders have taken all appends up to here
		written uint64    // all appends up to here were written to the OS
		synced  uint64    // all appends up to here are durable
		syncing bool      // a sync runs in the background
		reset   reset     // the newest one
		rewound uint64    // position of the newest TruncateBack or Reset

		// Appends that were not written.
		cuts       []cut  // the newest MaxCuts, oldest first
		forgotten  uint64 // appends up to here may belong to a cut that is no longer in cuts
		stall      stall
		noSpace    uint64     // counts the turns that found no space
		logged     error      // the cause of the refusals, as it was logged; nil: appends succeed
		lost       error      // a loss that Wait or Sync must report before the log takes appends
		unreported unreported // the lost appends that a Sync must report
		failed     error      // wraps ErrFailed; nil: the log has not failed
		unknown    uint64     // with failed: the outcome of appends from synced to here is unknown
		closed     bool

		holds  map[*Hold]bool
		fronts []*frontTruncation // the TruncateFronts that have not returned, oldest first

		due due // what the flusher must do
	}
	room    sync.Cond // on mu: an append that waits for room, or a truncation, may go on
	flusher flusher
	allCuts atomic.Uint64 // written under mu
}

// New returns the Line of a log that t writes and ch shows to readers. It starts a goroutine, which
// Close ends.
func New(c Config, ch *chain.Chain, t *tail.Tail) *Line {
	l := &Line{Config: c, chain: ch, supply: t.Supply(), syncer: t.Syncer(), edge: t.Edge()}
	l.room.L = &l.mu
	l.mu.lead = &lead{Tail: t}
	l.mu.next = ch.Last.Load() + 1
	l.mu.due.note(l.mu.lead, t.State()) // a recovery may have written, and FRONT must name its segment
	c.Events.Turn(t.TakeCounts(), -1)
	l.mu.holds = map[*Hold]bool{}
	l.mu.queue.clear()
	l.mu.spare.clear()
	l.mu.gather = gather{off: c.NoGather || c.Relaxed, credit: gatherCredit}
	l.flusher.start(l)
	return l
}

// cut is a range of appends, [from, to), that were not written, because of err.
type cut struct {
	from, to uint64
	err      error
}

// MaxCuts is how many cuts a Line remembers, for callers that have not called Wait yet.
const MaxCuts = 64

// Cuts counts the times that the log has dropped appends that it could not write. It rises before others get their LSNs.
func (l *Line) Cuts() uint64 { return l.allCuts.Load() }

// outcome reports whether the outcome that w needs is known, and returns it. Requires mu.
func (l *Line) outcome(w want) (known bool, err error) {
	if w.seq == nothing || w.seq == leadOnly {
		return w.seq == nothing, nil
	}
	for _, c := range l.mu.cuts {
		if c.from <= w.seq && w.seq < c.to {
			return true, c.err
		}
	}
	switch {
	case w.seq <= l.mu.forgotten:
		return true, fmt.Errorf("%w: too many appends have failed since", tail.ErrUnknownOutcome)
	case w.seq <= l.mu.synced, !w.durable && w.seq <= l.mu.written:
		return true, nil
	case l.mu.failed == nil:
		return false, nil
	case w.seq <= l.mu.unknown:
		return true, fmt.Errorf("%w: %w", tail.ErrUnknownOutcome, l.mu.failed)
	}
	return true, l.mu.failed
}

// refusal returns why the log queues no append now, whatever its size, or nil. Requires mu.
func (l *Line) refusal() error {
	if err := l.ended(); err != nil {
		return err
	}
	return l.mu.lost
}

// ended returns ErrClosed, the failure of the log, or nil. Requires mu.
func (l *Line) ended() error {
	if l.mu.closed {
		return ErrClosed
	}
	return l.mu.failed
}

// Ended returns why the log takes no appends until it is opened again: ErrClosed, or an error that
// wraps ErrFailed and the cause. It returns nil while the log is open and has not failed.
func (l *Line) Ended() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ended()
}

// Err returns why the log refuses appends now, or nil. In addition to the errors of Ended, it
// returns ErrNoSpace and ErrNotReady, until an append succeeds again.
func (l *Line) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.refusal(); err != nil {
		return err
	}
	return l.mu.stall.ofAll()
}

// Failure returns why the log has failed, or nil. The error wraps ErrFailed and the cause.
func (l *Line) Failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.failed
}

// NextLSN returns the LSN that the next record gets. It goes down when the log loses appends.
func (l *Line) NextLSN() LSN {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.next
}

// Status is the state of a Line at one moment.
type Status struct {
	Queued  int       // bytes in the queue, and in the turn of the leader
	Holds   int       // number of holds
	NoSpace uint64    // turns that found no space
	Memory  int       // bytes of memory that the queue has allocated
	Turned  time.Time // when the last turn ended
	Sleeps  bool      // the flusher has no timer
}

// Status returns the current state.
func (l *Line) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	queued := len(l.mu.queue.buf) - segment.GroupHeaderSize
	if n := len(l.mu.turn); n > 0 {
		queued += l.mu.turn[n-1].End - segment.GroupHeaderSize
	}
	return Status{queued, len(l.mu.holds), l.mu.noSpace, cap(l.mu.queue.buf) + cap(l.mu.spare.buf),
		l.mu.due.turned, l.mu.due.armed.IsZero()}
}
