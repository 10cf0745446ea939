package wal_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestDirectAppendsAreSyncedThroughThePageCache(t *testing.T) {
	for direct, warnings := range map[bool]int{false: 0, true: 1} {
		var lines strings.Builder
		disk := waltest.New(512)
		l, err := wal.Open("log", &wal.Options{FS: disk.FS(), Direct: direct, Logger: slog.New(slog.NewTextHandler(&lines, nil))})
		require.NoError(t, err)
		for range 3 {
			disk.Trace()
			_, err = l.Append([]byte("record"))
			require.NoError(t, err)
			require.Regexp(t, `(?s)write 0+1\.seg.*\nsync 0+1\.seg`, disk.Trace())
		}
		require.NoError(t, l.Close())
		require.GreaterOrEqual(t, l.Stats().Syncs, uint64(3))
		require.Zero(t, l.Stats().Direct)
		require.Equal(t, warnings, strings.Count(lines.String(), "Options.Direct"))
	}
}
