package store

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestStoreIsAMap(t *testing.T) {
	for seed := range scale.Pick[uint64](t, 4, 40, 1000, 20000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { compareWithMap(t, seed) })
	}
}

// compareWithMap lets calls of the disk fail for odd seeds. A batch that fails must change nothing, unless it only deletes.
func compareWithMap(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	d := waltest.New(4096)
	s := open(t, on(d))
	model := map[string][]byte{}
	top := 0
	for step := range 600 {
		ops := make([]Op, 1+random.IntN(4))
		next := maps.Clone(model)
		var want []Op
		for i := range ops {
			ops[i] = randomOp(random, &top)
			want = append(want, ops[i])
			switch op := ops[i]; op.Verb {
			case Get:
				want[i].Value = next[op.Key]
			case Set:
				next[op.Key] = op.Value
			case Delete:
				delete(next, op.Key)
			}
		}
		if err := s.Batch(ops); err == nil {
			require.Equal(t, want, ops, "step %d", step)
			model = next
		} else {
			require.EqualValues(t, 1, seed%2, "step %d: %v", step, err)
			if !errors.Is(err, ErrRead) && !leavesASet(ops) {
				model = next
			}
		}

		switch n := random.IntN(100); {
		case n < 2 && seed%2 == 1:
			d.Fail(waltest.Fault{At: random.IntN(10), After: n == 0})
		case n < 20:
			_ = s.Sync()
		case n < 23:
			d.Heal()
			_ = s.Sync() // it may only now meet an earlier fault
			if s.Batch([]Op{{Set, "0", nil}}) != nil {
				continue
			}
			model["0"] = []byte{}
			_ = s.Close()
			s = open(t, on(d))
			fallthrough
		case n < 26 && seed%2 == 0:
			require.Equal(t, model, must(content(s)), "step %d", step)
			size := 0
			for key, value := range model {
				size += len(key) + len(value)
			}
			require.EqualValues(t, size, s.opts.Counters.Size.Load())
		}
		require.Zero(t, s.opts.Counters.Damaged.Load())
	}
}

// leavesASet reports whether the last change of some key is a Set.
func leavesASet(ops []Op) bool {
	last := map[string]Verb{}
	for _, op := range ops {
		if op.Verb != Get {
			last[op.Key] = op.Verb
		}
	}
	return slices.Contains(slices.Collect(maps.Values(last)), Set)
}

func randomOp(random *rand.Rand, top *int) Op {
	names := []string{"", "a", "007", "00", "-1", "+1", "1_0", "9223372036854775808", "\x00/\xff"}
	op := Op{Verb(random.IntN(3)), names[random.IntN(len(names))], value(random.IntN(1e6), random.IntN(4)*400)}
	switch random.IntN(8) {
	case 0:
		*top += 1 + random.IntN(2)*random.IntN(4)
		return put(*top, random.IntN(200))
	case 1:
		op.Key = strconv.Itoa(random.IntN(*top + 2))
	case 2:
		return remove(*top - random.IntN(20))
	}
	return op
}

func TestBacklogIsOneRunAndOpenReadsLittleOfIt(t *testing.T) {
	d := waltest.New(4096)
	s := open(t, on(d))
	for n := range 3000 { // with gaps, other records and a slower consumer
		do(t, s, Op{Set, "state", value(n, 40)}, put(3*n, 1000))
		do(t, s, remove(n/2))
		if n%10 == 0 {
			require.NoError(t, s.Sync())
		}
	}
	d = d.Kill()
	var read atomic.Int64
	d.Fail(waltest.Fault{Match: func(c waltest.Call) bool {
		if c.Op == waltest.Read {
			read.Add(c.Size)
		}
		return false
	}})
	s = open(t, on(d))
	require.NoError(t, s.Sync())
	require.Equal(t, value(1500, 1000), get(t, s, "1500"))
	require.Less(t, read.Load(), d.Used()/10)
	require.Len(t, s.index.runs, 1)
	require.Len(t, s.index.entries, 1)
	require.Equal(t, value(7500, 1000), get(t, s, "7500"))
	require.Nil(t, get(t, s, "6001"))
}

func TestOldValuesDoNotKeepTheLog(t *testing.T) {
	s := open(t, on(waltest.New(4096)))
	do(t, s, Op{Set, "old", value(7, 80)}, put(0, 80))
	for n := 1; n < 500; n++ {
		do(t, s, put(n+1, 1000), remove(n))
		require.NoError(t, s.Sync())
		require.Less(t, must(s.log.LiveBytes()), int64(4*segmentSize))
	}
	want := map[string][]byte{"old": value(7, 80), "0": value(0, 80), "500": value(500, 1000)}
	require.Equal(t, want, must(content(reopen(t, s))))
}

