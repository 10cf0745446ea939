package compact

import (
	"errors"
	"fmt"
	"strings"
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
