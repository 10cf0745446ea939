package etcdraft_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/hang"
)

func TestEachCallEndsWithItsContextWhileTheDiskHangs(t *testing.T) {
	t.Run("etcdraft.Pending.Wait", func(t *testing.T) {
		s, d := filled(t, update{Entries: entries(1, 1)})
		hang.Ends(t, d, func(ctx context.Context) error { return must(s.SaveAsync(update{Entries: entries(2, 1)})).Wait(ctx) })
		require.NoError(t, s.Sync())
	})
}
