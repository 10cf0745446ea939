package queue_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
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
		Open: openSmall,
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
		Sample:    scale.Pick(t, 5, 40, 0, 0),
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

// Each write acknowledges one of 600 pending items. So the ledger is too large for the log, and has more than one sector.
func TestNoCrashLosesASaveInTheFile(t *testing.T) {
	const items = 600
	from := waltest.New(512)
	q, err := openSmall(from)
	require.NoError(t, err)
	_, err = q.PutBatch(t.Context(), make([][]byte, items)...)
	require.NoError(t, errors.Join(err, q.Close(), from.Remove("queue/LEDGER")))
	waltest.Run(t, waltest.Test[*queue.Queue]{
		From: from,
		Open: openSmall,
		Work: func(q *queue.Queue, w *waltest.Writes) error {
			c, _, err := takeAll(q, "a")
			for n := 0; n < 3 && err == nil; n++ {
				err = w.Do(func(n int) error { return errors.Join(c.Ack(queue.ID(2+n)), q.Sync()) })
			}
			return err
		},
		Check: func(q *queue.Queue, h waltest.History) error {
			_, got, err := takeAll(q, "a")
			if slices.ContainsFunc(h.Acked, func(n int) bool { return slices.Contains(got, queue.ID(2+n)) }) {
				return errors.New("an acknowledged item has come again")
			}
			return errors.Join(err, h.CheckCount(items-len(got)))
		},
		FailCalls: true,
		Kill:      true,
		Sample:    scale.Pick(t, 4, 20, 0, 0),
	})
}

func openSmall(d *waltest.Disk) (*queue.Queue, error) {
	log := wal.Options{FS: d.FS(), SegmentSize: 8 << 10, KeepFree: 32 << 10, Logger: slog.New(slog.DiscardHandler)}
	return queue.Open("queue", &queue.Options{Log: log})
}
