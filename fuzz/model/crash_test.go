package model

import (
	"errors"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// outcomes is how many outcomes of a power loss are opened.
const outcomes = 3

// reopen closes the log, which makes all durable, and opens it again.
func (r *run) reopen() error {
	r.lostAsync = false
	result, err := r.driver.Close()
	if err != nil {
		return err
	}
	settled()
	if result.Err != nil && !r.process.broken() && !r.lostAsync {
		return fmt.Errorf("close reports a loss, and nothing was lost: %w", result.Err)
	}
	if err := r.closed(); err != nil {
		return err
	}
	r.end()
	return r.open(&process{disk: r.disk})
}

// closed checks that the log is closed to everybody.
func (r *run) closed() error {
	l := r.log
	if err := oracle.CheckRefuses(l, wal.ErrClosed); err != nil {
		return err
	}
	_, readErr := l.Read(l.LastLSN(), nil)
	_, readerErr := l.NewReader(l.FirstLSN())
	_, holdErr := l.Hold("late", l.FirstLSN())
	errs := []error{readErr, readerErr, holdErr, l.Err()}
	for _, c := range r.readers {
		if want := c.Place.Ending(l.FirstLSN()); want == nil && c.Place.Next > l.LastLSN() && !r.process.broken() {
			c.Next()
			errs = append(errs, c.Err())
		}
	}
	for _, f := range r.followers {
		f.mu.Lock()
		if want := f.Ending(l.FirstLSN()); want == nil && !r.process.broken() {
			errs = append(errs, f.err)
		}
		f.mu.Unlock()
	}
	for i, err := range errs {
		if !errors.Is(err, wal.ErrClosed) {
			return fmt.Errorf("call %d of a closed log: %v, want %w", i, err, wal.ErrClosed)
		}
	}
	return nil
}

// kill ends the process. All that it wrote can be read, and is not durable.
func (r *run) kill(o op) error {
	r.end()
	r.hits["kills"]++
	return r.recover(o)
}

// power ends the process and takes from the disk what is not durable, or a part of
// it. Some outcomes are opened; the log goes on with one of them.
func (r *run) power(o op) error {
	r.end()
	state := r.disk.State()
	r.history.Dropped()
	var picks [][]int
	state.Each(outcomes, r.seed+uint64(o.b), func(p []int) bool {
		picks = append(picks, slices.Clone(p))
		return true
	})
	chosen := int(o.b) % len(picks)
	for i, p := range picks {
		if i == 0 && chosen == 0 {
			continue // recover opens it
		}
		if err := oracle.CheckImage(state, p, *r.options(nil), r.history.Bounds().AfterPowerLoss()); err != nil {
			return err
		}
	}
	r.disk = memfs.NewCrashFrom(state.Image(picks[chosen]), r.unit)
	r.limited = false
	r.hits["power losses"]++
	r.hits["outcomes of power losses"] += len(picks)
	return r.recover(o)
}

// recover opens the log after a crash, sometimes with no space left, or on a disk
// that fails in the middle of it.
func (r *run) recover(o op) error {
	p := &process{disk: r.disk}
	switch o.a % 5 {
	case 1:
		r.limited = true
		r.disk.SetLimit(max(1, r.disk.Used()))
	case 2, 3:
		p.light(1+int(o.a/5%16), int(o.b))
	}
	if o.a%7 == 3 {
		r.cover(between(r.history.Now().First, r.history.Now().Last()+20, o.b))
	}
	err := r.open(p)
	if r.covered > 0 && errors.Is(err, wal.ErrNoSpace) && r.limited && !p.broken() { // the log cannot go on after it
		r.hits["no space to cover"]++
		r.end()
		r.disk.SetLimit(0)
		r.limited = false
		err = r.open(&process{disk: r.disk})
	}
	r.covered = 0
	if err == nil || !p.broken() {
		return err
	}
	r.hits["recoveries failed"]++
	r.end()
	if o.a%5 == 3 { // and then the power fails
		r.history.Dropped()
		state := r.disk.State()
		var last []int
		state.Each(1+int(o.b%7), uint64(o.b), func(p []int) bool {
			last = slices.Clone(p)
			return true
		})
		r.disk = memfs.NewCrashFrom(state.Image(last), r.unit)
		r.limited = false
	}
	if err := r.open(&process{disk: r.disk}); err != nil {
		return fmt.Errorf("after a recovery that failed: %w", err)
	}
	return nil
}

// cover gives the next Open a CoveredLSN. If the log ends before it, the log goes on after it.
func (r *run) cover(lsn wal.LSN) {
	r.covered = lsn
	for _, v := range r.history.Bounds().AfterPowerLoss() {
		if v.Last() < lsn {
			r.hits["covered"]++
			r.history.BeginView(v.TruncateFront(v.Last() + 1)) // on a full disk this makes space
			r.history.BeginView(v.Reset(lsn + 1))
		}
	}
}

// afterFault checks a log on a disk that fails, and ends it in one of two ways. o is
// the operation that met the failure.
func (r *run) afterFault(o op) error {
	if err := r.waitDurable(o); err != nil {
		return fmt.Errorf("wait for a record: %w", err)
	}
	if err := r.log.Err(); errors.Is(err, wal.ErrFailed) {
		if err := oracle.CheckRefuses(r.log, wal.ErrFailed); err != nil {
			return err
		}
		if err := r.driver.WaitAll(); err != nil {
			return fmt.Errorf("after the log failed: %w", err)
		}
	}
	if err := r.look(); err != nil {
		return fmt.Errorf("the disk fails: %w", err)
	}
	failed := errors.Is(r.log.Err(), wal.ErrFailed)
	if failed {
		r.hits["logs failed"]++
	}
	for i, f := range r.followers {
		f.mu.Lock()
		// If the outcome of a truncation is unknown, the readers may know it.
		if failed && !errors.Is(f.err, wal.ErrFailed) && !errors.Is(f.err, wal.ErrRewound) && !errors.Is(f.err, wal.ErrTruncated) {
			return fmt.Errorf("follower %d at %d of a failed log: %v", i, f.Next, f.err)
		}
		f.mu.Unlock()
	}
	if o.b%4 == 0 {
		return r.reopen()
	}
	if o.b%4 == 1 {
		return r.kill(o)
	}
	return r.power(o)
}
