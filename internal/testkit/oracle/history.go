package oracle

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// History has the operations on a log since it was opened, in order, and the outcome of each.
// Operations have numbers from 1 on. Number 0 stands for the durable contents that Open found.
//
// An operation begins as open, before the log is called. A promise of the log raises it to handed or
// durable, and covers all earlier operations too. These three outcomes form the line: a crash
// leaves the view after one operation of the line, and none before the newest promise. An error may
// take an open operation off the line. The later ones then apply to the view before it.
//
// The methods may be called concurrently, so a rig can ask for the bounds in the middle of a call.
type History struct {
	mu       sync.Mutex
	steps    []step
	failures int // errors that the log has returned for operations
}

// outcome is what is known of an operation.
type outcome uint8

const (
	// Off the line.
	lost      outcome = iota // it did not happen, and never will
	uncleared                // its failed write may be on the disk, until the log writes another group
	doubtful                 // it may have happened, whatever the others did
	unordered                // it may have happened at the end, in any order with other concurrent appends

	// On the line.
	open    // it may have happened, if all earlier ones did
	handed  // the operating system has it, so it survives the end of the process
	durable // it survives a power loss
)

func (o outcome) String() string {
	return [...]string{"lost", "uncleared", "doubtful", "unordered", "open", "handed", "durable"}[o]
}

// step is an operation in a history.
type step struct {
	// Set when it begins.
	op       Op // zero if only its view is known
	began    time.Time
	failures int  // History.failures then
	raced    bool // it ran beside other appends

	outcome outcome
	sparing sparing
	err     error
	view    View   // of the line, after this step
	digest  uint64 // of view; 0: not computed yet
}

func (s *step) apply(v View) View {
	if s.op.Kind == "" {
		return s.view
	}
	return s.op.Apply(v)
}

// NewHistory returns the history of a log that durably has the contents v.
func NewHistory(v View) *History {
	h := new(History)
	h.Found(v)
	return h
}

// Found begins the history anew: Open has returned the log v, all of it durable.
func (h *History) Found(v View) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.steps = []step{{view: v, outcome: durable}}
}

// Begin adds an operation, and returns its number.
func (h *History) Begin(o Op) int { return h.begin(step{op: o}) }

// BeginView adds a change that no Op describes. It makes the log v.
func (h *History) BeginView(v View) int { return h.begin(step{view: v}) }

func (h *History) begin(s step) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	s.began = time.Now()
	s.failures = h.failures
	s.outcome = open
	s.view = s.apply(h.steps[len(h.steps)-1].view)
	h.steps = append(h.steps, s)
	return len(h.steps) - 1
}

// end notes the answer of the log about operation n. It returns an error if that contradicts an
// earlier answer.
func (h *History) end(n int, result outcome, err error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	contradiction := h.contradiction(n, result)
	s := &h.steps[n]
	if err != nil {
		s.err = err
		h.failures++
	}
	if result == open && s.raced {
		result = unordered
	}
	if result < open {
		s.outcome = result
		replay(h.steps, max(n, 1))
	} else {
		s.outcome = max(s.outcome, result)
	}
	return contradiction
}

// contradiction checks the rule that a loss takes all later operations with it, until the log has
// returned an error. Requires mu.
func (h *History) contradiction(n int, result outcome) error {
	for i := range h.steps {
		other := &h.steps[i]
		switch {
		case other.failures != h.steps[n].failures:
		case i >= n && result <= uncleared && other.outcome >= handed:
			return fmt.Errorf("operation %d is %v, but operation %d is %v", n, result, i, other.outcome)
		case i <= n && result != lost && other.outcome == lost:
			return fmt.Errorf("operation %d is lost, but operation %d is %v", i, n, result)
		}
	}
	return nil
}

// replay computes the views of the steps again, from that number on.
func replay(steps []step, from int) {
	for n := from; n < len(steps); n++ {
		v := steps[n-1].view
		if steps[n].outcome >= open {
			v = steps[n].apply(v)
		}
		steps[n].view = v
		steps[n].digest = 0
	}
}

// Durable notes the promise that operation n and all earlier ones survive a power loss, unless they have failed.
func (h *History) Durable(n int) { h.promise(n, durable) }

// Handed is like Durable, for the end of the process.
func (h *History) Handed(n int) { h.promise(n, handed) }

// Returned notes what the success of the call of operation n promises under that policy.
func (h *History) Returned(n int, policy wal.SyncPolicy) {
	h.mu.Lock()
	kind := h.steps[n].op.Kind
	h.mu.Unlock()
	h.promise(n, kind.promise(policy))
}

func (h *History) promise(n int, promise outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &h.steps[newest(h.steps[:n+1], open)]
	s.outcome = max(s.outcome, promise)
}

// Seen notes the bounds and the meta that readers of l see. The operating system has all that they see,
// and under SyncAlways it is durable. Seen returns an error if no view since the newest promise fits.
func (h *History) Seen(l *wal.Log, policy wal.SyncPolicy) error {
	first := l.FirstLSN()
	last := l.LastLSN()
	meta := l.Meta()
	n, ok := h.Find(h.NewestHanded(), func(v View) bool {
		return v.First == first && v.Last() == last && v.HasMeta == (meta != nil) && v.Meta == string(meta)
	})
	if !ok {
		return fmt.Errorf("readers see %d to %d, meta %q:%v", first, last, meta, h.Bounds().AfterKill())
	}
	h.promise(n, promiseOf(policy))
	return nil
}

