package engine

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/thindisk"
	"github.com/tidemark/tidemark/wal/journal"
)

// The operator restarts the server after the errors, as the manual says. Later the machine restarts too.
func TestRealWriteErrorsLoseNoAcknowledgedRecord(t *testing.T) {
	const (
		records = 40 // of a batch: it has a block of its own
		before  = 5  // batches: then the segment has room for another. One that makes it grow bypasses the journal
	)
	for _, c := range []struct {
		name         string
		sharing      journal.Sharing
		journalWorks bool
	}{
		{"the sync of a partition", journal.Never, false},
		{"the sync of the journal", journal.Always, false},
		{"the checkpoint of the journal", journal.Always, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			thindisk.Each(t, func(t *testing.T, d *thindisk.Disk) {
				data := filepath.Join(d.Dir, "data")
				r := startTuned(t, Options{Dir: data, Reserve: -1}, tuning{sharing: c.sharing}, nil)
				for range before {
					r.fill(1, records)
				}
				if c.journalWorks {
					segments, err := filepath.Glob(filepath.Join(data, journalName, "*.seg"))
					require.NoError(t, err)
					d.Provide(segments...)
				}

				d.Fail()
				acknowledged := r.bounds().Next
				_, err := try(r.a(), batchAt(acknowledged, records), Conditions{})
				if c.journalWorks {
					require.NoError(t, err)
					acknowledged += records
				} else {
					require.Error(t, err)
				}
				require.Error(t, r.Close(), "no write has failed")
				d.Heal()

				r.open()
				require.GreaterOrEqual(t, r.bounds().Next, acknowledged)
				r.fill(1, records)
				end := r.bounds().Next
				require.NoError(t, r.Close())

				d.Restart()
				r.open()
				r.holds(0, end)
			})
		})
	}
}
