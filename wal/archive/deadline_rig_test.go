package archive_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// A hang says which calls of the file system do not return.
type hang struct {
	name  string
	stops func(vfs.Op) bool
}

var hangs = []hang{
	{"syncs", func(op vfs.Op) bool { return op == vfs.Sync || op == vfs.SyncDir }},
	{"changes", vfs.Op.Mutates},
	{"all", func(vfs.Op) bool { return true }},
}

// At the quick scale, the test takes each idle subject, and a seventh of the other situations.
func TestEachCallEndsWithItsContextWhileTheDiskHangs(t *testing.T) {
	every, n := scale.Pick(t, 7, 1, 1, 1), 0
	for _, c := range contextCalls {
		for _, on := range c.on {
			for _, s := range situations {
				for _, h := range hangs {
					n++
					if s.name != "idle" && n%every != 0 {
						continue
					}
					t.Run(strings.Join([]string{c.name, on.name, s.name, h.name}, "/"), func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) { newWorld(t, on).endsInTime(c, s, h) })
					})
				}
			}
		}
	}
}

func TestCallWithAnEndedContextChangesNothing(t *testing.T) {
	for _, c := range contextCalls {
		for _, on := range c.on {
			t.Run(c.name+"/"+on.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, on)
					defer w.close()
					w.truncate()
					time.Sleep(70 * time.Second) // an archiver renews its claim once a minute
					synctest.Wait()
					ctx, cancel := context.WithCancel(t.Context())
					cancel()
					before := w.changes.Load()
					err := c.call(ctx, w, filler(recordSize))
					time.Sleep(time.Second)
					require.ErrorIs(t, err, context.Canceled)
					require.NotErrorIs(t, err, wal.ErrUnknownOutcome)
					if c.traits&stops == 0 {
						require.Equal(t, before, w.changes.Load(), "calls of the file system that change something")
					}
				})
			})
		}
	}
}

const (
	recordSize = 10_000
	records    = 24
	fillerMark = 0xf0 // the bytes of a record that no row has added
	spoiltMark = 0xee // those of a buffer after its call
)

func filler(size int) []byte { return bytes.Repeat([]byte{fillerMark}, size) }

// world is a subject on a disk that can hang.
type world struct {
	t       *testing.T
	disk    *waltest.Disk
	fs      vfs.FS
	hang    atomic.Pointer[hang]
	healed  chan struct{}
	calls   atomic.Int64 // of the file system
	changes atomic.Int64
	ended   atomic.Int64 // calls of the row that have returned

	log      *wal.Log
	set      *streams.Set
	stream   *streams.Stream
	lost     streams.Pending // an append that has found the disk full, and that nobody has waited for
	machine  *machine.Machine[*marks, struct{}]
	follower *machine.Machine[*marks, struct{}]
	queue    *queue.Queue
	consumer *queue.Consumer
	archiver *archive.Archiver
	store    archive.Store

	add        func([]byte) error
	addAsync   func([]byte) error // nil: the subject has none
	followFrom func() wal.LSN     // the last record, for which it calls no file system
	truncate   func()
	spared     wal.LSN // records that truncate leaves
	save       func() error
	checkpoint func() error
	stored     func() [][]byte
	closers    []func() error
}

func newWorld(t *testing.T, on subject) *world {
	w := &world{t: t, disk: waltest.New(4096), healed: make(chan struct{}), spared: 3}
	w.fs = vfs.Wrap(w.disk.FS(), w.serve)
	on.open(w, wal.Options{FS: w.fs, SegmentSize: 64 << 10, Logger: slog.New(slog.DiscardHandler)})
	for range records {
		require.NoError(t, w.add(filler(recordSize)))
	}
	time.Sleep(5 * time.Second) // for the work in the background
	return w
}

func (w *world) serve(c vfs.Call, do func(int) (int, error)) (int, error) {
	if h := w.hang.Load(); h != nil && h.stops(c.Op) {
		<-w.healed
	}
	w.calls.Add(1)
	if c.Op.Mutates() {
		w.changes.Add(1)
	}
	return do(int(c.Size))
}

