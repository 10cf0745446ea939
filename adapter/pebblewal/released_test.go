package pebblewal_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/wal"
)

// Each sample has 40 batches. Batch n sets a key and merges n into another one. Some batches also
// delete keys. Pebble's tables have the batches up to 25, and the log has those from 21 on. The
// writer has closed the database, or got SIGKILL. The last sample has both guards against plain Pebble.
func TestReleasedDatabasesOpenWhole(t *testing.T) {
	var keys, merged strings.Builder
	for n := 1; n <= 40; n++ {
		if deleted := n%10 == 1 || 3 <= n && n <= 5; !deleted {
			fmt.Fprintf(&keys, "key%02d=value%[1]d ", n)
		}
		fmt.Fprintf(&merged, "%d;", n)
	}
	for name, checksum := range map[string]string{
		"2797597-closed":   "8b1636ea04181a391a2aba4fcc81aeee29ac2c742a557f6e95c477fcdacf27b9",
		"2797597-killed":   "c561a1b9c3821ddb51478eef0a6dea10f28b7a3221e6609373cccd3333faa528",
		"e7978e2b-guarded": "beb4ea068b0c0b8518a17939611e99fdf2291b691e676cd1e8f5509ea50cec7e",
	} {
		t.Run(name, func(t *testing.T) {
			dir := sample.Unpack(t, name, checksum)
			for round := range 2 { // the second round finds the batch of the first
				db := open(t, dir, &pebblewal.Options{Pebble: &pebble.Options{Logger: quiet{}}})
				require.Equal(t, wal.LSN(40+round), db.Applied())
				require.Equal(t, keys.String()+"merged="+merged.String()+strings.Repeat("new;", round), dump(t, db))
				add(t, db, "merged=new;")
				require.NoError(t, db.Close())
			}
		})
	}
}
