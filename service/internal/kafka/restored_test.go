package kafka_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/backup"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/waltest"
)

// backUp adds a run to the backup in a store.
func (r *rig) backUp(store archive.Store) {
	writer := backup.Writer{Store: store, Read: r.Engine.ReadBackup, Trust: true}
	_, err := writer.Run(r.ctx)
	require.NoError(r.t, err)
}

// restored starts another server from the backup in a store.
func (r *rig) restored(store archive.Store) *rig {
	disk := waltest.New(4096)
	options := engine.Options{Dir: "data", Disk: &engine.Disk{Files: disk, Logs: disk.FS()}}
	result, err := engine.Restore(r.ctx, store, engine.RestoreOptions{Dir: options.Dir, Disk: options.Disk})
	require.NoError(r.t, err)
	require.Empty(r.t, result.Short)
	return &rig{servertest.Start(r.t, servertest.Options{Engine: options}), r.t, r.ctx, disk}
}

func TestAConsumerOfARestoredTableGetsTheCommitsAfterACompactedAbort(t *testing.T) {
	for name, hasAborted := range map[string]bool{"the backup lacks the aborted batch": false, "an earlier run has copied it": true} {
		t.Run(name, func(t *testing.T) {
			r, store := simulate(t), archive.Dir(t.TempDir())
			r.create("table", &pb.LogConfig{Compact: true})
			p := r.dial().transactor("app")
			p.writeKey("table", "one")
			p.commit()
			p.writeKey("table", "aborted")
			if hasAborted {
				r.backUp(store)
			}
			p.abort()
			require.NoError(t, r.Engine.CompactLog(r.ctx, "table"))
			p.writeKey("table", "two")
			p.commit()
			p.writeKey("table", "aborted")
			p.abort()
			p.writeKey("table", "three")
			p.commit()

			for range 2 { // the second backup is of a restored server
				r.backUp(store)
				r = r.restored(store)
				require.Equal(t, []string{"one", "two", "three"}, r.dial().committed("table"))
				store = archive.Dir(t.TempDir())
			}
		})
	}
}
