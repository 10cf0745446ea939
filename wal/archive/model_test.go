package archive

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
)

var onlySeed = flag.Uint64("seed", 0, "run only this history of TestEachRestoreIsTheLogAsItWas, and print its steps")

// TestEachRestoreIsTheLogAsItWas runs seeded histories of one or two machines that share a bucket. A model
// knows each state that a log has had. The histories have power losses, truncations, resets, rival writers,
// puts that time out and arrive later, paged listings, a full bucket, and retention.
func TestEachRestoreIsTheLogAsItWas(t *testing.T) {
	histories := scale.Pick[uint64](t, 10, 100, 1_000, 10_000)
	var mu sync.Mutex
	seen := map[string]int{}
	t.Run("all", func(t *testing.T) {
		for lane := range uint64(2) {
			t.Run(fmt.Sprint(lane), func(t *testing.T) {
				t.Parallel()
				for seed := 1 + lane; seed <= histories && !t.Failed(); seed += 2 {
					if *onlySeed != 0 && seed != *onlySeed {
						continue
					}
					synctest.Test(t, func(t *testing.T) {
						w := newWorld(t, seed)
						w.run()
						mu.Lock()
						defer mu.Unlock()
						for what, n := range w.seen {
							seen[what] += n
						}
					})
				}
			})
		}
	})
	t.Logf("%d histories: %v", histories, seen)
	if *onlySeed == 0 && histories >= 100 && !t.Failed() {
		require.Subset(t, slices.Collect(maps.Keys(seen)), []string{"exact restore", "restore to an LSN", "restore with a snapshot", "restore of any piece",
			"power loss", "fenced", "late put", "timeout after a put", "full bucket", "expired", "truncation", "reset", "timeline"})
	}
}

// record is a record of the model. It knows all records before it.
type record struct {
	lsn    wal.LSN
	value  string // no other record has it
	before *record
	more   bool   // its batch had another record after it
	meta   string // after its batch
}

// state is a log at one moment.
type state struct {
	first, last wal.LSN
	tip         *record // record last, even if it was dropped at the front; nil after a reset
	meta        string
}

func (s state) at(lsn wal.LSN) *record {
	r := s.tip
	for r != nil && r.lsn > lsn {
		r = r.before
	}
	return r
}

// saved is a state for which Sync has returned nil.
type saved struct {
	state
	piece    uint64
	time     time.Time
	snapshot wal.LSN // that Status has promised
	whole    bool    // no gap was possible
}

type node struct {
	*machine
	state
	rival bool // another machine may have written the archive since this one has begun
}

type world struct {
	t      *testing.T
	rng    *rand.Rand
	bucket *bucket
	nodes  []*node
	keep   time.Duration
	lossy  bool // a log may drop what the archive lacks

	records map[string]*record
	states  map[state]bool // all that a log has had, without first
	saved   []saved
	steps   []string

	mu   sync.Mutex // of the fields below, and of the faults' random numbers
	late []func() error
	seen map[string]int
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 43)), bucket: newBucket(), records: map[string]*record{},
		states: map[state]bool{{}: true}, seen: map[string]int{}}
	w.keep, w.lossy = pick(w, 0, 8*time.Second), w.rng.IntN(3) == 0
	t.Cleanup(func() {
		if t.Failed() || *onlySeed != 0 {
			t.Logf("-seed %d:\n%s", seed, strings.Join(w.steps, "\n"))
		}
	})
	n := w.add(state{first: 1})
	n.open()
	n.start()
	return w
}

func pick[T any](w *world, of ...T) T { return of[w.rng.IntN(len(of))] }

func (w *world) between(least, most wal.LSN) wal.LSN {
	return least + wal.LSN(w.rng.Uint64N(uint64(most-least+1)))
}

func (w *world) count(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen[what]++
}

func (w *world) say(format string, args ...any) {
	w.steps = append(w.steps, fmt.Sprintf(format, args...))
}

func (w *world) add(s state) *node {
	n := &node{machine: newMachine(w.t, w.bucket, string(rune('a'+len(w.nodes)))), state: s}
	n.logOpts.Sync, n.opts.Keep = pick(w, wal.SyncAlways, wal.SyncInterval, wal.SyncNone), w.keep
	if w.lossy {
		n.beside, n.opts.MaxHeld = w.rng.IntN(2) == 0, 9000
	}
	n.logOpts.AwaitArchive = !n.beside
	w.say("%s: policy %d, beside %v, lossy %v, keep %v", n.tag, n.logOpts.Sync, n.beside, w.lossy, w.keep)
	w.nodes = append(w.nodes, n)
	return n
}

