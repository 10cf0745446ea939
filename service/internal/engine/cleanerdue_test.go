package engine

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

func TestATrickleOfTombstonesDoesNotKeepTheCleanerBusy(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.reconfigure(func(c *pb.LogConfig) { c.DeleteRetentionMs = 100 })
		r.set("-a b")
		require.NoError(r.t, r.CompactLog(ctx, "a"))
		passes := map[int64]bool{}
		for i := range 30 {
			r.set(fmt.Sprint("-k", i, " b"))
			time.Sleep(minPatience / 10)
			r.logs.Clean(ctx)
			passes[r.log().Manifest().Runs[0].Cleaned] = true
		}
		require.LessOrEqual(r.t, len(passes), 6)
		require.NotContains(r.t, r.words(), "-k0")
	})
}

func TestALargeLogIsCompactedSoonAfterTheDiskHasRoomAgain(t *testing.T) {
	inBubble(t, func(r *rig) {
		large := pack(&pb.Record{Key: []byte("k"), Value: make([]byte, 10*idleRate)})
		r.put(large, Conditions{})
		require.NoError(r.t, r.CompactLog(ctx, "a"))
		for range 3 {
			r.put(large, Conditions{})
		}
		free := int64(0)
		r.options.Disk.Space = func(string) (int64, int64, error) { return free, 1 << 30, nil }
		r.logs.Clean(ctx)
		requireReason(r.t, reason.NoSpace, r.CompactionErr())
		free = 1 << 30
		r.logs.Clean(ctx)
		require.NoError(r.t, r.CompactionErr())
	})
}

func TestTheNoticeOfAFailedCompactionEndsAlthoughTheLogIsClean(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.set("a a")
		r.compactTo("1a")
		r.disk.SetLimit(r.disk.Used()) // as a quota, which the free space does not show
		requireReason(r.t, reason.NoSpace, r.CompactLog(ctx, "a"))
		r.disk.SetLimit(1 << 30)
		r.logs.Clean(ctx)
		requireReason(r.t, reason.NoSpace, r.CompactionErr())
		time.Sleep(minPatience + time.Second)
		r.logs.Clean(ctx)
		require.NoError(r.t, r.CompactionErr())
	})
}

func TestCompactionFreesSpaceBeforeItHasRoomForAllSurvivors(t *testing.T) {
	r := simulated(t, compacting())
	r.set(strings.Repeat("a ", 300))
	r.put(pack(&pb.Record{Key: []byte("a"), Value: make([]byte, 20_000)}), Conditions{})
	size, p := r.a().Stats().Bytes, r.a()
	r.options.Reserve = -1
	r.options.Disk.Space = func(string) (int64, int64, error) { return size + 5000 - p.Stats().Bytes, 1 << 30, nil }
	r.restart()
	p = r.a()
	r.compactTo("300a")
}

func TestTheSettingsOfALogDecideWhenCompactionIsDue(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct {
		config *pb.LogConfig
		due    time.Duration
	}{
		"by default":        {&pb.LogConfig{}, minPatience},
		"below the ratio":   {&pb.LogConfig{MinDirtyRatio: new(0.9), SegmentMs: new(uint64(1000))}, never},
		"above the ratio":   {&pb.LogConfig{MinDirtyRatio: new(0.0001)}, minPatience},
		"with segment_ms":   {&pb.LogConfig{MinDirtyRatio: new(0.0001), SegmentMs: new(uint64(3000))}, 3 * time.Second},
		"and the lower lag": {&pb.LogConfig{MinDirtyRatio: new(0.0001), SegmentMs: new(uint64(3000)), MinCompactionLagMs: 4000}, 7 * time.Second},
		"at the upper lag":  {&pb.LogConfig{MinDirtyRatio: new(0.9), MaxCompactionLagMs: new(uint64(9000))}, 9 * time.Second},
	} {
		inBubble(t, func(r *rig) {
			r.put(pack(&pb.Record{Key: []byte("large"), Value: make([]byte, 30_000)}), Conditions{})
			require.NoError(r.t, r.CompactLog(ctx, "a"))
			r.reconfigure(func(config *pb.LogConfig) { proto.Merge(config, c.config) })
			r.set("a a")
			time.Sleep(c.due - time.Millisecond)
			r.logs.Clean(ctx)
			require.Equal(r.t, "0large 1a 2a", r.words(), name)
			time.Sleep(2 * time.Millisecond)
			r.logs.Clean(ctx)
			require.Equal(r.t, c.due != never, r.words() == "0large 2a", name)
		})
	}
}

func TestExpiredRecordsOfASlowLogLeaveTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, &pb.LogConfig{Delete: true, RetentionMs: 10_000})
		r.put(pack(&pb.Record{Value: make([]byte, 100_000)}), Conditions{}) // the next segments are large
		for i := range 40 {
			r.fill(1, 1)
			time.Sleep(3 * time.Second)
			require.NoError(t, r.Maintain(ctx))
			oldest := r.log().WAL().Segments()[0].First
			h, err := r.log().Header(r.log().WAL().FirstLSN(), new([]byte))
			require.NoError(t, err)
			require.Less(t, time.Since(time.UnixMilli(h.Time)), 25*time.Second, "after %d appends", i)
			require.Less(t, int(r.log().WAL().LastLSN()-oldest), 20, "entries on the disk")
		}

		idle := func() []wal.SegmentInfo {
			for range 5 {
				time.Sleep(10 * time.Second)
				require.NoError(t, r.Maintain(ctx))
			}
			return r.log().WAL().Segments()
		}
		settled := idle()
		require.Equal(t, settled, idle(), "an idle log gets no new segments")
	})
}

func TestASegmentEndsAtItsAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, &pb.LogConfig{SegmentMs: new(uint64(10_000))})
		for _, want := range []int{1, 1, 1, 2, 2, 2, 3} {
			r.fill(1, 1)
			require.Equal(t, want, r.a().Stats().Segments)
			time.Sleep(4 * time.Second)
			require.NoError(t, r.Maintain(ctx))
		}
		r.holds(0, 7)
	})
}
