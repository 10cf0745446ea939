package engine

import (
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

// set appends one entry for each word. A word is a key, or "-" and a key for a tombstone.
func (r *rig) set(words string) {
	r.t.Helper()
	for _, word := range strings.Fields(words) {
		record := &pb.Record{Key: []byte(word), Value: valueAt(r.bounds().Next)}
		if key, tombstone := strings.CutPrefix(word, "-"); tombstone {
			record = &pb.Record{Key: []byte(key)}
		}
		r.put(pack(record), Conditions{})
	}
}

// setMany appends n entries with keys that begin with prefix, and differ.
func (r *rig) setMany(prefix string, n int) {
	r.t.Helper()
	for i := range n {
		r.set(fmt.Sprint(prefix, i))
	}
}

// words returns the records of log "a" as set takes them, each after its offset.
func (r *rig) words() string {
	r.t.Helper()
	c, err := r.a().Cursor(r.bounds().Start)
	require.NoError(r.t, err)
	var words []string
	require.NoError(r.t, scan(c, func(record *pb.Record) { words = append(words, wordOf(record)) }))
	require.Equal(r.t, r.bounds().HighWatermark, c.Offset())
	return strings.Join(words, " ")
}

func wordOf(r *pb.Record) string {
	if r.Value == nil {
		return fmt.Sprintf("%d-%s", r.Offset, r.Key)
	}
	return fmt.Sprintf("%d%s", r.Offset, r.Key)
}

func (r *rig) compactTo(want string) {
	r.t.Helper()
	require.NoError(r.t, r.CompactLog(ctx, "a"))
	require.Equal(r.t, want, r.words())
}

func (r *rig) reconfigure(change func(*pb.LogConfig)) {
	r.t.Helper()
	config := compacting()
	change(config)
	_, err := r.UpdateLog("a", config)
	require.NoError(r.t, err)
}

// inBubble runs test on a simulated rig with a simulated clock.
func inBubble(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) { test(simulated(t, compacting())) })
}

func TestCompactionKeepsTheNewestRecordOfEachKey(t *testing.T) {
	for name, start := range map[string]func(*testing.T, *pb.LogConfig) *rig{"files": onFiles, "memory": inMemory} {
		t.Run(name, func(t *testing.T) {
			r := start(t, compacting())
			r.compactTo("")
			r.set("a b c a -b")
			r.compactTo("2c 3a 4-b")
			r.set("c d")
			r.compactTo("3a 4-b 5c 6d")
			s := r.a().Stats()
			require.Equal(t, Bounds{Start: 0, HighWatermark: 7, Next: 7, Epoch: 1}, s.Bounds)
			require.EqualValues(t, 7, s.Compaction.Clean)
			require.Zero(t, s.Compaction.Dirty)
			require.Greater(t, s.Compaction.Reclaimed, int64(3*len(valueAt(0))))
		})
	}
}

func TestTheEngineCompactsAnIdleLogAndExpiresItsTombstones(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.options.MaintainEvery = time.Second
		r.restart()
		r.set("a b -a c -c")
		time.Sleep(minPatience + 1500*time.Millisecond)
		require.Equal(r.t, "1b 2-a 4-c", r.words())
		time.Sleep(keepTombstones + minPatience + time.Second)
		require.Equal(r.t, "1b 4-c", r.words(), "the last record stays")

		r.disk.Trace()
		time.Sleep(2 * minPatience)
		require.Empty(r.t, r.disk.Trace(), "there is nothing left to do")
	})
}

func TestABusyLogIsCompactedWithoutWaiting(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.set(strings.Repeat("a ", 100))
		r.logs.Clean(ctx)
		require.Greater(r.t, r.a().Stats().Compaction.Clean, uint64(50))
	})
}

func TestATombstoneStaysForItsTimeAfterItsFirstCompaction(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.set("a -a b")
		time.Sleep(5 * keepTombstones)
		r.compactTo("1-a 2b")
		time.Sleep(keepTombstones / 2)
		r.set("-b c")
		r.compactTo("1-a 3-b 4c")
		r.losePower()
		time.Sleep(keepTombstones / 2)
		r.compactTo("1-a 3-b 4c")
		time.Sleep(time.Millisecond)
		r.compactTo("3-b 4c")
	})
}

func TestYoungRecordsStayAndReplaceNoOthers(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.reconfigure(func(c *pb.LogConfig) { c.MinCompactionLagMs = 1000 })
		r.set("a a")
		time.Sleep(2 * time.Second)
		r.set("a a")
		r.compactTo("1a 2a 3a")
		time.Sleep(2 * time.Second)
		r.compactTo("3a")
	})
}

