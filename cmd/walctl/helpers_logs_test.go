package main

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

const dir = "log"

const adapters = owner.Etcdraft | owner.Hashiraft | owner.Pebblewal | owner.Otel

// asAdapter returns o with the grants of all adapters.
func asAdapter(o wal.Options) *wal.Options {
	owner.Grant(&o, adapters)
	return &o
}

// open opens the log in dir with small segments.
func open(t *testing.T, fsys vfs.FS) *wal.Log {
	l, err := wal.Open(dir, asAdapter(wal.Options{FS: fsys, SegmentSize: 8 << 10}))
	require.NoError(t, err)
	return l
}

func appendAll(t *testing.T, l *wal.Log, records ...string) {
	for _, r := range records {
		_, err := l.Append([]byte(r))
		require.NoError(t, err)
	}
}

// threeSegments returns a file system with a log that was closed cleanly. Its segments 1 to 3
// have two records each, 1 to 6.
func threeSegments(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	inStillTime(t, func(t *testing.T) {
		l := open(t, fsys)
		appendAll(t, l, "one", "two")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "three", "four")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "five", "six")
		require.NoError(t, l.Close())
	})
	return fsys
}

// crashed returns a file system with a log of one segment, as the process left it when it died.
// The last record was acknowledged, but no watermark covers it yet.
func crashed(t *testing.T, records ...string) *memfs.Mem {
	var left *memfs.Mem
	inStillTime(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		// The segment is so large that the log does not make the next one yet.
		l, err := wal.Open(dir, &wal.Options{FS: fsys, SegmentSize: 64 << 10})
		require.NoError(t, err)
		appendAll(t, l, records...)
		require.NoError(t, l.TruncateFront(1)) // drops nothing, and FRONT names the segment
		left = fsys.Clone()
		require.NoError(t, l.Close())
	})
	return left
}

func path(id uint64) string { return segment.Path(dir, id) }

func read(t *testing.T, fsys vfs.FS, name string) []byte {
	f, err := fsys.Open(name, vfs.ReadOnly)
	require.NoError(t, err)
	defer f.Close()
	info, err := f.Stat()
	require.NoError(t, err)
	b := make([]byte, info.Size)
	if _, err = f.ReadAt(b, 0); err != io.EOF {
		require.NoError(t, err)
	}
	return b
}

// write replaces the content of a file with b.
func write(t *testing.T, fsys vfs.FS, name string, b []byte) {
	f, err := fsys.Open(name, vfs.ReadWrite)
	if err != nil {
		f, err = fsys.Create(name)
	}
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, f.Truncate(int64(len(b))))
	_, err = f.WriteAt(b, 0)
	require.NoError(t, err)
}

// flip changes one bit in the first record or meta that is text, or ends with it. Zeros fill the last
// 8 bytes of a frame: without two of them a checksum could be taken for a short text.
func flip(t *testing.T, fsys vfs.FS, name, text string) {
	b := read(t, fsys, name)
	at := bytes.Index(b, []byte(text+"\x00\x00"))
	require.GreaterOrEqual(t, at, 0, "%s is not in %s", text, name)
	b[at] ^= 1
	write(t, fsys, name, b)
}

// zero clears the bytes from offset from up to offset to.
func zero(t *testing.T, fsys vfs.FS, name string, from, to int) {
	b := read(t, fsys, name)
	clear(b[from:min(to, len(b))])
	write(t, fsys, name, b)
}

func appendMeta(l *wal.Log, meta string) {
	var b wal.Batch
	b.SetMeta([]byte(meta))
	must(l.AppendBatch(&b))
}

func setMeta(t *testing.T, l *wal.Log, meta string) {
	var b wal.Batch
	b.SetMeta([]byte(meta))
	_, err := l.AppendBatch(&b)
	require.NoError(t, err)
}

func emptyDir(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	require.NoError(t, fsys.Mkdir(dir))
	return fsys
}

func remove(t *testing.T, fsys vfs.FS, name string) { require.NoError(t, fsys.Remove(name)) }

// contents returns what a program sees of a log: first LSN, records with their batches, and meta.
func contents(t *testing.T, fsys vfs.FS, dir string) string {
	l, err := wal.Open(dir, &wal.Options{FS: fsys, ReadOnly: true})
	require.NoError(t, err)
	defer l.Close()
	var s strings.Builder
	s.WriteString(words.Span(l.FirstLSN(), l.LastLSN()) + ":")
	for r, err := range l.Records(l.FirstLSN()) {
		require.NoError(t, err)
		s.WriteString(" " + string(r.Data) + map[bool]string{true: "+"}[r.More])
	}
	return s.String() + " meta " + string(l.Meta())
}

func removeDir(t *testing.T, fsys vfs.FS, dir string) {
	for _, name := range must(fsys.List(dir)) {
		remove(t, fsys, dir+"/"+name)
	}
	remove(t, fsys, dir)
}

func copyDir(t *testing.T, from vfs.FS, fromDir string, to vfs.FS, toDir string) {
	require.NoError(t, to.Mkdir(toDir))
	for _, name := range must(from.List(fromDir)) {
		write(t, to, toDir+"/"+name, read(t, from, fromDir+"/"+name))
	}
}
