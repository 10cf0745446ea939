package tail

import (
	"log/slog"
	"time"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/supply"
)

// LSN is the number of a record.
type LSN = segment.LSN

// Config says how a Tail writes.
type Config struct {
	Dir      vfs.LockedDir
	Path     string        // of Dir
	Relaxed  bool          // appends return before they are synced; syncs run without the lead
	Lazy     bool          // with Relaxed: no append has a time limit for its sync; see lazy.go
	Early    bool          // Finish leaves a segment ready; if none was left, Resume begins one
	SlowSync time.Duration // the Tail logs syncs that take longer
	Codec    *codec.Codec  // may be nil
	Logger   *slog.Logger
	Events   Events
}

// Events has functions that the leader and the background jobs call. They must not block.
type Events struct {
	Rotated   func(*chain.Segment)
	Truncated func(first, last LSN)
}

// Tail writes the newest segment of a log, and begins the next one when it is full. Only the
// leader may call its methods, except for Supply, Syncer and Edge. Once a write or a sync has failed, the
// Tail writes nothing more: see [Tail.Failed].
type Tail struct {
	// Set by New, then read-only.
	Config
	chain     *chain.Chain
	supply    *supply.Supply
	passed    bool   // the recovery has passed damage, so the last file keeps its bytes for a rescue
	needs     uint64 // see recovery.Scan.Needs
	undamaged bool   // the recovery found no damage: nothing needs the bytes after the log's end

	owesSegment bool // Resume has left the segment after a crash to the first append, or else to Finish

	// The active segment, and the ended segments that are not durable yet.
	active    *segment.Writer // nil: the next append begins one
	pin       segment.Pin     // with active nil: where the log ends; zero: the next segment follows none
	before    segment.Pin     // where the log ended when active began; zero: active begins with a truncation, or follows none
	irregular uint64          // of the newest segment: see package segment, section 5
	past      segment.Past    // of the newest segment
	compat    uint64          // for the next opening: see segment.CompatGivenUp
	retired   []retired       // oldest first; each can be sealed when it and the next segment are synced
	opened    []uint64        // ids of the newest segments whose opening was synced by itself
	unmarked  int64           // where the newest group ends that is no mark; 0: a mark claims it
	loose     int64           // the active segment needs no sync from here on, where a mark is; 0: it does

	// How far the ops have come. synced.seq <= written.seq <= handed.
	handed  uint64    // ops up to this position were passed to a write, which may have failed
	written progress  // ops up to here are in the files
	synced  progress  // ops up to here are durable
	rewound uint64    // position of the last written truncation at the back, or reset
	reset   uint64    // position of the last written reset
	resetTo LSN       // of the next record after it
	dirty   time.Time // with synced.seq < written.seq: when the oldest unsynced op was written

	next       chain.Update     // what readers will see; next.Segments has all segments as written
	dropped    []*chain.Segment // by truncations that may not be durable yet
	hasDropped bool             // dropped has had a segment since Open

	front     frontfile.Front // as it is in the file
	frontFile vfs.File
	announced uint64    // the newest segment that FRONT was to name without a sync
	grown     growth    // the newest one that FRONT was to note
	frontDue  time.Time // when FRONT must name the newest segment, since no seal will; zero: it need not
	rekeys    bool      // FRONT and the meta may get the newest key: see codec.go
	requests  []*Request

	Work Work // the leader fills it in, and calls Write

	edge   Edge
	syncer *Syncer
	counts Counts
	failed error // fatal: the Tail writes nothing more; nil: it has not failed
}

// progress is the position of an op, and the state of the log there.
type progress struct {
	seq  uint64
	last LSN         // of the last record
	meta *codec.Meta // nil: the log has none
}

// retired is an ended segment that waits for its seal.
type retired struct {
	writer  *segment.Writer // nil: an earlier run wrote it
	segment *chain.Segment
	next    segment.Pin // id and salt of the next segment
	since   time.Time   // with writer: when it ended
	end     int64       // where the next segment says that this one ends
}

// New returns the Tail of the log that plan describes. file is FRONT, and front is its content. The
// Tail closes file. The caller calls Resume before it writes.
func New(c Config, ch *chain.Chain, s *supply.Supply, plan *recovery.Plan, front frontfile.Front, file vfs.File) *Tail {
	t := &Tail{Config: c, chain: ch, supply: s, undamaged: len(plan.Report.Corruptions) == 0, pin: plan.Pin, front: front, frontFile: file}
	t.next.Segments = *ch.List()
	if plan.Last != nil && len(plan.Chain) > 0 {
		t.irregular = plan.Last.First.Irregular
		t.past = plan.Last.First.Past(plan.Last.ID)
		t.needs = plan.Last.Needs
		t.passed = len(plan.Report.Passed)+len(plan.Report.Unreadable) > 0
	}
	t.written = progress{last: plan.Next - 1, meta: ch.Meta.Load()}
	t.synced = t.written
	if len(plan.Chain) > 0 && t.newest().ID > front.Newest { // an earlier run ended too soon
		t.frontDue = time.Now()
	}
	t.syncer = newSyncer(t)
	return t
}

// Failed returns the error after which the Tail writes nothing more, or nil.
func (t *Tail) Failed() error { return t.failed }

// Synced returns the position up to which the ops are durable.
func (t *Tail) Synced() uint64 { return t.synced.seq }

// Supply returns the Supply that makes the segments. Any goroutine may call Supply.
func (t *Tail) Supply() *supply.Supply { return t.supply }

// Syncer returns the Syncer. Any goroutine may call Syncer.
func (t *Tail) Syncer() *Syncer { return t.syncer }

// State is the progress of a Tail.
type State struct {
	Handed, Written, Synced uint64    // ops up to these positions were passed to a write, are in the files, are durable
	Reset                   uint64    // position of the last written reset
	ResetTo                 LSN       // of the next record after it
	Last                    LSN       // of the last written record
	Durable                 LSN       // of the last durable record
	Dirty                   time.Time // with Synced < Written: when the oldest unsynced op was written
	EndedDue                time.Time // when the ended segments need a sync at the latest; zero: there are none
	Unmarked                bool      // no mark claims the newest group
	FrontDue                bool      // FRONT must still name the newest segment
	Syncing                 bool      // a background sync runs
	WorthEnding             bool      // as [Tail.IsWorthEnding]
	Ended                   bool      // there is no active segment: the next append begins one
	Path                    string    // of the newest segment; "": there is none
	Failed                  error     // as [Tail.Failed]
}

// State returns the progress so far.
func (t *Tail) State() State {
	s := State{Handed: t.handed, Written: t.written.seq, Synced: t.synced.seq, Reset: t.reset, ResetTo: t.resetTo, Last: t.written.last, Durable: t.synced.last, Dirty: t.dirty,
		Unmarked: t.active != nil && t.unmarked != 0, FrontDue: !t.frontDue.IsZero(), Syncing: t.syncer.running, WorthEnding: t.IsWorthEnding(), EndedDue: t.endedDue(), Ended: t.active == nil, Failed: t.failed}
	if n := len(t.next.Segments); n > 0 {
		s.Path = t.next.Segments[n-1].Path
	}
	return s
}

// Counts counts what a Tail has written and synced.
type Counts struct {
	Records, Bytes, Groups, Rotations uint64
	Syncs                             []time.Duration // the time that each sync took
}

// TakeCounts returns the counts since the last call. Syncs is valid until the next write.
func (t *Tail) TakeCounts() Counts {
	c := t.counts
	t.counts = Counts{Syncs: c.Syncs[:0]}
	return c
}
