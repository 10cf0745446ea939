package commit

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/supply"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

var ctx = context.Background()

// pass lets time pass in a bubble.
func pass(d time.Duration) {
	time.Sleep(d) // real time: none, it is the bubble's
}

// open returns the Line of a new log on fsys. If the test leaves it open, it is closed at the end.
func open(t *testing.T, fsys vfs.FS, relaxed bool) *Line {
	t.Helper()
	require.NoError(t, fsys.Mkdir("log"))
	dir, err := fsys.Lock("log/LOCK")
	require.NoError(t, err)
	front := frontfile.Front{First: 1, Oldest: 1}
	require.NoError(t, frontfile.Create(dir, "log", "log/FRONT", front))
	front = front.Created()
	file, err := frontfile.Open(dir, "log", "log/FRONT", &front)
	require.NoError(t, err)

	logger, plan, ch := slog.New(slog.DiscardHandler), &recovery.Plan{Front: front, Next: 1}, chain.New(dir, "log")
	ch.Show(nil, plan, nil)
	s := supply.New(supply.Config{Dir: dir, Path: "log", NextID: 1, Most: 1 << 20, Always: !relaxed, Logger: logger})
	w := tail.New(tail.Config{Dir: dir, Path: "log", Relaxed: relaxed, SlowSync: time.Hour, Logger: logger,
		Events: tail.Events{Rotated: func(*chain.Segment) {}, Truncated: func(_, _ LSN) {}}},
		ch, s, plan, front, file)
	l := New(Config{Relaxed: relaxed, SyncAfter: 10 * time.Millisecond, Logger: logger, Path: "log",
		Events: Events{Turn: func(tail.Counts, time.Duration) {}}}, ch, w)
	t.Cleanup(func() {
		if l.Ended() != ErrClosed {
			require.NoError(t, l.Close())
		}
		require.NoError(t, w.Close())
	})
	return l
}

// record returns an append of one record.
func record(data string) Entry { return Entry{Data: []byte(data)} }