// promiseOf returns the outcome of an append that has returned under that policy.
func promiseOf(policy wal.SyncPolicy) outcome {
	if policy == wal.SyncAlways {
		return durable
	}
	return handed
}

// seenDurable notes a result of DurableLSN. It returns an error if that is below a promise.
func (h *History) seenDurable(lsn wal.LSN) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	promised := newest(h.steps, durable)
	proved := promised
	for n := promised + 1; n < len(h.steps); n++ {
		s := &h.steps[n]
		before := h.steps[n-1].view
		switch {
		case s.outcome < open:
		case !s.op.truncate(before).Equal(before):
			return nil // lsn may be from before or after this truncation
		case len(s.op.Data) > 0 && s.view.Last() <= lsn:
			proved = n
		}
	}
	if last := h.steps[promised].view.Last(); lsn < last {
		return fmt.Errorf("DurableLSN is %d, and LSN %d is durable", lsn, last)
	}
	h.steps[proved].outcome = durable
	return nil
}

// Dropped notes that the operating system may have dropped everything that is not durable.
func (h *History) Dropped() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for n := range h.steps {
		if h.steps[n].outcome == handed {
			h.steps[n].outcome = open
		}
	}
}

// Doubt notes that the newest operation, which has failed, may be on the disk although its error denies that.
func (h *History) Doubt() {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := len(h.steps) - 1
	h.steps[n].outcome = doubtful
	replay(h.steps, n)
}

// Now returns the view after all operations that have not failed.
func (h *History) Now() View { return h.view(h.Newest()) }

// Promised returns the view of the newest promise. Readers see that view or a later one.
func (h *History) Promised() View { return h.view(h.NewestHanded()) }

func (h *History) view(n int) View {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.steps[n].view
}

// Newest returns the number of the newest operation.
func (h *History) Newest() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.steps) - 1
}

// NewestHanded returns the number of the newest operation that must survive the end of the process.
func (h *History) NewestHanded() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return newest(h.steps, handed)
}

// newest returns the number of the newest step with at least that outcome.
func newest(steps []step, least outcome) int {
	n := len(steps) - 1
	for n > 0 && steps[n].outcome < least {
		n--
	}
	return n
}

// BegunBy returns how many operations had begun at time t.
func (h *History) BegunBy(t time.Time) int {
	return h.countUntil(func(s step) bool { return s.began.After(t) })
}

// Settled returns how many operations there are before the first open one.
func (h *History) Settled() int {
	return h.countUntil(func(s step) bool { return s.outcome == open })
}

// onlyHiddenAreUnsure reports whether readers see no operation whose outcome is unknown. They do not see a failed append,
// unless it has waited for more than the policy does.
func (h *History) onlyHiddenAreUnsure(policy wal.SyncPolicy) bool {
	return h.Newest() == h.countUntil(func(s step) bool {
		hidden := s.op.isAppend() && s.op.Kind.promise(policy) <= promiseOf(policy)
		return (s.outcome == open || s.outcome == doubtful || s.outcome == unordered) && !hidden
	})
}

// countUntil returns how many operations there are before the first one that matches.
func (h *History) countUntil(match func(step) bool) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := slices.IndexFunc(h.steps[1:], match); n >= 0 {
		return n
	}
	return len(h.steps) - 1
}

// failedSince reports whether the log has returned an error since operation n began.
func (h *History) failedSince(n int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.steps[n].failures < h.failures
}

// Find returns the first operation, from that number on, whose view matches.
func (h *History) Find(from int, match func(View) bool) (n int, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for n := from; n < len(h.steps); n++ {
		if match(h.steps[n].view) {
			return n, true
		}
	}
	return 0, false
}

// Had reports whether the log had that record after operation from, or after a later one.
func (h *History) Had(from int, lsn wal.LSN, data string) bool {
	_, ok := h.Find(from, func(v View) bool { return has(v, lsn, data) })
	return ok
}

func has(v View, lsn wal.LSN, data string) bool {
	record, ok := v.At(lsn)
	return ok && record == data
}

// appender returns the number of the operation that has appended the record that now has that LSN.
func (h *History) appender(lsn wal.LSN) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := len(h.steps) - 1
	data, _ := h.steps[n].view.At(lsn)
	for n > 0 && has(h.steps[n-1].view, lsn, data) {
		n--
	}
	return n
}

// String lists the operations and their outcomes.
func (h *History) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var b strings.Builder
	fmt.Fprintf(&b, "from %v", h.steps[0].view)
	for i, s := range h.steps[1:] {
		fmt.Fprintf(&b, "\n%4d %v: %v", i+1, s.op, s.outcome)
		if s.err != nil {
			fmt.Fprintf(&b, ": %v", s.err)
		}
	}
	return b.String()
}
