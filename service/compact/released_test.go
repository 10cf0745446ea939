package compact_test

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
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
	for _, want := range [][]string{
		{"4 moon=full", "5 tide=high", "6 sun=up", "7 wind", "9 rain=none", "10 sun=down", "11 fog=thin"},
		{"5 tide=high", "7 wind", "9 rain=none", "10 sun=down", "11 fog=thin", "12 moon=new"},
	} {
		tail, err := wal.Open(filepath.Join(dir, "wal"), nil)
		require.NoError(t, err)
		defer tail.Close()
		all, err := compact.Open(filepath.Join(dir, "runs"), tail, sampleFormat, &compact.Options{Owner: "sample"})
		require.NoError(t, err)
		require.Equal(t, want, readSample(t, all))

		_, err = tail.Append([]byte("moon=new"))
		require.NoError(t, err)
		require.NoError(t, all.Compact(t.Context(), compact.Pass{KeepTombstones: 100 * 365 * 24 * time.Hour}))
		all.Close()
		require.NoError(t, tail.Close())
	}
}

// The sample has 20 keys with large values. Its tail deletes the first, and replaces the last. A pass with
// small steps has stopped after the first segment of the run, so the manifest has version 2.
func TestAReleasedHalfReplacedRunOpensWhole(t *testing.T) {
	dir := sample.Unpack(t, "649a576d-halfreplaced", "f2e3130442310e313a95726a0035d0cc89aa398195b33a205336c2e03fa21b64")
	tail, err := wal.Open(filepath.Join(dir, "wal"), nil)
	require.NoError(t, err)
	defer tail.Close()
	all, err := compact.Open(filepath.Join(dir, "runs"), tail, sampleFormat, &compact.Options{Owner: "sample"})
	require.NoError(t, err)
	defer all.Close()
	require.Equal(t, 2, all.Manifest().Version)
	var want []string
	for key := 1; key < 20; key++ {
		want = append(want, fmt.Sprintf("%d k%d=%s", key+1, key, strings.Repeat("x", 200_000)))
	}
	require.True(t, slices.Equal(slices.Concat(want, []string{"21 k0", "22 k19=new"}), readSample(t, all)))

	_, err = tail.Append([]byte("k1=new"))
	require.NoError(t, err)
	require.NoError(t, all.Compact(t.Context(), compact.Pass{}))
	require.True(t, slices.Equal(slices.Concat(want[1:18], []string{"21 k0", "22 k19=new", "23 k1=new"}), readSample(t, all)))
}

var sampleFormat = compact.Keyed(func(data []byte) (key []byte, tombstone bool) {
	key, _, hasValue := bytes.Cut(data, []byte("="))
	return key, !hasValue
})

func readSample(t *testing.T, all *compact.Log) (got []string) {
	for r, err := range all.Records(0) {
		require.NoError(t, err)
		got = append(got, fmt.Sprintf("%d %s", r.First, r.Data))
	}
	return got
}
