package engine

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/service/compact"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

const (
	rowSize   = 32 << 10                // bytes
	tableRows = smallDisk / 2 / rowSize // they take half of the disk

	wideReserve = 2 << 20 // bytes; the segments of a run have at least 1 MiB, however small the disk is
)

func row(key int) entry.Batch {
	return pack(&pb.Record{Key: fmt.Append(nil, key), Value: make([]byte, rowSize)})
}

// lazyTable is a log that no dirty ratio and no time makes due.
func lazyTable(partitions uint32) *pb.LogConfig {
	return &pb.LogConfig{Compact: true, MinDirtyRatio: new(0.99), Partitions: partitions}
}

// onSmallDisk returns a single server whose disk tells its size. The caller may change size.
func onSmallDisk(t *testing.T, size *int64, options Options, config *pb.LogConfig) *rig {
	d := waltest.New(512)
	d.SetLimit(*size)
	options.Dir, options.Disk = "data", diskOf(d)
	options.Disk.Space = func(string) (int64, int64, error) { return *size - d.Used(), *size, nil }
	r := start(t, options, config)
	r.disk = d
	return r
}

// putRow spreads the keys over the partitions of the log "a".
func (r *rig) putRow(key int) error {
	log, err := r.Log("a")
	require.NoError(r.t, err)
	p, err := log.Partition(uint32(key) % log.Config.Partitions)
	require.NoError(r.t, err)
	_, err = try(p, row(key), Conditions{})
	return err
}

func (r *rig) putRows(n int) {
	r.t.Helper()
	for key := range n {
		require.NoError(r.t, r.putRow(key))
	}
}

func countKeys(t *testing.T, e *Engine) int {
	keys := map[string]bool{}
	for p := range e.logs.Opened {
		c, err := p.Cursor(0)
		require.NoError(t, err)
		require.NoError(t, scan(c, func(record *pb.Record) { keys[string(record.Key)] = true }))
	}
	return len(keys)
}

func TestATableOfHalfTheDiskTakesUpdatesForEver(t *testing.T) {
	t.Parallel()
	for _, partitions := range []uint32{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			r := onSmallDisk(t, new(int64(smallDisk)), Options{}, lazyTable(partitions))
			r.putRows(tableRows)
			require.NoError(t, r.CompactLog(ctx, "a"))
			for i := range tableRows * 5 / 4 {
				require.NoError(t, r.putRow(i%8), "update %d", i)
				time.Sleep(50 * time.Millisecond)
				r.logs.Clean(ctx)
			}
			require.NoError(t, r.CompactionErr())
			require.Equal(t, tableRows, countKeys(t, r.Engine))
		})
	}
}

func TestCompactionFreesADiskThatIsFullAlready(t *testing.T) {
	t.Parallel()
	keys := new(codectest.Keys)
	keys.Set(1)
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: keys.Get})
	require.NoError(t, err)
	for _, options := range []Options{{Reserve: wideReserve}, {Reserve: wideReserve, Codec: codec}} {
		synctest.Test(t, func(t *testing.T) {
			size := int64(1 << 30) // so the table becomes one run, as under a release without small steps
			r := onSmallDisk(t, &size, options, lazyTable(1))
			r.disk.SetLimit(smallDisk * 5 / 4)
			r.putRows(tableRows)
			require.NoError(t, r.CompactLog(ctx, "a"))
			require.Len(t, r.log().Manifest().Runs, 1)
			size = smallDisk
			r.disk.SetLimit(size)
			var refusal error
			for refusal == nil {
				time.Sleep(50 * time.Millisecond)
				refusal = r.putRow(0)
			}
			require.ErrorContains(t, refusal, "try again once compaction has dropped the replaced records")

			r.restart()
			r.logs.Clean(ctx)
			require.NoError(t, r.CompactionErr())
			time.Sleep(time.Second)
			r.putRows(tableRows / 4)
			require.Equal(t, tableRows, countKeys(t, r.Engine))
		})
	}
}

func TestAppendsToATableLeaveRoomForItsCompaction(t *testing.T) {
	t.Parallel()
	greedy := lazyTable(1)
	greedy.IgnoreReserve = true
	for reserve, config := range map[int64]*pb.LogConfig{-1: lazyTable(1), 1: lazyTable(1), 0: greedy} {
		synctest.Test(t, func(t *testing.T) {
			r := onSmallDisk(t, new(int64(smallDisk)), Options{Reserve: reserve}, config)
			r.putRows(tableRows / 8)
			var refusal error
			for refusal == nil {
				time.Sleep(50 * time.Millisecond)
				refusal = r.putRow(0)
			}
			require.ErrorContains(t, refusal, "try again once compaction has dropped the replaced records")
			r.logs.Clean(ctx)
			require.NoError(t, r.CompactionErr(), "with the reserve %d", reserve)
			time.Sleep(time.Second)
			r.putRows(tableRows / 4)
		})
	}
}

