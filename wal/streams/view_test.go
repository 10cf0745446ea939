package streams

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

// bubble runs test with a new set, and with a clock that moves only if all goroutines wait.
func bubble(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, newWorld(t, wal.Options{})) })
}

// later lets a read-only set look at the directory again.
func later() {
	time.Sleep(60 * time.Millisecond)
	synctest.Wait()
}

// viewerWith opens dir read-only, and calls before ahead of each call of the file system.
func (w *world) viewerWith(dir string, o Options, before func() error) *world {
	w.t.Helper()
	o.Log.ReadOnly = true
	o.Log.FS = vfs.Wrap(w.disk.FS(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if err := before(); err != nil {
			return 0, err
		}
		return do(int(c.Size))
	})
	s, err := Open(dir, &o)
	w.ok(err)
	w.t.Cleanup(func() { s.Close() })
	return &world{s, w.t, w.disk, o}
}

func (w *world) viewerOf(dir string) *world {
	return w.viewerWith(dir, Options{}, func() error { return nil })
}

// replaceBy puts the directory dir in the place of the set.
func (w *world) replaceBy(dir string) {
	w.ok(errors.Join(w.Close(), w.disk.Rename("set", "old"), w.disk.Rename(dir, "set")))
}

// loop begins a loop over the records of a stream, and reads the first one. rest ends the loop.
func (w *world) loop(name string) (rest func() (string, error)) {
	next, stop := iter.Pull2(w.add(name).Records(w.add(name).FirstLSN()))
	w.t.Cleanup(stop)
	_, err, _ := next()
	w.ok(err)
	return func() (text string, err error) {
		for r, err, ok := next(); ok; r, err, ok = next() {
			if err != nil {
				return text, err
			}
			text += string(r.Data)
		}
		return text, nil
	}
}

func (w *world) reads(rest func() (string, error), want string, end error) {
	w.t.Helper()
	got, err := rest()
	require.ErrorIs(w.t, err, end)
	require.Equal(w.t, want, got)
}

func TestReadOnlySetKeepsItsStreamsAndLoops(t *testing.T) {
	for _, fallsBehind := range []bool{false, true} {
		bubble(t, func(t *testing.T, w *world) {
			w.byHand()
			kept, back, again := w.add("kept", "1", "2"), w.add("back", "1", "2"), w.add("again", "1", "2")
			v := w.viewer()
			handle, deleted := v.add("kept"), v.add("again")
			keptLoop, backLoop, againLoop := v.loop("kept"), v.loop("back"), v.loop("again")

			w.ok(errors.Join(kept.SetMeta([]byte("m")), back.TruncateBack(0), again.Delete()))
			w.add("back", "x", "y")
			if w.add("again", "new"); fallsBehind {
				w.compact()
			}
			later()
			v.has("again 1: new; back 1: x y; kept[m] 1: 1 2")
			require.Same(t, handle, v.add("kept"))
			require.ErrorIs(t, second(deleted.Read(1, nil)), ErrDeleted)
			v.reads(keptLoop, "2", nil)
			v.reads(backLoop, "", wal.ErrRewound)
			v.reads(againLoop, "", ErrDeleted)
			for _, err := range []error{second(handle.Append(nil)), handle.Delete(), v.Sync(), v.Reclaim(never), second(v.Create("new", 1))} {
				require.ErrorIs(t, err, wal.ErrReadOnly)
			}
		})
	}
}

// The writer changes the set and drops all old segments before each call that a read-only set makes
// to open, to read and to copy it.
func TestReadOnlySetOutlivesAReclaimAtEachCall(t *testing.T) {
	states := []string{"a 1: 1 2; b 1: 1", "a 1: 1 2 3; b 1: 1"}
	for at, calls := 1, 1; at <= calls; at += scale.Pick(t, 23, 5, 1, 1) {
		bubble(t, func(t *testing.T, w *world) {
			w.byHand()
			w.add("a", "1", "2")
			w.compact()
			w.add("b", "1")
			w.ok(w.log.Rotate())
			calls = 0
			v := w.viewerWith("set", Options{AcceptLoss: true}, func() error {
				if calls++; calls == at {
					w.add("a", "3")
					w.compact()
				}
				later() // each method of the log looks at the directory
				return nil
			})
			require.Contains(t, states, v.text(), "call %d", at)
			require.Zero(t, v.Stats().LostChanges)
			w.ok(v.Checkpoint("copy"))
			require.Contains(t, states, w.viewerOf("copy").text(), "call %d", at)
			w.ok(v.Close())
		})
	}
}

// The restored set goes on with other records, at the same positions.
func TestLoopOfAReadOnlySetEndsAfterARestore(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		w.byHand()
		w.add("a")
		w.ok(w.Checkpoint("copy"))
		w.add("a", "1", "2")
		w.add("gone")
		v := w.viewer()
		rest, gone := v.loop("a"), v.add("gone")
		<-w.cleaner.working
		w.replaceBy("copy")
		w = w.on(w.disk)
		w.add("a", "x", "y")
		w.add("other", "z")
		later()
		v.log.LastLSN() // the log notices first
		v.reads(rest, "", wal.ErrRewound)
		v.has("a 1: x y; other 1: z")
		require.ErrorIs(t, second(gone.Read(1, nil)), ErrDeleted)
	})
}

