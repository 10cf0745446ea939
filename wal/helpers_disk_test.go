package wal

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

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
