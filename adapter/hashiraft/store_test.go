package hashiraft

import (
	"bytes"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestEveryFieldPersists(t *testing.T) {
	require.Equal(t, 6, reflect.TypeFor[raft.Log]().NumField(), "raft.Log has a field that is not stored")
	want := []*raft.Log{
		{Index: 1},
		{Index: 2, Data: []byte{}, Extensions: []byte{}, AppendedAt: time.Unix(0, 0)},
		{Index: 3, Term: math.MaxUint64, Type: 255, Extensions: make([]byte, 300), AppendedAt: time.Unix(1<<40, 999_999_999)},
		{Index: 4, Data: make([]byte, wal.DefaultMaxRecordSize+1), AppendedAt: time.Unix(-1<<40, 1)},
	}
	dir := filepath.Join(t.TempDir(), "a node", "log")
	s := must(Open(dir, nil, nil))
	require.NoError(t, s.StoreLogs(want))
	require.NoError(t, s.Close())
	s = must(Open(dir, nil, nil))
	defer s.Close()
	require.True(t, reflect.DeepEqual(want, all(t, s)))
}

func TestStoredFormStays(t *testing.T) {
	s := inLog.create(t, 4)
	require.NoError(t, s.StageCommitIndex(3))
	require.NoError(t, s.StoreLog(&raft.Log{Index: 5, Term: 300, Type: raft.LogBarrier, Data: []byte("hi"),
		AppendedAt: time.Time{}.Add(7*time.Second + 9)}))
	require.NoError(t, s.SetUint64([]byte("k"), 258))
	require.Equal(t, "\x04"+"\xac\x02"+"\x03"+"\x07\x09"+"\x00"+"\x03hi", string(must(s.Log().Read(5, nil))))
	require.Equal(t, "hashiraft/1\n"+"\x02k"+"\x09\x00\x00\x00\x00\x00\x00\x01\x02", string(s.Log().Meta()))
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("\x04\xac\x02\x03\x07\x09\x00\x03hi"))
	f.Add([]byte("\x02k\x02v"))
	f.Add([]byte("\x02k\x7fv"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if e, commit, err := decodeEntry(9, b); err == nil {
			again, commitAgain, err := decodeEntry(9, append(appendHead(nil, &e, commit), e.Data...))
			require.Equal(t, []any{e, commit, nil}, []any{again, commitAgain, err})
		}
		if meta := append([]byte(metaHead), b...); checkMeta(meta) == nil {
			_, value, _ := cutKey(withKey(meta, []byte("k"), []byte("new")), []byte("k"))
			require.Equal(t, "new", string(value))
		}
	})
}

func TestEmptyStoreTakesAnyFirstIndex(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s := k.create(t, 0).has()
		for _, first := range []uint64{7, 10, 1 << 63, 1} {
			s.add(first, first+2, 1).losePower().has(entries(first, first+2, 1))
			s.delete(0, math.MaxUint64).has().losePower().has()
		}
	})
}

func TestDeleteRangeIgnoresAbsentIndexes(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s := k.create(t, 9).delete(0, 2).delete(1, 2).delete(10, 20).delete(6, 5).has(entries(3, 9, 1))
		s.delete(8, math.MaxUint64).has(entries(3, 7, 1))
	})
}

func TestDeletedSuffixIsDurableWithTheNextEntriesOrClose(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		k.create(t, 9).delete(6, 9).has(entries(1, 5, 1)).losePower().has(entries(1, 9, 1))
		k.create(t, 9).delete(6, 9).reopen().has(entries(1, 5, 1))
		k.create(t, 9).delete(6, 9).delete(4, 5).add(4, 4, 2).losePower().has(entries(1, 3, 1), entries(4, 4, 2))
	})
}

// Raft compacts on another goroutine, and so also between DeleteRange and StoreLogs.
func TestCompactionMeetsADeletedSuffix(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		k.create(t, 9).delete(6, 9).delete(1, 2).has(entries(3, 5, 1)).add(6, 6, 2).losePower().has(entries(3, 5, 1), entries(6, 6, 2))
		k.create(t, 9).delete(6, 9).delete(1, 5).has().add(6, 6, 2).losePower().has(entries(6, 6, 2))
		k.create(t, 9).delete(6, 9).delete(1, 5).losePower().has(entries(6, 9, 1))
	})
}

