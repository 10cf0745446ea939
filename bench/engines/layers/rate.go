package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/wal"
)

// truncateEvery is the number of records after which a machine with the default options saves.
const truncateEvery = 16 << 20 / (recordSize + 64)

// warmUp passes as many records to appendAll as ten saves cover, at the default size. The log then recycles its files.
// Otherwise a slightly faster target would do so some rounds earlier, and seem much faster.
func (p plan) warmUp(appendAll func(records [][]byte) error) error {
	records := slices.Repeat([][]byte{noise[:recordSize]}, warmBatch)
	for range min(p.size>>10, 10*truncateEvery) / warmBatch {
		if err := appendAll(records); err != nil {
			return err
		}
	}
	return nil
}

// warmBatch is a number of records. With larger syncs the log would not fill its new files with zeros. A target that ended its
// warm-up in such a file would have half its rate for many rounds.
const warmBatch = 96

// rate compares Do with Append, both with the default options. The plain log is truncated as often as that of the
// machine. Otherwise only the machine would write recycled files, which sync faster.
func (p plan) rate() error {
	for _, callers := range []int{1, 8, 64, 256} {
		rates, err := p.rates(callers, p.openAppend, p.openDo, p.openCancellableDo, p.openCancellableAppend)
		if err != nil {
			return err
		}
		name := fmt.Sprintf("calls/s, goroutines %d: ", callers)
		p.compare(name+"cancellable append, Append", rates[3], rates[0], atLeast(0.9))
		p.compare(name+"Do, Append", rates[1], rates[0], atLeast(0.9))
		p.compare(name+"cancellable Do, Append", rates[2], rates[0], atLeast(0.9))
		p.compare(name+"cancellable Do, cancellable append", rates[2], rates[3], noGoal)
	}
	return nil
}

func (p plan) openAppend(dir string) (target, error) {
	return p.openLog(dir, func(_ context.Context, log *wal.Log) (wal.LSN, error) { return log.Append(noise[:recordSize]) })
}

// openCancellableAppend shows the cost of a context without a machine: its caller must leave the sync to another goroutine.
func (p plan) openCancellableAppend(dir string) (target, error) {
	return p.openLog(dir, func(ctx context.Context, log *wal.Log) (wal.LSN, error) {
		pending, err := log.AppendContext(ctx, 0, noise[:recordSize])
		if err != nil {
			return 0, err
		}
		return pending.First, pending.Wait(ctx)
	})
}

func (p plan) openLog(dir string, appendOne func(context.Context, *wal.Log) (wal.LSN, error)) (target, error) {
	log, err := wal.Open(dir, nil)
	if err != nil {
		return target{}, err
	}
	err = p.warmUp(func(records [][]byte) error {
		var b wal.Batch
		for _, r := range records {
			b.Add(r)
		}
		lsn, err := log.AppendBatch(&b)
		if err != nil || lsn%truncateEvery >= warmBatch {
			return err
		}
		return log.TruncateFront(lsn)
	})
	call := func(ctx context.Context, _ int) error {
		lsn, err := appendOne(ctx, log)
		if err != nil || lsn%truncateEvery != 0 {
			return err
		}
		return log.TruncateFront(lsn)
	}
	return target{call: call, close: log.Close}, err
}

func (p plan) openCancellableDo(dir string) (target, error) {
	m, err := openHollow(dir, 8, nil)
	if err != nil {
		return target{}, err
	}
	err = p.warmUp(func(records [][]byte) error {
		_, err := m.DoBatch(context.Background(), records...)
		return err
	})
	call := func(ctx context.Context, _ int) error {
		_, err := m.Do(ctx, noise[:recordSize])
		return err
	}
	return target{call: call, close: m.Close}, err
}

func (p plan) openDo(dir string) (target, error) {
	t, err := p.openCancellableDo(dir)
	return t.withoutContext(), err
}