func TestAFullTableWithoutGarbageIsLeftAloneUntilKeysAreDeleted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := onSmallDisk(t, new(int64(smallDisk)), Options{Reserve: wideReserve}, lazyTable(1))
		passes := map[int64]bool{}
		clean := func() {
			time.Sleep(time.Second)
			r.logs.Clean(ctx)
			if runs := r.log().Manifest().Runs; len(runs) > 0 {
				passes[runs[0].Cleaned] = true
			}
		}
		rows := 0
		for ; r.putRow(rows) == nil; rows++ {
			clean()
		}
		time.Sleep(time.Hour)
		clean()
		require.NoError(t, r.CompactionErr())
		require.Less(t, len(passes), rows/10, "passes while the table grows")
		clear(passes)
		for range 100 {
			clean()
		}
		require.Len(t, passes, 1)

		r.reconfigure(func(c *pb.LogConfig) { c.MinDirtyRatio, c.IgnoreReserve = new(0.99), true })
		r.set("-0 -1 -2 -3 -4 -5 -6 -7 -8 -9")
		clean()
		require.Contains(t, r.words(), "-9")
		require.NotContains(t, " "+r.words(), " 99 ", "the value of the key 9")
	})
}

func TestAWriterThatFillsTheDiskBetweenTwoTicksWakesTheCleaner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := onSmallDisk(t, new(int64(smallDisk)), Options{}, lazyTable(1))
		r.options.MaintainEvery = 5 * time.Second
		r.restart()
		for i := range 3 * tableRows {
			require.NoError(t, r.putRow(i%8), "update %d", i)
			time.Sleep(5 * time.Millisecond)
		}
	})
}

func TestMembersCompactTheirFullDisks(t *testing.T) {
	t.Parallel()
	withMachines(t, []int64{smallDisk, smallDisk, smallDisk}, func(f *fleet, all []*machine) {
		all[0].create("table", lazyTable(1))
		put := func(key int) error {
			time.Sleep(TickEvery)
			_, err := try(f.lead("table", 0), row(key), Conditions{})
			return err
		}
		const rows = tableRows / 3
		for key := range rows {
			require.NoError(t, put(key))
		}
		var refusal error
		for refusal == nil {
			refusal = put(0)
		}
		requireReason(t, reason.NoSpace, refusal)
		f.settle()
		for _, m := range all {
			m.logs.Clean(ctx)
			require.NoError(t, m.CompactionErr())
			require.Equal(t, rows, countKeys(t, m.Engine))
		}
		f.await("an append", func() bool { return put(0) == nil })
	})
}

func TestADumpMissesNothingWhileSmallStepsReplaceItsRun(t *testing.T) {
	t.Parallel()
	r := onFiles(t, lazyTable(1))
	const rows = 50
	for key := range rows {
		r.put(pack(&pb.Record{Key: fmt.Append(nil, key), Value: make([]byte, 4*rowSize)}), Conditions{})
	}
	require.NoError(t, r.CompactLog(ctx, "a"))
	require.Len(t, r.log().Manifest().Runs, 1)
	name := r.log().Manifest().Runs[0].Name

	stop := errors.New("stop")
	pass := compact.Pass{Before: 1, Step: func() int64 { return 1 }}
	pass.Room = func(int64) error {
		if runs := r.log().Manifest().Runs; len(runs) > 2 && runs[2].Name == name {
			return stop
		}
		return nil
	}
	dumped := 0
	report, err := Dump(ctx, DumpOptions{Dir: r.options.Dir, Log: "a"}, func(_ uint64, _ wal.LSN, e entry.Entry) error {
		if dumped == 0 {
			require.ErrorIs(t, r.log().Runs().Compact(ctx, pass), stop)
		}
		if e.Kind == entry.KindRecords {
			dumped++
		}
		return nil
	})
	require.NoError(t, err)
	require.Empty(t, report.Findings)
	require.Equal(t, rows, dumped)
}

func TestASmallStepWaitsForTheSpaceOfTheOneBefore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, lazyTable(1))
		r.putRows(tableRows)
		require.NoError(t, r.CompactLog(ctx, "a"))
		whole := r.log().Manifest().Runs
		var closed time.Time // when a dump closes the first deleted segment
		r.options.Disk.Space = func(string) (free, total int64, _ error) {
			if closed.IsZero() && !slices.Equal(whole, r.log().Manifest().Runs) {
				closed = time.Now().Add(time.Second)
			}
			if time.Now().Before(closed) {
				return 0, 1 << 30, nil
			}
			return 5 << 20, 1 << 30, nil
		}
		require.NoError(t, r.CompactLog(ctx, "a"))
		require.NotZero(t, closed)
	})
}
