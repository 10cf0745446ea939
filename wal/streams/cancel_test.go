package streams

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// appendBeside begins an append. Its result cancels the append, and returns the error.
func appendBeside(st *Stream, data []byte) (cancel func() error) {
	ctx, end := context.WithCancel(never)
	done := make(chan error, 1)
	go func() { done <- second(st.AppendContext(ctx, 0, data)) }()
	return func() error {
		end()
		return <-done
	}
}

func TestContextEndsTheWaitForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		resume := make(chan struct{})
		fsys := vfs.Wrap(memfs.NewMem(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if c.Op == vfs.Sync && hangs.Load() {
				<-resume
			}
			return do(int(c.Size))
		})
		s, err := Open("set", &Options{Log: wal.Options{FS: fsys}})
		require.NoError(t, err)
		t.Cleanup(func() { s.Close() })
		w := &world{Set: s, t: t}
		w.byHand()
		st := w.add("a")
		hangs.Store(true)
		go st.Append([]byte("hangs"))
		synctest.Wait()
		w.ok(second(st.AppendContext(t.Context(), 2, []byte("queued"))))
		cancel := appendBeside(st, make([]byte, 4<<20)) // fills the log's buffer
		synctest.Wait()
		require.Equal(t, context.Canceled, cancel())
		w.ok(second(st.AppendContext(t.Context(), 3, []byte("later"))))
		close(resume)
		w.ok(w.Sync())
		w.has("a 1: hangs queued later")
	})
}

func TestContextEndsTheWaitForTheOrder(t *testing.T) {
	w := newWorld(t, wal.Options{})
	st := w.add("a")
	w.order.Lock()
	cancel := appendBeside(st, []byte("waits for the lock"))
	for len(w.orderGate) == 0 { // a bubble does not see that a goroutine waits for a mutex
		runtime.Gosched()
	}
	var later sync.WaitGroup
	for range 3 {
		later.Go(func() { st.AppendContext(t.Context(), 0, []byte("later")) })
	}
	errs := []error{appendBeside(st, []byte("waits at the gate"))(), cancel()}
	w.order.Unlock()
	require.Equal(t, []error{context.Canceled, context.Canceled}, errs)
	later.Wait()
	w.ok(w.Sync())
	w.keeps("a 1: later later later")
}

func TestBatchWithAContextGoesOnAfterALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := lossyWorld(t, wal.SyncAlways)
		w.lose(&Batch{})
		var b Batch
		b.Stream(w.add("a")).Add([]byte("a2"))
		ctx, cancel := context.WithCancel(never)
		w.ok(second(w.AppendBatchContext(ctx, &b)))
		cancel()
		require.Equal(t, context.Canceled, second(w.AppendBatchContext(ctx, &b)))
		w.ok(w.add("a").Sync())
		w.keeps("a 1: a1 a2; b 1:; large 1:")
	})
}
