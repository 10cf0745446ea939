package wal

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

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
