package machine_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
)

// The sample has format 1. Each table has a record between the chunks of its snapshot, the chunks of a failed save, and
// an escaped record. The set is encrypted and compressed.
func TestStoredMachinesOpenWhole(t *testing.T) {
	dir := sample.Unpack(t, "cb8671c1-machines", "33d787246af2157d25e962267db2d3d09ae9828bbce8a505f890a5ec84f53cdc")
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get, Compressor: codectest.Runs{}})
	require.NoError(t, err)
	set, err := streams.Open(filepath.Join(dir, "set"), &streams.Options{Log: wal.Options{Codec: codec}})
	require.NoError(t, err)
	defer set.Close()

	rows := map[string]string{"before": "1", "1": strings.Repeat("v", 5000), "between": "2", "\xffTMSTATE": "3", "new": "4"}
	for name, o := range map[string]*machine.Options{filepath.Join(dir, "log"): nil, "table": {Set: set}} {
		m, err := machine.Open(name, newTable, o)
		require.NoError(t, err)
		do(t, m, "new=4")
		require.Equal(t, table{Rows: rows, Records: 5}, stateOf(t, m))
		require.NoError(t, errors.Join(m.Save(t.Context()), m.Close()))
	}

	store := &cursor{saved: 2}
	m, err := machine.OpenStore(filepath.Join(dir, "store"), store, nil)
	require.NoError(t, err)
	require.NoError(t, m.Close())
	require.Equal(t, []wal.LSN{3}, store.got)
}
