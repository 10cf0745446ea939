package wal

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

var updateGolden = flag.Bool("update", false, "write the calls as they are now to testdata")

// golden compares the calls of the file system with testdata/NAME.golden.
func golden(t *testing.T, name, calls string) {
	t.Helper()
	path := filepath.Join("testdata", name+".golden")
	if *updateGolden {
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(path, []byte(calls), 0o644))
		return
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), calls, "the calls of %s; -update writes them down", name)
}

// traced is a file system whose calls are written down. What the log does in the background can be
// held up, so that the order is the same every time.
type traced struct {
	FS
	trace *memfs.Trace

	mu    sync.Mutex
	holds bool
	held  []func() // what the log has begun in the background since holds is set
}

func newTraced(base FS) *traced {
	trace := memfs.NewTrace(base)
	return &traced{FS: trace, trace: trace}
}

// background runs f on a goroutine, or later. It is for Options.background.
func (tr *traced) background(f func()) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.holds {
		tr.held = append(tr.held, f)
	} else {
		go f()
	}
}

// quiet waits until nothing is left to be done, forgets the calls so far, and holds up what begins
// in the background from now on.
func (tr *traced) quiet() {
	tr.release()
	pass(time.Second) // the idle mark is written
	synctest.Wait()
	tr.trace.Take()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.holds = true
}

// release lets the log go on in the background, with one thing after the other.
func (tr *traced) release() {
	tr.mu.Lock()
	held := tr.held
	tr.holds, tr.held = false, nil
	tr.mu.Unlock()
	for _, f := range held {
		go f()
		synctest.Wait()
	}
}

// calls returns the calls since quiet, those in the background last.
func (tr *traced) calls() string {
	synctest.Wait()
	calls := tr.trace.Take()
	tr.release()
	if background := tr.trace.Take(); background != "" {
		calls += "in the background:\n" + background
	}
	return calls
}

// half is more than half a segment, so that the next one is made ready.
var half = strings.Repeat("-", 6000)

// setAside leaves a log with a file that is set aside, and the last segment half full.
func setAside(t *testing.T, l *testLog, tr *traced) {
	for range 5 {
		l.append(half[:5900]) // two of them fill a segment
		tr.quiet()
	}
	require.NoError(t, l.TruncateFront(l.LastLSN()))
	tr.quiet()
}

