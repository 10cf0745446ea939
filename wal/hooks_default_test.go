package wal

import (
	"log"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// defaultLines collects the lines of slog.Default until the test ends.
func defaultLines(t *testing.T) *lines {
	logger, output, flags := slog.Default(), log.Writer(), log.Flags()
	t.Cleanup(func() {
		slog.SetDefault(logger)
		log.SetOutput(output)
		log.SetFlags(flags)
	})
	out := new(lines)
	slog.SetDefault(out.logger())
	return out
}

func TestHealthyLogWithoutALoggerIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, disk := defaultLines(t), memfs.NewCrash(512)
		l := open(t, Options{FS: slow(disk, onSegments(vfs.Sync), 2*time.Second), SegmentSize: small}).fillSegments(3)
		l.truncateFront(l.Segments()[1].First)
		l.fill(3)
		for _, image := range []*memfs.Mem{worst(disk.State()), disk.State().Image(disk.State().Newest())} {
			l.on(image).close()
			open(t, Options{FS: image, CoveredLSN: l.LastLSN() + 5}).close()
		}
		l.reopen().close()
		require.Empty(t, out.with())
	})
}

func TestLossAndDamageGoToTheDefaultLogger(t *testing.T) {
	for want, o := range map[string]Options{
		"recovery passed damaged data":           {PassDamage: true},
		"recovery ended the log at damaged data": {Recovery: PointInTime, ReuseLSNs: true},
	} {
		for _, o.ReadOnly = range []bool{false, true} {
			bubble(t, Options{}, func(t *testing.T, l *testLog) {
				l.fill(5).close()
				rot(t, l.fs, segment1, text(3, 0))
				out := defaultLines(t)
				o.FS = l.fs
				open(t, o)
				require.Len(t, out.with("level=ERROR", want, "wal=log"), 1, "%s", out)
			})
		}
	}
}

func TestDamageThatReadsFindIsLoggedOnceAMinute(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		out := defaultLines(t) // after Open
		rot(t, l.fill(5).fs, segment1, text(3, 0))
		for minutes := 1; minutes <= 2; minutes++ {
			require.ErrorIs(t, second(l.Read(3, nil)), ErrCorrupt)
			require.ErrorIs(t, second(collect(l.Records(1))), ErrCorrupt)
			require.Len(t, out.with("level=ERROR", "a read has found damage"), minutes)
			pass(time.Minute)
		}
	})
}

func TestLogWithALoggerLeavesTheDefaultOneAlone(t *testing.T) {
	var own lines
	bubble(t, Options{Logger: own.logger()}, func(t *testing.T, l *testLog) {
		out := defaultLines(t)
		rot(t, l.fill(5).fs, segment1, text(3, 0))
		require.ErrorIs(t, second(l.Read(3, nil)), ErrCorrupt)
		require.Len(t, own.with("a read has found damage"), 1)
		require.Empty(t, out.with())
	})
}
