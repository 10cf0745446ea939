package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/service/client"
)

// follow tails the log from its start with a new client, until next returns false.
func (t *trial) follow(ctx context.Context, next func(*client.Record) bool) error {
	c, err := dialTidemark(t.Group[0].Address)
	if err != nil {
		return err
	}
	defer c.close()
	var want uint64
	for record, err := range c.log.Tail(ctx, client.From(0), nil) {
		if err != nil {
			return err
		} else if record.Offset != want {
			return fmt.Errorf("the tail got offset %d, want %d", record.Offset, want)
		}
		if want++; !next(record) {
			break
		}
	}
	return nil
}

// tailLatency measures the median time from the start of an append until a tail has its record.
func tailLatency(d time.Duration) work {
	return func(ctx context.Context, t *trial) (result, error) {
		// Each value starts with the time of its append. A shorter value ends the tail.
		epoch, last := time.Now(), []byte("last")
		stamped := func(ctx context.Context, c conn, more func() bool) (err error) {
			source, value := noise(), make([]byte, recordSize)
			for err == nil && more() {
				source.Read(value)
				binary.LittleEndian.PutUint64(value, uint64(time.Since(epoch)))
				err = t.append(ctx, c, value)
			}
			return err
		}

		var times []float64 // by offset
		var s span
		group, ctx := errgroup.WithContext(ctx)
		group.Go(func() error {
			return t.follow(ctx, func(r *client.Record) bool {
				if len(r.Value) == len(last) {
					return false
				}
				sent := time.Duration(binary.LittleEndian.Uint64(r.Value))
				times = append(times, microseconds(time.Since(epoch)-sent))
				return true
			})
		})
		group.Go(func() (err error) {
			if err := t.warmUp(ctx, 1, stamped, d); err != nil {
				return err
			}
			if s, err = t.runFor(ctx, stamped, d); err != nil {
				return err
			}
			return t.append(ctx, t.conns[0], last)
		})
		if err := group.Wait(); err != nil {
			return result{}, err
		}
		return s.result(rounds.Median(times[len(times)-int(s.records):])), nil
	}
}

// idleTails measures the share of a core that the server needs for n idle tails, in percent. Each
// tail gets one record before the measurement and one after it, which shows that it was there.
func idleTails(n int, d time.Duration) work {
	return func(ctx context.Context, t *trial) (result, error) {
		if err := t.connect(ctx, 1); err != nil {
			return result{}, err
		}
		if err := t.append(ctx, t.conns[0], []byte("before")); err != nil {
			return result{}, err
		}
		group, ctx := errgroup.WithContext(ctx)
		waiting := make(chan struct{}, n)
		for i := range n {
			group.Go(func() error {
				sleep(ctx, d/2/time.Duration(n)*time.Duration(i))
				return t.follow(ctx, func(r *client.Record) bool {
					if r.Offset == 0 {
						waiting <- struct{}{}
					}
					return r.Offset == 0
				})
			})
		}
		var s span
		group.Go(func() (err error) {
			for range n {
				select {
				case <-waiting:
				case <-ctx.Done():
				}
			}
			rest := func(ctx context.Context, _ conn, _ func() bool) error { return sleep(ctx, d) }
			if s, err = t.run(ctx, rest, nil); err != nil {
				return err
			}
			return t.append(ctx, t.conns[0], []byte("after"))
		})
		err := group.Wait()
		return result{value: 100 * s.cpu.Seconds() / s.took.Seconds()}, err
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
