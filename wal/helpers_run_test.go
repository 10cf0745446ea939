package wal

import (
	"context"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// ctx is for waits that nothing should end.
var ctx = context.Background()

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
// appends after commit.WriteAfter, and a mark after commit.MarkAfter.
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