// TestCallsOfTheFileSystem writes down which calls the log makes, in which
// order: a sync that is missing, or one too many, shows here.
func TestCallsOfTheFileSystem(t *testing.T) {
	for _, c := range []struct {
		name string
		do   func(t *testing.T, l *testLog, tr *traced)
	}{
		{"append", func(t *testing.T, l *testLog, tr *traced) {
			l.append("four")
		}},
		{"append-batch", func(t *testing.T, l *testLog, tr *traced) {
			b := newBatch("four", "five")
			b.SetMeta([]byte("meta"))
			require.NoError(t, second(l.AppendBatch(b)))
		}},
		{"append-meta", func(t *testing.T, l *testLog, tr *traced) {
			l.setMeta("meta")
		}},
		{"make-ready", func(t *testing.T, l *testLog, tr *traced) {
			l.append(half)
		}},
		{"make-ready-again", func(t *testing.T, l *testLog, tr *traced) {
			setAside(t, l, tr)
			l.append(half)
		}},
		{"append-again", func(t *testing.T, l *testLog, tr *traced) {
			setAside(t, l, tr)
			for range 2 { // the second begins the segment
				l.append(half)
				tr.quiet()
			}
			l.append("in the page of the record before", strings.Repeat("-", 4096), "and again")
		}},
		{"rotation", func(t *testing.T, l *testLog, tr *traced) {
			l.append(half) // the next segment is made ready
			tr.quiet()
			l.append(half)
		}},
		{"rotation-not-ready", func(t *testing.T, l *testLog, tr *traced) {
			l.append(half + half)
		}},
		{"rotate", func(t *testing.T, l *testLog, tr *traced) {
			require.NoError(t, l.Rotate())
		}},
		{"truncate-front", func(t *testing.T, l *testLog, tr *traced) {
			require.NoError(t, l.TruncateFront(3))
		}},
		{"truncate-front-segments", func(t *testing.T, l *testLog, tr *traced) {
			require.NoError(t, l.Rotate())
			l.append("four")
			require.NoError(t, l.Rotate())
			l.append("five")
			tr.quiet()
			require.NoError(t, l.TruncateFront(5))
		}},
		{"truncate-back", func(t *testing.T, l *testLog, tr *traced) {
			require.NoError(t, l.TruncateBack(1))
		}},
		{"truncate-back-segments", func(t *testing.T, l *testLog, tr *traced) {
			require.NoError(t, l.Rotate())
			l.append("four")
			tr.quiet()
			require.NoError(t, l.TruncateBack(2))
		}},
		{"reset", func(t *testing.T, l *testLog, tr *traced) {
			require.NoError(t, l.Reset(100))
		}},
		{"checkpoint", func(t *testing.T, l *testLog, tr *traced) {
			l.checkpointAnd(tr.release) // it waits for the seal
		}},
		{"checkpoint-again", func(t *testing.T, l *testLog, tr *traced) {
			l.checkpointAnd(tr.release)
			l.append("four")
			require.NoError(t, l.Rotate())
			l.truncateFront(4)
			tr.quiet()
			l.checkpointAnd(tr.release)
		}},
		{"sync", func(t *testing.T, l *testLog, tr *traced) {
			require.NoError(t, second(l.AppendAsync([]byte("four"))))
			require.NoError(t, l.Sync())
		}},
		{"idle-mark", func(t *testing.T, l *testLog, tr *traced) {
			l.append("four")
			tr.trace.Take()
			pass(time.Hour)
		}},
		{"close", func(t *testing.T, l *testLog, tr *traced) {
			l.append("four")
			tr.trace.Take()
			require.NoError(t, l.Close())
		}},
		{"close-idle", func(t *testing.T, l *testLog, tr *traced) {
			require.NoError(t, l.Close())
		}},
		{"reads", func(t *testing.T, l *testLog, tr *traced) {
			tr.trace.Also(vfs.ReadAt, vfs.Open, vfs.Stat, vfs.List)
			require.NoError(t, second(l.Read(2, nil)))
			l.has("one", "two", "three")
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tr := newTraced(memfs.NewMem())
				l := open(t, Options{FS: tr, background: tr.background, SegmentSize: 16 << 10})
				l.append("one", "two", "three")
				tr.quiet()
				c.do(t, l, tr)
				golden(t, c.name, tr.calls())
			})
		})
	}
}

// TestCallsOfOpen writes down the calls of Open, with those that read.
func TestCallsOfOpen(t *testing.T) {
	old := func(t *testing.T) *testLog {
		l := open(t, Options{SegmentSize: small}).append("one", "two", half)
		synctest.Wait()
		return l
	}
	for _, c := range []struct {
		name string
		mem  func(t *testing.T) *memfs.Mem
	}{
		{"open-new", func(*testing.T) *memfs.Mem { return memfs.NewMem() }},
		{"open-closed", func(t *testing.T) *memfs.Mem { l := old(t); l.close(); return l.memory() }},
		{"open-ready", func(t *testing.T) *memfs.Mem { return closedReady(t, memfs.NewMem()).memory() }},
		{"open-torn", func(t *testing.T) *memfs.Mem { return tear(t, memfs.NewCrash(512)) }},
		{"open-killed", func(t *testing.T) *memfs.Mem { return old(t).memory().Clone() }},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tr := newTraced(c.mem(t))
				tr.trace.Also(vfs.ReadAt, vfs.Open, vfs.List, vfs.Lock)
				tr.quiet()
				open(t, Options{FS: tr, background: tr.background, SegmentSize: small})
				golden(t, c.name, tr.calls())
			})
		})
	}
}

// tear returns what a crash on c left of a log: a write that was not synced lacks a
// part, and nothing proves the group before it.
func tear(t *testing.T, c *memfs.Crash) (torn *memfs.Mem) {
	armed := false
	// The segment is so large that nothing happens in the background.
	l := open(t, Options{SegmentSize: 64 << 10, FS: intercept(c, func(call vfs.Call) error {
		if armed && call.Op == vfs.Sync && torn == nil {
			state := c.State()
			picks := state.Newest()
			picks[len(picks)/2] = 0
			torn = state.Image(picks)
		}
		return nil
	})}).append("old00000", "old00001", "old00002")
	synctest.Wait()
	armed = true
	l.append("old00003" + strings.Repeat("-", 6000))
	require.NoError(t, l.Close())
	return torn
}
