package main

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
)

// A queue looks for a flipped bit only in items of up to 64 KiB.
func TestAdviceGetsALargeItemBackFromItsKeptFile(t *testing.T) {
	file := keyFile(t, 1)
	for keys, c := range map[string]*wal.Codec{"": nil, " -keys " + file: must(wal.NewCodec(wal.CodecOptions{Keys: wal.KeyFile(file)}))} {
		inStillTime(t, func(t *testing.T) {
			fsys := memfs.NewMem()
			large := "<large>" + strings.Repeat("x", 66<<10)
			passFlippedItem(t, fsys, c, large)

			succeeds(t, fsys, "backup", dir, "backup")
			require.NotContains(t, strings.Join(must(fsys.List("backup")), " "), "quarantined")
			out := succeeds(t, fsys, "verify", dir)
			advice := regexp.MustCompile(`mkdir KEPT && cp (\S+) KEPT/(\S+); walctl (.*); walctl (.*) LSN`).FindStringSubmatch(out)
			require.NotNil(t, advice, out)
			require.NoError(t, fsys.Mkdir("KEPT"))
			write(t, fsys, "KEPT/"+advice[2], read(t, fsys, advice[1]))
			answers(t, fsys, advice[3], 2, "one bit was flipped")
			require.Contains(t, succeeds(t, fsys, strings.Fields(advice[4]+" 7"+keys)...), large)

			remove(t, fsys, advice[1])
			require.NotContains(t, succeeds(t, fsys, "verify", dir), "quarantined")
			require.Equal(t, "new", mailed(t, fsys, dir, c))
		})
	}
}

func TestKeysNamesThePlainTextInAKeptFile(t *testing.T) {
	file := keyFile(t, 1)
	inStillTime(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		passFlippedItem(t, fsys, nil, strings.Repeat("x", 66<<10))
		require.Regexp(t, `(?m)^not encrypted: .*\.damaged\.quarantined$`, succeeds(t, fsys, "keys", dir))

		fsys = memfs.NewMem()
		passFlippedItem(t, fsys, must(wal.NewCodec(wal.CodecOptions{Keys: wal.KeyFile(file)})), strings.Repeat("x", 66<<10))
		out := succeeds(t, fsys, "keys", "-keys", file, dir)
		require.Regexp(t, `(?m)^key .*\.damaged\.quarantined$`, out)
		require.NotContains(t, out, "not encrypted")
	})
}

// passFlippedItem leaves a closed queue that has passed that item, whose ID is 7, because of a flipped bit, and has dropped its segment.
func passFlippedItem(t *testing.T, fsys vfs.FS, c *wal.Codec, item string) {
	o := outboxOptions(fsys, c)
	o.Log.SegmentSize = 1 << 20
	q := must(queue.Open(dir, o))
	mail := must(q.Consumer("mail"))
	for range 5 {
		must(q.Put(t.Context(), bytes.Repeat([]byte("a"), 2000)))
	}
	id := must(q.PutBatch(t.Context(), []byte("before"), []byte(item), []byte("after"))) + 1
	must(q.Put(t.Context(), []byte("last")))
	require.NoError(t, q.Log().Rotate())
	pass()
	for p := range recovery.Rescue(recovery.Config{FS: fsys, Dir: dir}) {
		if p.Kind == recovery.PieceRecord && p.LSN == id {
			content := read(t, fsys, p.Path)
			content[p.Offset+100] ^= 1
			f := must(fsys.Open(p.Path, vfs.ReadWrite))
			must(f.WriteAt(content, 0))
			require.NoError(t, f.Close())
		}
	}
	for range 8 {
		require.NoError(t, mail.Ack(must(mail.Next(t.Context())).ID))
	}
	require.NoError(t, q.Close())
}