// full makes every write fail, as on a full disk.
var full = waltest.Fault{Sticky: true, Err: syscall.ENOSPC, Match: func(c waltest.Call) bool {
	return (c.Op == waltest.Write || c.Op == waltest.Allocate) && !strings.Contains(c.Name, "FRONT")
}}

func TestSuffixIsBackIfItsReplacementFindsNoSpace(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s := k.create(t, 9)
		s.disk.Fail(full)
		require.ErrorIs(t, s.delete(6, 9).StoreLogs(entries(6, 7, 2)), wal.ErrNoSpace)
		s.has(entries(1, 9, 1)).disk.Heal()
		s.delete(6, 9).add(6, 7, 2).losePower().has(entries(1, 5, 1), entries(6, 7, 2))
	})
}

func TestSuffixWithAChangeOfMembersIsBackOnlyAfterARestart(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, change := k.create(t, 9), []*raft.Log{{Index: 10, Type: raft.LogConfiguration}}
		require.NoError(t, s.StoreLogs(change))
		s.disk.Fail(full)
		require.ErrorContains(t, s.delete(6, 10).StoreLogs(entries(6, 7, 2)), "restart the node")
		s.has(entries(1, 5, 1)).disk.Heal()
		s.reopen().has(entries(1, 9, 1), change)
	})
}

func TestNodeStartsAndCompactsOnAFullDisk(t *testing.T) {
	s := inLog.create(t, 9)
	require.NoError(t, s.SetUint64(keyTerm, 3))
	require.NoError(t, s.Close())
	s.disk.Fail(full)
	require.NoError(t, s.open().SetUint64(keyTerm, 3))
	require.ErrorIs(t, s.SetUint64(keyTerm, 4), wal.ErrNoSpace)
	require.EqualValues(t, 3, must(s.GetUint64(keyTerm)))
	s.delete(1, 4).has(entries(5, 9, 1)).delete(5, 9).losePower().has()
}

// On btrfs the log may lack the space to clear a failed write.
func TestSetOfTheOldValueUndoesAnUnknownOutcome(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		synctest.Test(t, func(t *testing.T) {
			s := k.create(t, 0)
			require.NoError(t, s.SetUint64(keyTerm, 1))
			synctest.Wait() // the next segment is ready, so the write itself fails
			s.disk.Fail(waltest.Fault{Sticky: true, Err: syscall.ENOSPC, Short: 1 << 20, Match: func(c waltest.Call) bool {
				return full.Match(c) || c.Op == waltest.Clear
			}})
			require.ErrorIs(t, s.SetUint64(keyTerm, 2), wal.ErrUnknownOutcome)
			s.disk.Heal()
			require.NoError(t, s.SetUint64(keyTerm, 1))
			require.EqualValues(t, 1, must(s.losePower().GetUint64(keyTerm)))
		})
	})
}

func TestFailedSyncEndsWritesAndNoReads(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		synctest.Test(t, func(t *testing.T) {
			s := k.create(t, 3)
			require.NoError(t, s.SetUint64(keyTerm, 1))
			s.disk.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool { return c.Op == waltest.Sync }})
			require.ErrorIs(t, s.StoreLogs(entries(4, 4, 1)), syscall.EIO)
			s.disk.Heal()
			require.ErrorIs(t, s.StoreLogs(entries(4, 4, 1)), wal.ErrFailed)
			require.ErrorIs(t, s.SetUint64(keyTerm, 1), wal.ErrFailed)
			require.ErrorIs(t, s.has(entries(1, 3, 1)).Close(), wal.ErrFailed)
		})
	})
}