func TestUnreadableSegmentDropsNoItemAndKeepsNoOlderSegment(t *testing.T) {
	s := open(t, on(waltest.New(4096)))
	for n := range 100 {
		do(t, s, put(n+1, 1000), remove(n/3))
		want, _ := s.chooseFronts(s.log.Segments())
		for i, segment := range s.log.Segments() {
			segments := s.log.Segments()
			segments[i] = wal.SegmentInfo{ID: segment.ID}
			dead, _ := s.chooseFronts(segments)
			require.LessOrEqual(t, dead, max(want, 1))
			require.True(t, dead >= want || segment.First == want, "segment %d", i)
		}
	}
}

func TestSmallDiskRefusesNothingWhileDeletedItemsFillIt(t *testing.T) {
	d := waltest.New(4096)
	d.SetLimit(1 << 20)
	s := open(t, Options{FS: d.FS(), SegmentSize: 4 << 20})
	for n := range 300 {
		do(t, s, put(n+1, 8000), remove(n))
		require.NoError(t, s.Sync())
	}
	require.Zero(t, s.opts.Counters.Refused.Load())
}

func TestLargeCheckpointIsWrittenOnceForEachSet(t *testing.T) {
	const size = 8 * segmentSize
	s := open(t, on(waltest.New(4096)))
	for n := range 50 {
		do(t, s, Op{Set, "files", value(n, size)})
		if n%5 == 4 {
			require.NoError(t, s.Sync())
		}
	}
	require.Less(t, s.opts.Counters.Written.Load(), int64(51*size))
	require.Less(t, must(s.log.LiveBytes()), int64(2*size))
	require.Equal(t, value(49, size), get(t, reopen(t, s), "files"))
}

func TestManyKeysAreNotWrittenOften(t *testing.T) {
	keys := scale.Pick(t, 3000, 5000, 100_000, 1_000_000)
	s := open(t, Options{FS: wal.NewMemFS(), SegmentSize: int64(16 * keys)})
	random := rand.New(rand.NewPCG(1, 0))
	for n := range 4 * keys {
		key := n
		if n >= keys {
			key = random.IntN(keys)
		}
		do(t, s, Op{Set, fmt.Sprint("key", key), value(n, 200)})
		if n%100 == 0 {
			require.NoError(t, s.Sync())
		}
	}
	require.Less(t, s.opts.Counters.Written.Load(), int64(4*4*keys*200)) // twice each, plus headers and snapshots
	require.Less(t, must(s.log.LiveBytes()), int64(3*keys*200))
	require.Len(t, must(content(reopen(t, s))), keys)
}

func TestLimitRefusesOnlyGrowth(t *testing.T) {
	s := open(t, Options{FS: wal.NewMemFS(), MaxSize: 162})
	do(t, s, put(1, 80), put(2, 80))
	require.ErrorIs(t, s.Batch([]Op{put(3, 0)}), ErrLimit)
	require.ErrorIs(t, s.Batch([]Op{remove(1), {Set, "name", value(0, 80)}}), ErrLimit)
	do(t, s, put(3, 80), remove(1))
	do(t, s, remove(2))
	do(t, s, put(4, 80))
	require.EqualValues(t, 2, s.opts.Counters.Refused.Load())
}

func TestValuesSurviveAKillAndShareOneSync(t *testing.T) {
	d := waltest.New(4096)
	s := open(t, on(d))
	do(t, s, Op{Set, "gone", value(0, 8)})
	require.NoError(t, s.Sync())
	syncs := s.opts.Counters.Syncs.Load()
	for n := range 20 {
		do(t, s, Op{Set, "name", value(n, 8)})
	}
	do(t, s, Op{Delete, "gone", nil})
	want := map[string][]byte{"name": value(19, 8)}
	require.Equal(t, want, must(content(open(t, on(d.State().Newest().Disk())))), "after a kill")
	require.Equal(t, syncs, s.opts.Counters.Syncs.Load())

	require.NoError(t, s.Sync())
	require.Equal(t, want, must(content(open(t, on(d.State().Oldest().Disk())))), "after a power loss")
	require.Equal(t, syncs+1, s.opts.Counters.Syncs.Load())
}

func TestItemIsDurableAtOnce(t *testing.T) {
	d := waltest.New(4096)
	do(t, open(t, on(d)), put(1, 8))
	require.Equal(t, value(1, 8), get(t, open(t, on(d.State().Oldest().Disk())), "1"), "after a power loss")
}

