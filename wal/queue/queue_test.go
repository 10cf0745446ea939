package queue_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

// rig is a queue on a simulated disk, in a bubble of synctest.
type rig struct {
	*queue.Queue
	t    *testing.T
	disk *waltest.Disk
	opts queue.Options
	logs *lines
}

type lines struct {
	sync.Mutex
	all string
}

func (l *lines) Write(p []byte) (int, error) {
	l.Lock()
	defer l.Unlock()
	l.all += string(p)
	return len(p), nil
}

func (l *lines) String() string {
	l.Lock()
	defer l.Unlock()
	return l.all
}

func run(t *testing.T, o queue.Options, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, disk: waltest.New(4096), opts: o, logs: new(lines)}
		r.opts.Log.Logger = slog.New(slog.NewTextHandler(r.logs, &slog.HandlerOptions{Level: slog.LevelWarn}))
		r.open()
		defer func() { r.Close() }()
		test(t, r)
	})
}

func (r *rig) open() {
	r.t.Helper()
	r.opts.Log.FS = r.disk.FS()
	q, err := queue.Open("queue", &r.opts)
	require.NoError(r.t, err)
	r.Queue = q
}

func (r *rig) restart() {
	r.t.Helper()
	require.NoError(r.t, r.Close())
	r.open()
}

// crash kills the process. The crash tests cut the power.
func (r *rig) crash() {
	r.t.Helper()
	r.disk = r.disk.Kill()
	r.Close()
	r.open()
}

func (r *rig) consumer(name string) *queue.Consumer {
	r.t.Helper()
	c, err := r.Consumer(name)
	require.NoError(r.t, err)
	return c
}

// dataOf returns the data of an item of that size.
func dataOf(id queue.ID, size int) []byte {
	data := make([]byte, size)
	copy(data, "<"+strconv.Itoa(int(id))+">")
	return data
}

func (r *rig) tryPut(n, size int) error {
	items := make([][]byte, n)
	for i := range items {
		items[i] = dataOf(r.Log().LastLSN()+1+queue.ID(i), size)
	}
	_, err := r.PutBatch(r.t.Context(), items...)
	return err
}

// put puts a batch of n items.
func (r *rig) put(n, size int) {
	r.t.Helper()
	require.NoError(r.t, r.tryPut(n, size))
}

// fill puts items until that fails with want, and returns their number.
func (r *rig) fill(size int, want error) (n int) {
	r.t.Helper()
	for ; n < 5000; n++ {
		if err := r.tryPut(1, size); err != nil {
			require.ErrorIs(r.t, err, want)
			return n
		}
	}
	r.t.Fatalf("got no error, want %v", want)
	return n
}

// takeAll gets all items that are ready for a consumer, and checks their data. It returns their LSNs, which are their
// IDs unless those have skipped ahead.
func takeAll(q *queue.Queue, name string) (c *queue.Consumer, got ids, err error) {
	c, err = q.Consumer(name)
	if err != nil {
		return nil, nil, err
	}
	for {
		item, ok, err := c.TryNext()
		if !ok {
			return c, got, err
		}
		lsn, _ := skipsOf(q).LSN(item.ID)
		if !bytes.Equal(dataOf(lsn, len(item.Data)), item.Data) {
			return c, got, fmt.Errorf("item %d has %.20q", item.ID, item.Data)
		}
		got = append(got, lsn)
	}
}

func skipsOf(q *queue.Queue) queuefmt.Skips {
	ledger, _ := queuefmt.ParseLedger(q.Log().Meta()) // Open has parsed it too
	return ledger.Skips
}

func (r *rig) take(name string) ids {
	r.t.Helper()
	_, got, err := takeAll(r.Queue, name)
	require.NoError(r.t, err)
	return got
}

func (r *rig) next(name string) queue.Item {
	r.t.Helper()
	item, err := r.consumer(name).Next(r.t.Context())
	require.NoError(r.t, err)
	return item
}