func (w *world) run() {
	steps := []func(*node){w.append, w.append, w.append, w.append, w.append, w.append, w.truncateFront, w.truncateFront, w.truncateBack,
		w.rotate, w.sync, w.sync, w.sync, w.wait, w.snapshot, w.restart, w.weather, w.weather, w.land, w.fork}
	for range 50 {
		n := w.nodes[max(0, len(w.nodes)-pick(w, 1, 1, 2))]
		pick(w, steps...)(n)
		w.states[state{last: n.last, tip: n.tip, meta: n.meta}] = true
		pass(pick(w, time.Millisecond, time.Millisecond, time.Millisecond, 200*time.Millisecond, 1500*time.Millisecond))
	}
	for _, n := range w.nodes {
		n.link.up()
		w.sync(n)
		n.stop()
	}
	for len(w.late) > 0 {
		w.land(nil)
	}
	w.checkAll()
}

// append appends a batch, which may truncate, reset or set the meta.
func (w *world) append(n *node) {
	var b wal.Batch
	kind := w.rng.IntN(30)
	switch {
	case kind == 0:
		next := w.between(1, n.last+5)
		b.TruncateAll(next)
		n.first, n.last, n.tip = next, next-1, nil
	case kind == 1:
		n.last = w.between(n.first-1, n.last)
		b.TruncateBack(n.last)
		n.tip = n.at(n.last)
	}
	size := w.rng.IntN(4)
	if w.rng.IntN(4) == 0 {
		n.meta = fmt.Sprint("meta ", len(w.steps))
		b.SetMeta([]byte(n.meta))
	}
	for i := range size {
		n.last++
		n.tip = &record{n.last, fmt.Sprintf("%-*d", pick(w, 8, 100, 900), len(w.records)), n.tip, i+1 < size, n.meta}
		w.records[n.tip.value] = n.tip
		b.Add([]byte(n.tip.value))
	}
	w.say("%s: batch of kind %d with %d records, to %d", n.tag, kind, size, n.last)
	w.states[state{last: n.last, tip: n.tip, meta: n.meta}] = true
	_, err := n.AppendBatch(&b)
	if n.ok(err); kind < 2 { // so the model need not undo a truncation after a power loss
		n.ok(n.Sync())
	}
}

func (w *world) truncateFront(n *node) {
	n.first = w.between(n.first, n.last+1)
	w.say("%s: TruncateFront(%d)", n.tag, n.first)
	n.ok(n.TruncateFront(n.first))
}

func (w *world) truncateBack(n *node) {
	n.last = w.between(max(n.first, n.last-min(n.last, 6))-1, n.last)
	n.tip = n.at(n.last)
	w.say("%s: TruncateBack(%d)", n.tag, n.last)
	n.ok(n.TruncateBack(n.last))
}

func (w *world) rotate(n *node) {
	w.say("%s: Rotate", n.tag)
	n.ok(n.Rotate())
}

// allowed returns whether err is nil. It fails the test if nothing explains err.
func (w *world) allowed(n *node, err error) bool {
	w.say("  %v", err)
	switch {
	case errors.Is(err, ErrFenced) && n.rival:
		w.count("fenced")
	case (errors.Is(err, ErrDiverged) || errors.Is(err, errBusy)) && n.rival:
		w.count("diverged")
	case errors.Is(err, errDown):
	default:
		require.NoError(w.t, err)
	}
	return err == nil
}

// sync uploads. If that succeeds, the newest point is the log.
func (w *world) sync(n *node) {
	w.say("%s: Sync", n.tag)
	if !w.allowed(n, n.upload()) {
		return
	}
	status := n.archiver.Status()
	require.Equal(w.t, n.last, status.Archived)
	require.True(w.t, w.lossy || status.Gaps == 0, "a gap, although the log holds")
	got, p, err := w.restore(RestoreOptions{})
	require.NoError(w.t, err)
	w.same(n.state, got)
	w.saved = append(w.saved, saved{n.state, p.Piece, time.Now(), status.Snapshot, !w.lossy})
}

