package compact

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// replicas returns two replicas of a log. The one that is behind has missed the deletion of a.
func replicas(t *testing.T) (behind, ahead *rig) {
	behind, ahead = start(t, wal.SyncAlways), start(t, wal.SyncAlways)
	behind.put("a=1 b=1")
	behind.compactTo("1a=1 2b=1", Pass{})
	ahead.put("a=1 b=1 a c=1 d=1 e=1")
	ahead.compactTo("2b=1 3a 4c=1 5d=1 6e=1", Pass{})
	return behind, ahead
}

// stage copies the positions below 7, one record at a time. It calls between before each chunk.
func (r *rig) stage(source *rig, between func(from uint64)) error {
	return r.Stage(ctx, Pass{Before: 7, RunSize: 6}, 7, func(_ context.Context, from uint64) (Chunk, error) {
		between(from)
		return source.Chunk(from, 7, 1)
	})
}

func (r *rig) install() {
	require.NoError(r.t, r.tail.Reset(7))
	require.NoError(r.t, r.Settle())
}

func (r *rig) requireNoSpareRun() {
	names, err := r.store.runs()
	require.NoError(r.t, err)
	require.Len(r.t, names, len(r.Manifest().Runs))
}

func TestTheResetOfTheTailPutsACopyInPlace(t *testing.T) {
	r, ahead := replicas(t)
	require.NoError(t, r.stage(ahead, func(uint64) {}))
	require.Equal(t, "1a=1 2b=1", r.read(0))
	require.ErrorIs(t, r.Compact(ctx, Pass{}), ErrStaged)
	require.NoError(t, r.tail.Reset(7))
	require.Equal(t, ahead.read(0), r.read(0))
	require.NoError(t, r.Settle())
	r.requireNoSpareRun()
	_, expires := r.Manifest().Expiry(0)
	require.True(t, expires)
	r.put("b=2")
	r.compactTo("3a 4c=1 5d=1 6e=1 7b=2", Pass{})
}

func TestSettleRemovesACopyThatWasNotUsed(t *testing.T) {
	r, ahead := replicas(t)
	require.NoError(t, r.stage(ahead, func(uint64) {}))
	r.put("a c=1 d=1 e=1")
	require.NoError(t, r.Trim(7, 7))
	require.NoError(t, r.Settle())
	require.Empty(t, r.read(0))
	r.requireNoSpareRun()
}

func TestACopyGoesOnWhileItsSourceChanges(t *testing.T) {
	r, ahead := replicas(t)
	require.NoError(t, r.stage(ahead, func(from uint64) {
		if from == 3 {
			ahead.put("b d=2 f=1")
			ahead.compactTo("3a 4c=1 6e=1 7b 8d=2 9f=1", Pass{})
			time.Sleep(2 * time.Millisecond)
			ahead.compactTo("4c=1 6e=1 8d=2 9f=1", Pass{KeepTombstones: 1})
		}
	}))
	r.install()
	r.put("b d=2 f=1")
	r.compactTo("4c=1 6e=1 7b 8d=2 9f=1", Pass{})
}

func TestACopyFollowsATrimOfItsSource(t *testing.T) {
	r, ahead := replicas(t)
	require.NoError(t, r.stage(ahead, func(from uint64) {
		if from == 4 {
			require.NoError(t, ahead.Trim(6, 6))
		}
	}))
	r.install()
	require.Equal(t, "6e=1", r.read(0))
	require.EqualValues(t, 6, r.Manifest().Start)
}

func TestABadCopyLeavesNothing(t *testing.T) {
	record := func(at uint64) Record { return Record{First: at, End: at + 1, Data: []byte("k=v")} }
	for name, c := range map[string]Chunk{
		"no progress":    {},
		"beyond the end": {Next: 8},
		"late start":     {Next: 7, Start: 8},
		"late record":    {Next: 7, Records: []Record{record(7)}},
		"wrong order":    {Next: 7, Records: []Record{record(5), record(4)}},
	} {
		r, _ := replicas(t)
		require.Error(t, r.Stage(ctx, Pass{Before: 7}, 7, func(context.Context, uint64) (Chunk, error) { return c, nil }), name)
		r.requireNoSpareRun()
		r.compactTo("1a=1 2b=1", Pass{})
	}
	r, ahead := replicas(t)
	require.ErrorIs(t, ahead.stage(r, func(uint64) {}), wal.ErrNotFound)
}

func TestAPowerLossLeavesTheOldRunsOrTheCopy(t *testing.T) {
	r, ahead := replicas(t)
	var states []*waltest.State
	r.disk.OnChange(func(waltest.Call) { states = append(states, r.disk.State()) })
	require.NoError(t, r.stage(ahead, func(uint64) {}))
	r.install()
	r.disk.OnChange(nil)
	seen := map[string]bool{}
	for _, state := range append(states, r.disk.State()) {
		for image := range state.Images(4, 1) {
			again := &rig{t: t, disk: image.Disk()}
			tail, err := wal.Open("wal", &wal.Options{FS: again.disk.FS()})
			require.NoError(t, err)
			again.Log, err = Open("runs", tail, pairs, again.options())
			require.NoError(t, err, "%v", image)
			require.Equal(t, tail.FirstLSN() == 7, strings.Contains(again.read(0), "3a"))
			seen[again.read(0)] = true
			again.requireNoSpareRun()
			again.Close()
			tail.Close()
		}
	}
	require.Equal(t, map[string]bool{"1a=1 2b=1": true, ahead.read(0): true}, seen)
}

func TestTruncateMayLeaveTheTailAsItIs(t *testing.T) {
	r := start(t, wal.SyncAlways)
	r.put("a=1 a=2")
	for range 2 {
		r.Close()
		options, asked := r.options(), wal.LSN(0)
		options.Truncate = func(first wal.LSN) error { asked = first; return nil }
		var err error
		r.Log, err = Open("runs", r.tail, pairs, options)
		require.NoError(t, err)
		r.compactTo("2a=2", Pass{})
		require.Equal(t, []wal.LSN{3, 1}, []wal.LSN{asked, r.tail.FirstLSN()})
	}
}

func FuzzAnyChunkIsRefusedOrOpens(f *testing.F) {
	f.Add([]byte{0, 4, 1, 2, 3, 4, 2, 7, 4, 5, 5, 7})
	f.Fuzz(func(t *testing.T, numbers []byte) {
		r := start(t, wal.SyncAlways)
		next := func() (n uint64) {
			if len(numbers) > 0 {
				n, numbers = uint64(numbers[0]%9), numbers[1:]
			}
			return n
		}
		record := func() Record { return Record{First: next(), End: next(), Data: []byte("k=v")} }
		err := r.Stage(ctx, Pass{Before: 7, RunSize: 1}, 7, func(context.Context, uint64) (Chunk, error) {
			return Chunk{Start: next(), Next: next(), Records: []Record{record(), record()}}, nil
		})
		if err == nil {
			r.install()
		}
		r.Close()
		r.Log, err = Open("runs", r.tail, pairs, r.options())
		require.NoError(t, err)
		r.read(0)
	})
}
