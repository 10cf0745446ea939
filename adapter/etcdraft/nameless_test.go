package etcdraft_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

func TestGroupThatHasLostItsNameDoesNotStartBlank(t *testing.T) { synctest.Test(t, loseName) }

func loseName(t *testing.T) {
	for _, later := range []update{{}, {Entries: entries(2, 2), HardState: hard(2, 1, 0)}} {
		g, d := created(t, "lost")
		require.NoError(t, g.of("lost").Save(update{Entries: entries(1, 2), HardState: hard(1, 1, 0)}))
		time.Sleep(time.Minute) // so the next run finds no change that still needs its second copy
		require.NoError(t, g.Close())
		g = openMany(t, dir, on(d))
		require.NoError(t, errors.Join(g.of("lost").Save(later), g.Create("kept")))
		want, oldest := stateOf(g.of("kept")), g.Set().Log().Segments()[0].Path
		require.NoError(t, errors.Join(g.Close(), must(d.Create(oldest)).Close()))
		require.NoError(t, must(streams.Open(dir, &streams.Options{Log: on(d).Log, AcceptLoss: true})).Close())

		require.ErrorIs(t, errOf(etcdraft.OpenGroups(dir, on(d))), wal.ErrRestored)
		err := errOf(etcdraft.OpenGroups(dir, accepting(d)))
		require.ErrorIs(t, err, wal.ErrCorrupt)
		require.ErrorContains(t, err, "lost+found/")
		set := must(streams.Open(dir, &streams.Options{Log: on(d).Log}))
		for _, st := range set.Nameless() {
			require.NoError(t, st.Delete())
		}
		require.NoError(t, set.Close())
		require.Equal(t, map[string]string{"kept": want}, openMany(t, dir, accepting(d)).states())
	}
}
