package machine_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"strconv"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/machine"
)

// heap is a store that writes each record to a file in Apply. It never saves.
type heap struct {
	fs      files.FS
	path    string
	end     int64
	loading func() // may be nil
}

func (h *heap) Load() (wal.LSN, error) {
	if h.loading != nil {
		h.loading()
	}
	return 0, nil
}

func (h *heap) Apply(_ wal.LSN, record []byte) (int64, error) {
	f, err := h.fs.OpenFile(h.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return 0, err
	}
	n, err := f.WriteAt(record, h.end)
	h.end += int64(n)
	return h.end, errors.Join(err, f.Close())
}

func (h *heap) Save(wal.LSN) func() error { return func() error { return errSave } }

// strandHeap leaves a full disk, and a log with records that its heap lacks.
func (s *site) strandHeap() {
	m, err := machine.OpenStore("heap", &heap{fs: s.disk, path: "rows"}, s.mustOptions())
	require.NoError(s.t, err)
	_, err = m.DoBatch(s.t.Context(), make([]byte, 30_000), make([]byte, 30_000))
	require.NoError(s.t, err)
	require.NoError(s.t, m.Close())
	require.NoError(s.t, s.disk.Remove("rows"))
	s.close()
	s.fillDisk()
}

func TestStoreLoadsInTheSpaceOfTheReserve(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.strandHeap()
		store := &heap{fs: s.disk, path: "rows"}
		m, err := machine.OpenStore("heap", store, s.mustOptions())
		require.NoError(t, err)
		require.NoError(t, m.Close())
		require.EqualValues(t, 60_000, store.end)
	})
}

func TestOtherShardsLeaveTheReserveToAStoreThatLoads(t *testing.T) {
	onStream(t, "a call comes meanwhile", func(t *testing.T, s *site) {
		s.open()
		s.do("a=1")
		s.strandHeap()
		s.open()
		s.fillDisk()
		done := make(chan error, 1)
		store := &heap{fs: s.disk, path: "rows", loading: func() {
			go func() { done <- s.try("b=2") }()
			time.Sleep(2 * time.Second)
			require.Empty(t, done)
		}}
		m, err := machine.OpenStore("heap", store, s.mustOptions())
		require.NoError(t, err)
		s.disk.SetLimit(10 << 20)
		if <-done != nil {
			s.do("b=2")
		}
		require.NoError(t, m.Close())
	})
}

func TestReserveStaysUnlessAStoreNeedsIt(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.Reserve = 1 << 20
		s.strandHeap()
		reserved := func() int64 {
			data, err := s.disk.ReadFile("db/RESERVE")
			if errors.Is(err, fs.ErrNotExist) {
				data, err = s.disk.ReadFile("heap/RESERVE")
			}
			require.NoError(t, err)
			return int64(len(data))
		}
		_, err := machine.OpenStore("heap", &cursor{applyErr: syscall.ENOSPC}, s.mustOptions())
		require.ErrorIs(t, err, machine.ErrApply)
		require.Greater(t, reserved(), s.opts.Reserve, "after a load that has failed")

		s.disk.SetLimit(10 << 20)
		store := &heap{fs: s.disk, path: "rows", loading: func() { require.Greater(t, reserved(), s.opts.Reserve) }}
		m, err := machine.OpenStore("heap", store, s.mustOptions())
		require.NoError(t, err)
		require.NoError(t, m.Close())
	})
}

func TestStoreOnAnotherFullDiskPausesOtherShardsOnce(t *testing.T) {
	onStream(t, "the set has room", func(t *testing.T, s *site) {
		s.disk.SetLimit(10 << 20)
		s.open()
		store := new(cursor)
		sick, err := machine.OpenStore("sick", store, s.mustOptions())
		require.NoError(t, err)
		defer sick.Close()
		for round := range uint64(2) {
			store.flushErr = syscall.ENOSPC
			for range 5 {
				s.do("a=1")
				require.ErrorIs(t, sick.Save(t.Context()), syscall.ENOSPC)
			}
			require.Equal(t, round+1, s.Stats().Saves)
			store.flushErr = nil
			require.NoError(t, sick.Save(t.Context()))
		}
	})
}

// bulky is a store whose flush writes a file of that size.
type bulky struct {
	cursor
	fs   files.FS
	size int
}

func (b *bulky) Save(wal.LSN) func() error {
	return func() error {
		return files.Replace(b.fs, "pages", 0o600, func(w io.Writer) error {
			_, err := w.Write(make([]byte, b.size))
			return err
		})
	}
}

func TestStoreGetsTheReserveAgainOnceThatIsEnough(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.Reserve = 1 << 20
		m, err := machine.OpenStore("db", &bulky{fs: s.disk, size: 2 << 20}, s.mustOptions())
		require.NoError(t, err)
		defer m.Close()
		synctest.Wait()
		full := s.disk.Used()
		s.disk.SetLimit(full)
		require.ErrorIs(t, m.Save(t.Context()), syscall.ENOSPC)
		s.disk.SetLimit(full + 1<<20)
		require.NoError(t, m.Save(t.Context()))
	})
}

func TestShrinkPassesTheBoundAfterAFailedSave(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.MaxUnsaved = 1000
		s.write = padThen(0, errSave)
		s.open()
		s.do(row(1, 50_000))
		s.open()
		var err error
		shrunk := 0
		for ; err == nil; shrunk++ {
			require.ErrorIs(t, s.try("a=1"), machine.ErrBehind)
			require.Less(t, shrunk, 300)
			_, err = s.Shrink(t.Context(), []byte(strconv.Itoa(shrunk)))
		}
		require.ErrorIs(t, err, machine.ErrBehind)
		require.Greater(t, shrunk, 200)
		require.Empty(t, s.state().Rows)
		s.write = nil
		s.save()
		s.do("a=1")
	})
}
