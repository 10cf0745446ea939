package archive

import (
	"bytes"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

const kib = 1 << 10

// withSet runs f with a machine whose log is that of a set. Its archiver has not started.
func withSet(t *testing.T, o wal.Options, f func(m *machine, set *streams.Set, a, b *streams.Stream)) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, newBucket(), "a")
		o.FS = m.disk.FS()
		set, err := streams.Open(logDir, &streams.Options{Log: o})
		m.ok(err)
		defer set.Close()
		m.Log = set.Log()
		a, errA := set.Create("a", 1)
		b, errB := set.Create("b", 1)
		m.ok(errors.Join(errA, errB))
		f(m, set, a, b)
	})
}

// feed appends n records with that data.
func feed(st *streams.Stream, n int, data []byte) (err error) {
	for ; n > 0 && err == nil; n-- {
		_, err = st.Append(data)
	}
	return err
}

func (m *machine) rehearse(o RestoreOptions) error {
	o.FS = wal.NewMemFS()
	_, err := Rehearse(m.t.Context(), m.link, logDir, &o)
	return err
}

func TestFullDiskSpendsNoKeptSpaceOnSegmentsThatAnArchiveKeeps(t *testing.T) {
	for _, catchesUp := range []bool{true, false} {
		withSet(t, wal.Options{SegmentSize: 64 * kib, KeepFree: 256 * kib}, func(m *machine, set *streams.Set, dead, live *streams.Stream) {
			m.disk.SetLimit(1 << 20)
			m.link.down()
			m.start()
			m.ok(errors.Join(feed(dead, 100, make([]byte, 2*kib)), dead.Reset(1), set.Reclaim(m.t.Context())))
			for feed(dead, 1, make([]byte, 6*kib)) == nil && feed(live, 1, make([]byte, 2*kib)) == nil {
			}
			m.ok(dead.Delete())
			pass(3 * time.Second)
			require.Less(m.t, m.disk.Used(), int64(1<<20-200*kib))
			require.ErrorIs(m.t, feed(live, 50, make([]byte, 2*kib)), wal.ErrNoSpace)
			pass(3 * time.Second)
			require.ErrorContains(m.t, set.Stats().ReclaimErr, "an archive")

			if catchesUp {
				m.link.up()
				m.ok(m.upload())
			} else {
				m.stop()
				m.ok(End(m.Log))
			}
			pass(2 * time.Second)
			m.ok(feed(live, 50, make([]byte, 2*kib)))
		})
	}
}

// The archive keeps the segments that the moves were to free. Their headers take half of these segments.
func TestMovesOnAFullDiskLeaveRoomForATruncation(t *testing.T) {
	const keepFree = 128 * kib
	withSet(t, wal.Options{SegmentSize: 8 * kib, KeepFree: keepFree}, func(m *machine, _ *streams.Set, dead, live *streams.Stream) {
		m.link.down()
		m.start()
		for range 40 {
			m.ok(errors.Join(feed(dead, 2, make([]byte, kib)), feed(live, 1, make([]byte, kib))))
		}
		limit := m.disk.Used() + keepFree
		m.disk.SetLimit(limit)
		require.ErrorIs(m.t, feed(dead, 100, make([]byte, kib)), wal.ErrNoSpace)
		m.ok(dead.Delete())
		require.ErrorIs(m.t, feed(live, 100, make([]byte, kib)), wal.ErrNoSpace)
		pass(3 * time.Second)
		require.Greater(m.t, limit-m.disk.Used(), int64(keepFree/4))
		m.ok(live.Delete())
	})
}

func TestSetIsNotRestoredToAnLSNWhoseBeginningTheArchiveLacks(t *testing.T) {
	withSet(t, wal.Options{SegmentSize: 16 * kib}, func(m *machine, set *streams.Set, a, _ *streams.Stream) {
		m.ok(errors.Join(feed(a, 20, make([]byte, kib)), set.Rewrite(m.t.Context())))
		m.start()
		first, last := m.Bounds()
		for lsn := first; lsn < last; lsn++ {
			require.ErrorIs(m.t, m.rehearse(RestoreOptions{LSN: lsn}), ErrNoPoint)
		}
		m.ok(errors.Join(feed(a, 2, nil), m.upload()))
		m.ok(m.rehearse(RestoreOptions{LSN: last + 1}))
	})
}

