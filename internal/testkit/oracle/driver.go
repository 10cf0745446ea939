package oracle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/wal"
)

// Driver performs operations on one open log, and notes them in its history. It is for one goroutine.
//
// Its methods return an error if the log has broken a rule. An operation that fails breaks no rule if
// its arguments are wrong, or if the rig has an [Excuse].
type Driver struct {
	// Set by NewDriver.
	log     *wal.Log
	opts    wal.Options
	history *History
	excuse  Excuse

	pending []pending // in order
	holds   []hold    // oldest first
	places  []*Place
	failed  bool    // a call has returned ErrFailed
	highest wal.LSN // that an asynchronous append has got
	readBuf []byte  // keeps the bytes of earlier reads, as a caller's buffer does
}

// Excuse gets each error of the log that the arguments of o do not explain, once the history has it.
// It returns nil if the rig's trouble explains the error. Otherwise the driver returns its result.
type Excuse func(o Op, err error) error

// NoExcuse is for a rig in which no call fails.
func NoExcuse(o Op, err error) error { return fmt.Errorf("%v: %w", o, err) }

// An Excuse also gets the errors of these calls. They are not among the [Kinds].
const (
	Wait        Kind = "Wait"
	WaitDurable Kind = "WaitDurable"
	Hold        Kind = "Hold"
	Close       Kind = "Close"
)

// Result is the answer of the log to a call.
type Result struct {
	First   wal.LSN // of an append that succeeded
	Refused bool    // for its arguments, and rightly
	Err     error   // any other error
}

// IsLost reports whether the call has failed, and certainly had no effect. Pending appends may be lost with it.
func (r Result) IsLost() bool { return r.Err != nil && outcomeOf(r.Err) == lost }

// outcomeOf returns what an error says of its operation.
func outcomeOf(err error) outcome {
	switch {
	case !errors.Is(err, wal.ErrUnknownOutcome):
		return lost
	case errors.Is(err, wal.ErrFailed):
		return open
	}
	return uncleared
}

// pending is an asynchronous append that the driver has not waited for.
type pending struct {
	wal.Pending
	n      int // in the history
	rewind rewind
}

// NewDriver returns a driver for l, which was opened with opts and has the contents h.Now().
func NewDriver(l *wal.Log, opts wal.Options, h *History, excuse Excuse) *Driver {
	return &Driver{log: l, opts: opts, history: h, excuse: excuse}
}

// Do performs o.
func (d *Driver) Do(o Op) (Result, error) {
	before := d.history.Now()
	if want := o.refusal(before, &d.opts); want != nil {
		_, err := o.Call(d.log)
		return d.judgeRefusal(o, err, want)
	}
	n := d.history.begin(step{op: d.limitByHolds(o), sparing: sparingOf(o.Kind, d.opts.Sync)})
	p, err := o.Call(d.log)
	return d.judge(n, o, p, err)
}

// judgeRefusal judges the error of a call that must fail with want. The rig's trouble may come first.
func (d *Driver) judgeRefusal(o Op, err, want error) (Result, error) {
	switch {
	case err == nil:
		return Result{}, fmt.Errorf("%v succeeded, want %v", o, want)
	case isRefusal(err, want):
		return Result{Refused: true}, nil
	}
	result, wrong := d.judgeUnwritten(o, err)
	if wrong != nil {
		return result, fmt.Errorf("%w, want %v", wrong, want)
	}
	return result, nil
}

// judgeUnwritten judges the error of a call that has no write to make or to wait for.
func (d *Driver) judgeUnwritten(o Op, err error) (Result, error) {
	if outcomeOf(err) == uncleared {
		return Result{Err: err}, fmt.Errorf("%v has no write whose outcome could be unknown: %w", o, err)
	}
	return d.judgeError(o, err)
}

// judge judges the answer to o, which has the number n.
func (d *Driver) judge(n int, o Op, p wal.Pending, err error) (Result, error) {
	if err != nil {
		return d.fail(n, o, err)
	}
	result := Result{First: p.First}
	before := d.history.view(n - 1)
	if d.failed {
		return result, fmt.Errorf("%v succeeded, although an earlier call said that the log has failed", o)
	}
	if err := d.checkLSNs(o, p, before); err != nil {
		return result, err
	}
	if sparingOf(o.Kind, d.opts.Sync) != sparesNot {
		wrong := d.history.endSaved(n, d.log.FirstLSN())
		return result, cmp.Or(wrong, d.history.end(n, handed, nil))
	}
	promise := o.Kind.promise(d.opts.Sync)
	if promise == open {
		d.pending = append(d.pending, pending{p, n, rewindOf(o, before)})
		d.highest = max(d.highest, p.Last)
		return result, nil
	}
	d.rewindReaders(rewindOf(o, before))
	return result, d.history.end(n, promise, nil)
}

func (d *Driver) checkLSNs(o Op, got wal.Pending, before View) error {
	if !o.isAppend() {
		return nil
	}
	if len(d.pending) > 0 && d.history.failedSince(d.pending[0].n) {
		return nil // o may have got the LSNs of pending appends that are lost
	}
	first := o.FirstIn(before)
	last := first + wal.LSN(len(o.Data)) - 1
	if got.First != first || got.Last != last {
		return fmt.Errorf("%v got the LSNs %d to %d, want %d to %d", o, got.First, got.Last, first, last)
	}
	return nil
}

// fail notes that the call o has returned err for operation n.
func (d *Driver) fail(n int, o Op, err error) (Result, error) {
	contradiction := d.history.end(n, outcomeOf(err), err)
	result, wrong := d.judgeError(o, err)
	return result, cmp.Or(contradiction, wrong)
}

