package wal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/viewer"
)

// ctx is for waits that nothing should end.
var ctx = context.Background()

// small makes rotations cheap to reach.
const small = MinSegmentSize

// testLog is a log with what it should hold. Its lower-case methods fail the
// test on any error, and keep want.
type testLog struct {
	*Log
	t    testing.TB
	fs   FS // what the test changes, also after Close: Log.fs asks for the lock
	dir  string
	opts Options
	want map[LSN]string
	life int // tells records of the same LSN apart

	background *jobs // that make, seal and remove segments
}

// open opens a log, in memory unless opts say otherwise, where it costs time to
// reserve much space.
func open(t testing.TB, opts Options) *testLog {
	t.Helper()
	if opts.FS == nil {
		opts.FS = NewMemFS()
	}
	if opts.SegmentSize == 0 {
		opts.SegmentSize = 1 << 20
	}
	return openAt(t, "log", opts)
}

func openAt(t testing.TB, dir string, opts Options) *testLog {
	t.Helper()
	background := newJobs()
	if opts.background == nil {
		opts.background = background.start
	}
	l, err := Open(dir, &opts)
	require.NoError(t, err)
	closeLater(t, l)
	fsys := opts.FS
	if fsys == nil {
		fsys = vfs.OS()
	}
	return &testLog{Log: l, t: t, fs: fsys, dir: dir, opts: opts, want: map[LSN]string{}, background: background}
}

// closeLater closes the log when the test ends, unless the test has. Close may only return an error
// of a log that has failed, or that has lost appends that nobody waited for.
func closeLater(t testing.TB, l *Log) {
	t.Cleanup(func() {
		closed := errors.Is(l.Err(), ErrClosed)
		if err := l.Close(); err != nil && !closed && !isAny(err, ErrFailed, ErrNoSpace, ErrNotReady) {
			t.Errorf("Close: %v", err)
		}
	})
}

// settle returns once no segment is being made, sealed or removed. The caller appends nothing
// meanwhile.
func (l *testLog) settle() { l.background.wait() }

// settleFront returns once no write of FRONT is due. Without it, a timer may let FRONT name a new segment
// at any moment. Each truncation does that write at once, even if it drops no record.
func (l *testLog) settleFront() {
	l.t.Helper()
	l.truncateFront(l.FirstLSN())
}

// jobs counts functions that run on goroutines of their own. One may start while another goroutine
// waits for the last one, which a sync.WaitGroup doesn't allow.
type jobs struct {
	mu      sync.Mutex
	ended   *sync.Cond // running is 0
	running int
}

func newJobs() *jobs {
	j := new(jobs)
	j.ended = sync.NewCond(&j.mu)
	return j
}

func (j *jobs) start(f func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.running++
	go func() {
		defer j.end()
		f()
	}()
}

func (j *jobs) end() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.running--; j.running == 0 {
		j.ended.Broadcast()
	}
}

// wait returns once no job runs.
func (j *jobs) wait() {
	j.mu.Lock()
	defer j.mu.Unlock()
	for j.running > 0 {
		j.ended.Wait()
	}
}

// everywhere runs f on the operating system's file system and in memory, also with as few
// descriptors as a log can do with.
func everywhere(t *testing.T, opts Options, f func(t *testing.T, l *testLog)) {
	t.Run("os", func(t *testing.T) { f(t, openAt(t, filepath.Join(t.TempDir(), "log"), opts)) })
	t.Run("mem", func(t *testing.T) { f(t, open(t, opts)) })
	t.Run("few descriptors", func(t *testing.T) {
		opts := opts
		opts.FS = withFewDescriptors(memfs.NewMem())
		f(t, open(t, opts))
	})
}

// leastOpen is how many descriptors a log needs at least: for its lock, FRONT, the active segment
// and another file. Then they are taken from files all the time.
const leastOpen = 4

func withFewDescriptors(m *memfs.Mem) *vfs.Pool {
	m.SetOpen(leastOpen)
	return vfs.NewPool(m, 100)
}

// bubble runs f with a clock of its own, in memory. It also shows that nobody
// hangs and that no goroutine is left.
//
// A test needs it if a pause would change its result. On the real clock, the log writes queued
// appends after commit.HandAfter, and a mark after commit.MarkAfter.
func bubble(t *testing.T, opts Options, f func(t *testing.T, l *testLog)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, open(t, opts)) })
}

