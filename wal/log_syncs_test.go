package wal

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// syncs counts the syncs of files and directories among calls.
func syncs(calls string) (n int) {
	for line := range strings.Lines(calls) {
		if strings.HasPrefix(line, "sync") {
			n++
		}
	}
	return n
}

// TestSyncsOfEachOperation counts the syncs that the caller waits for, and those that the log makes
// in the second after it.
func TestSyncsOfEachOperation(t *testing.T) {
	var table strings.Builder
	fmt.Fprintln(&table, "waited later")
	for _, c := range []struct {
		name  string
		fresh bool // the first append of a run
		opts  Options
		do    func(t *testing.T, l *testLog)
	}{
		{name: "append", do: func(t *testing.T, l *testLog) { l.append("x") }},
		{name: "first append of a new log", fresh: true, do: func(t *testing.T, l *testLog) { l.append("x") }},
		{name: "first append after a restart", do: func(t *testing.T, l *testLog) { l.append("x") }},
		{name: "with KeepReady, first append after a restart", opts: Options{KeepReady: true}, do: func(t *testing.T, l *testLog) { l.append("x") }},
		{name: "append that nobody waits for", do: func(t *testing.T, l *testLog) { l.async("x") }},
		{name: "proposal of raft: entries, commit index, rest", do: proposal},
		{name: "proposal of raft, with SyncEvery of a minute", opts: Options{SyncEvery: time.Minute}, do: proposal},
		{name: "TruncateFront", do: func(t *testing.T, l *testLog) { require.NoError(t, l.TruncateFront(3)) }},
		{name: "TruncateBack", do: func(t *testing.T, l *testLog) { require.NoError(t, l.TruncateBack(3)) }},
		{name: "Reset", do: func(t *testing.T, l *testLog) { require.NoError(t, l.Reset(100)) }},
		{name: "conflicting suffix of raft", do: func(t *testing.T, l *testLog) {
			l.batch(2, func(b *Batch) { b.TruncateBack(3) })
		}},
		{name: "installed snapshot of raft", do: installSnapshot},
	} {
		synctest.Test(t, func(t *testing.T) {
			opts := c.opts
			tr := newTraced(memfs.NewMem())
			opts.FS = tr
			if opts.KeepReady { // the next segment is made right after the append
				opts.background = func(f func()) { time.AfterFunc(time.Millisecond, f) }
			}
			l := open(t, opts)
			if !c.fresh {
				l.append("one", "two", "three", "four")
			}
			if strings.HasSuffix(c.name, "restart") {
				l = l.reopen()
			} else {
				pass(time.Second)
			}
			synctest.Wait()
			tr.trace.Take()
			c.do(t, l)
			waited := syncs(tr.trace.Take())
			pass(time.Second)
			fmt.Fprintf(&table, "%6d %5d %s\n", waited, syncs(tr.trace.Take()), c.name)
		})
	}
	golden(t, "syncs", table.String())
}

// proposal appends a raft entry, and then the commit index, which nobody waits for.
func proposal(t *testing.T, l *testLog) {
	l.append("entry")
	var b Batch
	b.SetMeta([]byte("term 1, vote 2, commit 5"))
	require.NoError(t, second(l.AppendBatchAsync(&b)))
}

// installSnapshot replaces the log by the entry that a snapshot ends with.
func installSnapshot(t *testing.T, l *testLog) {
	var b Batch
	b.TruncateAll(100)
	b.SetMeta([]byte("term 2, vote 0, commit 100"))
	b.Add([]byte("the last entry of the snapshot"))
	require.NoError(t, second(l.AppendBatch(&b)))
}

// TestPowerLossAfterARotationThatFollowsAMark: the segment that the log has left ends after a mark
// that no sync has covered. The next segment says that it ends there.
func TestPowerLossAfterARotationThatFollowsAMark(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval} {
		synctest.Test(t, func(t *testing.T) {
			disk := memfs.NewCrash(512)
			l := open(t, Options{FS: disk, Sync: policy, SegmentSize: small, firstSegment: small})
			l.append("one", strings.Repeat("2", 300))
			pass(time.Second)
			require.NoError(t, l.Rotate())
			l.append("three")
			require.NoError(t, l.Sync())
			state := disk.State()
			l.dies(disk)
			l.each(state, func(k *testLog) { k.is(1, 3) })
		})
	}
}
