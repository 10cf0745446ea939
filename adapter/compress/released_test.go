package compress_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/compress"
	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// released unpacks a sample with a log, both kinds of its export, a set with one stream, and a file.
// The log and the stream got ten records in each of these forms: plain, s2, zstd, the first key, s2
// with the second key, and zstd with the second key. The writer has not closed them.
func released(t *testing.T) string {
	return sample.Unpack(t, "6c6ea9a-codecs", "5efe87d228b6999e364a3426c37f4d3d63679d8bcf95be6637bef625a176967b")
}

func releasedOptions() *wal.Options {
	keys := func() ([]wal.Key, error) { return []wal.Key{{1}, {2}}, nil }
	return &wal.Options{MustExist: true, Codec: must(wal.NewCodec(wal.CodecOptions{Keys: keys, Compressor: compress.Off(), AcceptPlain: true}))}
}

func releasedRecord(lsn wal.LSN) string {
	return strings.Repeat(fmt.Sprintf("record %d;", lsn), int(lsn%5*lsn%7*10))
}

// checkReleased compares the log in dir with the sample's. It appends a record, and compares again.
func checkReleased(t *testing.T, dir string) {
	for _, last := range []wal.LSN{60, 61} {
		l := must(wal.Open(dir, releasedOptions()))
		require.Equal(t, "visible, hidden", string(l.Meta()))
		for lsn := range last {
			require.Equal(t, releasedRecord(lsn+1), string(must(l.Read(lsn+1, nil))))
		}
		require.Equal(t, last+1, must(l.Append([]byte(releasedRecord(last+1)))))
		require.NoError(t, l.Close())
	}
}

func TestReleasedDataOfEachCodecIsReadWhole(t *testing.T) {
	dir := released(t)
	checkReleased(t, filepath.Join(dir, "log"))
	require.Equal(t, releasedRecord(4), string(must(releasedOptions().Codec.DecodeFile([]byte("label"), must(os.ReadFile(filepath.Join(dir, "file")))))))
	for _, last := range []wal.LSN{60, 61} {
		set := must(streams.Open(filepath.Join(dir, "set"), &streams.Options{Log: *releasedOptions()}))
		st := set.Streams()[0]
		require.Equal(t, []string{"orders", "meta of orders"}, []string{st.Name(), string(st.Meta())})
		for lsn := range last {
			require.Equal(t, releasedRecord(lsn+1), string(must(st.Read(lsn+1, nil))))
		}
		require.Equal(t, last+1, must(st.Append([]byte(releasedRecord(last+1)))))
		require.NoError(t, set.Close())
	}
}
