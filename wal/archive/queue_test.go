package archive

import (
	"fmt"
	"io/fs"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
)

// outbox is a machine whose log is a compressed and encrypted queue with one consumer.
type outbox struct {
	*machine
	queue    *queue.Queue
	consumer *queue.Consumer
}

// backlog is the number of items that the consumer leaves.
const backlog = 6

func itemAt(id queue.ID) []byte { return fmt.Appendf(nil, "%-2000d%s", id, stateAt(id)) }

// withOutbox runs f before the archiver has started.
func withOutbox(t *testing.T, f func(o *outbox)) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, newBucket(), "a")
		var err error
		m.logOpts.Codec, err = wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get, Compressor: codectest.Runs{}})
		m.ok(err)
		m.logOpts.SegmentSize = 16 * kib
		m.logOpts.KeepFree = 4 * kib
		o := &outbox{machine: m}
		o.queue, o.consumer = o.openQueue(m.disk.FS(), logDir)
		defer o.queue.Close()
		m.Log = o.queue.Log()
		f(o)
	})
}

func (o *outbox) openQueue(fsys wal.FS, dir string) (*queue.Queue, *queue.Consumer) {
	opts := queue.Options{Log: o.logOpts}
	opts.Log.FS = fsys
	q, err := queue.Open(dir, &opts)
	o.ok(err)
	c, err := q.Consumer("mail")
	o.ok(err)
	return q, c
}

// work puts n items. After each, the consumer durably acknowledges all except for the backlog.
func (o *outbox) work(n int) {
	for range n {
		_, err := o.queue.Put(o.t.Context(), itemAt(o.LastLSN()+1))
		o.ok(err)
		if o.consumer.Lag() > backlog {
			item, err := o.consumer.Next(o.t.Context())
			o.ok(err)
			o.ok(o.consumer.Ack(item.ID))
			o.ok(o.queue.Sync())
		}
	}
}

// delivers checks that the consumer of a copy gets exactly the items first to last.
func (o *outbox) delivers(fsys wal.FS, dir string, first, last queue.ID) {
	q, c := o.openQueue(fsys, dir)
	defer q.Close()
	require.EqualValues(o.t, last+1-first, c.Lag(), "the queue that ends at %d", last)
	for id := first; id <= last; id++ {
		item, err := c.Next(o.t.Context())
		o.ok(err)
		require.Equal(o.t, itemAt(id), item.Data)
	}
}

// restoresItems returns the error of a restore, or checks its items.
func (o *outbox) restoresItems(opts RestoreOptions, first, last queue.ID) error {
	opts.FS = wal.NewMemFS()
	_, err := Restore(o.t.Context(), o.link.bucket, logDir, &opts)
	if err == nil {
		o.delivers(opts.FS, logDir, first, last)
	}
	return err
}

// refusedLSNs restores the queue to each LSN. It returns those that the archive refuses.
func (o *outbox) refusedLSNs() (refused []queue.ID) {
	for id := queue.ID(1); id <= o.LastLSN(); id++ {
		if err := o.restoresItems(RestoreOptions{LSN: id}, max(id, backlog+1)-backlog, id); err != nil {
			require.True(o.t, isGone(err), err)
			refused = append(refused, id)
		}
	}
	return refused
}

func TestEachCopyOfAQueueHasItsBacklog(t *testing.T) {
	withOutbox(t, func(o *outbox) {
		o.start()
		points := map[queue.ID]Point{}
		for range 3 {
			pass(time.Minute)
			o.work(7)
			o.ok(o.upload())
			spans, err := History(o.t.Context(), o.link)
			o.ok(err)
			points[o.LastLSN()] = spans[0].To
			_, err = o.Checkpoint("/copy")
			o.ok(err)
		}
		require.Greater(o.t, o.FirstLSN(), wal.LSN(1))
		o.delivers(o.disk.FS(), "/copy", 16, 21)
		for last, p := range points {
			o.ok(o.restoresItems(RestoreOptions{Time: p.Time}, last+1-backlog, last))
			o.ok(o.restoresItems(RestoreOptions{Piece: p.Piece, Codec: o.logOpts.Codec}, last+1-backlog, last))
		}
		require.Empty(o.t, o.refusedLSNs())
	})
}

func TestQueueIsNotRestoredToAnLSNWhoseBacklogIsGone(t *testing.T) {
	withOutbox(t, func(o *outbox) {
		o.work(20)
		o.start()
		first := o.FirstLSN()
		require.Len(o.t, o.refusedLSNs(), int(first+backlog-1))
		require.ErrorContains(o.t, o.refuses(RestoreOptions{LSN: first}), "the queue needs the records from")
		o.ok(o.restoresItems(RestoreOptions{LSN: first, AcceptLoss: true}, first, first))
	})
}