func TestEntriesAboveTheLimitOfABatchTakeSeveral(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s := k.create(t, 200, func(o *Options) { o.Log.MaxRecordSize = 1000 }).losePower().has(entries(1, 200, 1))
		tooLarge := append(entries(201, 300, 1), &raft.Log{Index: 301, Data: make([]byte, 1000)})
		for range 2 {
			require.ErrorIs(t, s.StoreLogs(tooLarge), wal.ErrTooLarge)
			s.has(entries(1, 200, 1))
		}
		s.add(201, 201, 2).losePower().has(entries(1, 200, 1), entries(201, 201, 2))
		require.ErrorContains(t, s.delete(201, 201).StoreLogs(tooLarge), "restart the node")
	})
}

func TestHoldKeepsAPrefixButNotAllEntries(t *testing.T) {
	s := inLog.create(t, 9)
	must(s.Log().Hold("reader", 3))
	s.delete(1, 5).has(entries(3, 9, 1)).delete(3, 9).has().losePower().has()
}

func TestDamagedEntryIsNotAnAbsentOne(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s := k.create(t, 3)
		path := s.Log().Segments()[0].Path
		at := bytes.Index(must(s.disk.ReadFile(path)), []byte("2 in 1."))
		must(must(s.disk.OpenFile(path, os.O_RDWR, 0)).WriteAt([]byte("??"), int64(at)))
		require.ErrorIs(t, s.GetLog(2, new(raft.Log)), wal.ErrCorrupt)
	})
}

func TestKeys(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s := k.create(t, 0)
		require.Nil(t, must(s.Get(keyVote)))
		require.Zero(t, must(s.GetUint64(keyTerm)))
		for _, value := range [][]byte{[]byte("a"), {}, nil, []byte("node 2")} {
			require.NoError(t, s.Set(keyVote, value))
			require.Equal(t, value, must(s.losePower().Get(keyVote)))
		}
		must(s.Get(keyVote))[0]++
		require.ErrorIs(t, s.Set(keyVote, make([]byte, wal.MaxMetaSize)), wal.ErrTooLarge)
		require.Equal(t, "node 2", string(must(s.add(1, 1, 1).Get(keyVote))))
		require.ErrorContains(t, second(s.GetUint64(keyVote)), "has 6 bytes, want 8")
	})
}

func TestEachChangeWaitsForOneSync(t *testing.T) {
	for name, change := range map[string]func(*testStore){
		"StoreLogs": func(s *testStore) { s.add(10, 11, 1) },
		"Set":       func(s *testStore) { require.NoError(s.t, s.Set(keyVote, keyVote)) },
		"prefix":    func(s *testStore) { s.delete(1, 5) },
		"suffix":    func(s *testStore) { s.delete(5, 9).add(5, 6, 2) },
		"all":       func(s *testStore) { s.delete(1, 9) },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := inLog.create(t, 9, func(o *Options) { o.Log.SegmentSize = 0 }).reopen()
			time.Sleep(time.Second)
			var waited atomic.Int32
			s.disk.OnChange(func(c waltest.Call) { // a lone caller makes its syncs on its own goroutine
				if (c.Op == waltest.Sync || c.Op == waltest.SyncDir) && bytes.Contains(debug.Stack(), []byte("(*Store)")) {
					waited.Add(1)
				}
			})
			change(s)
			require.EqualValues(t, 1, waited.Load(), name)
		})
	}
}

func TestReadsRunBesideChanges(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s := k.create(t, 20)
		var done atomic.Bool
		var readers sync.WaitGroup
		defer readers.Wait()
		defer done.Store(true)
		for _, back := range []uint64{0, 2, 19} {
			readers.Go(func() {
				for !done.Load() && !t.Failed() {
					var e raft.Log
					index := must(s.LastIndex()) - back
					if err := s.GetLog(index, &e); err != raft.ErrLogNotFound && assert.NoError(t, err) {
						assert.Equal(t, entries(index, index, e.Term)[0], &e)
					}
					runtime.Gosched()
				}
			})
		}
		for last := uint64(20); last < 1000; last += 5 {
			s.delete(last-3, last).add(last-3, last+5, last).delete(0, last-15)
		}
	})
}

