package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/compress"
	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

var tides = strings.Repeat("tide ", 100)

// compressedLogs returns a file system with the directories log and set. The log and the set's stream "orders" have two records each.
func compressedLogs(t *testing.T, codec wal.CodecOptions) *memfs.Mem {
	fsys := memfs.NewMem()
	o := wal.Options{FS: fsys, Codec: must(wal.NewCodec(codec))}
	l := must(wal.Open("log", &o))
	set := must(streams.Open("set", &streams.Options{Log: o}))
	orders := must(set.Create("orders", 1))
	for _, record := range []string{tides, tides + "2"} {
		must(l.Append([]byte(record)))
		must(orders.Append([]byte(record)))
	}
	require.NoError(t, errors.Join(l.Close(), set.Close()))
	return fsys
}

func TestCompressedRecordsAreShown(t *testing.T) {
	fsys := compressedLogs(t, wal.CodecOptions{Compressor: compress.Zstd()})
	require.Equal(t, tides+tides+"2", succeeds(t, fsys, "cat", "log", "1", "2"))
	answers(t, fsys, "verify set", exitSound, "all can be read")
	answers(t, fsys, "export set saved", exitSound, "records")
	answers(t, fsys, "import saved new", exitSound, "new")
	answers(t, fsys, "dump new/FRONT", exitSound, "zstd")
	answers(t, fsys, "dump new", exitSound, `append "orders", LSN 1, 500 bytes: "tide tide`)
}

func TestCompressedAndEncryptedRecordsAreShown(t *testing.T) {
	keys := filepath.Join(t.TempDir(), "keys")
	require.NoError(t, os.WriteFile(keys, []byte(strings.Repeat("1", 64)), 0o600))
	fsys := compressedLogs(t, wal.CodecOptions{Compressor: compress.S2(), Keys: wal.KeyFile(keys)})
	require.Equal(t, tides+"\n"+tides+"2\n", succeeds(t, fsys, "dump", "-keys", keys, "-raw", "log"))
	require.Equal(t, tides+"2", succeeds(t, fsys, "cat", "-keys", keys, "-stream", "orders", "set", "2"))
}

func TestARecordThatIsNotValidZstdIsDamage(t *testing.T) {
	fsys := compressedLogs(t, wal.CodecOptions{Compressor: compress.Zstd()})
	export := succeeds(t, fsys, "export", "-json", "log", "-")
	export = regexp.MustCompile(`("lsn":1,"stored":".{4}).{4}`).ReplaceAllString(export, "${1}AAAA")
	require.Zero(t, walctl(fsys, export, "import", "-", "invalid").exit)
	answers(t, fsys, "dump invalid", exitCorrupt, "the data is not valid zstd")
	answers(t, fsys, "dump invalid", exitCorrupt, "record 2, 501 bytes")
}

// The tests of adapter/compress describe the sample.
func TestReleasedExportsOfEachCodecAreImportedWhole(t *testing.T) {
	t.Chdir(filepath.Join(root, "adapter/compress"))
	released := sample.Unpack(t, "6c6ea9a-codecs", "5efe87d228b6999e364a3426c37f4d3d63679d8bcf95be6637bef625a176967b")
	keys := func() ([]wal.Key, error) { return []wal.Key{{1}, {2}}, nil }
	codec := must(wal.NewCodec(wal.CodecOptions{Keys: keys, Compressor: compress.Off(), AcceptPlain: true}))
	for _, export := range []string{"export", "export.json"} {
		imported := filepath.Join(t.TempDir(), "log")
		succeeds(t, vfs.OS(), "import", filepath.Join(released, export), imported)
		l := must(wal.Open(imported, &wal.Options{MustExist: true, Codec: codec}))
		require.Equal(t, "visible, hidden", string(l.Meta()))
		for lsn := wal.LSN(1); lsn <= 60; lsn++ {
			want := strings.Repeat(fmt.Sprintf("record %d;", lsn), int(lsn%5*lsn%7*10))
			require.Equal(t, want, string(must(l.Read(lsn, nil))))
		}
		require.Equal(t, wal.LSN(61), must(l.Append(nil)))
		require.NoError(t, l.Close())
	}
}
