package chain

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/index"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// written returns the first segment of a log on fsys, which has one record.
func written(t *testing.T, fsys vfs.FS) *segment.Writer {
	t.Helper()
	require.NoError(t, fsys.Mkdir("log"))
	w, err := segment.Create(fsys, "log", segment.Header{ID: 1, Salt: 7, Unit: 8}, 64<<10, nil)
	require.NoError(t, err)
	drafts := segment.AppendDraft(make([]byte, segment.GroupHeaderSize), segment.TypeRecord, false, []byte("one"))
	require.NoError(t, w.Open(segment.Opening{Irregular: 1}, nil, 0, 1, drafts, false))
	return w
}

// reading returns the first segment of a log while two goroutines read it, until goOn is called.
// opened and closed count how often the file is opened and closed.
func reading(t *testing.T) (s *Segment, opened, closed *atomic.Int64, goOn func()) {
	opened, closed = new(atomic.Int64), new(atomic.Int64)
	held, mem := make(chan struct{}), memfs.NewMem()
	written(t, mem)
	s = New(vfs.Wrap(mem, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		switch {
		case c.Op == vfs.Open:
			opened.Add(1)
		case c.Op == vfs.ReadAt:
			<-held
		case c.Op == vfs.Close:
			closed.Add(1)
		}
		return do(int(c.Size))
	}), "log").NewSegment(1)
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			if _, err := s.ReadAt(make([]byte, 10), 0); err != nil {
				t.Error(err)
			}
		})
	}
	synctest.Wait()
	return s, opened, closed, sync.OnceFunc(func() { close(held); readers.Wait() }) // they end before the test
}

func TestFileThatIsReadStaysOpenAfterItsRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, opened, closed, goOn := reading(t)
		defer goOn()
		require.NoError(t, s.Drop())
		require.NoError(t, s.Drop())
		require.True(t, s.IsGone())
		_, err := s.ReadAt(make([]byte, 10), 0)
		require.ErrorIs(t, err, ErrGone)
		require.Zero(t, closed.Load())
		unread := false
		go func() { <-s.Unread(); unread = true }()
		synctest.Wait()
		require.False(t, unread)
		goOn()
		synctest.Wait()
		require.EqualValues(t, 1, closed.Load())
		require.EqualValues(t, 1, opened.Load())
		require.True(t, unread)
	})
}

// A reader asks for the index before the segment is dropped, and gets it after that.
func TestIndexReadWhileASegmentGoesIsNotKept(t *testing.T) {
	mem := memfs.NewMem()
	w := written(t, mem)
	c := New(mem, "log")
	s := c.NewSegment(1)
	require.NoError(t, s.LoadHead())
	s.End.Store(w.Off())
	_, err := s.acquire()
	require.NoError(t, err)
	require.NoError(t, s.Drop())
	_, err = s.Index()
	require.ErrorIs(t, err, ErrGone)
	x := new(index.Index)
	x.Add(1, w.Off())
	s.index.Store(x)
	c.Indexes.add(s)
	require.NotZero(t, c.Indexes.Bytes())
	s.release()
	require.Zero(t, c.Indexes.Bytes())
	require.Nil(t, s.index.Load())
}
