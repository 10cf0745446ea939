package compact

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

const (
	tableKeys = 20
	valueSize = 200_000 // bytes
)

// startTable returns a log with one run of several segments. Its tail deletes the first key, and replaces the last.
func startTable(t *testing.T) *rig {
	r := start(t, wal.SyncAlways)
	for i := range tableKeys {
		r.put(fmt.Sprintf("k%d=%s", i, strings.Repeat("x", valueSize)))
	}
	require.NoError(t, r.Compact(ctx, Pass{Step: func() int64 { return 2 * tableKeys * valueSize }}))
	require.Len(t, r.Manifest().Runs, 1)
	r.put(fmt.Sprintf("k0 k%d=new", tableKeys-1))
	return r
}

func smallSteps() Pass { return Pass{Step: func() int64 { return 1 }} }

// positions returns those of the records from a position on.
func positions(t *testing.T, l *Log, from uint64) (all []uint64) {
	for record, err := range l.Records(from) {
		require.NoError(t, err)
		all = append(all, record.First)
	}
	return all
}

func compactedTable() (all []uint64) {
	for position := uint64(2); position < tableKeys; position++ {
		all = append(all, position)
	}
	return append(all, tableKeys+1, tableKeys+2)
}

func TestSmallStepsReplaceARunThatDoesNotFitTwice(t *testing.T) {
	r := startTable(t)
	require.NoError(t, r.tail.Rotate())
	require.NoError(t, r.tail.Reclaim(ctx))
	r.disk.SetLimit(r.disk.Used() + r.Manifest().Bytes()/2)
	require.ErrorIs(t, r.Compact(ctx, Pass{}), wal.ErrNoSpace)
	require.NoError(t, r.Compact(ctx, smallSteps()))
	require.Equal(t, compactedTable(), positions(t, r.Log, 0))
	require.Equal(t, version, r.Manifest().Version, "older releases open it again")
}

func TestAPowerLossBetweenSmallStepsLosesNothing(t *testing.T) {
	r := startTable(t)
	var states []*waltest.State
	r.disk.OnChange(func(waltest.Call) { states = append(states, r.disk.State()) })
	require.NoError(t, r.Compact(ctx, smallSteps()))
	r.disk.OnChange(nil)

	withinARun := 0
	for i, state := range states {
		if i%scale.Pick(t, 23, 23, 1, 1) != 0 {
			continue
		}
		disk := state.Draw(uint64(i)).Disk()
		tail, err := wal.Open("wal", &wal.Options{FS: disk.FS(), Logger: noLogger})
		require.NoError(t, err)
		l, err := Open("runs", tail, pairs, &Options{Files: disk, Logs: disk.FS()})
		require.NoError(t, err)
		if l.Manifest().Version == pieceVersion {
			withinARun++
		}
		require.Subset(t, positions(t, l, 0), compactedTable())
		require.Equal(t, uint64(tableKeys/2), positions(t, l, tableKeys/2)[0])
		require.NoError(t, l.Compact(ctx, Pass{}))
		require.Equal(t, compactedTable(), positions(t, l, 0))
		l.Close()
		require.NoError(t, tail.Close())
	}
	require.NotZero(t, withinARun)
}

func TestATrimAndASalvageWorkWithinAHalfReplacedRun(t *testing.T) {
	r := startTable(t)
	stop := errors.New("stop")
	pass := smallSteps()
	pass.Room = func(int64) error {
		if r.Manifest().Version == pieceVersion {
			return stop
		}
		return nil
	}
	require.ErrorIs(t, r.Compact(ctx, pass), stop)

	pass.Lost = func(first, end uint64) { t.Errorf("the positions from %d to %d are lost", first, end) }
	pass.Room = func(int64) error { return r.Trim(tableKeys/2, 1) }
	require.NoError(t, r.Compact(ctx, pass))
	require.Equal(t, compactedTable()[tableKeys/2-2:], positions(t, r.Log, 0))
}

