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