// wait waits for a record. Then the archive has it.
func (w *world) wait(n *node) {
	if n.first > n.last || n.rival {
		return
	}
	lsn := w.between(n.first, n.last)
	w.say("%s: Wait(%d)", n.tag, lsn)
	if n.beside {
		n.ok(n.Sync())
		n.view.LastLSN() // sees a truncation
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	if err := n.archiver.Wait(ctx, lsn); w.allowed(n, err) {
		got, _, err := w.restore(RestoreOptions{})
		require.NoError(w.t, err)
		require.GreaterOrEqual(w.t, got.last, lsn)
		require.True(w.t, got.tip == nil || got.at(lsn) == n.at(lsn), "the archive has another record")
	}
}

func (w *world) snapshot(n *node) {
	if n.beside || n.tip == nil {
		return
	}
	w.say("%s: Snapshot(%d)", n.tag, n.last)
	w.allowed(n, n.archiver.Snapshot(w.t.Context(), n.last, strings.NewReader(n.tip.value)))
}

// restart ends the process, in one of three ways, and starts it again.
func (w *world) restart(n *node) {
	kind := w.rng.IntN(4)
	w.say("%s: restart of kind %d", n.tag, kind)
	if kind == 0 {
		n.stop()
		n.ok(n.Close())
	}
	if n.kill(); kind > 1 {
		w.count("power loss")
		n.disk = n.disk.State().Draw(w.rng.Uint64()).Disk()
	}
	n.open()
	require.Equal(w.t, n.first, n.FirstLSN())
	n.last, n.meta = n.LastLSN(), string(n.Meta())
	n.tip = n.at(n.last)
	if w.rng.IntN(3) == 0 { // as an engine does in its own Open
		w.append(n)
		w.truncateFront(n)
	}
	n.start()
}

// weather changes how the calls of n fail.
func (w *world) weather(n *node) {
	kind, rng := w.rng.IntN(7), rand.New(rand.NewPCG(w.rng.Uint64(), 0))
	w.say("%s: weather %d", n.tag, kind)
	n.link.set(func(c call, do func() error) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		switch luck, isPut := rng.IntN(14), c.method == "put"; {
		case kind == 0:
			return errDown
		case kind == 1 && isPut && c.name != headName:
			w.seen["full bucket"]++
			return errDown
		case kind > 4 || luck > 3:
			return do()
		case luck == 0 && isPut:
			w.seen["timeout after a put"]++
			_ = do()
		case luck == 1 && (isPut || c.method == "delete"):
			w.late = append(w.late, do)
		case luck == 2 && isPut: // a client repeats a put whose answer it has lost
			_ = do()
			return do()
		}
		return errDown
	})
}

// land lets a call arrive that has timed out long ago.
func (w *world) land(*node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.late) > 0 {
		at := w.rng.IntN(len(w.late))
		w.seen["late put"]++
		w.say("a late call: %v", w.late[at]())
		w.late = slices.Delete(w.late, at, at+1)
	}
}

// fork restores a log on a new machine, which archives it. The older machines go on.
func (w *world) fork(*node) {
	if len(w.saved) == 0 || len(w.nodes) == 3 || w.rng.IntN(2) == 0 {
		return
	}
	s := pick(w, w.saved...)
	o := RestoreOptions{Piece: s.piece}
	if r := s.at(w.between(0, s.last)); r != nil && !r.more && w.rng.IntN(2) == 0 {
		o.LSN, s.last, s.tip, s.meta = r.lsn, r.lsn, r, r.meta
	}
	if w.rng.IntN(2) == 0 && s.snapshot != 0 {
		o.Snapshot = into(new(string))
	}
	if _, _, err := w.restore(o); err != nil {
		return // checkAll judges such errors
	}
	n := w.add(s.state)
	o.FS = n.disk.FS()
	p, err := Restore(w.t.Context(), w.bucket, logDir, &o)
	n.ok(err)
	w.say("%s: restored %+v", n.tag, p)
	n.first = p.First
	spans, err := History(w.t.Context(), w.bucket)
	n.ok(err)
	n.opts.NewTimeline = spans[len(spans)-1].To.Timeline + 1
	n.open()
	n.start()
	w.sync(n) // must succeed
	for _, n := range w.nodes {
		n.rival = true
	}
}

