package wal

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// TestLostFileOfAShortRunIsNoticed: FRONT names the first segment of a run durably 100 ms after its
// first append. If the power fails before that, the next run must do it, even if it appends nothing.
func TestLostFileOfAShortRunIsNoticed(t *testing.T) {
	const front = "log/" + segment.FrontName
	var durableFront string // as it was before the first append
	powerLoss := func(l *testLog) *testLog {
		left := l.memory().Clone()
		change(l.t, left, front, 0, durableFront)
		return l.on(left)
	}
	for _, c := range []struct {
		name string
		left func(l *testLog) *memfs.Mem // what the run, and perhaps the next one, leave
	}{
		{"idle", func(l *testLog) *memfs.Mem { pass(time.Second); return l.memory().Clone() }},
		{"killed, then idle", func(l *testLog) *memfs.Mem { l = l.killed(); pass(time.Second); return l.memory().Clone() }},
		{"killed, then closed", func(l *testLog) *memfs.Mem { l = l.killed(); l.close(); return l.memory() }},
		{"power loss, then idle", func(l *testLog) *memfs.Mem { l = powerLoss(l); pass(time.Second); return l.memory().Clone() }},
		{"power loss, then closed", func(l *testLog) *memfs.Mem { l = powerLoss(l); l.close(); return l.memory() }},
		{"disk full", func(l *testLog) *memfs.Mem { l.full(); l.close(); return l.memory() }},
	} {
		for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
			t.Run(c.name, func(t *testing.T) {
				bubble(t, Options{Sync: policy}, func(t *testing.T, l *testLog) {
					durableFront = string(content(t, l.memory(), front))
					l.fill(3)
					require.NoError(t, l.Sync()) // it writes a mark, so the next Open has nothing to repair
					left := c.left(l)
					left.SetLimit(0)
					require.NoError(t, left.Remove(segment1))
					refused(t, left, Options{}, ErrCorrupt, segment1)
				})
			})
		}
	}
}
