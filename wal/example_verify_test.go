package wal_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// content returns what the storage has, except for the commit index, which a crash may take back.
func (s *raftStorage) content(t *testing.T) string {
	state := s.state
	state.Commit = 0
	text := fmt.Sprintf("%+v, from %d:", state, s.log.FirstLSN())
	for r, err := range s.log.Records(s.log.FirstLSN()) {
		require.NoError(t, err)
		text += " " + string(r.Data)
	}
	return text
}

func TestARaftStorageHasAllOfAStepOrNothingAfterAPowerLoss(t *testing.T) {
	entry := func(index, term uint64) raftEntry { return raftEntry{index, term, fmt.Sprintf("%600d", index)} }
	steps := []func(*raftStorage) error{
		func(s *raftStorage) error { return s.save(1, 1, entry(1, 1), entry(2, 1), entry(3, 1)) },
		func(s *raftStorage) error { return s.save(2, 3) },
		func(s *raftStorage) error { return s.save(3, 3, entry(2, 3), entry(3, 3)) }, // replaces entries
		func(s *raftStorage) error { return s.setCommit(3) },
		func(s *raftStorage) error { return s.install(100, 3) },
		func(s *raftStorage) error { return s.save(4, 2, entry(101, 4)) },
	}
	open := func(d *waltest.Disk) *raftStorage {
		s, err := openRaft("raft", wal.Options{FS: d.FS(), SegmentSize: wal.MinSegmentSize})
		require.NoError(t, err)
		return s
	}
	type moment struct {
		state *waltest.State
		done  int64 // steps
	}
	var moments []moment
	var done atomic.Int64
	d := waltest.New(512)
	s := open(d)
	contents := []string{s.content(t)} // after so many steps
	d.OnChange(func(waltest.Call) { n := done.Load(); moments = append(moments, moment{d.State(), n}) })
	for _, step := range steps {
		require.NoError(t, step(s))
		done.Add(1)
		contents = append(contents, s.content(t))
	}
	d.OnChange(nil)
	moments = append(moments, moment{d.State(), done.Load()})
	require.NoError(t, s.log.Close())

	for i, m := range moments {
		for img := range m.state.Images(scale.Pick(t, 4, 50, 200, 1000), uint64(i)) {
			s := open(img.Disk())
			require.Contains(t, contents[m.done:min(m.done+2, int64(len(contents)))], s.content(t), "after %d steps\n%v", m.done, img)
			require.NoError(t, s.log.Close())
		}
	}
	require.Greater(t, len(moments), 10)
}

func TestEngineOfTheExampleIsSafeForAnyGoroutine(t *testing.T) {
	const goroutines, rounds = 8, 10
	dir := t.TempDir()
	c, err := open(dir)
	require.NoError(t, err)
	var callers sync.WaitGroup
	for range goroutines {
		callers.Go(func() {
			for range rounds {
				assert.NoError(t, c.add("apples"))
				assert.NoError(t, c.snapshot())
			}
		})
	}
	callers.Wait()
	require.NoError(t, c.log.Close())

	c, err = open(dir)
	require.NoError(t, err)
	require.NoError(t, c.log.Close())
	require.Equal(t, map[string]int{"apples": goroutines * rounds}, c.Values)
}
