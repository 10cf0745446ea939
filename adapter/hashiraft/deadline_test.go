package hashiraft

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/hang"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestEachCallEndsWithItsContextWhileTheDiskHangs(t *testing.T) {
	t.Run("hashiraft.Import", func(t *testing.T) {
		d := waltest.New(512)
		o := ImportOptions{Log: on(d).Log}
		hang.Ends(t, d, func(ctx context.Context) error {
			return second(Import(ctx, "raft", closedSource{}, &o))
		})
		imported, err := Import(t.Context(), "raft", source(t, 1, 20), &o)
		require.NoError(t, err)
		require.Equal(t, Imported{First: 1, Last: 20}, imported)
	})
}

// closedSource panics in each call. The disk hangs before the first one, so an Import that has returned must make none.
type closedSource struct{ Source }
