package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// metaOf has a meta for each row of the table. It fits a log with the records 1 to 6.
var metaOf = map[string]string{
	"plain":     "any",
	"set":       string(streamop.Root{Start: 1, Next: 1}.Append(nil)),
	"journal":   "tmjournal/1",
	"machine":   string(machinefmt.Root{Kind: machinefmt.InLog}.Append(nil)),
	"queue":     string((&queuefmt.Ledger{Front: 1}).Encode()),
	"etcdraft":  "etcdraft/1\n\x01\x01\x00\x00\x00\x06\x01\x01\x00\x00\x00\x00",
	"hashiraft": "hashiraft/1\n",
	"pebblewal": "pebblewal/1\n0123456789abcdef",
	"tidwall":   "tidwall/1\n",
	"otel":      "otel/1\x00\x00",
}

// logOfKind returns a file system with a closed log that has the meta of k. Its segments 1 to 3 have two records each.
func logOfKind(t *testing.T, k *kind.Kind, codec *wal.Codec) *memfs.Mem {
	fsys := memfs.NewMem()
	inStillTime(t, func(t *testing.T) {
		l := must(wal.Open(dir, &wal.Options{FS: fsys, SegmentSize: 8 << 10, Codec: codec}))
		require.Contains(t, metaOf, k.ID, "a new row needs a meta")
		setMeta(t, l, metaOf[k.ID])
		appendAll(t, l, "one", "two")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "three", "four")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "five", "six")
		require.NoError(t, l.Close())
	})
	return fsys
}

func TestOnlyALogOfAnyBytesTakesChangesFromWalctl(t *testing.T) {
	for _, k := range kind.All() {
		for _, line := range [][]string{{"append", dir}, {"truncate", "-before", "3", dir}, {"truncate", "-after", "3", dir}} {
			fsys := logOfKind(t, k, nil)
			before := read(t, fsys, dir+"/FRONT")
			r := walctl(fsys, typed, line...)
			if k.ID == "plain" || k.ID == "tidwall" {
				require.Zero(t, r.exit, "%s: %s", k.ID, r.errors)
				continue
			}
			require.Equal(t, exitError, r.exit, "%s takes %s", k.ID, line)
			require.Contains(t, r.errors, "log has "+k.Name+": ")
			require.Equal(t, before, read(t, fsys, dir+"/FRONT"))
		}
	}
}

func TestCopiesGetTheGuardOfTheirKind(t *testing.T) {
	fsys := logOfKind(t, kind.Tidwall, nil)
	require.NoError(t, kind.Tidwall.Guard(fsys, dir))
	inStillTime(t, func(t *testing.T) {
		for _, line := range []string{"backup log backup", "export log saved", "import saved imported", "repair log", "verify log", "verify backup"} {
			r := walctl(fsys, "", strings.Fields(line)...)
			require.Zero(t, r.exit, "%s: %s", line, r.errors)
			require.NotContains(t, r.out+r.errors, "10000000000000000000", line)
		}
	})
	for _, made := range []string{"backup", "imported"} {
		require.Subset(t, must(fsys.List(made)), []string{"10000000000000000000", "10000000000000000000.END"}, made)
	}
}

func TestOpenWantsTheGrantOfTheRow(t *testing.T) {
	for _, k := range kind.All() {
		l, err := wal.Open(dir, &wal.Options{FS: logOfKind(t, k, nil)})
		if k.ID != "plain" && k.ID != "tidwall" {
			require.ErrorIs(t, err, wal.ErrOwned, k.ID)
			require.ErrorContains(t, err, k.HowToOpen)
			continue
		}
		require.NoError(t, err, k.ID)
		require.Same(t, k, kind.Of(l.Meta()))
		require.NoError(t, l.Close())
	}
}

func TestEncryptedLogOfAnAdapterIsKnownWithoutKeys(t *testing.T) {
	key := wal.Key{1}
	codec := must(wal.NewCodec(wal.CodecOptions{Keys: func() ([]wal.Key, error) { return []wal.Key{key}, nil }}))
	for _, k := range kind.All() {
		if k.Grant&adapters != 0 {
			r := walctl(logOfKind(t, k, codec), "", "truncate", "-before", "3", dir)
			require.Contains(t, r.errors, "log has "+k.Name+": ")
		}
	}
}

// Without keys, an encrypted log of a program looks like that of an adapter of 227d60c6.
func TestAdviceForAHiddenOwnerAsksForKeys(t *testing.T) {
	file := keyFile(t, 1)
	fsys := logOfKind(t, kind.Plain, must(wal.NewCodec(wal.CodecOptions{Keys: wal.KeyFile(file)})))
	write(t, fsys, path(3), read(t, fsys, path(3))[:4500])
	out := walctl(fsys, "", "repair", dir).out
	require.Contains(t, out, "2. Pass the keys")
	require.Contains(t, out, "Only if: the program uses no adapter")
	require.NotContains(t, walctl(fsys, "", "repair", "-keys", file, dir).out, "no adapter")
}

func TestTruncationOfAllEntriesNamesTheOptionThatTidwallNeeds(t *testing.T) {
	fsys := logOfKind(t, kind.Of([]byte(metaOf["tidwall"])), nil)
	require.NotContains(t, walctl(fsys, "", "truncate", "-before", "6", dir).out, "AllowEmpty")
	answers(t, fsys, "truncate -before 7 log", exitSound, "AllowEmpty")
}

func TestTruncationOfAHiddenOwnerAsksForKeys(t *testing.T) {
	file := keyFile(t, 1)
	fsys := logOfKind(t, kind.Plain, must(wal.NewCodec(wal.CodecOptions{Keys: wal.KeyFile(file)})))
	answers(t, fsys, "truncate -before 3 log", exitError, "pass -keys")
	require.Contains(t, succeeds(t, fsys, "truncate", "-keys", file, "-before", "3", dir), "dropped: records 1 to 2")
}
