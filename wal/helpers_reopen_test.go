package wal

import (
	"slices"
	"sync"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal/internal/viewer"
)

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