// endsInTime lets no time pass while the disk hangs, except for the grace.
func (w *world) endsInTime(c contextCall, s situation, h hang) {
	t := w.t
	if s.before != nil {
		s.before(w)
	}
	w.hang.Store(&h)
	var callers sync.WaitGroup
	if s.stuck != nil {
		callers.Go(func() { s.stuck(w) })
	}
	before := awaitStandstill()
	var refused []byte // the marks of the records that must not be stored
	var buffers [][]byte
	repeats := 2
	if s.stuck == nil && h.name == "syncs" {
		repeats = 3 * detach.MostAbandoned
	}
	for i := range repeats {
		data := bytes.Repeat([]byte{byte(i)}, recordSize)
		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error, 1)
		callers.Go(func() {
			err := c.call(ctx, w, data)
			w.ended.Add(1)
			result <- err
		})
		hasReturned(result)
		cancel()
		if c.traits&hasGrace != 0 && !hasReturned(result) {
			time.Sleep(detach.Grace)
		}
		for try := 0; try < 1000 && !hasReturned(result); try++ { // a goroutine leaves the bubble while it works for the collector
		}
		if !assert.Len(t, result, 1, "call %d has returned", i) {
			break
		}
		if err := <-result; err != nil && !errors.Is(err, wal.ErrUnknownOutcome) {
			refused = append(refused, byte(i))
		}
		copy(data, bytes.Repeat([]byte{spoiltMark}, recordSize))
		buffers = append(buffers, data)
	}
	assert.Less(t, awaitStandstill()-before, 2*detach.MostAbandoned, "new goroutines")

	close(w.healed)
	callers.Wait()
	if c.traits&addsData != 0 {
		time.Sleep(time.Second)
		for _, data := range w.stored() {
			assert.NotContains(t, append(refused, spoiltMark), data[len(data)-1], "a stored record")
		}
	}
	w.close()
	calls := w.calls.Load()
	synctest.Wait()
	if !strings.HasPrefix(c.name, "archive.") || strings.HasPrefix(c.name, "archive.Archiver") { // the others have no Close
		assert.Equal(t, calls, w.calls.Load(), "calls of the file system after Close")
	}
	time.Sleep(2 * time.Minute) // a bubble must not end before its timers
	for _, data := range buffers {
		assert.Equal(t, recordSize, bytes.Count(data, []byte{spoiltMark}), "unchanged bytes of the caller's buffer")
	}
}

// hasReturned reports whether there is a result before all goroutines wait.
func hasReturned(result chan error) bool {
	runtime.Gosched()
	if len(result) == 0 {
		awaitStandstill()
	}
	return len(result) > 0
}

var (
	inBubble = regexp.MustCompile(`^goroutine \d+ \[.*synctest bubble`)
	waits    = regexp.MustCompile(`^goroutine \d+ \[(chan |select|sleep|sync\.|synctest\.)`)
	stacks   = make([]byte, 1<<20)
)

// awaitStandstill is synctest.Wait, but also counts a goroutine as blocked if it waits for a sync.Mutex. It returns the number
// of goroutines.
func awaitStandstill() (goroutines int) {
	for {
		runtime.Gosched()
		busy := 0
		goroutines = 0
		for stack := range bytes.SplitSeq(stacks[:runtime.Stack(stacks, true)], []byte("\n\n")) {
			head, _, _ := bytes.Cut(stack, []byte("\n"))
			if inBubble.Match(head) {
				goroutines++
				if !waits.Match(head) {
					busy++
				}
			}
		}
		if busy == 1 {
			return goroutines
		}
	}
}

// watch returns a function for a callback of the present call. It fails the test if that call has returned.
func (w *world) watch() func() {
	ended := w.ended.Load()
	return func() { assert.Equal(w.t, ended, w.ended.Load(), "a callback runs after its call has returned") }
}

func (w *world) restoreOptions() *archive.RestoreOptions {
	used := w.watch()
	return &archive.RestoreOptions{FS: w.fs, Progress: func(_, _ int64) { used() }}
}

func (w *world) close() {
	for _, closeOne := range slices.Backward(w.closers) {
		_ = closeOne() // the disk may be full
	}
}

func (w *world) fillDisk() {
	w.disk.SetLimit(w.disk.Used())
	for i := 0; i < 100 && w.add(filler(recordSize)) == nil; i++ {
	}
}

// overflow appends until it waits for room in the log's buffer, with the locks that it holds then.
func (w *world) overflow() {
	if w.addAsync == nil {
		_ = w.add(filler(recordSize))
		return
	}
	for range 4 {
		_ = w.addAsync(filler(3 << 20))
	}
}

func (w *world) openLog(o wal.Options) {
	l, err := wal.Open("root/log", &o)
	require.NoError(w.t, err)
	w.log = l
	w.closers = append(w.closers, l.Close)
	w.add = func(data []byte) error { return errOf(l.Append(data)) }
	w.addAsync = func(data []byte) error { return errOf(l.AppendAsync(data)) }
	w.followFrom = l.LastLSN
	w.truncate = func() { _ = l.TruncateFront(l.LastLSN() + 1 - w.spared) }
	w.save = func() error { return l.Reclaim(context.Background()) }
	w.checkpoint = func() error { return errOf(l.Checkpoint("copy")) }
	w.stored = func() [][]byte { return w.collect(l.Records(l.FirstLSN())) }
}

func (w *world) openReadOnlyLog(o wal.Options) {
	w.openLog(o)
	o.ReadOnly = true
	l, err := wal.Open("root/log", &o)
	require.NoError(w.t, err)
	w.log = l
	w.closers = append(w.closers, l.Close)
}

func (w *world) collect(records func(func(wal.Record, error) bool)) (all [][]byte) {
	for r, err := range records {
		require.NoError(w.t, err)
		all = append(all, bytes.Clone(r.Data))
	}
	return all
}

