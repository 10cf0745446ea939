package streams

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// These tests run in a bubble. It hangs if a goroutine spins, and fails if one is left.

// follower is a loop over Follow.
type follower struct {
	mu   sync.Mutex
	text string // of the records so far
	err  error
}

func follow(ctx context.Context, st *Stream, from LSN) *follower {
	f := new(follower)
	go func() {
		for r, err := range st.Follow(ctx, from) {
			f.mu.Lock()
			f.text, f.err = f.text+string(r.Data), err
			f.mu.Unlock()
		}
	}()
	synctest.Wait()
	return f
}

// untilProved lets an idle writer prove its records durable, and the followers of a read-only set notice that.
func untilProved() {
	time.Sleep(200 * time.Millisecond)
	synctest.Wait()
}

// has checks the records that f has read, and its error. nil: it still waits.
func (f *follower) has(t *testing.T, text string, err error) {
	t.Helper()
	untilProved()
	f.mu.Lock()
	defer f.mu.Unlock()
	require.ErrorIs(t, f.err, err)
	require.Equal(t, text, f.text)
}

func TestFollowGoesOnOrEnds(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(w *world, st *Stream) error
		text string // after the records 1 and 2
		err  error
	}{
		"nobody waits":   {func(_ *world, st *Stream) error { return second(st.AppendAsync([]byte("3"))) }, "3", nil},
		"truncate front": {func(w *world, st *Stream) error { err := st.TruncateFront(3); w.add("a", "3"); return err }, "3", nil},
		"moves":          {func(w *world, _ *Stream) error { w.byHand(); w.add("a", "3"); w.compact(); w.add("a", "4"); return nil }, "34", nil},
		"other stream":   {func(w *world, _ *Stream) error { return w.add("b", "x").Reset(1) }, "", nil},
		"truncate back":  {func(_ *world, st *Stream) error { return st.TruncateBack(1) }, "", wal.ErrRewound},
		"reset":          {func(_ *world, st *Stream) error { return st.Reset(3) }, "", wal.ErrRewound},
		"delete":         {func(w *world, st *Stream) error { err := st.Delete(); w.add("a", "x", "y", "z"); return err }, "", ErrDeleted},
		"overtaken": {func(w *world, st *Stream) error {
			var b Batch
			b.Stream(st).Add([]byte("3"))
			b.Stream(st).TruncateFront(4)
			return w.AppendBatch(&b)
		}, "", wal.ErrTruncated},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world) {
				st := w.add("a", "1", "2")
				untilProved()
				sets := []*world{w, w.viewer()}
				loops := []*follower{follow(t.Context(), st, 1), follow(t.Context(), sets[1].add("a"), 1)}
				w.ok(c.do(w, st))
				for _, f := range loops {
					f.has(t, "12"+c.text, c.err)
				}
			})
		})
	}
}

func TestFollowYieldsNoDroppedRecordFromItsBuffer(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		for _, data := range "12345" {
			w.add("a", string(data))
			w.add("b", "x")
		}
		st, text := w.add("a"), ""
		for r, err := range st.Follow(t.Context(), 1) {
			w.ok(err)
			text += string(r.Data)
			if r.LSN == 2 {
				w.ok(st.TruncateBack(3))
				w.add("a", "y", "z")
			}
			if r.LSN == 5 {
				break
			}
		}
		require.Equal(t, "123yz", text)
	})
}

func TestCloseEndsFollow(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		w.add("a", "1")
		untilProved()
		for _, set := range []*world{w.viewer(), w} {
			st := set.add("a")
			f := follow(never, st, 1)
			w.ok(set.Close())
			f.has(t, "1", wal.ErrClosed)
			follow(never, st, 1).has(t, "", wal.ErrClosed)
		}
	})
}

func TestFollowReadsAllRecordsOfAFailedSet(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		st := w.add("a", "1")
		f := follow(never, st, 1)
		w.disk.Fail(waltest.Fault{Match: waltest.Call.Changes, Sticky: true})
		require.Error(t, second(w.add("a").Append([]byte("2"))))
		f.has(t, "1", wal.ErrFailed)
		follow(never, st, 1).has(t, "1", wal.ErrFailed)
	})
}

func TestFollowOfAReadOnlySetEndsAfterARestore(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		w.add("a", "1")
		w.ok(w.Checkpoint("copy"))
		w.add("a", "2")
		untilProved()
		v := w.viewer()
		f := follow(never, v.add("a"), 1)
		w.replaceBy("copy")
		f.has(t, "12", wal.ErrRewound)
		f = follow(t.Context(), v.add("a"), 1)
		w.on(w.disk).add("a", "x")
		f.has(t, "1x", nil)
	})
}

func TestFollowersComeAndGo(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		for round := range 2 {
			ctx, cancel := context.WithCancel(never)
			var loops []*follower
			for i := range 30 {
				loops = append(loops, follow(ctx, w.add(fmt.Sprint(i%10)), LSN(round+1)))
			}
			for range w.add("first", "x").Follow(ctx, 1) { // its end must not end the others
				break
			}
			for i := range 10 {
				w.ok(second(w.add(fmt.Sprint(i)).AppendAsync(fmt.Append(nil, i))))
			}
			later()
			cancel()
			for i, f := range loops {
				f.has(t, fmt.Sprint(i%10), context.Canceled)
			}
			w.watchers.Wait() // no goroutine waits for the log
		}
	})
}

func TestFollowerOfAReadOnlySetGetsOnlyDurableRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{})
		st := w.add("a", "1")
		followIn := func(v *world) *follower {
			st, err := v.Stream("a")
			require.NoError(t, err)
			return follow(t.Context(), st, 1)
		}
		careful := followIn(w.viewer())
		w.opts.Log.ShowUnsynced = true
		hasty := followIn(w.viewer())

		w.disk.SetSyncTime(time.Minute)
		go st.Append([]byte("2"))
		time.Sleep(time.Minute - time.Second)
		careful.has(t, "1", nil)
		hasty.has(t, "12", nil)

		w.disk.SetSyncTime(0)
		time.Sleep(time.Second)
		careful.has(t, "12", nil)
	})
}

func TestFollowerOfAReadOnlySetEndsWithItsContextWhileTheDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{})
		w.add("a", "1")
		var hangs atomic.Bool
		healed := make(chan struct{})
		defer close(healed)
		st, err := w.viewerWith("set", Options{}, func() error {
			if hangs.Load() {
				<-healed
			}
			return nil
		}).Stream("a")
		require.NoError(t, err)
		untilProved()

		hangs.Store(true)
		ctx, cancel := context.WithCancel(t.Context())
		f := follow(ctx, st, 2)
		cancel()
		f.has(t, "", context.Canceled)
	})
}
