package queue_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/tidemark/tidemark/internal/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

// Each round of the work has three writes: a batch of two items, the acknowledgement of the second, and that of the first.
// These items are left after so many writes.
func leftAfter(writes int) ids {
	first := 2*(writes/3) + 1
	return [3]ids{nil, span(first, first+1), span(first, first)}[writes%3]
}

func TestNoCrashLosesAnItemOrADurableAcknowledgement(t *testing.T) {
	waltest.Run(t, waltest.Test[*queue.Queue]{
		Open: func(d *waltest.Disk) (*queue.Queue, error) {
			log := wal.Options{FS: d.FS(), SegmentSize: 8 << 10, KeepFree: 32 << 10, Logger: slog.New(slog.DiscardHandler)}
			return queue.Open("queue", &queue.Options{Log: log})
		},
		Work: func(q *queue.Queue, w *waltest.Writes) (err error) {
			for first := queue.ID(1); first < 10 && err == nil; first += 2 {
				err = round(q, w, first)
			}
			return err
		},
		Check: func(q *queue.Queue, h waltest.History) error {
			_, got, err := takeAll(q, "a")
			want := leftAfter(len(h.Acked))
			if err != nil || int(q.Log().LastLSN()) < 2*(len(h.Acked)/3) {
				return errors.Join(errors.New("the queue does not read, or would give an ID again"), err)
			}
			if !slices.Equal(got, want) && !slices.Equal(got, leftAfter(len(h.Acked)+len(h.Unsure))) {
				return fmt.Errorf("got the items %v, want %v", got, want)
			}
			return nil
		},
		FailCalls: true,
		FillDisk:  true,
		Sample:    scale.Pick(t, 12, 40, 0, 0),
	})
}

func round(q *queue.Queue, w *waltest.Writes, first queue.ID) error {
	err := w.Do(func(int) error {
		_, err := q.PutBatch(context.Background(), dataOf(first, 900), dataOf(first+1, 900))
		return err
	})
	if err != nil {
		return err
	}
	c, _, err := takeAll(q, "a")
	for id := first + 1; id >= first && err == nil; id-- {
		err = w.Do(func(int) error { return errors.Join(c.Ack(id), q.Sync()) })
	}
	return err
}
