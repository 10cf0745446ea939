package ownfs_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/minimal"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

type counter struct{ n uint64 }

func (c *counter) Apply(wal.LSN, []byte) uint64 {
	c.n++
	return c.n
}

func (c *counter) Snapshot() func(io.Writer) error {
	n := c.n
	return func(w io.Writer) error { return binary.Write(w, binary.BigEndian, n) }
}

func (c *counter) Restore(r io.Reader) error { return binary.Read(r, binary.BigEndian, &c.n) }

// Each of layers opens its kind of log and adds a record. It returns how many it has got in all. The test closes it.
var layers = map[string]func(t *testing.T, o wal.Options) (uint64, error){
	"log": func(t *testing.T, o wal.Options) (uint64, error) {
		l, err := wal.Open("dir", &o)
		if err != nil {
			return 0, err
		}
		closeLater(t, l)
		lsn, err := l.Append(record(0))
		return uint64(lsn), err
	},
	"journal": func(t *testing.T, o wal.Options) (uint64, error) {
		j, err := journal.Open("dir", &journal.Options{FS: o.FS, KeepFree: o.KeepFree, Sharing: journal.Always, Logger: o.Logger})
		if err != nil {
			return 0, err
		}
		closeLater(t, j)
		lsn, err := open(t, filepath.Join("dir", "east"), &wal.Options{FS: j.FS(), Logger: o.Logger}).Append(record(0))
		return uint64(lsn), err
	},
	"streams": func(t *testing.T, o wal.Options) (uint64, error) {
		set, err := streams.Open("dir", &streams.Options{Log: o})
		if err != nil {
			return 0, err
		}
		closeLater(t, set)
		st, err := set.OpenOrCreate("east", 1)
		require.NoError(t, err)
		lsn, err := st.Append(record(0))
		return uint64(lsn), err
	},
	"machine": func(t *testing.T, o wal.Options) (uint64, error) {
		m, err := machine.Open("dir", func() *counter { return new(counter) }, &machine.Options{Log: o, SaveAfter: 64 << 10})
		if err != nil {
			return 0, err
		}
		closeLater(t, m)
		n, err := m.Do(t.Context(), record(0))
		return n, errors.Join(err, m.Save(t.Context()))
	},
	"queue": func(t *testing.T, o wal.Options) (uint64, error) {
		q, err := queue.Open("dir", &queue.Options{Log: o})
		if err != nil {
			return 0, err
		}
		closeLater(t, q)
		id, err := q.Put(t.Context(), record(0))
		return uint64(id), errors.Join(err, q.Sync())
	},
}

func closeLater(t *testing.T, c io.Closer) {
	t.Cleanup(func() { _ = c.Close() }) // its disk may be gone
}

func TestEachLayerSurvivesPowerLossesOnAMinimalFileSystem(t *testing.T) {
	for name, addOne := range layers {
		disk := waltest.New(512)
		for want := uint64(1); want <= 3; want++ {
			got, err := addOne(t, *options(minimal.On(disk.FS())))
			require.NoError(t, err, name)
			require.Equal(t, want, got, name)
			disk = disk.Kill().State().Draw(want).Disk()
		}
	}
}

func TestKeepFreeIsRefusedUnlessTheFileSystemReportsItsSpace(t *testing.T) {
	for name, addOne := range layers {
		disk := waltest.New(512)
		o := options(minimal.On(disk.FS()))
		o.KeepFree = 1 << 20
		_, err := addOne(t, *o)
		require.ErrorContains(t, err, "implement its method FreeSpace, or set KeepFree to 0", name)
		require.Empty(t, disk.Trace(), name)

		o.FS = wal.NewFS(&wrapper{FS: disk})
		_, err = addOne(t, *o)
		require.NoError(t, err, name)
	}
}

func TestKeepFreeWorksThroughAWrapper(t *testing.T) {
	disk := waltest.New(512)
	disk.SetLimit(300 << 10)
	o := options(&wrapper{FS: disk})
	o.KeepFree = 200 << 10
	l := open(t, "log", o)
	var err error
	for err == nil {
		_, err = l.Append(record(0))
	}
	require.ErrorIs(t, err, wal.ErrNoSpace)
	require.InDelta(t, 90<<10, disk.Used(), 10<<10)
}

// A files.FS resolves no symbolic link, and most logs of a journal hold no lock. The log's mark must stop a second writer.
func TestJournaledLogHasOneWriterUnderAllItsNames(t *testing.T) {
	needsUnix(t)
	root, fsys, quiet := t.TempDir(), wal.NewFS(&wrapper{FS: files.OS()}), slog.New(slog.DiscardHandler)
	j, err := journal.Open(root, &journal.Options{FS: fsys, Descriptors: 16, Logger: quiet})
	require.NoError(t, err)
	closeLater(t, j)
	for i := range 3 {
		add(t, open(t, filepath.Join(root, fmt.Sprint(i)), &wal.Options{FS: j.FS()}), 1)
	}
	for _, alias := range []string{filepath.Join(root, "alias"), filepath.Join(t.TempDir(), "alias")} {
		require.NoError(t, os.Symlink(filepath.Join(root, "2"), alias))
		for _, through := range []wal.FS{fsys, j.FS()} {
			_, err := wal.Open(alias, &wal.Options{FS: through, Logger: quiet})
			require.True(t, errors.Is(err, wal.ErrNeedsJournal) || errors.Is(err, wal.ErrLocked), "%s: %v", alias, err)
		}
	}
}