func TestRestoreBringsBackTheRecordThatASetHasGivenUp(t *testing.T) {
	withSet(t, wal.Options{SegmentSize: 16 * kib}, func(m *machine, set *streams.Set, a, _ *streams.Stream) {
		m.opts.Keep = time.Minute
		m.ok(errors.Join(feed(a, 1, []byte("victim")), m.Rotate()))
		m.start()
		path := m.Segments()[0].Path
		data, err := m.disk.ReadFile(path)
		m.ok(err)
		file, err := m.disk.OpenFile(path, os.O_RDWR, 0)
		m.ok(err)
		_, err = file.WriteAt([]byte("??????"), int64(bytes.Index(data, []byte("victim"))))
		m.ok(errors.Join(err, file.Close(), set.Rewrite(m.t.Context()), m.upload()))
		require.EqualValues(m.t, 1, set.Stats().DamagedRecords)
		pass(2 * time.Minute)
		require.ErrorContains(m.t, m.archiver.Prune(m.t.Context()), "retention waits")
		m.ok(m.rehearse(RestoreOptions{}))

		m.stop()
		var damaged string
		for name, object := range m.link.bucket.objects {
			if at := bytes.Index(object, []byte("victim")); at >= 0 {
				object[at]++
				damaged = name
			}
		}
		err = m.rehearse(RestoreOptions{})
		require.ErrorIs(m.t, err, wal.ErrCorrupt)
		require.ErrorContains(m.t, err, damaged)
		restored := waltest.New(512)
		_, err = Restore(m.t.Context(), m.link, logDir, &RestoreOptions{FS: restored.FS(), AcceptLoss: true})
		m.ok(err)
		_, err = restored.ReadFile(path)
		require.ErrorIs(m.t, err, os.ErrNotExist)

		m.ok(End(m.Log))
		m.link.bucket = newBucket()
		m.start()
		require.ErrorIs(m.t, m.rehearse(RestoreOptions{}), wal.ErrCorrupt)
		m.ok(m.rehearse(RestoreOptions{AcceptLoss: true}))
	})
}

func TestRestoreChecksKeysWithoutACompressor(t *testing.T) {
	codecOf := func(o wal.CodecOptions) *wal.Codec {
		c, err := wal.NewCodec(o)
		require.NoError(t, err)
		return c
	}
	keys := codectest.NewKeys(1)
	writer := codecOf(wal.CodecOptions{Keys: keys.Get, Compressor: codectest.Runs{}})
	withSet(t, wal.Options{Codec: writer}, func(m *machine, _ *streams.Set, a, _ *streams.Stream) {
		m.ok(feed(a, 1, make([]byte, kib)))
		keys.Set(1, 2)
		m.ok(errors.Join(writer.Reload(), m.Rotate(), feed(a, 1, make([]byte, kib))))
		m.start()
		restoreWith := func(numbers ...byte) error {
			reader := codecOf(wal.CodecOptions{Keys: codectest.NewKeys(numbers...).Get})
			_, err := Restore(m.t.Context(), m.link, logDir, &RestoreOptions{FS: wal.NewMemFS(), Codec: reader})
			return err
		}
		require.ErrorIs(m.t, restoreWith(1), wal.ErrKey)
		require.ErrorIs(m.t, restoreWith(2), wal.ErrKey)
		m.ok(restoreWith(1, 2))
	})
}

func TestReclaimKeepsWhatTheArchiveLacksUntilEnd(t *testing.T) {
	withSet(t, wal.Options{SegmentSize: 16 * kib}, func(m *machine, set *streams.Set, dead, _ *streams.Stream) {
		m.link.down()
		m.start()
		m.ok(errors.Join(feed(dead, 50, make([]byte, 2*kib)), dead.Delete()))
		oldest := m.Segments()[0].ID
		m.stop()
		m.ok(set.Reclaim(m.t.Context()))
		require.Equal(m.t, oldest, m.Segments()[0].ID)
		m.ok(End(set.Log()))
		require.Greater(m.t, m.Segments()[0].ID, oldest)
	})
}
