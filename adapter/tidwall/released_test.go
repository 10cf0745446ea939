package wal

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
)

// Each sample has the entries 15 to 60, after a truncation at each end. Its writer has closed the
// log, or got SIGKILL after a WriteBatch. The last sample has the guard against tidwall/wal.
var releasedLogs = map[string]string{
	"2797597-closed":   "301cfa5507231b9c226e20a6d45d051784d209ba97cb5310eb2959ae6997b5d9",
	"2797597-killed":   "360c0ceacdc29ec04359b72a381a49fbb349c348411f46abac74749acb9f46cd",
	"e7978e2b-guarded": "3d02933d4e59acbfce62ca04c6e072e6beeb940a54e7c18a9ca643cc9df56ca7",
}

func TestReleasedLogsOpenWhole(t *testing.T) {
	data := func(index uint64) string { return strings.Repeat(fmt.Sprintf("entry %d;", index), int(index%7*5)) }
	for name, checksum := range releasedLogs {
		t.Run(name, func(t *testing.T) {
			dir := sample.Unpack(t, name, checksum)
			for last := uint64(60); last <= 61; last++ { // the second round finds the write of the first
				l := open(t, dir, nil)
				require.Equal(t, []uint64{15, last}, []uint64{must(l.FirstIndex()), must(l.LastIndex())})
				for i := uint64(15); i <= last; i++ {
					require.Equal(t, data(i), string(must(l.Read(i))))
				}
				require.NoError(t, l.Write(last+1, []byte(data(last+1))))
				require.NoError(t, l.Close())
			}
		})
	}
}
