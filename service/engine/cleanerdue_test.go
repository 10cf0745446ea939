package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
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
		free = 1 << 30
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
