package archive

import (
	"encoding/json"
	"errors"
	"log/slog"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/internal/testkit/sampledisk"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// The sample is of an encrypted log that had dropped its beginning. It has a snapshot, a truncation after
// one hour, and a second timeline after two.
func TestStoredArchiveIsRestoredAndGoesOn(t *testing.T) {
	ctx := t.Context()
	store := Dir(storedArchive(t))
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get})
	require.NoError(t, err)
	restore := func(at time.Time, want string) *machine {
		var state string
		fsys := wal.NewMemFS()
		_, err := Restore(ctx, store, logDir, &RestoreOptions{FS: fsys, Time: at, Snapshot: into(&state), Codec: codec})
		require.NoError(t, err)
		l, err := wal.Open(logDir, &wal.Options{FS: fsys, Codec: codec})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, l.Close()) })
		m := &machine{Log: l, t: t, tag: "d"}
		require.Equal(t, [2]string{stateAt(8), want}, [2]string{state, m.has()})
		return m
	}
	restore(time.Date(2000, 1, 1, 0, 30, 0, 0, time.UTC), "a9-a12")
	restore(time.Date(2000, 1, 1, 1, 30, 0, 0, time.UTC), "a9-a10 b11-b14")
	m := restore(time.Time{}, "a9-a10 b11-b12 c13-c14")
	m.write(1)
	a, err := Start(m.Log, store, nil)
	require.NoError(t, err)
	require.NoError(t, a.Close(ctx))
	require.Equal(t, 3, a.Status().Timeline)
	restore(time.Time{}, "a9-a10 b11-b12 c13-c14 d15-d15")
}

func TestLongestLineOfAPieceFits(t *testing.T) {
	token := strings.Repeat("x", 32)
	text, err := json.Marshal(piece{Log: token, Token: token, Time: time.Unix(0, 1).UTC(), Restored: token, Cause: CauseTruncation, Codecs: 1, Key: 1, Era: 1,
		Snapshot: snapshot{Token: token}, Machine: 1, Partial: true, Pending: front{First: 1}})
	require.NoError(t, err)
	text = regexp.MustCompile(`":\d+`).ReplaceAll(text, []byte(`":18446744073709551615`))
	require.LessOrEqual(t, len(firstLine(text, nil)), lineRoom)
}

func storedArchive(t *testing.T) string {
	return sample.Unpack(t, "451d204-archive", "15cb272ac624b5e0535b7573c8efb93c60fabd905b3e3be1d649c662cce81092")
}

func TestStoredArchiveSurvivesAPowerLossUnderItsFirstWriter(t *testing.T) {
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get})
	require.NoError(t, err)
	takeOver := func(disk *waltest.Disk) {
		var state string
		m, store := newMachine(t, nil, "d"), dirOn(disk.FS(), "store")
		defer m.kill()
		_, err := Restore(t.Context(), store, logDir, &RestoreOptions{FS: m.disk.FS(), Snapshot: into(&state), Codec: codec})
		m.ok(err)
		m.logOpts.Codec = codec
		m.open()
		require.Equal(t, [2]string{stateAt(8), "a9-a10 b11-b12 c13-c14"}, [2]string{state, m.has()})
		newest, err := Rehearse(t.Context(), store, logDir, &RestoreOptions{FS: wal.NewMemFS()})
		m.ok(err)
		a, err := Start(m.Log, store, &Options{Keep: time.Hour, NewTimeline: newest.Timeline + 1, Logger: slog.New(slog.DiscardHandler)})
		m.ok(err)
		m.ok(errors.Join(a.Prune(t.Context()), a.Close(t.Context())))
	}
	sampledisk.AfterEachPowerLoss(t, storedArchive(t), "store", takeOver, takeOver)
}

// The sample got one record each at the minutes 0, 50, 10 and 20.
func TestStoredArchiveHasAStepOfTheClock(t *testing.T) {
	store := Dir(sample.Unpack(t, "6647afb3-eras", "caeeb67df0aa5e955ee85a7b6d6efcd7a5be708bd2eee7eb56a602a48afb446a"))
	for minute, want := range map[int]wal.LSN{5: 1, 55: 2, 15: 3, 25: 4} {
		p, err := Rehearse(t.Context(), store, logDir, &RestoreOptions{FS: wal.NewMemFS(), Time: time.Date(2000, 1, 1, 0, minute, 0, 0, time.UTC)})
		require.NoError(t, err)
		require.Equal(t, want, p.Last, "minute %d", minute)
	}
}

// Each sample has a log with 305 records, and its archive with the first 105. The log has dropped all records but the last
// while uploads failed, and was then closed.
func TestStoredLogGoesOnWithItsArchive(t *testing.T) {
	for _, c := range []struct {
		name, checksum string
		remembers      bool
	}{
		{"1a442383-lagging", "e7a7581b921e8f99c4a11231c3a2f5fef656b91b48b6e8b39afa1229039b869f", false},
		{"6202eeb9-hold", "7d36bc506cd8d3dcd1852dbb6428607879cb90234c4ed8a2e8b2162ade6fab26", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := sample.Unpack(t, c.name, c.checksum)
			store, quiet := Dir(filepath.Join(root, "store")), slog.New(slog.DiscardHandler)
			run := func(work func(*machine)) {
				l, err := wal.Open(filepath.Join(root, "log"), &wal.Options{SegmentSize: wal.MinSegmentSize, Sync: wal.SyncNone, Logger: quiet})
				require.NoError(t, err)
				defer l.Close()
				work(&machine{Log: l, t: t, tag: "a"})
			}
			drop := func(m *machine) {
				m.write(200)
				m.ok(m.TruncateFront(m.LastLSN()))
			}
			upload := func(m *machine) {
				a, err := Start(m.Log, store, &Options{Logger: quiet})
				m.ok(err)
				m.ok(a.Close(t.Context()))
				p, err := Rehearse(t.Context(), store, logDir, &RestoreOptions{FS: wal.NewMemFS(), First: 1})
				m.ok(err)
				require.Equal(t, [3]int{1, 1, int(m.LastLSN())}, [3]int{p.Timeline, int(p.First), int(p.Last)})
			}
			if !c.remembers {
				run(upload)
			}
			run(drop)
			run(upload)
		})
	}
}