func TestRetentionLeavesNoQueueWithAPartOfItsBacklog(t *testing.T) {
	withOutbox(t, func(o *outbox) {
		o.opts.Keep = time.Minute
		o.start()
		hold, err := o.Hold("test", 1) // so the log's front jumps, to the middle of a segment
		o.ok(err)
		o.work(20)
		hold.Release()
		pass(2 * time.Minute)
		refused := o.refusedLSNs()
		require.NotEmpty(o.t, refused)
		require.NotContains(o.t, refused, o.LastLSN())
	})
}

// A queue does that on a full disk.
func TestQueueThatHasTruncatedBeforeItsSaveIsRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &outbox{machine: newMachine(t, newBucket(), "a")}
		o.open()
		ledger := queuefmt.Ledger{Front: 1, Consumers: []queuefmt.Consumer{{Name: "mail", Next: 1}}}
		for id := range queue.ID(backlog) {
			var b wal.Batch
			b.SetMeta(ledger.Encode())
			header := queuefmt.ItemHeader(time.Now())
			b.Add(append(header[:], itemAt(id+1)...))
			_, err := o.AppendBatch(&b)
			o.ok(err)
		}
		o.ok(o.TruncateFront(backlog))
		o.start()
		o.ok(o.restoresItems(RestoreOptions{}, backlog, backlog))
		_, err := o.Checkpoint("/copy")
		o.ok(err)
		o.delivers(o.disk.FS(), "/copy", backlog, backlog)
	})
}

func TestIdleQueueFreesItsFilesOnceTheArchiveHasThem(t *testing.T) {
	withOutbox(t, func(o *outbox) {
		o.start()
		o.link.down()
		o.work(60)
		pass(time.Minute)
		held := o.disk.Used()
		o.link.up()
		pass(2 * time.Minute)
		require.Less(o.t, o.disk.Used(), held*2/3)
		o.ok(o.restoresItems(RestoreOptions{LSN: 10}, 4, 10))
		o.ok(o.restoresItems(RestoreOptions{}, 55, 60))
	})
}

// closeArchiverInOutage returns the path of a segment that the queue no longer needs, and that the archive lacks.
func (o *outbox) closeArchiverInOutage() string {
	o.link.down()
	o.start()
	o.work(60)
	require.ErrorIs(o.t, o.archiver.Close(o.t.Context()), errDown)
	return o.Segments()[0].Path
}

func TestAQueueKeepsItsSegmentsLongAfterItsArchiverHasClosed(t *testing.T) {
	withOutbox(t, func(o *outbox) {
		oldest := o.closeArchiverInOutage()
		pass(time.Hour)
		o.ok(o.queue.Close())
		_, err := o.disk.Stat(oldest)
		o.ok(err)
	})
}

func TestAFullQueueNamesItsArchiveAndGoesOnAfterEnd(t *testing.T) {
	withOutbox(t, func(o *outbox) {
		oldest := o.closeArchiverInOutage()
		o.disk.SetLimit(o.disk.Used())
		var err error
		for err == nil {
			_, err = o.queue.Put(o.t.Context(), make([]byte, kib))
		}
		require.ErrorIs(o.t, err, wal.ErrNoSpace)
		require.ErrorContains(o.t, err, "archive.End")
		o.ok(End(o.queue.Log()))
		pass(time.Second)
		_, err = o.disk.Stat(oldest)
		require.ErrorIs(o.t, err, fs.ErrNotExist)
		_, err = o.queue.Put(o.t.Context(), make([]byte, kib))
		o.ok(err)
	})
}

func TestAQueueBeginsNoSegmentInCloseThatWouldExceedMaxHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &outbox{machine: newMachine(t, newBucket(), "a")}
		o.logOpts = wal.Options{}
		o.opts.MaxHeld = 64 * kib
		run := func(work func()) {
			o.queue, o.consumer = o.openQueue(o.disk.FS(), logDir)
			o.Log = o.queue.Log()
			o.start()
			work()
			o.ok(o.archiver.Close(t.Context()))
			o.ok(o.queue.Close())
		}
		run(func() {
			id, err := o.queue.Put(t.Context(), make([]byte, 2<<20))
			o.ok(err)
			o.ok(o.upload())
			_, err = o.consumer.Next(t.Context())
			o.ok(err)
			o.ok(o.consumer.Ack(id))
		})
		run(func() {})
		require.Zero(t, o.archiver.Status().Gaps)
	})
}
