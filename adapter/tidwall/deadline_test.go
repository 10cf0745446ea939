package wal

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/hang"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestEachCallEndsWithItsContextWhileTheDiskHangs(t *testing.T) {
	t.Run("wal.Import", func(t *testing.T) {
		d, old := waltest.New(512), oldLog(t, Binary, 1, 90)
		o := ImportOptions{Log: onDisk(d).Log, Progress: func(Progress) { t.Error("Progress is called after Import has returned") }}
		hang.Ends(t, d, func(ctx context.Context) error {
			_, err := Import(ctx, old, "log", &o)
			return err
		})
		o.Progress = nil
		found, err := Import(t.Context(), old, "log", &o)
		require.NoError(t, err)
		require.Equal(t, Imported{First: 1, Last: 90}, found)
	})
}
