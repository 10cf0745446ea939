package wal_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/wal"
)

// The writer of the sample appended eight records, kept five, and appended one more. The opening of
// the second segment has the bit TRUNCATES.
func TestAReleasedLogWithTheNoteOfATruncationOpensWhole(t *testing.T) {
	dir := sample.Unpack(t, "c99afd1c-truncated-back", "cc58dde501c41394f617835ec02c2997e6bfc075e155706f269f689213b234c4")
	want := []string{"record 1", "record 2", "record 3", "record 4", "record 5", "record 6 again"}
	for range 2 { // the second round finds the append of the first
		l, err := wal.Open(dir, &wal.Options{MustExist: true, Recovery: wal.Paranoid})
		require.NoError(t, err)
		var got []string
		for r, err := range l.Records(1) {
			require.NoError(t, err)
			got = append(got, string(r.Data))
		}
		require.Equal(t, want, got)

		_, err = l.Append([]byte("new"))
		require.NoError(t, err)
		want = append(want, "new")
		require.NoError(t, l.Close())
	}
}
