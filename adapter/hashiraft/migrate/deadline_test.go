package migrate

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/hashiraft"
	"github.com/tidemark/tidemark/internal/testkit/hang"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestEachCallEndsWithItsContextWhileTheDiskHangs(t *testing.T) {
	t.Run("migrate.From", func(t *testing.T) {
		for _, create := range rivals {
			old, path := create(t.TempDir())
			fill(t, old)
			require.NoError(t, old.Close())
			d := waltest.New(512)
			o := &hashiraft.ImportOptions{Log: wal.Options{FS: d.FS()}, Uint64Keys: []string{"count"}}
			hang.Ends(t, d, func(ctx context.Context) error {
				_, err := From(ctx, path, "raft", o)
				return err
			})
			require.Equal(t, hashiraft.Imported{First: 150, Last: 699}, must(From(t.Context(), path, "raft", o)))
		}
	})
}
