package main

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/wal"
)

// long is how many records the log may have before truncateFront drops most of them.
const long = 400

// bulk is how many records a [Bulk] has. They take over 1 MiB.
const bulk = 4000

// do does one operation. An error means that the log broke a promise.
func (k *worker) do(kind judge.Kind, rnd *rand.Rand) error {
	if kind.IsBarrier() {
		k.mu.Lock()
		defer k.mu.Unlock()
	} else {
		k.mu.RLock()
		defer k.mu.RUnlock()
	}
	if k.failed.Load() {
		return nil
	}
	var err error
	switch kind {
	case judge.Append, judge.Large, judge.Written:
		err = k.call(judge.Op{Kind: kind, N: 1})
	case judge.Async, judge.Unwaited, judge.Single:
		err = k.async(kind)
	case judge.Batch, judge.AsyncBatch, judge.MetaBatch:
		err = k.call(judge.Op{Kind: kind, N: 1 + rnd.IntN(6)})
	case judge.Bulk:
		err = k.call(judge.Op{Kind: kind, N: bulk})
	case judge.Front:
		err = k.truncateFront(rnd)
	case judge.Back, judge.Overwrite, judge.Replace:
		err = k.truncateBack(kind, rnd)
	case judge.Reset, judge.Install:
		err = k.reset(kind, rnd)
	case judge.Rotate, judge.Sync:
		err = k.call(judge.Op{Kind: kind})
	case judge.Close:
		err = k.reopen()
	}
	if err != nil || k.log == nil {
		return err
	}
	if stalled := k.log.Err(); stalled != nil && !errors.Is(stalled, wal.ErrFailed) {
		return k.resolve()
	}
	return nil
}

// call does an operation, waits for its outcome, and reports it.
func (k *worker) call(op judge.Op) error {
	op, err := k.report.Called(op)
	if err != nil {
		return err
	}
	first, err := op.Do(k.log)
	if (errors.Is(err, wal.ErrNoSpace) || errors.Is(err, wal.ErrNotReady)) && op.Kind == judge.Sync { // pending appends are lost
		err = errors.Join(err, k.resolve())
	}
	return k.returned(op, first, err)
}

func (k *worker) async(kind judge.Kind) error {
	op, err := k.report.Called(judge.Op{Kind: kind, N: 1})
	if err != nil {
		return err
	}
	p, err := op.Start(k.log)
	if err != nil {
		return k.returned(op, 0, err)
	}
	if k.Early {
		return k.report.Succeeded(op, p.First)
	}
	if err := k.report.Placed(op, p.First); err != nil {
		return err
	}
	if kind == judge.Unwaited {
		k.unwaited.Lock()
		defer k.unwaited.Unlock()
		list := append(k.unwaited.list, pending{op, p})
		k.unwaited.list = list[max(0, len(list)-1000):]
		return nil
	}
	if kind == judge.Single { // no truncation runs, so the record still has its LSN
		return k.returned(op, p.First, k.log.WaitDurable(context.Background(), p.First))
	}
	return k.returned(op, p.First, p.Wait(context.Background()))
}

// truncateFront drops some of the oldest records, and most of them if there are more than long.
func (k *worker) truncateFront(rnd *rand.Rand) error {
	if !k.front.TryLock() {
		return nil
	}
	defer k.front.Unlock()
	first, last := k.log.FirstLSN(), k.log.LastLSN()
	n := int(last + 1 - first)
	drop := rnd.IntN(min(n, 50) + 1)
	switch {
	case n > long:
		drop = n - rnd.IntN(50)
	case rnd.IntN(10) == 0:
		drop = n
	}
	to := first + wal.LSN(drop)
	return k.call(judge.Op{Kind: judge.Front, Arg: to})
}

// truncateBack drops some of the newest records. Overwrite and Replace append others in the same batch.
func (k *worker) truncateBack(kind judge.Kind, rnd *rand.Rand) error {
	first, last := k.log.FirstLSN(), k.log.LastLSN()
	n := int(last + 1 - first)
	drop := rnd.IntN(min(n, 30) + 1)
	if rnd.IntN(20) == 0 {
		drop = n
	}
	to := last - wal.LSN(drop)
	if kind == judge.Back {
		return k.call(judge.Op{Kind: judge.Back, Arg: to})
	}
	return k.call(judge.Op{Kind: kind, N: 1 + rnd.IntN(4), Arg: to})
}

// reset drops all records. The next LSN is up to 50 lower than without the reset, or up to 99
// higher. Install appends other records in the same batch, or none.
func (k *worker) reset(kind judge.Kind, rnd *rand.Rand) error {
	next := k.log.LastLSN() + 100 - min(k.log.LastLSN()+99, wal.LSN(rnd.IntN(150)))
	if kind == judge.Install {
		return k.call(judge.Op{Kind: kind, N: rnd.IntN(4), Arg: next})
	}
	return k.call(judge.Op{Kind: judge.Reset, Arg: next})
}

// reopen closes the log and opens it again.
func (k *worker) reopen() error {
	op, err := k.report.Called(judge.Op{Kind: judge.Close})
	if err != nil {
		return err
	}
	if err := k.closed(op, k.log.Close()); err != nil {
		return err
	}
	if k.failed.Load() {
		k.log = nil
		return nil
	}
	return k.open()
}