func (w *world) openJournaled(o wal.Options) {
	j, err := journal.Open("root", &journal.Options{FS: o.FS, Logger: o.Logger})
	require.NoError(w.t, err)
	w.closers = append(w.closers, j.Close)
	o.FS = j.FS()
	w.openLog(o)
	w.checkpoint = j.Checkpoint
}

func (w *world) openArchived(o wal.Options) {
	w.openLog(o)
	w.store = archive.DirOn(w.fs, "store")
	a, err := archive.Start(w.log, w.store, &archive.Options{Keep: time.Hour, Logger: o.Logger})
	require.NoError(w.t, err)
	w.archiver = a
	w.closers = append(w.closers, func() error { return a.Close(context.Background()) })
	w.save = func() error { return a.Sync(context.Background()) }
}

func (w *world) openSet(o wal.Options) {
	set, err := streams.Open("set", &streams.Options{Log: o})
	require.NoError(w.t, err)
	w.set = set
	w.closers = append(w.closers, set.Close)
}

func (w *world) openStream(o wal.Options) {
	w.openSet(o)
	st, err := w.set.Create("s", 1)
	require.NoError(w.t, err)
	w.stream = st
	w.add = func(data []byte) error {
		p, err := st.AppendAsync(data)
		if err != nil {
			return err
		}
		last := st.LastLSN()
		<-p.Done()
		if st.LastLSN() < max(last, p.Last) {
			w.lost = p
			return wal.ErrNoSpace
		}
		return nil
	}
	w.addAsync = func(data []byte) error { return errOf(st.AppendAsync(data)) }
	w.followFrom = st.LastLSN
	w.truncate = func() { _ = st.TruncateFront(st.LastLSN() + 1 - w.spared) }
	w.save = func() error { return w.set.Rewrite(context.Background()) }
	w.checkpoint = func() error { return w.set.Checkpoint("copy") }
	w.stored = func() [][]byte { return w.collect(st.Records(st.FirstLSN())) }
}

func (w *world) openReadOnlyStream(o wal.Options) {
	w.openStream(o)
	o.ReadOnly = true
	set, err := streams.Open("set", &streams.Options{Log: o})
	require.NoError(w.t, err)
	w.closers = append(w.closers, set.Close)
	w.stream, err = set.Stream("s")
	require.NoError(w.t, err)
}

// marks is a state with the last byte of each record.
type marks struct{ seen []byte }

func newMarks() *marks { return new(marks) }

func (m *marks) Apply(_ wal.LSN, record []byte) struct{} {
	m.seen = append(m.seen, record[len(record)-1])
	return struct{}{}
}

func (m *marks) Snapshot() func(io.Writer) error {
	seen := m.seen
	return func(w io.Writer) error { return errOf(w.Write(seen)) }
}

func (m *marks) Restore(r io.Reader) (err error) {
	m.seen, err = io.ReadAll(r)
	return err
}

func (w *world) openMachine(o machine.Options) {
	m, err := machine.Open("m", newMarks, &o)
	require.NoError(w.t, err)
	w.machine = m
	w.closers = append(w.closers, m.Close)
	w.add = func(data []byte) error { return errOf(m.Do(context.Background(), data)) }
	w.save = func() error { return m.Save(context.Background()) }
	w.truncate = func() { _ = w.save() }
	w.checkpoint = func() error { return m.Checkpoint("copy", func(string) error { return nil }) }
	w.stored = func() (all [][]byte) {
		require.NoError(w.t, m.View(func(s *marks) { all = slices.Collect(slices.Chunk(s.seen, 1)) }))
		return all
	}
}

func (w *world) openFollower(o wal.Options) {
	w.openMachine(machine.Options{Log: o})
	o.ReadOnly = true
	f, err := machine.Open("m", newMarks, &machine.Options{Log: o})
	require.NoError(w.t, err)
	w.follower = f
	w.closers = append(w.closers, f.Close)
}

func (w *world) openQueue(o wal.Options, policy queue.Policy) {
	q, err := queue.Open("q", &queue.Options{MaxBytes: 256 << 10, WhenFull: policy, Log: o})
	require.NoError(w.t, err)
	w.queue = q
	w.closers = append(w.closers, q.Close)
	w.consumer, err = q.Consumer("c")
	require.NoError(w.t, err)
	w.add = func(data []byte) error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second) // at MaxBytes it may wait for ever
		defer cancel()
		return errOf(q.Put(ctx, data))
	}
	w.truncate = func() { _ = w.consumer.DropBefore(q.Log().LastLSN() + 1 - w.spared) }
	w.save = func() error { return errOf(q.Consumer("another")) }
	w.checkpoint = func() error { return errOf(q.Checkpoint("copy")) }
	w.stored = func() [][]byte { return w.collect(q.Log().Records(q.Log().FirstLSN())) }
}
