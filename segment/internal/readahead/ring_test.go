package readahead

import (
	"bytes"
	"io"
	"math/rand/v2"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// file has random bytes.
type file struct {
	data []byte
	read atomic.Int64                  // bytes
	gate atomic.Pointer[chan struct{}] // the next read of the second piece waits for it
}

func newFile(seed byte) *file {
	f := &file{data: make([]byte, 8*Piece+100)}
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(f.data)
	return f
}

func (*file) AllowsLateReads() {}

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	if off == Piece {
		gate := f.gate.Swap(nil)
		if gate != nil {
			<-*gate
		}
	}
	n := copy(p, f.data[min(off, int64(len(f.data))):])
	f.read.Add(int64(n))
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// scan checks the bytes of f from off to limit. It calls pause while it has a piece.
func scan(t *testing.T, r *Ring, f *file, off, limit int64, pause func()) {
	var kept []byte
	for ; off < limit; off += Piece {
		got, err := r.Next(f, kept, off, limit)
		pause()
		if err != nil || !bytes.Equal(got, f.data[off-int64(len(kept)):min(off+Piece, limit)]) {
			t.Fatalf("wrong bytes at %d, error %v", off, err)
		}
		kept = got[max(0, len(got)-Room):]
	}
}

func TestEachByteBelowTheLimitIsReadOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, limit := range []int64{1, Piece, 6*Piece - 1, 6 * Piece, 6*Piece + 1} {
			f := newFile(1)
			scan(t, New(), f, 0, limit, synctest.Wait)
			require.Equal(t, limit, f.read.Load())
		}
	})
}

func TestLateReadNeitherDelaysNorChangesTheNextScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, old, gate := New(), newFile(1), make(chan struct{})
		old.gate.Store(&gate)
		scan(t, r, old, 0, 3*Piece, synctest.Wait)
		r.Forget()
		scan(t, r, newFile(2), 0, 8*Piece, func() {
			select {
			case gate <- struct{}{}:
			default:
			}
			synctest.Wait()
		})
	})
}

func TestHelperRestsIfItOnlyTakesTurnsWithTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, f, helped := New(), newFile(1), 0
		for range 2 * (patience + rest) {
			r.Forget()
			_, err := r.Next(f, nil, 0, 2*Piece)
			require.NoError(t, err)
			synctest.Wait()
			if f.read.Swap(0) > Piece {
				helped++
			}
		}
		require.Equal(t, 2*patience, helped)
	})
}

func TestShortFileEndsAtItsPiece(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, f := New(), newFile(1)
		_, err := r.Next(f, nil, 7*Piece, 20*Piece)
		require.NoError(t, err)
		synctest.Wait()
		got, err := r.Next(f, nil, 8*Piece, 20*Piece)
		require.Equal(t, io.EOF, err)
		require.Equal(t, f.data[8*Piece:], got)
	})
}

func TestErrorOfTheHelperIsNotKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, f := New(), newFile(1)
		whole := f.data
		f.data = whole[:Piece]
		_, err := r.Next(f, nil, 0, 4*Piece)
		require.NoError(t, err)
		synctest.Wait()
		f.data = whole
		scan(t, r, f, Piece, 4*Piece, synctest.Wait)
	})
}

func TestScansAllocateNothing(t *testing.T) {
	r, f := New(), newFile(1)
	require.Zero(t, testing.AllocsPerRun(20, func() {
		r.mu.alone = 0
		scan(t, r, f, 0, 8*Piece, runtime.Gosched)
	}))
}