func TestValuesThatAFailedSyncHasTakenAreWrittenAgain(t *testing.T) {
	d := waltest.New(4096)
	s := open(t, on(d))
	do(t, s, Op{Set, "gone", value(0, 8)}, put(1, 8))
	do(t, s, Op{Set, "name", value(2, 8)}, Op{Set, "empty", nil})
	do(t, s, Op{Delete, "gone", nil})
	left := d.State().Oldest().Disk() // the kernel drops the pages of a failed sync
	d.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return c.Op == waltest.Sync }})
	require.Error(t, s.Sync())

	s.opts.FS = left.FS()
	require.NoError(t, s.Sync())
	want := map[string][]byte{"1": value(1, 8), "name": value(2, 8), "empty": {}}
	require.Equal(t, want, must(content(s)))
	require.Equal(t, want, must(content(open(t, on(left.State().Oldest().Disk())))), "after a power loss")
}

func TestSyncAllSurvivesAPowerLossAndFreesAFullDisk(t *testing.T) {
	d := waltest.New(4096)
	opts := on(d)
	opts.SyncAll = true
	s := open(t, opts)
	for _, want := range [][]byte{value(1, 8), nil} {
		op := Op{Set, "name", want}
		if want == nil {
			op.Verb = Delete
		}
		do(t, s, op)
		require.Equal(t, want, get(t, open(t, on(d.State().Oldest().Disk())), "name"), "after a power loss")
	}

	d.SetLimit(10 * segmentSize)
	n := 0
	for s.Batch([]Op{put(n, 1000)}) == nil {
		n++
	}
	for i := range n {
		_ = s.Batch([]Op{remove(i)})
	}
	do(t, s, put(n, 1000))
}

func TestShortRunsFreeADrainedBacklog(t *testing.T) {
	s := open(t, on(waltest.New(4096)))
	for n := range 300 {
		do(t, s, put(n, 2000))
	}
	for n := range 300 {
		do(t, s, remove(n))
		if n%3 == 0 {
			s = reopen(t, s)
		}
	}
	require.Less(t, reopen(t, s).log.Stats().Segments, 10)
}

func TestOldValueKeepsFewSegmentsOfShortRuns(t *testing.T) {
	s := open(t, Options{FS: wal.NewMemFS()})
	do(t, s, Op{Set, "old", []byte("value")})
	for n := range 130 {
		do(t, s, Op{Set, "new", value(n, 8)})
		s = reopen(t, s)
	}
	require.LessOrEqual(t, s.log.Stats().Segments, smallSegments+5)
	require.Equal(t, "value", string(get(t, s, "old")))
}

func TestPendingValueIsACopy(t *testing.T) {
	s := open(t, Options{FS: wal.NewMemFS()})
	buffer := []byte("value")
	do(t, s, Op{Set, "key", buffer})
	clear(buffer)
	clear(get(t, s, "key"))
	require.Equal(t, "value", string(get(t, s, "key")))
}

func TestImportIsWholeOrMissing(t *testing.T) {
	want := map[string][]byte{"state": {}}
	for n := range 70 {
		want[strconv.Itoa(n)] = value(n, 80)
	}
	waltest.Run(t, waltest.Test[*Store]{
		Open: func(d *waltest.Disk) (*Store, error) {
			done, err := Imported(d, "store")
			if err == nil && !done {
				err = Import(d, "store", on(d), slices.Sorted(maps.Keys(want)), nil, func(ops []Op) error {
					for i := range ops {
						ops[i].Value = want[ops[i].Key]
					}
					return nil
				})
			}
			if err != nil {
				return nil, err
			}
			return Open("store", on(d))
		},
		Work: func(s *Store, w *waltest.Writes) error {
			return w.Do(func(n int) error { return s.Batch([]Op{put(100+n, 8)}) })
		},
		Check: func(s *Store, h waltest.History) error {
			got, err := content(s)
			for key, value := range want {
				if got[key] == nil || !slices.Equal(got[key], value) || len(s.index.entries) != 1 {
					return fmt.Errorf("key %q has %q, with %d entries: %v", key, got[key], len(s.index.entries), err)
				}
			}
			return h.CheckCount(len(got) - len(want))
		},
		Kill: true, FailCalls: true, FillDisk: true, Images: 1, Sample: scale.Pick(t, 2, 0, 0, 0),
	})
}

func TestFlippedBitIsRepairedAndOtherDamageIsKept(t *testing.T) {
	d := waltest.New(512)
	s := open(t, on(d))
	do(t, s, put(1, 80), put(2, 80), put(3, 80))
	require.NoError(t, s.Sync())
	path := s.log.Segments()[0].Path
	file := must(d.OpenFile(path, os.O_RDWR, 0))
	for old, damaged := range map[string]string{"<000001>": "<000003>", "<000002>": "<??????>"} {
		must(file.WriteAt([]byte(damaged), int64(bytes.Index(must(d.ReadFile(path)), []byte(old)))))
	}
	require.NoError(t, file.Close())
	s = reopen(t, s)
	require.Equal(t, value(1, 80), get(t, s, "1"))
	require.Nil(t, get(t, s, "2"))
	require.Contains(t, string(must(d.ReadFile(path+".damaged.quarantined"))), "<??????><000002>")
}
