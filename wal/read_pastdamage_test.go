package wal_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// The tests of this file pass damage in a log that is open.

// spoiled is a log of 5,000 records whose first segment counts its reads.
type spoiled struct {
	*wal.Log
	t    testing.TB
	mem  vfs.FS
	read atomic.Int64 // bytes
}

const spoiledSegment, page = 512 << 10, 4096

func newSpoiled(t testing.TB) *spoiled {
	s := &spoiled{t: t, mem: memfs.NewMem()}
	l, err := wal.Open("log", &wal.Options{FS: s.mem, Sync: wal.SyncNone, SegmentSize: spoiledSegment, FirstSegmentSize: spoiledSegment})
	require.NoError(t, err)
	var b wal.Batch
	for range 10 {
		b.Add(make([]byte, 100))
	}
	for range 500 {
		_, err := l.AppendBatch(&b)
		require.NoError(t, err)
	}
	require.NoError(t, l.Close())
	return s
}

func (s *spoiled) open(o wal.Options) {
	o.FS = vfs.Wrap(s.mem, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		n, err := do(int(c.Size))
		if c.Op == vfs.ReadAt && c.Name == segment.Path("log", 1) {
			s.read.Add(int64(n))
		}
		return n, err
	})
	var err error
	s.Log, err = wal.Open("log", &o)
	require.NoError(s.t, err)
}

func (s *spoiled) losePages(first, n int64) {
	f, err := s.mem.Open(segment.Path("log", 1), vfs.ReadWrite)
	require.NoError(s.t, err)
	_, err = f.WriteAt(make([]byte, n*page), first*page)
	require.NoError(s.t, errors.Join(err, f.Close()))
}

// pass reads the log, and returns the lost records. After damage to record lsn it goes on at skip(lsn).
func (s *spoiled) pass(skip func(lsn wal.LSN, damage *wal.CorruptError) wal.LSN) (lost []wal.LSN) {
	r, err := s.NewReader(1)
	require.NoError(s.t, err)
	for lsn := wal.LSN(1); lsn <= 5000; {
		if r.Next() {
			lsn++
			continue
		}
		var damage *wal.CorruptError
		require.ErrorAs(s.t, r.Err(), &damage)
		for next := skip(lsn, damage); lsn < next; lsn++ {
			lost = append(lost, lsn)
		}
		require.NoError(s.t, r.Seek(lsn))
	}
	return lost
}

func oneByOne(lsn wal.LSN, _ *wal.CorruptError) wal.LSN { return lsn + 1 }

func TestCorruptErrorSaysWhereTheDamageEnds(t *testing.T) {
	s := newSpoiled(t)
	s.open(wal.Options{})
	defer s.Close()
	for places, first := range []int64{50, 20} { // the second damage comes after a survey
		s.losePages(first, 1)
		stops := 0
		lost := s.pass(func(_ wal.LSN, damage *wal.CorruptError) wal.LSN {
			stops++
			return damage.Next
		})
		require.Equal(t, places+1, stops)
		for _, lsn := range lost {
			_, err := s.Read(lsn, nil)
			require.ErrorIs(t, err, wal.ErrCorrupt, "Next has passed a sound record")
		}
	}
}

func TestCorruptErrorOfAHeadEndsAtTheNextSegment(t *testing.T) {
	s := newSpoiled(t)
	s.losePages(0, 2)
	s.open(wal.Options{})
	defer s.Close()
	var damage *wal.CorruptError
	_, err := s.Read(1, nil)
	require.ErrorAs(t, err, &damage)
	require.Equal(t, s.Segments()[1].First, damage.Next)
}

func TestPassingDamageScansItsSegmentOnce(t *testing.T) {
	for _, readOnly := range []bool{false, true} {
		for _, pages := range []int64{1, 10} {
			s := newSpoiled(t)
			s.losePages(50, pages)
			s.open(wal.Options{ReadOnly: readOnly})
			lost := int64(len(s.pass(oneByOne)))
			t.Logf("read-only %t: %d lost records, %d KiB read", readOnly, lost, s.read.Load()>>10)
			require.Greater(t, lost, 30*pages)
			require.Less(t, s.read.Load(), int64(3*spoiledSegment))
			require.NoError(t, s.Close())
		}
	}
}

func BenchmarkPassingLostPages(b *testing.B) {
	for _, pages := range []int64{10, 100} {
		b.Run(fmt.Sprint(pages), func(b *testing.B) {
			s := newSpoiled(b)
			s.losePages(10, pages)
			for b.Loop() {
				s.open(wal.Options{})
				s.pass(oneByOne)
				require.NoError(b, s.Close())
			}
			b.ReportMetric(float64(s.read.Load())/float64(b.N), "B-read/op")
		})
	}
}
