package main

import (
	"context"
	"fmt"

	"github.com/tidemark/tidemark/wal"
)

// truncateEvery is the number of records after which a machine with the default options saves.
const truncateEvery = 16 << 20 / (recordSize + 64)

// rate compares Do with Append, both with the default options. The plain log is truncated as often as that of the
// machine. Otherwise only the machine would write recycled files, which sync faster.
func (p plan) rate() error {
	for _, callers := range []int{1, 8, 64, 256} {
		rates, err := p.rates(callers, openAppend, openDo, openCancellableDo)
		if err != nil {
			return err
		}
		name := fmt.Sprintf("calls/s, goroutines %d: ", callers)
		p.compare(name+"Do, Append", rates[1], rates[0], atLeast(0.9))
		p.compare(name+"cancellable Do, Append", rates[2], rates[0], atLeast(0.9))
	}
	return nil
}

func openAppend(dir string) (target, error) {
	log, err := wal.Open(dir, nil)
	call := func(context.Context, int) error {
		lsn, err := log.Append(noise[:recordSize])
		if err != nil || lsn%truncateEvery != 0 {
			return err
		}
		return log.TruncateFront(lsn)
	}
	return target{call, log.Close}, err
}

func openCancellableDo(dir string) (target, error) {
	m, err := openHollow(dir, 8, nil)
	call := func(ctx context.Context, _ int) error {
		_, err := m.Do(ctx, noise[:recordSize])
		return err
	}
	return target{call, m.Close}, err
}

func openDo(dir string) (target, error) {
	t, err := openCancellableDo(dir)
	call := func(_ context.Context, caller int) error { return t.call(context.Background(), caller) }
	return target{call, t.close}, err
}
