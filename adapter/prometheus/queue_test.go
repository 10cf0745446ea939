package walprom_test

import (
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	walprom "github.com/tidemark/tidemark/adapter/prometheus"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

// watchQueue opens a queue with the consumer "mail", puts n items, and adds it to c.
func watchQueue(t *testing.T, c *walprom.Collector, name string, fs wal.FS, n int) (*queue.Queue, *queue.Consumer) {
	t.Helper()
	q, err := queue.Open("queue", &queue.Options{MaxBytes: 100_000, WhenFull: queue.Refuse, Log: wal.Options{FS: fs}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = q.Close() })
	mail, err := q.Consumer("mail")
	require.NoError(t, err)
	for range n {
		_, err := q.Put(t.Context(), make([]byte, 10_000))
		require.NoError(t, err)
	}
	require.NoError(t, c.AddQueue(name, q))
	return q, mail
}

const ofMail = `{consumer="mail",log="a"}`

func TestQueueIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := walprom.NewCollector()
		q, mail := watchQueue(t, c, "a", wal.NewMemFS(), 9)
		watchQueue(t, c, "b", wal.NewMemFS(), 0)
		_, err := q.Put(t.Context(), make([]byte, 20_000))
		require.ErrorIs(t, err, queue.ErrFull)
		require.NoError(t, mail.DropBefore(4))
		for range 2 {
			_, err := mail.Next(t.Context())
			require.NoError(t, err)
		}
		require.NoError(t, mail.Nack(4, time.Hour))
		time.Sleep(7 * time.Second)
		s, err := q.Stats()
		require.NoError(t, err)
		requireValues(t, c, map[string]float64{
			"queue_consumers": 1, "queue_backlog_bytes": float64(s.Bytes), "queue_oldest_age_seconds": 7, "queue_max_bytes": 100_000,
			"queue_blocked_puts": 0, "queue_refused_puts_total": 1, "queue_dropped_items_total": 0, "queue_stats_failing": 0,
			"consumer_lag_items" + ofMail: 6, "consumer_pending_items" + ofMail: 2, "consumer_delayed_items" + ofMail: 1,
			"consumer_backlog_bytes" + ofMail: float64(s.Bytes), "consumer_oldest_age_seconds" + ofMail: 7,
			"consumer_dropped_items_total" + ofMail: 3, "consumer_damaged_items_total" + ofMail: 0,
			`queue_backlog_bytes{log="b"}`: 0, `consumer_oldest_age_seconds{consumer="mail",log="b"}`: 0,
		})
	})
}

func TestQueuesAndConsumersComeAndGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, fs := walprom.NewCollector(), wal.NewMemFS()
		q, _ := watchQueue(t, c, "a", fs, 2)
		require.ErrorIs(t, c.AddQueue("b", q), walprom.ErrDuplicate)
		require.ErrorContains(t, c.AddQueue("b", nil), "is nil")
		_, err := q.Consumer("audit")
		require.NoError(t, err)
		require.NoError(t, q.DeleteConsumer("mail"))
		requireValues(t, c, map[string]float64{`consumer_lag_items{consumer="audit",log="a"}`: 2})
		require.NotContains(t, scrape(t, c), "consumer_lag_items"+ofMail)

		require.NoError(t, q.Close())
		requireState(t, c, "closed")
		require.NotContains(t, scrape(t, c), "queue_stats_failing")
		require.ErrorIs(t, c.AddQueue("b", q), wal.ErrClosed)
		watchQueue(t, c, "a", fs, 1)
		requireValues(t, c, map[string]float64{"consumer_lag_items" + ofMail: 3})
	})
}

func TestQueueThatCannotBeReadKeepsItsCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, d := walprom.NewCollector(), waltest.New(512)
		_, mail := watchQueue(t, c, "a", d.FS(), 9)
		d.Fail(waltest.Fault{Match: on(waltest.Read), Sticky: true, Err: syscall.EIO})
		requireValues(t, c, map[string]float64{"queue_stats_failing": 1, "consumer_lag_items" + ofMail: 9})
		require.NotContains(t, scrape(t, c), "queue_oldest_age_seconds")
		var unread *queue.ReadError
		_, err := mail.Next(t.Context())
		require.ErrorAs(t, err, &unread)
		requireValues(t, c, map[string]float64{"consumer_unreadable_items" + ofMail: float64(len(unread.IDs))})
		d.Heal()
		require.NoError(t, mail.Ack(unread.IDs...))
		requireValues(t, c, map[string]float64{"queue_stats_failing": 0, "consumer_unreadable_items" + ofMail: 0,
			"consumer_damaged_items_total" + ofMail: float64(len(unread.IDs))})
	})
}

func TestScrapeReturnsWhileAQueueHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, d := walprom.NewCollector(), waltest.New(512)
		watchQueue(t, c, "a", d.FS(), 9)
		watchQueue(t, c, "b", wal.NewMemFS(), 1)
		time.Sleep(time.Minute)
		var reads atomic.Int64
		healed := make(chan struct{})
		defer close(healed)
		d.Fail(waltest.Fault{Err: syscall.EIO, Match: func(call waltest.Call) bool {
			if call.Op == waltest.Read {
				reads.Add(1)
				<-healed
			}
			return false
		}})
		for range 3 {
			requireValues(t, c, map[string]float64{"queue_stats_failing": 1, "records": 9, `queue_stats_failing{log="b"}`: 0})
		}
		require.EqualValues(t, 1, reads.Load())
	})
}
