package check

import (
	"bytes"
	"log/slog"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

// queueItem replaces the program's log with a queue that has one item, and returns its consumer.
func (p *program) queueItem(o queue.Options) *queue.Consumer {
	require.NoError(p.t, p.log.Close())
	o.Log = wal.Options{FS: p.disk.FS(), SegmentSize: 64 << 10, Logger: slog.New(slog.DiscardHandler)}
	q, err := queue.Open("queue", &o)
	require.NoError(p.t, err)
	p.t.Cleanup(func() { require.NoError(p.t, q.Close()) })
	require.NoError(p.t, p.logs.AddQueue(p.name, q))
	p.log = q.Log()
	c, err := q.Consumer("mail")
	require.NoError(p.t, err)
	_, err = q.Put(p.t.Context(), record)
	require.NoError(p.t, err)
	return c
}

func itemWaitsFor(p *program, d time.Duration) {
	c := p.queueItem(queue.Options{})
	p.watch(d)
	require.NoError(p.t, c.DropBefore(2))
}

func itemExpires(p *program) {
	p.queueItem(queue.Options{MaxAge: 5 * time.Minute, WhenFull: queue.DropOldest})
	p.watch(70 * time.Minute)
}

func itemIsDamaged(p *program) {
	c := p.queueItem(queue.Options{})
	p.watch(5 * time.Minute)
	path := p.log.Segments()[0].Path
	data, err := p.disk.ReadFile(path)
	require.NoError(p.t, err)
	p.damage(path, int64(bytes.Index(data, record)))
	_, _, err = c.TryNext()
	require.NoError(p.t, err)
	p.watch(time.Hour)
}

// failNext lets the read of the item fail. The disk then heals, so only the consumer's own state can fire an alert.
func (p *program) failNext(c *queue.Consumer) (unread *queue.ReadError) {
	p.watch(5 * time.Minute)
	p.fail(waltest.Read, syscall.EIO)
	_, _, err := c.TryNext()
	require.ErrorAs(p.t, err, &unread)
	p.disk.Heal()
	return unread
}

func itemIsUnreadableForAMoment(p *program) {
	c := p.queueItem(queue.Options{})
	p.failNext(c)
	p.watch(3 * time.Minute)
	item, err := c.Next(p.t.Context())
	require.NoError(p.t, err)
	require.NoError(p.t, c.Ack(item.ID))
	p.watch(time.Hour)
}

func unreadableItemIsGivenUp(p *program) {
	c := p.queueItem(queue.Options{})
	unread := p.failNext(c)
	p.watch(10 * time.Minute)
	require.NoError(p.t, c.Ack(unread.IDs...))
	p.watch(time.Hour)
}
