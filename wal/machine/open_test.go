package machine_test

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// tamper closes the machine of a log, and lets change write to that log.
func (s *site) tamper(change func(*wal.Log) error) {
	s.close()
	o := &wal.Options{FS: s.disk.FS()}
	owner.Grant(o, owner.Machines)
	log, err := wal.Open("db", o)
	require.NoError(s.t, err)
	require.NoError(s.t, errors.Join(change(log), log.Close()))
}

// damage closes the machine, and overwrites text in its files.
func (s *site) damage(text string) {
	s.close()
	entries, err := s.disk.ReadDir("db")
	require.NoError(s.t, err)
	for _, e := range entries {
		path := filepath.Join("db", e.Name())
		data, err := s.disk.ReadFile(path)
		require.NoError(s.t, err)
		require.NoError(s.t, files.Replace(s.disk, path, 0o600, func(w io.Writer) error {
			_, err := w.Write(bytes.ReplaceAll(data, []byte(text), make([]byte, len(text))))
			return err
		}))
	}
}

func TestDamageNamesTheRemedy(t *testing.T) {
	for _, place := range []string{"in the snapshot", "in bytes that Restore leaves unread", "after the snapshot"} {
		onBoth(t, func(t *testing.T, s *site) {
			s.write = func(w io.Writer) error {
				_, err := io.WriteString(w, row(0, 40<<10)+"in bytes that Restore leaves unread")
				return err
			}
			s.open()
			s.do("a=in the snapshot")
			s.save()
			s.do("b=after the snapshot", row(1, 60<<10), row(1, 60<<10))
			s.damage(place)
			err := s.tryOpen()
			require.ErrorIs(t, err, wal.ErrCorrupt, place)
			require.ErrorContains(t, err, "Run walctl verify")
		})
	}
}

func TestGapNamesTheRemedy(t *testing.T) {
	replaceChunk := func(with []byte) func(*wal.Log) error {
		return func(l *wal.Log) error {
			var b wal.Batch
			b.TruncateBack(2)
			b.Add(with)
			_, err := l.AppendBatch(&b)
			return err
		}
	}
	for name, change := range map[string]func(*wal.Log) error{ // the chunks have the LSNs 2 and 3
		"front":         func(l *wal.Log) error { return l.TruncateFront(3) },
		"back":          func(l *wal.Log) error { return l.TruncateBack(2) },
		"no chunk":      replaceChunk([]byte("a=1")),
		"another chunk": replaceChunk(machinefmt.AppendChunkHeader(nil, 1, 0)),
		"a short chunk": replaceChunk(machinefmt.AppendChunkHeader(nil, 1, int64(16<<10-machinefmt.ChunkHeaderSize))),
	} {
		s := newSite(t, waltest.New(4096), false)
		s.open()
		s.do(row(1, 20<<10))
		s.save()
		s.tamper(change)
		err := s.tryOpen()
		require.ErrorIs(t, err, machine.ErrGap, name)
		require.ErrorContains(t, err, "Restore a backup")
	}
}

func TestMachinesAndPlainLogsRefuseEachOther(t *testing.T) {
	s := newSite(t, waltest.New(4096), false)
	s.open()
	s.close()
	_, err := wal.Open("db", &wal.Options{FS: s.disk.FS()})
	require.ErrorIs(t, err, wal.ErrOwned)

	s = newSite(t, waltest.New(4096), false)
	s.tamper(func(l *wal.Log) error {
		_, err := l.Append(nil)
		return err
	})
	require.ErrorIs(t, s.tryOpen(), machine.ErrForeign)
	s.tamper(func(l *wal.Log) error { return l.TruncateFront(2) })
	require.ErrorIs(t, s.tryOpen(), machine.ErrForeign, "another engine has the state")
}

func TestAdoptTakesOverAPlainLogOnce(t *testing.T) {
	s := newSite(t, waltest.New(4096), false)
	s.tamper(func(l *wal.Log) error {
		var b wal.Batch
		for _, record := range []string{"a=1", "b=2", "a"} {
			b.Add([]byte(record))
		}
		_, err := l.AppendBatch(&b)
		return errors.Join(err, l.TruncateFront(2))
	})
	s.opts.Adopt = func() (io.Reader, wal.LSN, error) { return nil, 0, nil }
	require.ErrorIs(t, s.tryOpen(), machine.ErrGap)

	old := newTable()
	old.Apply(1, []byte("a=1"))
	var snapshot bytes.Buffer // can be read only once
	require.NoError(t, old.Snapshot()(&snapshot))
	s.opts.Adopt = func() (io.Reader, wal.LSN, error) { return &snapshot, 1, nil }
	s.open()
	require.Equal(t, table{Rows: map[string]string{"b": "2"}, Records: 3}, s.state())
	s.survives()
}

