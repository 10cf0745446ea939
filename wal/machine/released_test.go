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
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
)

// Each sample has these directories. Every machine has records after its last save.
//
//   - table: a table on a log, after two saves with several chunks each.
//   - bank: the files of a bank, and its log.
//   - set: an encrypted and compressed set, with the machines "table" and "bank". Its table "unsaved" has no snapshot.
//   - bank-of-set: the files of that bank.
func TestReleasedMachinesOpenWhole(t *testing.T) {
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get, Compressor: codectest.Runs{}})
	require.NoError(t, err)
	for name, checksum := range map[string]string{
		"227d60c6-closed": "66eaaff409aae0808e687519e4e8cf2d2418e8600280e2f664a71b667bbdec96",
		"227d60c6-killed": "f702f141d90a12c56f9ecf5b0d8152a753fd988b01b1ae50ffc77e8bbdd144de",
	} {
		t.Run(name, func(t *testing.T) {
			dir := sample.Unpack(t, name, checksum)
			for run := range 2 {
				set, err := streams.Open(filepath.Join(dir, "set"), &streams.Options{Log: wal.Options{Codec: codec}})
				require.NoError(t, err)
				inSet := &machine.Options{Set: set}
				continueTable(t, filepath.Join(dir, "table"), nil, run)
				continueTable(t, "table", inSet, run)
				continueTable(t, "unsaved", inSet, run)
				continueBank(t, filepath.Join(dir, "bank"), filepath.Join(dir, "bank", "log"), nil, run)
				continueBank(t, filepath.Join(dir, "bank-of-set"), "bank", inSet, run)
				require.NoError(t, set.Close())
			}
		})
	}
}

// continueTable wants the stored rows and those of the earlier runs. It then saves between two more records.
func continueTable(t *testing.T, name string, o *machine.Options, runs int) {
	want := table{Records: 8 + 2*runs, Rows: map[string]string{
		"name": filepath.Base(name), "1": strings.Repeat("v", 5000), "2": strings.Repeat("v", 9000), "kept": "2", "\xffTMSTATE": "escaped",
	}}
	if runs > 0 {
		want.Rows["saved"] = "yes"
		want.Rows["logged"] = "yes"
	}
	m, err := machine.Open(name, newTable, o)
	require.NoError(t, err)
	require.Equal(t, want, stateOf(t, m), name)
	do(t, m, "saved=yes")
	require.NoError(t, m.Save(t.Context()))
	do(t, m, "logged=yes")
	require.NoError(t, m.Close())
}

// continueBank adds 1 to each account, and saves. The balances show a record that is lost or applied twice.
func continueBank(t *testing.T, dir, name string, o *machine.Options, runs int) {
	store := &bank{fs: files.OS(), dir: dir}
	m, err := machine.OpenStore(name, store, o)
	require.NoError(t, err)
	balances, err := m.DoBatch(t.Context(), deposit(7, 1), deposit(600, 1), deposit(1100, 1))
	require.NoError(t, err)
	added := int64(runs + 1)
	require.Equal(t, []int64{70 + added, 5 + added, 30 + added}, balances, name)
	require.NoError(t, errors.Join(m.Save(t.Context()), m.Close(), store.Close()))
}