func TestRunsStayReadableAfterCompactionIsSwitchedOff(t *testing.T) {
	r := simulated(t, compacting())
	r.set("a a b")
	r.compactTo("1a 2b")
	r.reconfigure(func(c *pb.LogConfig) { c.Compact = false })
	r.set("a")
	requireReason(t, reason.Invalid, r.CompactLog(ctx, "a"))
	r.restart()
	require.Equal(t, "1a 2b 3a", r.words())
}

func TestATrimFromBeforeTheCompactionHoldsWithoutACheckpoint(t *testing.T) {
	r := simulated(t, compacting())
	r.set("a b b c")
	r.trim(1)
	r.setMany("k", 50)
	r.logs.Clean(ctx) // it appends no trim entry of its own
	want := r.words()
	require.True(t, strings.HasPrefix(want, "2b 3c "), want)
	require.NoError(t, r.Close())
	require.NoError(t, r.disk.Remove(r.path("checkpoint")))
	r.open()
	require.Equal(t, Bounds{Start: 1, HighWatermark: 54, Next: 54, Epoch: 1}, r.bounds())
	require.Equal(t, want, r.words())
}

func TestFindTimeSearchesRunsAndTail(t *testing.T) {
	r := simulated(t, compacting())
	for i := range 200 { // a record replaces the one before it if its offset is odd
		r.put(pack(&pb.Record{Key: fmt.Append(nil, i/2), Value: valueAt(0), TimestampMs: int64(1000 + i)}), Conditions{})
		if i == 149 {
			require.NoError(t, r.CompactLog(ctx, "a"))
		}
	}
	r.trim(10)
	for i := range uint64(201) {
		want := max(i, 10)
		if want < 150 {
			want |= 1
		}
		got, err := r.a().FindTime(ctx, int64(1000+i))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestRetentionDropsRuns(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.setMany("old", 100)
		time.Sleep(time.Hour)
		r.setMany("new", 200)
		require.NoError(r.t, r.CompactLog(ctx, "a"))
		size := r.a().Stats().Bytes

		r.reconfigure(func(c *pb.LogConfig) { c.RetentionMs = 1000 })
		require.NoError(r.t, r.Maintain(ctx))
		require.Zero(r.t, r.bounds().Start, "without delete")
		r.reconfigure(func(c *pb.LogConfig) { c.Delete, c.RetentionMs = true, 1000 })
		require.NoError(r.t, r.Maintain(ctx))
		require.EqualValues(r.t, 100, r.bounds().Start)
		require.Less(r.t, r.a().Stats().Bytes, size)

		r.reconfigure(func(c *pb.LogConfig) { c.Delete, c.RetentionBytes = true, uint64(size/3) })
		require.NoError(r.t, r.Maintain(ctx))
		require.GreaterOrEqual(r.t, r.a().Stats().Bytes, size/3)
		require.Less(r.t, r.a().Stats().Bytes, size/2)

		r.reconfigure(func(c *pb.LogConfig) { c.Delete, c.RetentionMs = true, 1000 })
		time.Sleep(time.Hour)
		require.NoError(r.t, r.Maintain(ctx))
		r.restart()
		require.Equal(r.t, Bounds{Start: 300, HighWatermark: 300, Next: 300, Epoch: 1}, r.bounds())
		require.Empty(r.t, r.log().Manifest().Runs)
	})
}

func TestATrimFreesRunsOnAFullDisk(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.setMany("k", 300)
		require.NoError(r.t, r.CompactLog(ctx, "a"))
		r.restart()
		r.disk.SetLimit(r.disk.Used())
		requireReason(r.t, reason.NoSpace, r.CompactLog(ctx, "a"))
		requireReason(r.t, reason.NoSpace, r.CompactionErr())
		r.trim(298)
		r.losePower()
		require.Equal(r.t, "298k298 299k299", r.words())
	})
}

func TestCompactionLeavesASixteenthOfTheReserve(t *testing.T) {
	r := simulated(t, compacting())
	r.set("a a")
	free := int64(60_000)
	r.options.Reserve, r.options.Disk.Space = 1_000_000, func(string) (int64, int64, error) { return free, 1 << 30, nil }
	r.restart()
	requireReason(t, reason.NoSpace, r.CompactLog(ctx, "a"))
	free = 70_000
	r.compactTo("1a")
	require.NoError(t, r.CompactionErr())
}

