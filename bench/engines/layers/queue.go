package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/joncrlsn/dque"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
)

// queue compares a queue with Append, and with dque. Each queue has one consumer, and a turn lasts until that has finished all
// items. dque syncs each Enqueue and each Dequeue. Its only other mode syncs neither.
func (p plan) queue() error {
	for _, producers := range []int{1, 8, 64} {
		rates, err := p.rates(producers, p.openAppend, p.openPut, p.openCancellablePut, openDque)
		if err != nil {
			return err
		}
		name := fmt.Sprintf("items/s, producers %d: ", producers)
		p.compare(name+"queue, Append", rates[1], rates[0], atLeast(0.8))
		p.compare(name+"cancellable queue, Append", rates[2], rates[0], atLeast(0.8))
		p.compare(name+"queue, dque", rates[1], rates[3], noGoal)
	}
	return nil
}

func (p plan) openCancellablePut(dir string) (target, error) {
	q, err := queue.Open(dir, &queue.Options{MaxBytes: 1 << 30})
	if err != nil {
		return target{}, err
	}
	c, err := q.Consumer("bench")
	if err != nil {
		return target{}, errors.Join(err, q.Close())
	}
	t := consuming(q.Close, wal.ErrClosed, func() bool { return c.Lag() == 0 }, func() error {
		item, err := c.Next(context.Background())
		if err != nil {
			return err
		}
		return c.Ack(item.ID)
	})
	t.call = func(ctx context.Context, _ int) error {
		_, err := q.Put(ctx, noise[:recordSize])
		return err
	}
	return t, p.warmUp(func(records [][]byte) error {
		_, err := q.PutBatch(context.Background(), records...)
		t.drain()
		return err
	})
}

func (p plan) openPut(dir string) (target, error) {
	t, err := p.openCancellablePut(dir)
	return t.withoutContext(), err
}

func openDque(dir string) (target, error) {
	const itemsPerSegment = 10_000
	type item struct{ Data []byte }
	q, err := dque.New(filepath.Base(dir), filepath.Dir(dir), itemsPerSegment, func() any { return new(item) })
	if err != nil {
		return target{}, err
	}
	t := consuming(q.Close, dque.ErrQueueClosed, func() bool { return q.Size() == 0 }, func() error {
		_, err := q.DequeueBlock()
		return err
	})
	t.call = func(context.Context, int) error { return q.Enqueue(&item{noise[:recordSize]}) }
	return t, nil
}

// consuming repeats take in the background until it fails, and returns a target without a call. Only errClosed is no failure.
func consuming(closeQueue func() error, errClosed error, isEmpty func() bool, take func() error) target {
	var failure error
	taken := make(chan struct{}, 1)
	go func() {
		defer close(taken)
		for failure == nil {
			failure = take()
			select {
			case taken <- struct{}{}:
			default:
			}
		}
	}()
	return target{
		drain: func() {
			for running := true; running && !isEmpty(); {
				_, running = <-taken
			}
		},
		close: func() error {
			if err := closeQueue(); err != nil {
				return err
			}
			for range taken {
			}
			if errors.Is(failure, errClosed) {
				return nil
			}
			return failure
		},
	}
}
