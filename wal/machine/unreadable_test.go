package machine_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/badpage"
	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
)

// marked returns a record that fills three pages with a word. It gives the key "k" that value.
func marked(word string) string { return "k=" + strings.Repeat(word, 12<<10/len(word)) }

// breakPage makes a page unreadable that has only a word of marked.
func (s *site) breakPage(word string) badpage.Page {
	for _, p := range badpage.All(s.t, s.disk, "db") {
		data, _ := s.disk.ReadFile(p.Path) // the log may have removed it
		if p.End <= int64(len(data)) && strings.Count(string(data[p.Off:p.End]), word) >= 4096/len(word)-1 {
			p.Fail(s.disk)
			return p
		}
	}
	require.FailNow(s.t, "no page has only "+word)
	return badpage.Page{}
}

// saveOften makes the log small again, and lets the background work end.
func (s *site) saveOften() {
	s.t.Helper()
	for range 20 {
		s.do(row(1, 10_000))
		s.save()
	}
	time.Sleep(time.Minute)
	require.Less(s.t, s.Log().Stats().Segments, 6)
}

func TestBadPageCostsAMachineNothingOrIsNamed(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.holdAll()
		s.do(marked("<first>"))
		s.save()
		s.do(marked("<old>"), marked("<needed>"))
		s.save()
		s.do("later=1", row(1, 9000))
		want := s.state()
		s.close()
		spared := 0
		for _, page := range badpage.All(t, s.disk, "db") {
			for _, readOnly := range []bool{true, false} {
				after := newSite(t, page.Copy(s.disk), s.inSet)
				after.opts.Log.ReadOnly = readOnly
				if err := after.tryOpen(); err != nil {
					page.IsBlamed(t, err)
					require.NotErrorIs(t, err, machine.ErrGap)
					require.NotContains(t, page.Path, "RESERVE")
					after.disk.Heal()
					after.open()
				} else {
					spared++
				}
				require.True(t, assert.ObjectsAreEqual(want, after.state()), "%s at %d, read-only: %t", page.Path, page.Off, readOnly)
				if !readOnly {
					after.save()
					after.survives()
				}
				after.close()
			}
		}
		require.Greater(t, spared, 20)
	})
}

func TestBadPageBeforeTheSnapshotCostsNothing(t *testing.T) {
	for _, word := range []string{"<record>", "<snapshot>"} {
		onBoth(t, func(t *testing.T, s *site) {
			s.opts.SaveAfter = 20 << 10 // such a save stays in the segment
			s.opts.Log.SegmentSize = 256 << 10
			s.open()
			s.holdAll()
			s.do(marked("<record>"), marked("<snapshot>"))
			synctest.Wait()
			s.do(row(1, 30_000))
			s.do("k", row(1, 40_000))
			want := s.state()
			s.close()
			require.GreaterOrEqual(t, s.Stats().Saves, uint64(2))
			s.breakPage(word)
			require.Equal(t, want, s.follower().state())
			s.open()
			require.Equal(t, want, s.state())
			s.saveOften()
			s.survives()
		})
	}
}

func TestSaveReplacesABadPage(t *testing.T) { saveReplacesABadPage(t, false) }

func TestSaveReplacesABadPageThatAnArchiveLacks(t *testing.T) { saveReplacesABadPage(t, true) }

func saveReplacesABadPage(t *testing.T, awaitsArchive bool) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.Log.AwaitArchive = awaitsArchive
		s.open()
		s.do(marked("<needed>"))
		s.open()
		s.do("a=1")
		time.Sleep(time.Minute) // until the files prove the records durable
		page := s.breakPage("<needed>")
		f := newSite(t, s.disk, s.inSet)
		f.opts.Log.ReadOnly = true
		followErr, backupErr := f.tryOpen(), s.Checkpoint("backup", nil)
		for _, err := range []error{followErr, backupErr} {
			page.IsBlamed(t, err)
			require.ErrorContains(t, err, "call its Save first")
		}
		s.save()
		f.open()
		require.Equal(t, s.state(), f.state())
		if s.inSet {
			require.ErrorContains(t, backupErr, "Rewrite")
			require.NoError(t, s.set.Rewrite(t.Context()))
		}
		require.NoError(t, s.Checkpoint("backup", nil))
		if !awaitsArchive {
			s.saveOften()
			s.survives()
		}
	})
}

