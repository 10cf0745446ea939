package engine

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
)

// storedTransactions unpacks the directories "closed" and "killed" of one server, and its "backup".
//
// The id "x" has a commit and 20 aborts in log "a". The runs of the compacted log "c" have two of its commits, with an abort
// between them. The id "open" has an open transaction in both logs, with an offset of the group "g".
func storedTransactions(t *testing.T) string {
	t.Parallel()
	return sample.Unpack(t, "a33a7fea-transactions", "d3e9c1a99f5ff808d64313527e2c36240ad386d553f69d3a92f75c7cc156abc0")
}

// storedApp returns the producer that the catalog has for an id.
func (r *rig) storedApp(name string) *app {
	stored := r.transactions.Find(name).Producer
	return &app{
		TransactionProducer: TransactionProducer{Name: name, ID: stored.Id, Epoch: stored.Epoch},
		t:                   r.t,
		coordinator:         func() *Engine { return r.Engine },
		leader:              func(string) *Engine { return r.Engine },
		sequences:           map[string]uint32{},
	}
}

func TestStoredTransactionsGoOn(t *testing.T) {
	dir := storedTransactions(t)
	for _, name := range []string{"closed", "killed"} {
		synctest.Test(t, func(t *testing.T) {
			r := &rig{t: t, options: Options{Dir: filepath.Join(dir, name), Reserve: -1}}
			reports, err := Verify(ctx, r.options.Dir, nil, func(_, _ int64) {})
			require.NoError(t, err)
			for _, report := range reports {
				require.Equal(t, Sound, report.Verdict, "%+v", report)
			}
			r.open()
			require.Equal(t, "kept", r.committed("a"))
			require.Equal(t, "k=1 j=2", r.committed("c"))
			r.hasOffsets("g: a/0=1")

			r.storedApp("x").write("a", "next").commit()
			open := r.storedApp("open").classic()
			open.sequences["a"] = 1
			open.write("a", "more").commit()
			r.shows("a", "kept open next more")
			r.shows("c", "k=1 j=2 k=open")
			r.hasOffsets("g: a/0=2")
		})
	}
}

func TestAStoredBackupWithTransactionsIsRestored(t *testing.T) {
	paths, err := filepath.Glob(filepath.Join(storedTransactions(t), "backup", "*"))
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		v := vaultOf(&rig{t: t})
		for _, path := range paths {
			v.objects[filepath.Base(path)], err = os.ReadFile(path)
			require.NoError(t, err)
		}
		r := v.restored()
		r.shows("a", "kept")
		r.shows("c", "k=1 j=2")
		r.hasOffsets("g: a/0=1")
	})
}
