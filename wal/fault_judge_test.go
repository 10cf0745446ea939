package wal_test

import (
	"errors"
	"slices"
	"syscall"
	"testing/synctest"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// The oracle judges the contents of the log. This file says when it is asked, and what else must
// follow from each fault.

// judgeLive looks at a log that may have failed, before it is closed: what is
// durable can be read, what is not cannot, and it has ended if, and only if, what
// failed ends a log.
func (r *run) judgeLive() {
	r.pause()
	r.ended = errors.Is(r.log.Err(), wal.ErrFailed)
	r.judgeVerdict(inUse)
	r.judgeVisible()
	untold := r.isUntold(r.hit.Name)
	switch {
	case r.fault.closes:
		r.resume()
	case r.ended:
		r.judgeRefusals()
	default:
		r.useOn()
	}
	r.rest()
	if untold { // the log may have been told since
		r.judgeVerdict(inUse)
	}
	ended := r.ended
	calls := len(r.made())
	r.close()
	if ended {
		r.judgeQuiet(r.made()[calls:])
	}
	r.judgeVerdict(closing)
	if r.failedOnce() && r.hit.phase != closing && r.ended != ended {
		r.problem("Close ended the log")
	}
}

// judgeVisible requires that readers see what was acknowledged, and nothing that may
// yet be taken back.
func (r *run) judgeVisible() {
	lost := r.ended || r.hit.Name == r.hit.active && r.isUntold(r.hit.Name)
	if r.pages == reverted && lost && r.opts.Sync != wal.SyncAlways { // what was visible and not durable is gone
		for lsn := r.log.FirstLSN(); lsn <= r.log.DurableLSN(); lsn++ {
			if _, err := r.log.Read(lsn, nil); err != nil {
				r.problem("reading what is durable: %v", err)
			}
		}
		return
	}
	r.check("reading the log after the fault", r.driver.CheckVisible())
}

// failedOnce reports whether a single call failed, and said so at once.
func (r *run) failedOnce() bool {
	return r.hit.ok && r.fault.lasts == once && r.fault.gap == 0 && r.pages != late
}

// judgeVerdict requires what is documented of a single call that failed, in phase p or before.
func (r *run) judgeVerdict(p phase) {
	if !r.failedOnce() || !r.injected() {
		return
	}
	if r.full && p == inUse && r.ended { // a full disk may have ended it
		return
	}
	var v verdict
	switch r.hit.phase {
	case p:
		v = r.hit.verdict(r.fault.err)
	case opening:
		v = mustNot // the log was not open yet
	default:
		return
	}
	if r.isUntold(r.hit.Name) { // the log has not synced that file since
		v = mustNot
	}
	if r.ended && v == mustNot || !r.ended && v == mustEnd {
		r.problem("%v of %s in a log %s, active segment %s: it %s; ended: %v",
			r.hit.Op, r.hit.Name, r.hit.phase, r.hit.active, v, r.ended)
	}
}

// judgeRefusals requires that a log that has failed refuses whatever changes it, and
// says why.
func (r *run) judgeRefusals() {
	var cause syscall.Errno
	if err := r.log.Err(); !errors.As(err, &cause) || !r.caused(cause) {
		r.problem("Err: %v: it does not wrap the cause", err)
	}
	r.check("in a log that has failed", oracle.CheckRefuses(r.log, wal.ErrFailed, cause))
}

// useOn uses a log that has not failed: all of it must succeed again.
func (r *run) useOn() {
	untold := r.untoldFiles() // a fault that lasts may have failed a sync of the Pool after its first call
	r.wait()
	if r.log.Err() != nil {
		r.sync() // it reports what was lost, once
	}
	told := r.told
	r.told = false
	r.append(30)
	r.truncateFront(1)
	r.batch(2, 20, 1, "on")
	r.rotate()
	r.async(10)
	r.wait()
	r.sync()
	// A sync that failed in the background ends the log once the file is needed that it was of.
	toldSince := slices.ContainsFunc(untold, func(name string) bool { return !r.isUntold(name) })
	latent := toldSince || r.failed(wal.On(vfs.SyncDir)) || r.failed(func(c vfs.Call) bool { return c.Op == vfs.Sync && wal.IsTemp(c) })
	if r.told && !(r.ended && latent) {
		r.problem("the log has not failed, and does not go on")
	}
	r.told = told
	r.rest()
}

// judgeQuiet requires that a log that has failed writes nothing more: it removes a
// segment that was made ready, and gives back what it has open.
func (r *run) judgeQuiet(calls []called) {
	for _, c := range calls {
		if c.Op.Mutates() && c.Op != vfs.Remove {
			r.problem("%v of %s by a log that has failed", c.Op, c.Name)
		}
	}
}

// judgeLeaks requires that a log that was closed has no file open. The bubble in which it ran reports
// goroutines that are left.
func (r *run) judgeLeaks() {
	synctest.Wait()
	if r.open != 0 {
		r.problem("%d files and locks are open after Close", r.open)
	}
}

// judge looks at what is left when the log was closed, or could not be opened:
// after a crash when something had just failed, after a crash now, and without a
// crash.
func (r *run) judge() {
	r.pause()
	r.judgeLeaks()
	if r.atFailure != nil {
		r.judgeCrash("after the failure", r.atFailure, r.boundsThen)
	}
	r.judgeCrash("after Close", r.crash.State(), r.history.Bounds())
	r.judgeSurvivor()
}

// judgeCrash opens some images of a state.
func (r *run) judgeCrash(when string, state *memfs.State, bounds oracle.Bounds) {
	state.Each(scale.Pick(r.t, 2, 3, 3, 4), uint64(r.fault.at), func(picks []int) bool {
		r.check(when, r.checkImage(state, picks, bounds.For(state, picks)))
		return true
	})
}

func (r *run) checkImage(state *memfs.State, picks []int, allowed oracle.Allowed) error {
	r.images++
	return oracle.CheckImage(state, picks, imageOptions(r.opts.Recovery), allowed)
}

// judgeSurvivor opens the log without a crash of the system. The records that Open hands out are
// durable from then on, although a sync may have failed before.
func (r *run) judgeSurvivor() {
	r.images++
	o := imageOptions(r.opts.Recovery)
	o.FS = r.crash
	l, err := wal.Open("log", &o)
	if err != nil {
		r.problem("Open after the fault: %v", err)
		return
	}
	v, err := oracle.CheckOpened(l, r.history.Bounds().AfterKill())
	r.check("Open after the fault", err)
	r.judgeDurable("after that Open", v)
	v = r.appendAgain(l, v)
	r.check("Close after the fault", l.Close())
	state := r.crash.State()
	r.check("after another append", r.checkImage(state, state.Oldest(), oracle.Only(v)))
}

// appendAgain appends to a log that was opened after the fault, and has the contents v. It returns the new contents.
func (r *run) appendAgain(l *wal.Log, v oracle.View) oracle.View {
	history := oracle.NewHistory(v)
	_, err := oracle.NewDriver(l, faultOptions, history, oracle.NoExcuse).Do(oracle.Append.Of(r.data(100)))
	r.check("Append after the fault", err)
	return history.Now()
}

// judgeDurable requires that the log is v after a crash now, with none of the unsynced writes and with all of them.
func (r *run) judgeDurable(when string, v oracle.View) {
	state := r.crash.State()
	for _, picks := range [][]int{state.Oldest(), state.Newest()} {
		r.check(when, r.checkImage(state, picks, oracle.Only(v)))
	}
}