func TestFollowerPassesABadPageThatASnapshotCovers(t *testing.T) {
	onLog(t, "a hold keeps the page", func(t *testing.T, s *site) {
		s.open()
		s.holdAll()
		f := newSite(t, s.disk, false)
		f.opts.Log.ReadOnly = true
		f.open()
		resume := make(chan struct{})
		f.apply = func(wal.LSN, string) { <-resume }
		s.do("a=1")
		time.Sleep(time.Minute)
		s.do(marked("<covered>"), "k")
		s.save()
		s.breakPage("<covered>")
		close(resume)
		require.NoError(t, f.Sync(t.Context()))
		require.Equal(t, s.state(), f.state())
	})
}

func TestBadPageOfOneShardLeavesTheOthersAlone(t *testing.T) {
	onStream(t, "it cannot open", func(t *testing.T, s *site) {
		sick := s.shards(1)[0]
		do(t, sick, marked("<sick>"))
		want := stateOf(t, sick)
		require.NoError(t, sick.Close())
		s.open()
		s.do("a=1")
		s.close()
		page := s.breakPage("<sick>")
		s.open()
		_, err := machine.Open("0", s.empty, s.mustOptions())
		page.IsBlamed(t, err)
		for range 30 {
			s.do(row(1, 10_000))
			s.save()
		}
		time.Sleep(time.Minute)
		page.IsBlamed(t, s.set.Stats().ReclaimErr)
		s.survives()
		s.disk.Heal()
		require.Equal(t, want, stateOf(t, s.shards(1)[0]))
	})
}

func TestSaveFreesASetThatABadPageHolds(t *testing.T) {
	onStream(t, "the shard runs", func(t *testing.T, s *site) {
		sick := s.shards(1)[0]
		do(t, sick, marked("<sick>"))
		page := s.breakPage("<sick>")
		var err error
		s.tableMachine, err = machine.Open("db", s.empty, s.mustOptions())
		require.NoError(t, err)
		for range 30 {
			s.do(row(1, 10_000))
			s.save()
		}
		time.Sleep(time.Minute)
		page.IsBlamed(t, s.set.Stats().ReclaimErr)
		require.ErrorContains(t, s.set.Stats().ReclaimErr, "Save")
		require.NoError(t, sick.Save(t.Context()))
		s.saveOften()
		require.NoError(t, s.set.Stats().ReclaimErr)
	})
}

func TestStoreNeedsNoRecordThatItHasSaved(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		m, err := machine.OpenStore("db", new(cursor), s.mustOptions())
		require.NoError(t, err)
		_, err = m.DoBatch(t.Context(), []byte(marked("<saved>")), nil)
		require.NoError(t, errors.Join(err, m.Close()))
		m, err = machine.OpenStore("db", new(cursor), s.mustOptions()) // the next run begins a segment
		require.NoError(t, err)
		_, err = m.Do(t.Context(), nil)
		require.NoError(t, errors.Join(err, m.Close()))
		s.close()
		page := s.breakPage("<saved>")
		_, err = machine.OpenStore("db", new(cursor), s.mustOptions())
		page.IsBlamed(t, err)

		store := &cursor{saved: 1}
		m, err = machine.OpenStore("db", store, s.mustOptions())
		require.NoError(t, err)
		require.NoError(t, errors.Join(m.Save(t.Context()), m.Close()))
		require.Equal(t, []wal.LSN{2, 3}, store.got)
	})
}

func TestMissingKeyCostsOnlyTheRecordsThatNeedIt(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		reopen := func(keys ...byte) error {
			codec, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(keys...).Get})
			require.NoError(t, err)
			s.opts.Log.Codec = codec
			return s.tryOpen()
		}
		require.NoError(t, reopen(1))
		s.do("a=1")
		require.NoError(t, reopen(1, 2))
		s.do("b=2")
		want := s.state()
		err := reopen(2)
		require.ErrorIs(t, err, wal.ErrKey)
		require.NotErrorIs(t, err, machine.ErrGap)

		require.NoError(t, reopen(1, 2))
		if s.inSet { // its Open reads the changes since its last index
			s.save()
			require.NoError(t, s.set.Rewrite(t.Context()))
		} else {
			s.holdAll()
			s.save()
		}
		require.NoError(t, reopen(2))
		require.Equal(t, want, s.state())
		require.Equal(t, want, s.follower().state())
		s.saveOften()
	})
}
