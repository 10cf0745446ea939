package commit

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// caller is a goroutine that waits for one append, with a context of its own.
type caller struct {
	cancel  context.CancelFunc
	outcome chan error
}

// waysToWait append a record, and wait for it with a context.
var waysToWait = map[string]func(context.Context, *Line) error{
	"Wait": func(ctx context.Context, l *Line) error {
		p, err := l.AppendAsync(ctx, record("x"))
		if err != nil {
			return err
		}
		return l.Wait(ctx, p.Seq)
	},
	"Begin": begin,
}

func begin(ctx context.Context, l *Line) error {
	var b Begun
	if err := l.Begin(ctx, &Entry{Data: []byte("x")}, &b); err != nil {
		return err
	}
	return b.Wait(ctx)
}

// call starts n callers, one after the other.
func call(t *testing.T, l *Line, n int, wait func(context.Context, *Line) error) (callers []caller) {
	for range n {
		ctx, cancel := context.WithCancel(t.Context())
		c := caller{cancel, make(chan error, 1)}
		go func() { c.outcome <- wait(ctx, l) }()
		synctest.Wait()
		callers = append(callers, c)
	}
	return callers
}

// hang is a turn that the test controls, as if the disk hung.
type hang struct {
	line  *Line
	lead  *lead // nil: the turn has ended
	begun bool
}

// held returns a Line whose lead the test has. It has that credit for watches.
func held(t *testing.T, credit int) (*Line, *hang) {
	l := open(t, memfs.NewMem(), false)
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.watches.credit = credit
	h := &hang{line: l, lead: l.take()}
	t.Cleanup(h.end)
	return l, h
}

// begin takes the queue, and writes nothing yet.
func (h *hang) begin() {
	h.line.mu.Lock()
	defer h.line.mu.Unlock()
	h.line.begin(h.lead, want{seq: nothing})
	h.begun = true
}

// end finishes the turn, unless it has ended.
func (h *hang) end() {
	if h.lead == nil {
		return
	}
	if !h.begun {
		h.begin()
	}
	h.line.writeForOthers(h.lead)
	h.lead = nil
}

// next finishes the turn, and takes the lead again before any caller gets it.
func (h *hang) next() {
	l, has := h.line, make(chan *lead)
	go func() {
		turn, _ := l.acquire(ctx, func(*lead) error { return nil })
		has <- turn
	}()
	synctest.Wait()
	h.end()
	h.lead = <-has
	h.begun = false
}

// census returns the number of riders, and of watches.
func census(l *Line) (riders, watches int) {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.riders.n + l.mu.turnRiders.n, len(l.mu.watches.byDone)
}

func (c caller) requireLeaves(t *testing.T) {
	t.Helper()
	c.cancel()
	synctest.Wait()
	require.Len(t, c.outcome, 1, "the caller waits although its context has ended")
	require.Equal(t, context.Canceled, <-c.outcome)
}

func requireServed(t *testing.T, callers []caller) {
	t.Helper()
	synctest.Wait()
	for _, c := range callers {
		require.Len(t, c.outcome, 1, "a caller still waits")
		require.NoError(t, <-c.outcome)
	}
}

func TestEndedContextFreesItsRiderAtOnce(t *testing.T) {
	const crowd = 2 * watchCrowd
	for way, wait := range waysToWait {
		for place, leaves := range map[string]int{"turn": crowd - 1, "queue": crowd} {
			t.Run(way+"/"+place, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l, turn := held(t, watchCredit)
					callers := call(t, l, crowd, wait)
					turn.begin()
					callers = append(callers, call(t, l, crowd, wait)...)
					callers = append(callers, call(t, l, 3, func(_ context.Context, l *Line) error {
						_, err := l.AppendRecord(nil)
						return err
					})...)
					riders, _ := census(l)
					require.Equal(t, 2*crowd-watchCrowd+2, riders, "callers with a context do not ride")

					callers[leaves].requireLeaves(t)
					callers[leaves+1].requireLeaves(t) // it was dismissed too
					riders, _ = census(l)
					require.LessOrEqual(t, riders, 2, "callers with a context ride again, and each cancellation wakes them all")
					stay := append(callers[:leaves], callers[leaves+2:]...)
					for _, c := range stay {
						require.Empty(t, c.outcome, "a dismissed rider has returned before its sync")
					}
					turn.end()
					pass(time.Second)
					requireServed(t, stay)
					require.EqualValues(t, 2*crowd+3, l.chain.Durable.Load(), "the appends go on")
				})
			})
		}
	}
}

