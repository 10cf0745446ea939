package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/wal"
)

// window is the largest number of asynchronous appends that a writer has pending.
const window = 31

// write appends until the process ends. The number of the writer decides how.
func (u *user) write(writer int) {
	const burst = 10 // records
	const every = time.Second * burst * soakWriters / soakRate
	for {
		start := time.Now()
		var ended []asyncAppend
		for records := 0; records < burst; {
			if writer%4 == 2 {
				n := 1 + rand.IntN(window)
				ended = append(ended, u.appendWindow(n)...)
				records += n
			} else {
				records += u.appendOnce(writer)
			}
		}
		if !u.wait(every - time.Since(start)) {
			return
		}
		u.waitAgain(ended)
	}
}

// appendOnce appends a record or a batch, and returns the number of records.
func (u *user) appendOnce(writer int) int {
	u.gate.RLock()
	defer u.gate.RUnlock()
	l := u.log.Load()
	op := u.called(appendOf(writer, l.LastLSN()+1))
	first, err := op.Do(l)
	u.returned(op, first, err)
	if err == nil && op.Kind == judge.MetaBatch && !bytes.Equal(l.Meta(), op.Meta()) {
		u.must(fmt.Errorf("the meta is %q, want %q", l.Meta(), op.Meta()))
	}
	return op.N
}

// appendOf chooses a writer's append. Some ask for the LSN next, which another writer may take first.
// Only one writer sets the meta, so it knows which meta the log must have.
func appendOf(writer int, next wal.LSN) judge.Op {
	switch {
	case writer == 1:
		return judge.Op{Kind: judge.Async, N: 1, At: next}
	case writer%4 != 3:
		return judge.Op{Kind: judge.Append, N: 1}
	}
	op := judge.Op{Kind: judge.Batch, N: 1 + rand.IntN(8)}
	if writer == 3 {
		op.Kind = judge.MetaBatch
	} else if rand.IntN(4) == 0 {
		op.At = next
	}
	return op
}

// asyncAppend is an asynchronous append that the log has accepted.
type asyncAppend struct {
	wal.Pending
	op      judge.Op
	outcome error // of the first Wait
}

// appendWindow tries to append n records asynchronously, and returns the accepted appends. It waits for
// them outside the gate, so TruncateBack and Close meet pending appends.
//
// It reports an LSN only with the outcome. Until then a full disk may give the LSN to another record.
func (u *user) appendWindow(n int) (appends []asyncAppend) {
	u.gate.RLock()
	u.pending.Add(1)
	defer u.pending.Done()
	for range n {
		op := u.called(judge.Op{Kind: judge.Async, N: 1})
		p, err := op.Start(u.log.Load())
		if err != nil {
			u.returned(op, 0, err)
			break
		}
		appends = append(appends, asyncAppend{Pending: p, op: op})
	}
	u.gate.RUnlock()

	for i := range appends {
		a := &appends[i]
		a.outcome = a.Wait(context.Background())
		u.returned(a.op, a.First, a.outcome)
	}
	return appends
}

// waitAgain checks that appends keep their outcomes. Other records may have their LSNs by now, or the log may be closed.
func (u *user) waitAgain(ended []asyncAppend) {
	for _, a := range ended {
		err := a.Wait(context.Background())
		isForgotten := errors.Is(err, wal.ErrUnknownOutcome) // after many later failures
		if !isForgotten && (err == nil) != (a.outcome == nil) {
			u.must(fmt.Errorf("%v: the first Wait returns %v, and the second %v", a.op, a.outcome, err))
		}
	}
}

// truncate truncates the log at both ends until the process ends. Each truncation at the back is a
// barrier, which lets the judge forget the earlier calls.
func (u *user) truncate() {
	for u.wait(rand.N(100 * time.Millisecond)) {
		if rand.IntN(4) > 0 {
			u.truncateFront()
		} else {
			u.truncateBack()
		}
	}
}

// truncateFront keeps the log short. Sometimes it rotates first.
func (u *user) truncateFront() {
	u.gate.RLock()
	defer u.gate.RUnlock()
	retained := wal.LSN(retainedKilled)
	if u.job.Lasts {
		retained = retainedLasting
	}
	first, last := u.log.Load().Bounds()
	if rand.IntN(20) == 0 {
		u.do(judge.Op{Kind: judge.Rotate})
	}
	if last > first+retained {
		u.do(judge.Op{Kind: judge.Front, Arg: last - retained})
	}
}

func (u *user) truncateBack() {
	u.gate.Lock()
	defer u.gate.Unlock()
	first, last := u.log.Load().Bounds()
	dropped := min(last+1-first, wal.LSN(rand.IntN(20)))
	u.doBarrier(judge.Op{Kind: judge.Back, Arg: last - dropped})
}

// reopen closes the log and opens it again, every 1 to 11 seconds.
func (u *user) reopen() {
	for u.wait(time.Second + rand.N(10*time.Second)) {
		u.gate.Lock()
		u.doBarrier(judge.Op{Kind: judge.Close})
		if err := u.open(); err != nil {
			u.must(fmt.Errorf("close and open: %w", err))
		}
		u.gate.Unlock()
		u.must(u.report.Printf(reopenedLine))
	}
}

// do does an operation, and reports it. The caller holds the gate for reading.
func (u *user) do(op judge.Op) {
	op = u.called(op)
	first, err := op.Do(u.log.Load())
	u.returned(op, first, err)
}

// doBarrier is do for a caller that holds the gate for writing.
func (u *user) doBarrier(op judge.Op) {
	op = u.called(op)
	first, err := op.Do(u.log.Load())
	u.pending.Wait() // the judge needs their outcomes first
	u.returned(op, first, err)
}

func (u *user) called(op judge.Op) judge.Op {
	op, err := u.report.Called(op)
	u.must(err)
	return op
}

// returned reports an outcome. It ends the process if the log may not return that error.
func (u *user) returned(op judge.Op, first wal.LSN, err error) {
	switch {
	case err == nil:
		u.must(u.report.Succeeded(op, first))
	case mayRefuse(op, err):
		u.must(u.report.Refused(op))
	default:
		u.must(fmt.Errorf("%v: %w", op, err))
	}
}

func mayRefuse(op judge.Op, err error) bool {
	if op.Kind == judge.Front { // It must work on a full disk, but the appends before it may have failed.
		return errors.Is(err, wal.ErrNotFound)
	}
	return errors.Is(err, wal.ErrNoSpace) || op.At != 0 && errors.Is(err, wal.ErrConflict)
}