// sample returns the rows of a table. At scale quick it returns one in stride, from the first on.
func sample[T any](t testing.TB, stride int, table []T) (rows []T) {
	stride = scale.Pick(t, stride, 1, 1, 1)
	for i := 0; i < len(table); i += stride {
		rows = append(rows, table[i])
	}
	return rows
}

// pass lets time pass in a bubble.
func pass(d time.Duration) { time.Sleep(d) }

// begin runs f on another goroutine of a bubble. It returns once f waits for something or has
// returned. The channel gets the error of f.
func begin(f func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	synctest.Wait()
	return done
}

// Errors and results.

func first[T any](v T, _ error) T { return v }

func second[T any](_ T, err error) error { return err }

// isAny reports whether err is one of these errors.
func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// failsWith checks that err is want and says the words.
func failsWith(t testing.TB, err, want error, words ...string) {
	t.Helper()
	require.ErrorIs(t, err, want)
	for _, w := range words {
		require.ErrorContains(t, err, w)
	}
}

// damageOf returns the damage that err reports.
func damageOf(t testing.TB, err error) (damage *CorruptError) {
	t.Helper()
	require.ErrorIs(t, err, ErrCorrupt)
	require.ErrorAs(t, err, &damage)
	return damage
}

// collect returns the records of an iteration and how it ended.
func collect(seq func(func(Record, error) bool)) (texts []string, err error) {
	for r, e := range seq {
		if e != nil {
			return texts, e
		}
		texts = append(texts, string(r.Data))
	}
	return texts, nil
}

// lines collects what a log logs.
type lines struct{ bytes.Buffer }

func (b *lines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(b, nil)) }

// with returns the lines that have all of the words, once nothing is to be logged.
func (b *lines) with(words ...string) (found []string) {
	synctest.Wait()
	for line := range strings.Lines(b.String()) {
		ok := true
		for _, w := range words {
			ok = ok && strings.Contains(line, w)
		}
		if ok {
			found = append(found, line)
		}
	}
	return found
}

// What a test does with a log.

// text is what the record with the LSN holds in its n-th life.
func text(lsn LSN, life int) string {
	return fmt.Sprintf("record %d life %d %s", lsn, life, strings.Repeat("x", int(lsn%97)))
}

// append appends records, one after the other.
func (l *testLog) append(records ...string) *testLog {
	for _, s := range records {
		lsn, err := l.Append([]byte(s))
		if last := l.LastLSN(); err != nil || lsn != last { // require is slow, also if it passes
			l.t.Helper()
			require.NoError(l.t, err)
			require.Equal(l.t, lsn, last)
		}
		l.want[lsn] = s
	}
	return l
}

// fill appends n records, each with its own text.
func (l *testLog) fill(n int) *testLog {
	l.t.Helper()
	for range n {
		l.append(text(l.LastLSN()+1, l.life))
	}
	return l
}

// async appends a record that nobody waits for yet.
func (l *testLog) async(s string) Pending {
	l.t.Helper()
	p, err := l.AppendAsync([]byte(s))
	require.NoError(l.t, err)
	l.want[p.First] = s
	return p
}

// batch appends a batch of n records; edit, which may be nil, adds to it.
func (l *testLog) batch(n int, edit func(*Batch)) LSN {
	l.t.Helper()
	var b Batch
	next := l.LastLSN() + 1
	if edit != nil {
		edit(&b)
	}
	if b.batch.TruncateBack && b.batch.Back < next {
		next = b.batch.Back + 1
	}
	for i := range n {
		l.want[next+LSN(i)] = text(next+LSN(i), l.life)
		b.Add([]byte(l.want[next+LSN(i)]))
	}
	first, err := l.AppendBatch(&b)
	require.NoError(l.t, err)
	require.Equal(l.t, next, first)
	return first
}

func newBatch(records ...string) *Batch {
	b := new(Batch)
	for _, s := range records {
		b.Add([]byte(s))
	}
	return b
}

func (l *testLog) setMeta(meta string) {
	l.t.Helper()
	var b Batch
	b.SetMeta([]byte(meta))
	require.NoError(l.t, second(l.AppendBatch(&b)))
}

// fillSegments appends until the log has n segments and the last one has more than
// one record.
func (l *testLog) fillSegments(n int) *testLog {
	l.t.Helper()
	for range 100_000 {
		if s := l.Segments(); len(s) >= n && s[n-1].First < l.LastLSN() {
			return l
		}
		l.fill(1)
	}
	l.t.Fatal("the log does not rotate")
	return l
}