// stopWithinTheRun ends a pass with steps of that size as soon as it has replaced a part of a run.
func (r *rig) stopWithinTheRun(step int64) {
	stop, before := errors.New("stop"), r.Manifest().Runs[0]
	pass := Pass{Step: func() int64 { return step }}
	pass.Room = func(int64) error {
		if r.Manifest().Runs[0] != before {
			return stop
		}
		return nil
	}
	require.ErrorIs(r.t, r.Compact(ctx, pass), stop)
	require.Equal(r.t, pieceVersion, r.Manifest().Version)
}

func TestAPassKeepsItsStepsSmallInARunThatAnEarlierOneHasBegun(t *testing.T) {
	r := startTable(t)
	r.stopWithinTheRun(13 * valueSize)
	require.NoError(t, r.Compact(ctx, smallSteps()))
	for _, run := range r.Manifest().Runs {
		require.Less(t, run.Bytes, int64(7*valueSize), "a segment has six values")
	}
	require.Equal(t, compactedTable(), positions(t, r.Log, 0))
}

func TestAReaderGoesOnWhileItsRunIsHalfReplaced(t *testing.T) {
	r := startTable(t)
	var got []uint64
	for record, err := range r.Records(2) {
		require.NoError(t, err)
		got = append(got, record.First)
		if len(got) == 1 {
			r.stopWithinTheRun(13 * valueSize)
		}
	}
	require.Subset(t, got, compactedTable())
	require.IsIncreasing(t, got)
}

func TestRestartsWithinAHalfReplacedRunAddNoFiles(t *testing.T) {
	r := startTable(t)
	r.stopWithinTheRun(1)
	dir := "runs/" + r.Manifest().Runs[1].Name
	before, err := r.disk.ReadDir(dir)
	require.NoError(t, err)
	for range 3 {
		r.Close()
		r.Log, err = Open("runs", r.tail, pairs, r.options())
		require.NoError(t, err)
	}
	after, err := r.disk.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, after, len(before))
	require.Subset(t, positions(t, r.Log, 0), compactedTable())
}

func TestAPassWithoutRoomSaysWhyItsStepsHaveFreedNothing(t *testing.T) {
	r := startTable(t)
	require.NoError(t, r.tail.Rotate())
	require.NoError(t, r.tail.Reclaim(ctx))
	r.disk.SetLimit(r.disk.Used() + r.Manifest().Bytes()/2)
	old := r.Manifest().Runs[0].Name
	r.disk.Fail(waltest.Fault{Sticky: true, Err: syscall.EACCES, Match: func(c waltest.Call) bool { return c.Changes() && strings.Contains(c.Name, old) }})
	err := r.Compact(ctx, smallSteps())
	require.ErrorIs(t, err, wal.ErrNoSpace)
	require.ErrorContains(t, err, "permission denied")

	r.disk.Heal()
	require.NoError(t, r.Compact(ctx, smallSteps()))
	require.Equal(t, compactedTable(), positions(t, r.Log, 0))
}

func TestAReplicaCopiesAHalfReplacedRunOverItsOwn(t *testing.T) {
	source, replica := startTable(t), startTable(t)
	source.put("k1=new")
	require.NoError(t, source.Compact(ctx, Pass{Step: func() int64 { return 2 * tableKeys * valueSize }}))
	source.stopWithinTheRun(1)
	replica.stopWithinTheRun(1)
	m := source.Manifest()
	fetch := func(_ context.Context, from uint64) (Chunk, error) { return source.Chunk(from, m.End, valueSize) }
	require.NoError(t, replica.Stage(ctx, Pass{Before: m.Tail}, m.End, fetch))
	require.NoError(t, replica.tail.Reset(m.Tail))
	require.NoError(t, replica.Settle())
	require.Equal(t, positions(t, source.Log, 0), positions(t, replica.Log, 0))
	require.Equal(t, version, replica.Manifest().Version)
}