func TestSecondWriterIsRefused(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		o, err := s.options()
		require.NoError(t, err)
		for range 2 {
			_, err = machine.Open("db", newTable, o)
			require.ErrorIs(t, err, wal.ErrLocked)
		}
		s.do("a=1")
	})
}

func TestOptionsThatWouldBeIgnoredOrDoHarmAreRefused(t *testing.T) {
	for text, o := range map[string]machine.Options{
		"Sync":         {Log: wal.Options{Sync: wal.SyncNone}},
		"CoveredLSN":   {Log: wal.Options{CoveredLSN: 1}},
		"PointInTime":  {Log: wal.Options{Recovery: wal.PointInTime}},
		"streams.Open": {Set: new(streams.Set), Log: wal.Options{Codec: new(wal.Codec)}},
		"SaveAfter":    {SaveAfter: -1},
		"ChunkSize":    {ChunkSize: 1},
	} {
		_, err := machine.Open(t.TempDir(), newTable, &o)
		require.ErrorContains(t, err, text)
	}
}

// cursor is a Store that saves only its LSN.
type cursor struct {
	saved              wal.LSN
	got                []wal.LSN
	applyErr, flushErr error
}

func (c *cursor) Load() (wal.LSN, error) { return c.saved, nil }

func (c *cursor) Apply(lsn wal.LSN, _ []byte) (wal.LSN, error) {
	c.got = append(c.got, lsn)
	return lsn, c.applyErr
}

func (c *cursor) Save(wal.LSN) func() error { return func() error { return c.flushErr } }

func TestStoreMustMeetItsLog(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		o, err := s.options()
		require.NoError(t, err)
		o.Log.FirstLSN = 11
		c := &cursor{saved: 10}
		m, err := machine.OpenStore("db", c, o)
		require.NoError(t, err)
		for _, c.flushErr = range []error{nil, errSave} {
			_, err = m.DoBatch(t.Context(), nil, nil)
			require.NoError(t, err)
			require.ErrorIs(t, m.Save(t.Context()), c.flushErr)
		}
		c.applyErr = wal.ErrNoSpace
		_, err = m.Do(t.Context(), nil)
		require.ErrorIs(t, err, machine.ErrApply)
		require.NotErrorIs(t, err, wal.ErrNoSpace, "the record is in the log")
		require.NoError(t, m.Close())

		for _, saved := range []wal.LSN{0, 11, 16} {
			_, err = machine.OpenStore("db", &cursor{saved: saved}, o)
			require.ErrorIs(t, err, machine.ErrGap)
		}
		for _, saved := range []wal.LSN{14, 12} { // a power loss may take a save that no flush has proved
			c = &cursor{saved: saved}
			m, err = machine.OpenStore("db", c, o)
			require.NoError(t, err)
			require.NoError(t, m.Close())
			require.Equal(t, []wal.LSN{13, 14, 15}[saved-12:], c.got)
		}
		require.ErrorIs(t, s.tryOpen(), machine.ErrForeign)
	})
}

func TestInterruptedAdoptionKeepsOutTheEarlierEngine(t *testing.T) {
	s := newSite(t, waltest.New(4096), false)
	s.tamper(func(l *wal.Log) error {
		_, err := l.Append([]byte("a=1"))
		return err
	})
	s.opts.Adopt = func() (io.Reader, wal.LSN, error) { return nil, 0, nil }
	s.killInSave(s.tryOpen)
	_, err := wal.Open("db", &wal.Options{FS: s.disk.FS()})
	require.ErrorIs(t, err, wal.ErrOwned)
	s.open()
	require.Equal(t, 1, s.state().Records)
}

func TestUnreadBytesOfASnapshotAreLogged(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		var lines bytes.Buffer
		s.opts.Log.Logger = slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{Level: slog.LevelWarn}))
		s.open()
		for _, unread := range []int{0, 1, 40_000} {
			s.write = padThen(unread, nil)
			s.do("a=1")
			s.save()
			s.survives()
		}
		s.close()
		require.Equal(t, []string{"unread=1", "unread=40000"}, regexp.MustCompile(`unread=\d+`).FindAllString(lines.String(), -1))
	})
}

func TestErrorQuotesOnlyTheBeginningOfALongName(t *testing.T) {
	onStream(t, "of a stream", func(t *testing.T, s *site) {
		_, err := machine.Open(strings.Repeat("n", 10<<10), newTable, s.mustOptions())
		require.ErrorContains(t, err, "a name of 10240 bytes")
		require.Less(t, len(err.Error()), 2<<10)
	})
}