func TestBadCallsChangeNothing(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s := k.create(t, 5)
		for want, err := range map[string]error{
			"got index 7, want 6, and no snapshot fills the gap": s.StoreLogs(entries(7, 8, 1)),
			"got index 5, want 6; delete entries":                s.StoreLogs(entries(5, 6, 1)),
			"got index 8 after 6":                                s.StoreLogs(append(entries(6, 6, 1), entries(8, 8, 1)...)),
			"got index 6 after 7":                                s.StoreLogs(append(entries(7, 7, 1), entries(6, 6, 1)...)),
			"got index 0, want 1 or higher":                      s.StoreLog(&raft.Log{}),
			"the store has 1 to 5, and would have a gap":         s.DeleteRange(2, 4),
		} {
			require.ErrorIs(t, err, ErrIndex)
			require.ErrorContains(t, err, want)
		}
		require.ErrorContains(t, s.StoreLog(nil), "is nil")
		require.ErrorContains(t, s.GetLog(1, nil), "is nil")
		s.reopen().has(entries(1, 5, 1))
	})
}

func TestBadCallsAfterClose(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s := k.create(t, 5)
		require.NoError(t, s.Close())
		require.NoError(t, s.Close())
		for i, err := range []error{
			second(s.FirstIndex()), second(s.LastIndex()), s.GetLog(1, new(raft.Log)), s.StoreLogs(nil), s.DeleteRange(5, 5),
			s.Set(keyVote, nil), s.SetUint64(keyTerm, 1), second(s.Get(keyVote)), second(s.GetUint64(keyTerm)),
			s.StageCommitIndex(1), second(s.GetCommitIndex()),
		} {
			require.ErrorIs(t, err, wal.ErrClosed, "call %d", i)
		}
	})
}

func TestBadOptionsAreNamed(t *testing.T) {
	for name, o := range map[string]wal.Options{
		"ReadOnly": {ReadOnly: true}, "Sync": {Sync: wal.SyncNone}, "Recovery": {Recovery: wal.PointInTime},
		"PassDamage": {PassDamage: true},
		"CoveredLSN": {CoveredLSN: 1}, "SegmentSize": {SegmentSize: 1},
	} {
		require.ErrorContains(t, second(Open(t.TempDir(), nil, &Options{Log: o})), "."+name)
	}
}

func TestOnlyTheStoreChangesItsLog(t *testing.T) {
	opts := on(waltest.New(512))
	s := must(Open("raft", nil, &opts))
	require.ErrorIs(t, second(s.Log().Append(nil)), wal.ErrOwned)
	require.ErrorIs(t, s.Log().Reset(9), wal.ErrOwned)
	require.NoError(t, s.Close())
	require.ErrorIs(t, second(wal.Open("raft", &opts.Log)), wal.ErrOwned)
	require.NoError(t, must(Open("raft", nil, &opts)).Close())
}

func TestBadDirectoriesAreRefused(t *testing.T) {
	for meta, want := range map[string]error{
		"": ErrForeign, "etcdraft/1\n": ErrForeign, metaHead + "\x7f": ErrForeign, "hashiraft/2\n": wal.ErrVersion,
	} {
		opts := on(waltest.New(512))
		log := must(wal.Open("raft", &opts.Log))
		var b wal.Batch
		if b.Add([]byte("theirs")); meta != "" {
			b.SetMeta([]byte(meta))
		}
		must(log.AppendBatch(&b))
		require.ErrorIs(t, second(Open("raft", nil, &opts)), wal.ErrLocked)
		require.NoError(t, log.Close())
		require.ErrorIs(t, second(Open("raft", nil, &opts)), want)
		require.ErrorIs(t, second(Import(t.Context(), "raft", raft.NewInmemStore(), &ImportOptions{Log: opts.Log})), want)
		log = must(wal.Open("raft", &wal.Options{FS: opts.Log.FS, ReadOnly: true}))
		require.Equal(t, meta+"theirs", string(log.Meta())+string(must(log.Read(1, nil))))
		require.NoError(t, log.Close())
	}
	require.ErrorIs(t, second(Open(t.TempDir(), nil, &Options{Log: wal.Options{MustExist: true}})), fs.ErrNotExist)
}
