package compact_test

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/wal"
)

// The sample has the format of the example. After two compactions and a trim, its run ends with
// position 9, and has a tombstone. The tail has two more records.
func TestReleasedRunsOpenWhole(t *testing.T) {
	dir := sample.Unpack(t, "2797597-closed", "f6dcd581c24231dcd11180d03f4c0cd49c449afaa7b0e5ee433b7f1a1b0bf21f")
	format := compact.Keyed(func(data []byte) (key []byte, tombstone bool) {
		key, _, hasValue := bytes.Cut(data, []byte("="))
		return key, !hasValue
	})
	for _, want := range [][]string{
		{"4 moon=full", "5 tide=high", "6 sun=up", "7 wind", "9 rain=none", "10 sun=down", "11 fog=thin"},
		{"5 tide=high", "7 wind", "9 rain=none", "10 sun=down", "11 fog=thin", "12 moon=new"},
	} {
		tail, err := wal.Open(filepath.Join(dir, "wal"), nil)
		require.NoError(t, err)
		defer tail.Close()
		all, err := compact.Open(filepath.Join(dir, "runs"), tail, format, &compact.Options{Owner: "sample"})
		require.NoError(t, err)
		var got []string
		for r, err := range all.Records(0) {
			require.NoError(t, err)
			got = append(got, fmt.Sprintf("%d %s", r.First, r.Data))
		}
		require.Equal(t, want, got)

		_, err = tail.Append([]byte("moon=new"))
		require.NoError(t, err)
		require.NoError(t, all.Compact(t.Context(), compact.Pass{KeepTombstones: 100 * 365 * 24 * time.Hour}))
		all.Close()
		require.NoError(t, tail.Close())
	}
}
