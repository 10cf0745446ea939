package archive

import (
	"encoding/json"
	"errors"
	"log/slog"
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
		a, err := Start(m.Log, store, &Options{Keep: time.Hour, Logger: slog.New(slog.DiscardHandler)})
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