func (r *rig) ack(name string, done ...queue.ID) {
	r.t.Helper()
	require.NoError(r.t, r.consumer(name).Ack(done...))
}

func (r *rig) drain(name string) ids {
	r.t.Helper()
	got := r.take(name)
	r.ack(name, got...)
	return got
}

// smallBudget leaves the log no room for saves, while it has few items.
var smallBudget = queue.Options{MaxBytes: 2000}

// syncToFile is Sync, and checks that the save goes to the file LEDGER.
func (r *rig) syncToFile() {
	r.t.Helper()
	r.disk.Trace()
	require.NoError(r.t, r.Sync())
	require.Contains(r.t, r.disk.Trace(), "sync LEDGER")
}

func (r *rig) stats() queue.Stats {
	r.t.Helper()
	s, err := r.Stats()
	require.NoError(r.t, err)
	return s
}

type ids = []queue.ID

func span(first, last int) (all ids) {
	for id := first; id <= last; id++ {
		all = append(all, queue.ID(id))
	}
	return all
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// blocked starts a call, and checks that it waits.
func blocked(t *testing.T, call func() error) <-chan error {
	t.Helper()
	result := make(chan error, 1)
	go func() { result <- call() }()
	pass(10 * time.Millisecond)
	require.Empty(t, result)
	return result
}

func (r *rig) blockedNext(name string) <-chan error {
	r.t.Helper()
	c := r.consumer(name)
	return blocked(r.t, func() error {
		_, err := c.Next(r.t.Context())
		return err
	})
}

func (r *rig) blockedPut(ctx context.Context, size int) <-chan error {
	r.t.Helper()
	return blocked(r.t, func() error {
		_, err := r.Put(ctx, make([]byte, size))
		return err
	})
}

func TestBadOptionsAreRefused(t *testing.T) {
	for want, o := range map[string]queue.Options{
		"want 0 or more":  {MaxBytes: -1},
		"want 0 to 10000": {MaxPending: 10_001},
		"WhenFull is 9":   {WhenFull: 9},
		"set WhenFull":    {MaxAge: time.Hour},
		"see Inspect":     {Log: wal.Options{ReadOnly: true}},
		"only durable":    {Log: wal.Options{Sync: wal.SyncNone}},
		"leave Recovery":  {Log: wal.Options{Recovery: wal.PointInTime}},
	} {
		_, err := queue.Open(t.TempDir(), &o)
		require.ErrorContains(t, err, want)
	}
}

func TestOnlyTheQueueWritesToItsLog(t *testing.T) {
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get})
	require.NoError(t, err)
	run(t, queue.Options{Log: wal.Options{Codec: codec}}, func(t *testing.T, r *rig) {
		r.put(1, 10)
		require.ErrorIs(t, r.Log().TruncateFront(2), wal.ErrOwned)
		require.NoError(t, r.Close())
		_, err := wal.Open("queue", &r.opts.Log)
		require.ErrorIs(t, err, wal.ErrOwned)
		require.ErrorContains(t, err, "queue.Open")
		_, err = queue.Open("queue", &queue.Options{Log: wal.Options{FS: r.disk.FS()}})
		require.ErrorIs(t, err, wal.ErrKey)
		r.open()
		require.Equal(t, ids{1}, r.take("a"))
	})
}

func TestOpenLeavesAnotherLogAsItIs(t *testing.T) {
	for _, fill := range []func(*wal.Batch, []byte){(*wal.Batch).Add, (*wal.Batch).SetMeta} {
		disk := waltest.New(512)
		o := wal.Options{FS: disk.FS()}
		log, err := wal.Open("log", &o)
		require.NoError(t, err)
		var b wal.Batch
		fill(&b, []byte("of another program"))
		_, err = log.AppendBatch(&b)
		require.NoError(t, errors.Join(err, log.Close()))

		disk.OnChange(func(c waltest.Call) { t.Error(c) })
		_, err = queue.Open("log", &queue.Options{Log: o})
		require.ErrorIs(t, err, wal.ErrOwned)
		_, err = queue.Inspect("log", &o)
		require.ErrorIs(t, err, wal.ErrOwned)
	}
}