func (d *Driver) judgeError(o Op, err error) (Result, error) {
	if errors.Is(err, wal.ErrFailed) {
		d.failed = true
	}
	return Result{Err: err}, d.excuse(o, err)
}

// Pending returns the asynchronous appends that the driver has not waited for, in order.
func (d *Driver) Pending() (list []wal.Pending) {
	for _, p := range d.pending {
		list = append(list, p.Pending)
	}
	return list
}

// Wait waits for the pending append with that index.
func (d *Driver) Wait(i int) (Result, error) {
	p := d.pending[i]
	d.pending = slices.Delete(d.pending, i, i+1)
	if err := p.Wait(context.Background()); err != nil {
		return d.fail(p.n, Op{Kind: Wait}, err)
	}
	d.rewindReaders(p.rewind)
	return Result{First: p.First}, d.history.end(p.n, durable, nil)
}

// WaitAll waits for all pending appends.
func (d *Driver) WaitAll() error {
	for len(d.pending) > 0 {
		if _, err := d.Wait(0); err != nil {
			return err
		}
	}
	return nil
}

// JudgeWaitDurable judges err, the answer of WaitDurable for that LSN. If pending appends may be lost,
// the rig first waits for them: their outcomes decide which record has the LSN.
func (d *Driver) JudgeWaitDurable(lsn wal.LSN, err error) (Result, error) {
	o := Op{Kind: WaitDurable}
	now := d.history.Now()
	switch {
	case lsn > now.Last() && lsn <= d.highest && outcomeOf(err) == uncleared: // the error of the append that had the LSN
		return d.judgeError(o, err)
	case lsn > now.Last():
		return d.judgeRefusal(o, err, wal.ErrNotFound)
	case lsn < now.First && err == nil:
		return Result{}, nil
	case lsn < now.First:
		return d.judgeUnwritten(o, err)
	case err != nil:
		return d.fail(d.history.appender(lsn), o, err)
	}
	return Result{}, d.history.end(d.history.appender(lsn), durable, nil)
}

// Raced is an append that ran beside others, with the results of its [Op.Call].
type Raced struct {
	Op     Op
	Placed wal.Pending
	Err    error
}

// JudgeRace adds concurrent appends to the history, once all have returned. The LSNs give the order of the successful
// ones, and of those with an unknown outcome that follow them without a gap. The others may follow in any order.
//
// Under a relaxed policy, an append whose sync has failed may come before one that has only waited for the write.
func (d *Driver) JudgeRace(appends []Raced) error {
	byLSN := func(a, b Raced) int { return cmp.Compare(a.Placed.First, b.Placed.First) }
	appends = slices.SortedStableFunc(slices.Values(appends), byLSN)
	numbers := make([]int, len(appends)) // 0: its place is not known
	for i, a := range appends {
		switch {
		case a.Err == nil:
			n := d.history.begin(step{op: a.Op, raced: true})
			if _, err := d.judge(n, a.Op, a.Placed, nil); err != nil {
				return err
			}
		case outcomeOf(a.Err) == open && a.Placed.First == d.history.Now().Last()+1:
			numbers[i] = d.history.Begin(a.Op)
		}
	}
	for i, a := range appends {
		if a.Err == nil {
			continue
		}
		if numbers[i] == 0 {
			numbers[i] = d.history.begin(step{op: a.Op, raced: true})
		}
		if _, err := d.fail(numbers[i], a.Op, a.Err); err != nil {
			return err
		}
	}
	return nil
}

// Close closes the log. Unless the log has failed, that makes all operations durable that are not lost.
func (d *Driver) Close() (Result, error) {
	o := Op{Kind: Close}
	hadPending := len(d.pending) > 0
	result := Result{Err: d.log.Close()}
	if again := d.log.Close(); again != result.Err {
		return result, fmt.Errorf("the first Close returns %v, and the second %v", result.Err, again)
	}
	if err := d.WaitAll(); err != nil {
		return result, fmt.Errorf("after Close: %w", err)
	}
	if !errors.Is(result.Err, wal.ErrFailed) {
		if d.failed {
			return result, fmt.Errorf("the log has failed, and Close returns %v", result.Err)
		}
		reportsAppend := errors.Is(result.Err, wal.ErrNoSpace) || errors.Is(result.Err, wal.ErrUnknownOutcome)
		if reportsAppend && !hadPending {
			return result, fmt.Errorf("close reports a failed append, but none is pending: %w", result.Err)
		}
		d.history.Durable(d.history.Begin(o))
	}
	if result.Err != nil {
		return d.judgeError(o, result.Err)
	}
	return result, nil
}

// Observe checks the bounds, the meta and DurableLSN, and notes the promises that follow from them.
// If an append is pending, the goroutines of the log must be at rest.
func (d *Driver) Observe() error {
	if err := d.history.Seen(d.log, d.opts.Sync); err != nil {
		return err
	}
	synced := d.log.DurableLSN()
	last := d.log.LastLSN()
	if synced > last || synced < last && d.opts.Sync == wal.SyncAlways {
		return fmt.Errorf("DurableLSN is %d, and LastLSN is %d", synced, last)
	}
	return d.history.seenDurable(synced)
}

// CheckVisible reads the log. Readers must see every acknowledged operation. Unless an append is pending, or
// an operation that readers may see has an unknown outcome, they must see nothing else.
func (d *Driver) CheckVisible() error {
	v, err := Look(d.log)
	if err != nil {
		return err
	}
	if len(d.pending) == 0 && d.history.onlyHiddenAreUnsure(d.opts.Sync) {
		return Only(d.history.Promised()).Check(v)
	}
	return d.history.Bounds().AfterKill().Check(v)
}
