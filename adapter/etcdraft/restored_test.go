package etcdraft_test

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestNodeStartsFromARestoredLogOnlyWithAcceptRestored(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, _ := k.filled(t, update{Entries: entries(1, 1, 1)})
		store, disk := archive.Dir(t.TempDir()), waltest.New(512)
		require.NoError(t, must(archive.Start(s.Log(), store, &archive.Options{Logger: slog.New(slog.DiscardHandler)})).Close(t.Context()))
		must(archive.Restore(t.Context(), store, s.Log().Recovery().Dir, &archive.RestoreOptions{FS: disk.FS()}))
		for range 2 {
			require.ErrorIs(t, errOf(k.try(on(disk))), wal.ErrRestored)
		}
		accepting := on(disk)
		accepting.AcceptRestored = true
		require.NoError(t, k.open(t, accepting).Close())
		require.Equal(t, dump(s), dump(k.open(t, on(disk))), "a later start needs no option")
	})
}