func TestEachEndWakesEveryWaiter(t *testing.T) {
	for want, end := range map[error]func(*rig){
		wal.ErrClosed: func(r *rig) { r.Close() },
		wal.ErrFailed: func(r *rig) {
			r.disk.Fail(waltest.Fault{Match: waltest.Call.Changes, Sticky: true})
			_, err := r.Consumer("b")
			require.Error(r.t, err)
		},
	} {
		run(t, queue.Options{MaxBytes: 1000}, func(t *testing.T, r *rig) {
			r.put(1, 800)
			r.take("a")
			waiters := []<-chan error{r.blockedNext("a"), r.blockedNext("a")}
			waiters = append(waiters, r.blockedPut(t.Context(), 800), r.blockedPut(t.Context(), 1))
			end(r)
			for _, result := range waiters {
				require.ErrorIs(t, <-result, want)
			}
			require.ErrorIs(t, r.Sync(), want)
			require.ErrorIs(t, r.Err(), want)
		})
	}
}

func TestAContextEndsTheWaitForTheDisk(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.disk.SetSyncTime(time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := r.Put(ctx, dataOf(1, 10))
		require.ErrorIs(t, err, wal.ErrUnknownOutcome)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		_, err = r.Put(ctx, nil)
		require.Equal(t, context.DeadlineExceeded, err)
		r.restart()
		require.Equal(t, ids{1}, r.take("a"))
	})
}

func TestStatsAndInspectShowTheLag(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.consumer("slow")
		r.put(5, 1000)
		put := time.Unix(0, time.Now().UnixNano())
		r.ack("fast", r.take("fast")[:3]...)
		require.NoError(t, errors.Join(r.consumer("fast").Nack(5, time.Hour), r.Sync()))
		s := r.stats()
		require.InDelta(t, 5*1024+300, s.Bytes, 200)
		require.Equal(t, []queue.ConsumerStats{
			{Name: "fast", Backlog: queue.Backlog{First: 4, Oldest: put, Bytes: s.Bytes - 3*1024}, Lag: 2, Pending: 2, Delayed: 1},
			{Name: "slow", Backlog: s.Backlog, Lag: 5},
		}, s.Consumers)
		outside, err := queue.Inspect("queue", &r.opts.Log)
		require.NoError(t, err)
		require.Equal(t, s, outside)
	})
}

func TestACheckpointHasTheConsumers(t *testing.T) {
	run(t, smallBudget, func(t *testing.T, r *rig) {
		r.put(4, 10)
		r.take("a")
		r.ack("a", 1, 3)
		r.syncToFile()
		_, err := r.Checkpoint("copy")
		require.NoError(t, errors.Join(err, r.Close(), r.disk.RemoveAll("queue"), r.disk.Rename("copy", "queue")))
		r.open()
		require.Equal(t, ids{2, 4}, r.take("a"))
	})
}

// The clock of the bubble moves only for syncs and timers. So any other time is a wait for a producer that does not exist.
func TestAPutDoesNotWaitForTheBackgroundToSaveAgain(t *testing.T) {
	const syncTime = 7 * time.Millisecond
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		c := r.consumer("a")
		pass(time.Second)
		r.disk.SetSyncTime(syncTime)
		before := r.Log().Meta()
		for range 100 {
			began := time.Now()
			r.put(1, 100)
			require.Zero(t, time.Since(began)%syncTime)
			require.NoError(t, c.DropBefore(r.Log().LastLSN()+1))
		}
		require.NotEqual(t, before, r.Log().Meta(), "the background has saved")
	})
}
