package wal

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// After a process crash, FRONT names the segment of a truncation, and that alone exposes damage to its
// opening group. The log writes that name without a sync. So only a power loss shows whether the proof
// was durable when the truncation returned.
func TestDamagedTruncationIsNotUndoneAfterAPowerLoss(t *testing.T) {
	for what, truncate := range map[string]func(l *testLog){
		"back":  func(l *testLog) { l.truncateBack(10) },
		"reset": func(l *testLog) { l.reset(100) },
	} {
		t.Run(what, func(t *testing.T) {
			for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
				disk := memfs.NewCrash(512)
				// The clock of a bubble stands still, so no timer syncs FRONT before the power loss.
				bubble(t, Options{FS: disk, Sync: policy}, func(t *testing.T, l *testLog) {
					l.fill(30)
					truncate(l)
					image := worst(disk.State())
					change(t, image, segment2, segment.HeaderSize+20, "rotten")

					reopened, err := Open("log", &Options{FS: image})
					if err == nil {
						defer reopened.Close()
						t.Fatalf("%v: Open has undone the truncation: the log ends at LSN %d", policy, reopened.LastLSN())
					}
					require.ErrorIs(t, err, ErrCorrupt, policy)
				})
			}
		})
	}
}