func TestCloseAndDeleteLogEndACompaction(t *testing.T) {
	for want, end := range map[reason.Reason]func(*rig) error{
		reason.Stopping:  func(r *rig) error { return r.Close() },
		reason.NoSuchLog: func(r *rig) error { return r.DeleteLog("a") },
	} {
		r := simulated(t, compacting())
		r.setMany("k", 300)
		p, ended := r.log(), make(chan error)
		var once sync.Once
		r.disk.OnChange(func(c waltest.Call) {
			if c.Op == waltest.Mkdir && strings.Contains(filepath.ToSlash(c.Name), "runs/0") {
				once.Do(func() {
					require.True(t, p.Stats().Compaction.Running)
					go func() { ended <- end(r) }()
				})
			}
		})
		r.disk.SetSyncTime(time.Millisecond)
		requireReason(t, want, r.CompactLog(ctx, "a"))
		require.NoError(t, <-ended)
		require.Less(t, p.Manifest().End, uint64(300))
	}
}

// TestCursorsFollowALogThatIsCompacted runs a writer, the cleaner, trims and readers at once.
func TestCursorsFollowALogThatIsCompacted(t *testing.T) {
	t.Parallel()
	r := startTuned(t, Options{Memory: 64 << 20, CompactionShare: 1}, tuning{maxKeys: 20}, compacting())
	p, random := r.a(), rand.New(rand.NewPCG(1, 0))
	var asked atomic.Pointer[model]
	asked.Store(new(model))
	running, stop := context.WithCancel(ctx)
	var all errgroup.Group
	loop := func(step func() error) {
		all.Go(func() (err error) {
			for running.Err() == nil && (err == nil || reason.Of(err) == reason.Trimmed) {
				err = step()
			}
			if stop(); reason.Of(err) == reason.Trimmed {
				return nil
			}
			return err
		})
	}
	var passes, scans atomic.Int64
	loop(func() error { passes.Add(1); return r.CompactLog(ctx, "a") })
	for reader := range uint64(2) {
		starts := rand.New(rand.NewPCG(2, reader))
		loop(func() error {
			b, _ := p.Bounds()
			from := b.Start + starts.Uint64N(b.HighWatermark-b.Start+1)
			c, err := p.Cursor(from)
			if err != nil {
				return err
			}
			// A record may be replaced after the scan has ended. So scan on until nothing is new.
			var records []*pb.Record
			for err == nil && c.Offset() < b.HighWatermark {
				err = scan(c, func(r *pb.Record) { records = append(records, r) })
				b, _ = p.Bounds()
			}
			if scans.Add(1); err != nil {
				return err
			}
			return (*asked.Load())[:c.Offset()].compare(records, from, time.Time{})
		})
	}
	for want := int64(scale.Pick(t, 5, 20, 500, 20_000)); running.Err() == nil && min(passes.Load(), scans.Load()) < want; {
		b, next := asked.Load().randomBatch(random)
		asked.Store(&next)
		r.put(b, Conditions{})
		if bounds := r.bounds(); bounds.Next-bounds.Start > 600 {
			r.trim(bounds.Start + 1 + random.Uint64N(bounds.Next-bounds.Start))
		}
	}
	stop()
	require.NoError(t, all.Wait())
	t.Logf("%d scans during %d passes over %d records", scans.Load(), passes.Load(), len(*asked.Load()))
}

// TestCompactionReclaimsTheDeadBytes counts the sizes of real files, with the space that is only allocated.
func TestCompactionReclaimsTheDeadBytes(t *testing.T) {
	t.Parallel()
	const keys, versions, valueSize = 2000, 10, 500
	r := start(t, Options{Dir: t.TempDir(), CompactionShare: 1}, &pb.LogConfig{Compact: true})
	random, written := rand.New(rand.NewPCG(1, 0)), map[int]bool{}
	for range keys * versions / 100 {
		records := make([]*pb.Record, 100)
		for i := range records {
			key := random.IntN(keys)
			records[i], written[key] = &pb.Record{Key: fmt.Append(nil, key), Value: make([]byte, valueSize)}, true
		}
		r.put(pack(records...), Conditions{})
	}
	before := r.a().Stats().Bytes
	require.NoError(t, r.CompactLog(ctx, "a"))
	require.NoError(t, r.Close())

	var after int64
	require.NoError(t, filepath.WalkDir(r.path(), func(_ string, f fs.DirEntry, err error) error {
		if info, _ := f.Info(); err == nil && !f.IsDir() {
			after += info.Size()
		}
		return err
	}))
	dead := before - before*int64(len(written))/(keys*versions)
	t.Logf("%d bytes before, %d dead, %d after: reclaimed %.1f %%", before, dead, after, 100*float64(before-after)/float64(dead))
	require.GreaterOrEqual(t, before-after, dead*9/10)
}
