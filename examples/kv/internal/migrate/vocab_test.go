package migrate

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/internal/testkit/sampledisk"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/waltest"
)

// released returns a directory with the stores that version 1 has written. These commands made "store" and "archive":
//
//	put a 1; put b 2; put a 3; put "" \xff; snapshot; delete b; put c 6; and, without the archive, put d 7
func released(t *testing.T) string {
	return sample.Unpack(t, "c99afd1c-kv", "8a03a3d204753a8af3355acd99568ee25074d272d34f558c5d929eb6224dc572")
}

const (
	at2 = "a=1@1 b=2@2 "
	at4 = "=\xff@4 a=3@3 b=2@2 "
	at6 = "=\xff@4 a=3@3 c=6@6 "
	at7 = at6 + "d=7@7 "
)

// stores has the contents of each released store.
var stores = map[string]string{
	"store":  at7,
	"killed": at7 + "pipe:0000001=8@8 ", // "store" after a kill during a load
	"empty":  "",
	"plain":  at2, // "store" before its snapshot
	"ahead":  at4, // the log of "plain" with the snapshot, as after a power loss
	"lost":   at4, // the same with the log of "empty"
}

var reader, writer = wal.Options{ReadOnly: true}, wal.Options{}

// contents lists the keys with their values and LSNs.
func contents(s engine.Store) (text string, err error) {
	entries, err := s.Scan("")
	for _, e := range entries {
		text += fmt.Sprintf("%s=%s@%d ", e.Key, e.Value, e.LSN)
	}
	return text, err
}

// visit opens a store, and returns its contents.
func visit(on files.FS, dir string, o wal.Options) (string, error) {
	s, err := open(on, dir, o)
	if err != nil {
		return "", err
	}
	text, err := contents(s)
	return text, errors.Join(err, s.Close())
}

// open opens a store whose snapshots have several chunks.
func open(on files.FS, dir string, o wal.Options) (engine.Store, error) {
	if d, ok := on.(interface{ FS() wal.FS }); ok {
		o.FS = d.FS()
	}
	o.SegmentSize = 16 << 10
	o.Logger = slog.New(slog.DiscardHandler)
	return Open(on, dir, machine.Options{Log: o, ChunkSize: 128})
}

func requireHas(t *testing.T, want string, on files.FS, dir string, o wal.Options) {
	t.Helper()
	got, err := visit(on, dir, o)
	require.NoError(t, err)
	require.Equal(t, want, got)
}

// requireMarked requires that the parser of version 1 refuses the store.
func requireMarked(t *testing.T, on files.FS, dir string) {
	t.Helper()
	text, err := on.ReadFile(filepath.Join(dir, snapshotName))
	require.NoError(t, err)
	_, err = parseSnapshot(text)
	require.ErrorContains(t, err, `it begins with "KVSNAP2\n"`)
}

// eachStore calls test with a function that puts a released store on a new disk, in the directory "kv".
func eachStore(t *testing.T, test func(t *testing.T, disk func() *waltest.Disk, want string)) {
	root := released(t)
	for name, want := range stores {
		t.Run(name, func(t *testing.T) {
			test(t, sampledisk.OnDisk(t, filepath.Join(root, name), "kv").State().Newest().Disk, want)
		})
	}
}