func TestReadOnlySetIsOfOneLogAfterARestoreAtEachCall(t *testing.T) {
	for at, calls := 1, 1; at <= calls; at++ {
		bubble(t, func(t *testing.T, w *world) {
			other, err := Open("other", &Options{Log: wal.Options{FS: w.disk.FS(), SegmentSize: wal.MinSegmentSize}})
			w.ok(err)
			for name, set := range map[string]*world{"a": w, "b": {Set: other, t: t}} {
				resume := set.byHand()
				for i := range 3 {
					set.add(fmt.Sprint(name, i), name)
					set.ok(errors.Join(set.recapIfDue(never, true), set.log.Rotate()))
				}
				resume()
				w.ok(set.Close())
			}
			calls = 0
			v := w.viewerWith("set", Options{}, func() error {
				if calls++; calls == at {
					w.replaceBy("other")
					later()
				}
				return nil
			})
			opened := calls
			if later(); at <= opened {
				v.has("b0 1: b; b1 1: b; b2 1: b")
			}
			w.ok(v.Close())
			calls = opened
		})
	}
}

func TestDamageEndsNoLoopOfAReadOnlySet(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		w.byHand()
		w.add("a", "1", "2")
		v := w.viewer()
		rest := v.loop("a")
		w.add("b", "rotten", "sound")
		later()
		v.log.LastLSN() // the log has seen the record, and the set has not
		damage(t, w.disk, "rotten")

		// The record may have been a truncation, until a recap says otherwise.
		require.ErrorIs(t, v.Err(), wal.ErrCorrupt)
		require.ErrorIs(t, second(v.Stream("c")), wal.ErrCorrupt)
		w.ok(w.recapIfDue(never, true))
		later()
		w.ok(v.Err())
		v.has("a 1: 1 2; b 1: ! sound")
		v.reads(rest, "2", nil)
	})
}

func TestReadOnlySetThatCannotLoadReportsNoDamageAndRests(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		w.byHand()
		w.add("a", "1", "2")
		var broken error
		calls := 0
		v := w.viewerWith("set", Options{}, func() error {
			calls++
			time.Sleep(time.Microsecond)
			return broken
		})
		st, rest := v.add("a"), v.loop("a")
		w.add("b")
		w.compact()
		later()
		v.log.LastLSN()
		broken = &fs.PathError{Op: "read", Path: "set", Err: syscall.EIO}
		require.ErrorIs(t, second(st.Read(1, nil)), syscall.EIO)
		before := calls
		st.LastLSN()
		require.Equal(t, before, calls, "each call loads the set again")
		broken = nil
		later()
		v.reads(rest, "2", nil)
	})
}

// Each batch appends one number to all busy streams, and sets it as their meta.
func TestReadOnlySetAndCheckpointsBesideAWriterThatReclaims(t *testing.T) {
	w := newWorld(t, wal.Options{Sync: wal.SyncNone})
	busy := []*Stream{w.add("a"), w.add("b"), w.add("c")}
	w.fill("idle", 20, 100)
	var stop atomic.Bool
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop.Store(true)
	writer.Go(func() {
		var b Batch
		for n := LSN(1); !stop.Load(); n++ {
			b.Reset()
			for _, st := range busy {
				copy(b.Stream(st).Extend(100), fmt.Sprint(st.name, "#", n, ";"))
				b.Stream(st).TruncateFront(max(n, 10) - 9)
			}
			if err := w.AppendBatch(&b); err != nil {
				t.Error(err)
				return
			}
		}
	})
	check := func(v *world) {
		var last LSN
		for _, st := range v.Streams()[:len(busy)] {
			now := st.LastLSN()
			require.GreaterOrEqual(t, now, last, "a part of a batch")
			last = now
		}
		require.GreaterOrEqual(t, v.add("a").LastLSN(), last, "a part of a batch")
		for _, st := range v.Streams() {
			for r, err := range st.Records(st.FirstLSN()) {
				if st.name == "idle" || !errors.Is(err, wal.ErrTruncated) {
					v.ok(err)
					require.Equal(t, fmt.Sprint(st.name, "#", r.LSN, ";"), strings.TrimRight(string(r.Data), "\x00"))
				}
			}
		}
		v.ok(v.Err())
	}
	v := w.viewer()
	for round := uint64(1); round <= scale.Pick[uint64](t, 4, 30, 500, 10_000); round++ {
		for w.cleaner.moved.Load() < 20*round && !t.Failed() {
			check(v)
		}
		check(w.viewer())
		dir := fmt.Sprint("copy", round)
		w.ok([]*world{w, v}[round%2].Checkpoint(dir))
		copied := w.viewerOf(dir)
		check(copied)
		w.ok(errors.Join(copied.Close(), w.disk.RemoveAll(dir)))
	}
}