// restore restores a log, and returns its state. Its records must follow each other in the model. If it
// has none, tip is nil.
func (w *world) restore(o RestoreOptions) (s state, p Point, err error) {
	o.FS = wal.NewMemFS()
	if p, err = Restore(w.t.Context(), w.bucket, logDir, &o); err != nil {
		return s, p, err
	}
	l, err := wal.Open(logDir, &wal.Options{FS: o.FS, ReadOnly: true, Recovery: wal.Paranoid})
	require.NoError(w.t, err)
	defer l.Close()
	s = state{first: l.FirstLSN(), last: l.LastLSN(), meta: string(l.Meta())}
	require.Equal(w.t, [2]wal.LSN{p.First, p.Last}, [2]wal.LSN{s.first, s.last})
	for got, err := range l.Records(s.first) {
		require.NoError(w.t, err)
		r := w.records[string(got.Data)]
		require.True(w.t, r.lsn == got.LSN && (s.tip == nil || r.before == s.tip), "LSN %d is of another history", got.LSN)
		s.tip = r
	}
	return s, p, nil
}

func (w *world) same(want, got state) {
	w.t.Helper()
	if w.count("exact restore"); want.first > want.last {
		want.tip = nil
	}
	require.True(w.t, want == got, "got %+v, want %+v", got, want)
}

// expired reports whether retention explains err, for a point that was the newest one at that time.
func (w *world) expired(err error, at time.Time) bool {
	if !errors.Is(err, ErrNoPoint) || w.keep == 0 || time.Since(at) < w.keep {
		return false
	}
	w.count("expired")
	return true
}

// checkAll restores the saved states in each way, and some other pieces.
func (w *world) checkAll() {
	for _, s := range w.saved {
		w.say("check piece %d", s.piece)
		got, _, err := w.restore(RestoreOptions{Time: s.time})
		if w.expired(err, s.time) {
			continue
		}
		require.NoError(w.t, err)
		w.same(s.state, got)
		w.checkLSN(s)
		w.checkSnapshot(s)
	}
	spans, err := History(w.t.Context(), w.bucket)
	require.NoError(w.t, err)
	for _, span := range spans {
		w.count(string(span.Cause))
		at := span.From.Time.Add(time.Duration(w.rng.Int64N(int64(span.To.Time.Sub(span.From.Time) + 1))))
		w.say("check %+v at %v", span, at)
		got, _, err := w.restore(RestoreOptions{Time: at})
		require.NoError(w.t, err)
		w.count("restore of any piece")
		had := w.states[state{last: got.last, tip: got.tip, meta: got.meta}]
		for s := range w.states {
			had = had || got.tip == nil && s.last == got.last && s.meta == got.meta
		}
		require.True(w.t, had, "no log has had the state %+v", got)
	}
}

func (w *world) checkLSN(s saved) {
	r := s.at(w.between(0, s.last))
	if r == nil {
		return
	}
	w.say("  at LSN %d", r.lsn)
	got, _, err := w.restore(RestoreOptions{Piece: s.piece, LSN: r.lsn})
	mayLack := r.lsn < s.first && (w.keep > 0 || !s.whole) || w.keep > 0 && r.lsn < s.last
	if errors.Is(err, ErrNoPoint) && (r.more || mayLack || w.keep > 0) {
		return
	}
	require.NoError(w.t, err)
	w.count("restore to an LSN")
	require.True(w.t, got.last == r.lsn && got.meta == r.meta && (got.tip == r || got.first > r.lsn && mayLack), "got %+v, want %+v", got, r)
}

func (w *world) checkSnapshot(s saved) {
	var value string
	got, p, err := w.restore(RestoreOptions{Piece: s.piece, Snapshot: func(lsn wal.LSN, r io.Reader) error { return into(&value)(lsn, r) }})
	if s.snapshot == 0 && (errors.Is(err, ErrGap) || errors.Is(err, ErrNoPoint)) {
		return
	}
	require.NoError(w.t, err)
	require.Equal(w.t, [3]wal.LSN{s.snapshot, min(s.first, s.snapshot+1), s.last}, [3]wal.LSN{p.Snapshot, got.first, got.last})
	require.True(w.t, got.tip == s.tip || got.first > got.last)
	if s.snapshot != 0 {
		w.count("restore with a snapshot")
		require.Equal(w.t, s.at(s.snapshot).value, value)
	}
}
