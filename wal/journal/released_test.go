package journal_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/sample"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
)

// The sample has two logs with ten records each. The writer ended without closing them, and only the
// journal has their records.
func TestAReleasedJournalCompletesItsLogs(t *testing.T) {
	root := sample.Unpack(t, "c99afd1c-killed", "5653448649f61bfd93e16e144121f4c250b6b4fa24d8ecf9425ac528ab639de0")
	for _, last := range []wal.LSN{10, 11} { // the second round finds the append of the first
		j, err := journal.Open(root, &journal.Options{MustExist: true})
		require.NoError(t, err)
		for _, name := range []string{"east", "west"} {
			l, err := wal.Open(filepath.Join(root, name), &wal.Options{FS: j.FS(), MustExist: true})
			require.NoError(t, err)
			require.Equal(t, last, l.LastLSN())
			for lsn := wal.LSN(1); lsn <= last; lsn++ {
				data, err := l.Read(lsn, nil)
				require.NoError(t, err)
				require.Equal(t, fmt.Sprintf("%s %d", name, lsn), string(data))
			}
			_, err = l.Append(fmt.Appendf(nil, "%s %d", name, last+1))
			require.NoError(t, err)
			require.NoError(t, l.Close())
		}
		require.NoError(t, j.Close())
	}
}