// One context may serve callers of several turns.
func TestEndedContextFreesTheRiderOfItsNewestAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, turn := held(t, watchCredit)
		call(t, l, watchCrowd, begin)
		shared, cancel := context.WithCancel(t.Context())
		go func() { _ = begin(shared, l) }()
		synctest.Wait()
		turn.begin()
		last := call(t, l, 1, func(context.Context, *Line) error { return begin(shared, l) })[0]
		turn.next()
		last.cancel = cancel
		last.requireLeaves(t)
	})
}

func TestFlusherLeadsAtOnceForRidersWithoutAWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, turn := held(t, watchCredit)
		turn.begin()
		callers := call(t, l, watchCrowd+2, begin)
		for _, c := range callers[:watchCrowd] {
			c.requireLeaves(t)
		}
		riders, _ := census(l)
		require.Equal(t, 2, riders)
		turn.end()
		requireServed(t, callers[watchCrowd:])
	})
}

func TestContextThatEndsAfterItsAppendDismissesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, turn := held(t, watchCredit)
		served := call(t, l, watchCrowd+1, begin)
		turn.begin()
		call(t, l, 3, begin)
		turn.next()
		served[watchCrowd].cancel()
		riders, watches := census(l)
		require.Equal(t, 3, riders, "the riders were dismissed for nothing")
		require.Equal(t, 3, watches, "the watch of an ended context stays")
	})
}

func TestFewContextsOfSingleRequestsAreWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, turn := held(t, 0)
		turn.begin()
		call(t, l, 4*watchCost+1, begin)
		_, watches := census(l)
		require.Equal(t, 4, watches, "each request pays for a watch")
	})
}

// watchAnother lets a new context, which never ends, wait for the append at position seq in a crowd.
func watchAnother(l *Line, seq uint64) bool {
	l.mu.waiters.durable = watchCrowd
	l.mu.watches.credit = watchCredit
	return l.watched(make(chan struct{}), seq)
}

func TestFullTableOfWatchesDropsOnlyThoseWithoutARider(t *testing.T) {
	var l Line
	defer l.endWatches()
	for range maxWatches {
		require.True(t, watchAnother(&l, 1))
	}
	require.False(t, watchAnother(&l, 1), "a rider has lost its watch")
	l.mu.synced = 1
	require.True(t, watchAnother(&l, 2), "contexts that never end fill the table for good")
	require.Equal(t, maxWatches, len(l.mu.watches.byDone))
}

// recycled is the context of a program that uses it again once its calls have returned.
type recycled struct {
	context.Context
	t    *testing.T
	done chan struct{}
	back atomic.Bool // the program has it back
}

func (c *recycled) Done() <-chan struct{} {
	assert.False(c.t, c.back.Load(), "the log calls a context after its append has returned")
	return c.done
}

func (c *recycled) Err() error {
	c.Done()
	return nil
}

func TestWatchEndsWithoutCallingItsContext(t *testing.T) {
	for name, end := range map[string]func(*Line, *recycled){
		"ended":  func(_ *Line, c *recycled) { close(c.done) },
		"idle":   func(*Line, *recycled) { pass(2 * RestAfter) },
		"closed": func(l *Line, _ *recycled) { _ = l.Close() }, // the cleanup of open checks the error
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, turn := held(t, watchCredit)
				c := &recycled{Context: ctx, t: t, done: make(chan struct{})}
				callers := call(t, l, 2*watchCrowd, func(context.Context, *Line) error { return begin(c, l) })
				_, watches := census(l)
				require.Equal(t, 1, watches)
				turn.end()
				requireServed(t, callers)
				c.back.Store(true)
				end(l, c)
				_, watches = census(l)
				require.Zero(t, watches, "the goroutine of the watch stays")
			})
		})
	}
}