// moreSegments begins n segments, each with a record.
func (l *testLog) moreSegments(n int) {
	l.t.Helper()
	for range n {
		require.NoError(l.t, l.Rotate())
		l.fill(1)
	}
}

func (l *testLog) truncateFront(first LSN) {
	l.t.Helper()
	require.NoError(l.t, l.TruncateFront(first))
}

// truncateBack also begins another life, so that what is appended under the same
// LSNs can be told from what was there.
func (l *testLog) truncateBack(last LSN) {
	l.t.Helper()
	require.NoError(l.t, l.TruncateBack(last))
	l.life++
}

func (l *testLog) reset(next LSN) {
	l.t.Helper()
	require.NoError(l.t, l.Reset(next))
	l.life++
}

func (l *testLog) hold(name string, lsn LSN) *Hold {
	l.t.Helper()
	h, err := l.Hold(name, lsn)
	require.NoError(l.t, err)
	return h
}

// appendAndWait is Append as an engine does it: under its own lock it orders and
// applies, and then it waits.
func appendAndWait(l *Log, data []byte) (LSN, error) {
	p, err := l.AppendAsync(data)
	if err != nil {
		return 0, err
	}
	return p.First, p.Wait(ctx)
}

// appendBy appends n durable records by each of that many goroutines, which each
// wait for one before the next.
func appendBy(t *testing.T, l *Log, goroutines, n int, do func(l *Log, data []byte) (LSN, error)) {
	var wg sync.WaitGroup
	for range goroutines {
		wg.Go(func() {
			data := make([]byte, 10)
			for range n {
				if _, err := do(l, data); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// What a log must hold.

// is checks that the log holds exactly the records from first to last, by every
// way of reading.
func (l *testLog) is(first, last LSN) *testLog {
	l.t.Helper()
	require.Equal(l.t, [2]LSN{first, last}, [2]LSN{l.FirstLSN(), l.LastLSN()}, "FirstLSN, LastLSN")
	l.holds(first, last)
	require.ErrorIs(l.t, second(l.Read(first-1, nil)), ErrTruncated)
	require.ErrorIs(l.t, second(l.Read(last+1, nil)), ErrNotFound)
	return l
}

// holds checks the records from first to last, by every way of reading.
func (l *testLog) holds(first, last LSN) {
	l.t.Helper()
	next := first
	for r, err := range l.Records(first) {
		if err != nil || r.LSN != next || string(r.Data) != l.want[next] { // require is slow, also if it passes
			require.NoError(l.t, err)
			require.Equal(l.t, next, r.LSN)
			require.Equal(l.t, l.want[next], string(r.Data), "LSN %d in Records", next)
		}
		next++
	}
	require.Equal(l.t, last+1, next, "Records ended before")
	for lsn := first; lsn <= last; lsn++ {
		if data, err := l.Read(lsn, nil); err != nil || string(data) != l.want[lsn] {
			require.NoError(l.t, err, "LSN %d in Read", lsn)
			require.Equal(l.t, l.want[lsn], string(data), "LSN %d in Read", lsn)
		}
	}
}

// has checks that the log holds exactly these records, from its first LSN on.
func (l *testLog) has(records ...string) *testLog {
	l.t.Helper()
	got, err := collect(l.Records(l.FirstLSN()))
	require.NoError(l.t, err)
	require.Equal(l.t, records, got)
	return l
}

// exact checks the range now and, twice, after the log was opened again.
func (l *testLog) exact(first, last LSN) *testLog {
	l.t.Helper()
	return l.is(first, last).reopen().is(first, last).reopen().is(first, last)
}

func (l *testLog) read(lsn LSN) []byte {
	l.t.Helper()
	data, err := l.Read(lsn, nil)
	require.NoError(l.t, err)
	return data
}

// reader returns a reader that has stepped over the records from from to last.
func (l *testLog) reader(from, last LSN) *Reader {
	l.t.Helper()
	r, err := l.NewReader(from)
	require.NoError(l.t, err)
	l.steps(r, from, last)
	return r
}

// readerAt returns a reader that steps to lsn next.
func (l *testLog) readerAt(lsn LSN) *Reader { return l.reader(lsn, lsn-1) }

// steps checks that the reader returns the records from to last.
func (l *testLog) steps(r *Reader, from, last LSN) {
	l.t.Helper()
	for lsn := from; lsn <= last; lsn++ {
		more := r.Next()
		if !more || r.Record().LSN != lsn || string(r.Record().Data) != l.want[lsn] { // require is slow, also if it passes
			require.True(l.t, more, "%v", r.Err())
			require.Equal(l.t, lsn, r.Record().LSN)
			require.Equal(l.t, l.want[lsn], string(r.Record().Data))
		}
	}
}

// goesOn checks that the reader returns the records from to last, and then is
// caught up.
func (l *testLog) goesOn(r *Reader, from, last LSN) {
	l.t.Helper()
	l.steps(r, from, last)
	require.False(l.t, r.Next())
	require.NoError(l.t, r.Err())
}

// endsWith checks that the reader has ended, and stays so.
func endsWith(t testing.TB, r *Reader, want error) {
	t.Helper()
	for range 2 {
		require.False(t, r.Next(), "record %d", r.Record().LSN)
		require.ErrorIs(t, r.Err(), want)
		require.ErrorIs(t, r.Wait(ctx), want)
	}
}

// damagedAt fails the test unless the error of each way to read record lsn names it.
func (l *testLog) damagedAt(lsn LSN) {
	l.t.Helper()
	_, err := l.Read(lsn, nil)
	var damage *CorruptError
	require.ErrorAs(l.t, err, &damage)
	require.Equal(l.t, lsn, damage.LSN)
	r, err := l.NewReader(lsn)
	require.NoError(l.t, err)
	require.False(l.t, r.Next())
	require.ErrorAs(l.t, r.Err(), &damage)
	require.Equal(l.t, lsn, damage.LSN)
}

// refused checks that a directory in memory is not opened, in no way, with an
// error that is want and says the words, and that nothing is changed.
func refused(t testing.TB, mem *memfs.Mem, opts Options, want error, words ...string) {
	t.Helper()
	before := mem.Hash()
	for range 2 {
		opts.FS = mem
		l, err := Open("log", &opts)
		if err == nil {
			_ = l.Close()
		}
		require.Error(t, err)
		if want != nil {
			require.ErrorIs(t, err, want)
		}
		for _, w := range words {
			require.ErrorContains(t, err, w)
		}
	}
	if names, err := mem.List("log"); err == nil && !strings.Contains(strings.Join(names, " "), "LOCK") {
		require.Equal(t, before, mem.Hash(), "the directory was changed")
	}
}

// The next lives of a log, and other views of it.

func (l *testLog) close() {
	l.t.Helper()
	require.NoError(l.t, l.Close())
}

// reopen closes the log and opens it again.
func (l *testLog) reopen() *testLog {
	l.t.Helper()
	l.close()
	return l.openAgain()
}

func (l *testLog) openAgain() *testLog {
	l.t.Helper()
	again, err := Open(l.dir, &l.opts)
	require.NoError(l.t, err)
	closeLater(l.t, again)
	l.Log = again
	return l
}

// on opens the log on another file system. It should hold the same.
func (l *testLog) on(fsys FS) *testLog {
	l.t.Helper()
	opts := l.opts
	opts.FS, opts.background = fsys, nil
	k := openAt(l.t, l.dir, opts)
	k.want, k.life = l.want, l.life
	return k
}

// view opens the log a second time, read-only. It should hold what the writer wrote.
func (l *testLog) view() *testLog { return l.viewOn(l.opts.FS) }

func (l *testLog) viewOn(fsys FS) *testLog {
	l.t.Helper()
	readOnly := *l
	readOnly.opts.ReadOnly = true
	return readOnly.on(fsys)
}

// later lets so much time pass that a read-only log looks again.
func later() { pass(2 * viewer.LookEvery) }

func (l *testLog) memory() *memfs.Mem {
	if p, ok := l.opts.FS.(*vfs.Pool); ok {
		return p.FS.(*memfs.Mem)
	}
	return l.opts.FS.(*memfs.Mem)
}

// killed returns the log as a process crash leaves it, opened again: everything
// handed to the operating system is there, nothing was closed.
func (l *testLog) killed() *testLog {
	l.t.Helper()
	left := l.memory().Clone()
	if _, few := l.opts.FS.(*vfs.Pool); few {
		return l.on(withFewDescriptors(left))
	}
	return l.on(left)
}

// dies ends the process that has the log open: its disk takes no more calls.
func (l *testLog) dies(disk interface{ Kill() }) {
	disk.Kill()
	_ = l.Close() // it has failed
}

// tearTail leaves a part of a write in the first segment, after its few records. So Open begins a segment.
func (l *testLog) tearTail() { change(l.t, l.memory(), segment1, 8000, "torn") }

// crashed returns the log as the power loss that loses most leaves it.
func (l *testLog) crashed() *testLog {
	l.t.Helper()
	return l.on(worst(l.opts.FS.(*memfs.Crash).State()))
}

// worst is the power loss that loses most.
func worst(s *memfs.State) *memfs.Mem { return s.Image(s.Oldest()) }

// each opens the log on what a power loss may leave.
func (l *testLog) each(s *memfs.State, check func(k *testLog)) {
	l.t.Helper()
	s.Each(scale.Pick(l.t, 24, 100, 100, 100), 1, func(picks []int) bool {
		k := l.on(s.Image(picks))
		check(k)
		k.close()
		return true
	})
}

// moments are what a power loss may leave before each of certain calls.
type moments struct {
	sync.Mutex
	calls  []vfs.Call
	states []*memfs.State
}

// moment returns a file system on c that takes down the moments of the calls that
// match.
func moment(c *memfs.Crash, match func(vfs.Call) bool) (FS, *moments) {
	m := &moments{}
	return intercept(c, func(call vfs.Call) error {
		if match(call) {
			m.Lock()
			m.calls, m.states = append(m.calls, call), append(m.states, c.State())
			m.Unlock()
		}
		return nil
	}), m
}

// taken returns the moments so far.
func (m *moments) taken() ([]vfs.Call, []*memfs.State) {
	m.Lock()
	defer m.Unlock()
	return slices.Clone(m.calls), slices.Clone(m.states)
}

// Calls of the file system, and disks that are slow, hang, fail or are full.

// on matches calls of these operations.
func on(ops ...vfs.Op) func(vfs.Call) bool {
	return func(c vfs.Call) bool { return slices.Contains(ops, c.Op) }
}

// onFile matches calls of an operation on a file.
func onFile(op vfs.Op, path string) func(vfs.Call) bool {
	return func(c vfs.Call) bool { return c.Op == op && c.Name == filepath.FromSlash(path) }
}

// onSegments matches calls of an operation on any segment that has its name.
func onSegments(op vfs.Op) func(vfs.Call) bool {
	return func(c vfs.Call) bool { return c.Op == op && filepath.Ext(c.Name) == segment.Ext }
}

// isTemp matches calls on a file that is being made.
func isTemp(c vfs.Call) bool { return filepath.Ext(c.Name) == segment.TempExt }

// theFirst matches only the first call that match does.
func theFirst(match func(vfs.Call) bool) func(vfs.Call) bool {
	var seen atomic.Bool
	return func(c vfs.Call) bool { return match(c) && seen.CompareAndSwap(false, true) }
}

// Files of a log.
var segment1, segment2, frontFile = segment.Path("log", 1), segment.Path("log", 2), filepath.Join("log", segment.FrontName)

// intercept returns a file system that calls f before each call of base. If f returns an error, the
// call fails with it and does nothing.
func intercept(base FS, f func(vfs.Call) error) FS {
	return vfs.Wrap(base, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if err := f(c); err != nil {
			return 0, err
		}
		return do(int(c.Size))
	})
}

// slow returns base with matching calls that take so long, in a bubble.
func slow(base FS, match func(vfs.Call) bool, took time.Duration) FS {
	return intercept(base, func(c vfs.Call) error {
		if match(c) {
			pass(took)
		}
		return nil
	})
}

// gate is a disk whose calls a test can hold back.
type gate struct {
	FS

	mu     sync.Mutex
	match  func(vfs.Call) bool // what is held back; nil: nothing
	err    error               // of the calls that were held back; nil: they are done
	opened chan struct{}
	waits  bool // a call is held back, or was
}

func newGate(base FS) *gate {
	g := new(gate)
	g.FS = intercept(base, func(c vfs.Call) error {
		g.mu.Lock()
		match, opened, err := g.match, g.opened, g.err
		held := match != nil && match(c)
		g.waits = g.waits || held
		g.mu.Unlock()
		if !held {
			return nil
		}
		<-opened
		return err
	})
	return g
}

// shut holds back the calls that match until open is called. Then they fail with err, unless it is
// nil.
func (g *gate) shut(t testing.TB, match func(vfs.Call) bool, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.match, g.err, g.opened, g.waits = match, err, make(chan struct{}), false
	t.Cleanup(g.open) // before the log is closed, which would wait
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.match != nil {
		g.match = nil
		close(g.opened)
	}
}

// held reports whether a call has been held back since shut.
func (g *gate) held() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.waits
}

// faultyLog opens a log in memory whose calls of the file system can be made to fail.
func faultyLog(t testing.TB, opts Options) (*testLog, *memfs.Faulty) {
	t.Helper()
	f := memfs.NewFaulty(memfs.NewMem())
	opts.FS = f
	return open(t, opts), f
}

// watched is l's file system; it counts the bytes that are read, and the listings.
func watched(l *testLog) (fsys FS, bytes, lists *atomic.Int64) {
	bytes, lists = new(atomic.Int64), new(atomic.Int64)
	return vfs.Wrap(l.opts.FS, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		n, err := do(int(c.Size))
		switch c.Op {
		case vfs.ReadAt:
			bytes.Add(int64(n))
		case vfs.List:
			lists.Add(1)
		}
		return n, err
	}), bytes, lists
}

// spaceLeft leaves that many bytes of space. A negative number: without limit.
func (l *testLog) spaceLeft(bytes int64) {
	if bytes < 0 {
		l.memory().SetLimit(0)
		return
	}
	l.memory().SetLimit(l.memory().Used() + bytes)
}

// full lets the log run out of space: the next append fails. A segment that was ready
// takes a record before.
func (l *testLog) full() {
	l.t.Helper()
	big := make([]byte, 2*l.opts.SegmentSize)
	l.memory().SetLimit(1) // so that what a cut gives back is not used either
	for {
		require.ErrorIs(l.t, second(l.Append(big)), ErrNoSpace)
		if !l.tries(0) {
			return
		}
	}
}

// tries appends a record of at least size bytes, and reports whether there was space for it.
func (l *testLog) tries(size int) bool {
	l.t.Helper()
	s := text(l.LastLSN()+1, l.life)
	s += strings.Repeat("x", max(0, size-len(s)))
	lsn, err := l.Append([]byte(s))
	if err != nil {
		require.ErrorIs(l.t, err, ErrNoSpace)
		require.NotErrorIs(l.t, err, ErrUnknownOutcome)
		require.ErrorIs(l.t, l.Err(), ErrNoSpace)
		return false
	}
	l.want[lsn] = s
	return true
}

// untilFull appends until there is no space, not even for a small record.
func (l *testLog) untilFull() {
	l.t.Helper()
	for _, size := range []int{1000, 0} {
		for l.tries(size) {
		}
	}
}

// Files.

// list returns the names in a directory.
func list(t testing.TB, fsys FS, dir string) []string {
	t.Helper()
	names, err := fsys.List(dir)
	require.NoError(t, err)
	return names
}

// put writes a new file.
func put(t testing.TB, fsys FS, path, content string) {
	t.Helper()
	f, err := fsys.Create(path)
	require.NoError(t, err)
	require.NoError(t, second(f.WriteAt([]byte(content), 0)))
	require.NoError(t, f.Close())
}

// change overwrites a part of a file.
func change(t testing.TB, fsys FS, path string, off int64, content string) {
	t.Helper()
	f, err := fsys.Open(path, vfs.ReadWrite)
	require.NoError(t, err)
	require.NoError(t, second(f.WriteAt([]byte(content), off)))
	require.NoError(t, f.Close())
}

// content returns a file.
func content(t testing.TB, fsys FS, path string) []byte {
	t.Helper()
	f, err := fsys.Open(path, vfs.ReadOnly)
	require.NoError(t, err)
	defer f.Close()
	info, err := f.Stat()
	require.NoError(t, err)
	b := make([]byte, info.Size)
	require.NoError(t, second(f.ReadAt(b, 0)))
	return b
}

// rot changes more than a bit of a record that is in the file.
func rot(t testing.TB, fsys FS, path, text string) {
	t.Helper()
	at := strings.Index(string(content(t, fsys, path)), text)
	require.Positive(t, at, "%q is not in %s", text, path)
	change(t, fsys, path, int64(at), "rotten")
}

// backup has the content of each file of a directory.
type backup map[string]string

// files copies a directory as cp does.
func files(t testing.TB, fsys FS, dir string) backup {
	t.Helper()
	b := backup{}
	for _, name := range list(t, fsys, dir) {
		b[name] = string(content(t, fsys, filepath.Join(dir, name)))
	}
	return b
}

func (l *testLog) files() backup { return files(l.t, l.fs, l.dir) }
