package commit

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/detach"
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
	Relaxed   bool          // appends return after the write, and the lead is free during a sync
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

// Line puts the appends of a log into one order, and has one of their callers write them for all. Its methods are safe for
// concurrent use.
//
// # The states of an append
//
//	waiting --> queued --> taken --> written --> durable
//	   |          |          |          |
//	refused      lost     lost or    unknown
//	                      unknown
//
// An append does not store its state. Line.outcome finds it from its position.
//
//   - Waiting: the append has no LSN yet. It waits for room in the queue (backlog), for space on the disk (stall), or for
//     an append that its truncation depends on. An error here concerns no other append. See admit.go.
//   - Queued: it has its position and its LSNs, and the queue has a copy of it. Its caller can no longer take it back.
//   - Taken: a leader has taken the whole queue, and writes it without the lock. New appends fill the next queue.
//   - Written: the operating system has it. In a relaxed log, readers see it, and Append returns.
//   - Durable: a sync has covered it. This is the commit point. In any other log, readers see it now, and Append returns.
//   - Lost: the disk was full, or no segment could be made. The append and all later ones are not in the log, and new
//     appends get their LSNs. The log goes on: see losses.go. If the tail cannot clear a part that it has written, as on
//     a full copy-on-write file system, the callers get ErrUnknownOutcome.
//   - Unknown: a write or a sync has failed, and so has the log, until it is opened again. The appends that were passed to
//     a write and are not durable may be in the log. Later ones are certainly not.
//
// # Invariants
//
//   - Positions only rise, and none is given twice. LSNs are given again after a loss, a TruncateBack and a Reset. So a
//     caller waits for a position, and never for an LSN.
//   - synced <= written <= taken <= seq. These move past lost appends too, so a loss counts first.
//   - The files have the appends in the order of their positions. Since a loss takes all later appends, LSNs have no gap.
//   - There is one lead. Only the goroutine that has it writes groups. In a relaxed log the syncs, and the
//     writes of FRONT, run without the lead, one job at a time: see relaxed.go.
//   - No goroutine calls the file system while it holds mu. So a slow disk keeps no append from being queued.
//   - Each turn ends in settle, also after an error. settle wakes each caller whose outcome is known. If work is left, it
//     gives the lead to a waiter or wakes the flusher, unless a sync or the timer of a gather runs. This guarantees that no caller
//     waits for ever.
//   - A failure stays. The log writes nothing after it, and never repeats a failed sync.
//
// # Why there are waiters and riders
//
// A goroutine that only writes would cost a lone committer two wake-ups for each append. So a caller leads, and any caller
// that waits may be needed for that. A waiter can be woken with the lead, and can leave when its context ends. For that it
// has a channel and a place in a list, and settle visits it under the lock.
//
// With hundreds of committers, these visits and wake-ups limit the rate. But a queue needs only one caller that can lead. So
// one such committer becomes a waiter, and the later ones become riders: they are counted, park at one gate, and are
// woken by one call. That holds for Append, for Begin, and for Wait after AppendAsync. See riders.go.
//
// A caller whose context can end never leads, since no context can end a sync. It rides if the Line watches that context, as
// it does for the contexts that a crowd uses again and again. When such a context ends, the Line dismisses all riders. Those
// with that context leave, and the others wait anew. See watch.go. Any other caller with a context is a waiter, and so is
// each caller that needs only a write.
type Line struct {
	// Set by New, then read-only.
	Config
	chain  *chain.Chain
	supply *supply.Supply
	syncer *tail.Syncer
	edge   *tail.Edge // its lock comes after mu

	mu struct {
		spin.Mutex

		// Each committer writes these. They lie together, so that few cache lines move between processors.
		next    LSN    // of the next record
		seq     uint64 // position of the newest append
		riders  riders // of the next sync
		waiters waiters
		queue   queue // appends that no leader has taken

		freeLead   *lead   // the lead, while nobody leads; otherwise nil
		turnRiders riders  // of the sync that has begun
		notice     *waiter // the newest one that Done has made
		watches    watches
		gather     gather

		// How far the appends have come.
		spare   queue     // memory for the next queue; empty while a leader uses it
		turn    []tail.Op // appends that the leader writes now; nobody changes them
		turnBuf []byte    // their drafts, which the leader changes: see tail.Edge
		backlog backlog   // appends that wait for room in the queue
		taken   uint64    // leaders have taken all appends up to here
		written uint64    // all appends up to here were written to the OS
		synced  uint64    // all appends up to here are durable
		syncsTo uint64    // turnRiders have positions up to here, and riders higher ones
		syncing bool      // a sync of a relaxed log has begun, and no leader has noted its end
		syncer  leader    // with syncing: for whom a goroutine syncs
		marks   marks
		reset   reset  // the newest one
		rewound uint64 // position of the newest TruncateBack or Reset

		// Why the log takes no appends.
		stall   stall
		losses  losses
		failed  error  // wraps ErrFailed; nil: the log has not failed
		unknown uint64 // with failed: the outcome of appends from synced to here is unknown
		closed  bool

		retention   retention
		worthEnding bool // see tail.Tail.IsWorthEnding
		due         due  // what the flusher must do
	}
	room     sync.Cond // on mu: an append that waits for room, or a truncation, may go on
	flusher  flusher
	detached detach.Group // of findEnd and Upkeep.Until

	flooded atomic.Bool // see noteFlood; stored under mu

	syncAside func()         // runs a sync for which no caller leads; a go statement with it allocates nothing
	syncs     sync.WaitGroup // of those goroutines
}

// New returns the Line of a log that t writes and ch shows to readers. Close ends its goroutines and timers.
func New(c Config, ch *chain.Chain, t *tail.Tail) *Line {
	l := &Line{Config: c, chain: ch, supply: t.Supply(), syncer: t.Syncer(), edge: t.Edge()}
	l.room.L = &l.mu
	l.mu.freeLead = &lead{Tail: t}
	l.mu.next = ch.Last.Load() + 1
	l.mu.due.note(l.mu.freeLead, t.State()) // a recovery may have written, and FRONT must name its segment
	c.Events.Turn(t.TakeCounts(), -1)
	l.mu.queue.clear()
	l.mu.spare.clear()
	l.mu.gather = gather{off: c.NoGather, credit: gatherCredit}
	l.syncAside = func() {
		defer l.syncs.Done()
		l.runSync(want{seq: nothing})
	}
	l.flusher.start(l)
	return l
}
