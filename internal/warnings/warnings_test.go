package warnings_test

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

const record = "a record to find"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// layers start a program without a Logger, and append the record to the log in the directory of their name.
var layers = map[string]func(t *testing.T, disk *waltest.Disk, store archive.Store) (log *wal.Log, stop func() error){
	"set": func(t *testing.T, disk *waltest.Disk, _ archive.Store) (*wal.Log, func() error) {
		set := must(streams.Open("set", &streams.Options{Log: wal.Options{FS: disk.FS()}}))
		must(must(set.OpenOrCreate("a", 1)).Append([]byte(record)))
		return set.Log(), set.Close
	},
	"queue": func(t *testing.T, disk *waltest.Disk, _ archive.Store) (*wal.Log, func() error) {
		q := must(queue.Open("queue", &queue.Options{Log: wal.Options{FS: disk.FS()}}))
		must(q.Put(t.Context(), []byte(record)))
		return q.Log(), q.Close
	},
	"journal": func(t *testing.T, disk *waltest.Disk, _ archive.Store) (*wal.Log, func() error) {
		j := must(journal.Open(".", &journal.Options{FS: disk.FS(), Sharing: journal.Always}))
		log := must(wal.Open("log", &wal.Options{FS: j.FS()}))
		must(log.Append(nil))
		must(log.Append([]byte(record)))
		return j.Log(), func() error { return errors.Join(log.Close(), j.Close()) }
	},
	"archived": func(t *testing.T, disk *waltest.Disk, store archive.Store) (*wal.Log, func() error) {
		log := must(wal.Open("archived", &wal.Options{FS: disk.FS()}))
		a := must(archive.Start(log, store, nil))
		must(log.Append([]byte(record)))
		require.NoError(t, a.Sync(t.Context()))
		return log, func() error { return errors.Join(a.Close(t.Context()), log.Close()) }
	},
}

func defaultLines(t *testing.T) *bytes.Buffer {
	old, lines := slog.Default(), new(bytes.Buffer)
	t.Cleanup(func() { slog.SetDefault(old) })
	slog.SetDefault(slog.New(slog.NewTextHandler(lines, nil)))
	return lines
}

func TestFirstStartAndRestartAfterACrashAreSilent(t *testing.T) {
	for name, start := range layers {
		synctest.Test(t, func(t *testing.T) {
			lines, disk, store := defaultLines(t), waltest.New(512), archive.Dir(t.TempDir())
			_, stop := start(t, disk, store)
			synctest.Wait()
			crashed := disk.State().Newest().Disk()
			require.NoError(t, stop())
			_, stop = start(t, crashed, store)
			require.NoError(t, stop())
			require.Empty(t, lines.String(), name)
		})
	}
}

func TestDamageGoesToTheDefaultLogger(t *testing.T) {
	for name, start := range layers {
		synctest.Test(t, func(t *testing.T) {
			lines, disk, store := defaultLines(t), waltest.New(512), archive.Dir(t.TempDir())
			log, stop := start(t, disk, store)
			defer stop()
			path := segment.Path(name, log.Segments()[0].ID)
			file := must(disk.FS().Open(path, vfs.ReadWrite))
			must(file.WriteAt([]byte("rot"), int64(bytes.Index(must(disk.ReadFile(path)), []byte(record)))))
			require.NoError(t, file.Close())

			var err error
			for lsn := log.FirstLSN(); err == nil && lsn <= log.LastLSN(); lsn++ { // a set may have added a record of its own
				_, err = log.Read(lsn, nil)
			}
			require.ErrorIs(t, err, wal.ErrCorrupt, name)
			synctest.Wait()
			require.Contains(t, lines.String(), "level=ERROR", name)
		})
	}
}
