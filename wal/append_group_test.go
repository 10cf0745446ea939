package wal

import (
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// Most committers of a group are woken by one call. The tests of this file verify that each gets its own outcome.

// begunAppends are appends that have begun one after the other.
type begunAppends struct {
	records  []string
	outcomes []<-chan error
}

// beginCrowd begins eight appends of about size bytes.
func beginCrowd(l *testLog, name string, size int) (c begunAppends) {
	for i := range 8 {
		record := fmt.Sprint(name, i, strings.Repeat(".", size))
		c.records = append(c.records, record)
		c.outcomes = append(c.outcomes, begin(func() error { return second(l.Append([]byte(record))) }))
	}
	return c
}

// twoCrowds returns a log with a record and two crowds. The first one is in a turn that g holds at a call that
// matches, which will fail with err. The second one is in the queue.
func twoCrowds(t *testing.T, match func(vfs.Call) bool, err error) (l *testLog, g *gate, inTurn, inQueue begunAppends) {
	g = newGate(memfs.NewMem())
	syncs := newGate(g)
	l = open(t, Options{FS: syncs, SegmentSize: 16 << 10, gatherOff: true})
	syncs.shut(t, onSegments(vfs.Sync), nil)
	first := begin(func() error { return second(l.Append([]byte("first"))) })
	inTurn = beginCrowd(l, "turn", 2000) // two segments
	g.shut(t, match, err)
	syncs.open()
	require.NoError(t, <-first)
	synctest.Wait()
	require.True(t, g.held())
	return l, g, inTurn, beginCrowd(l, "queue", 10)
}

func onSecondSegment(op vfs.Op) func(vfs.Call) bool {
	return func(c vfs.Call) bool { return onSegments(op)(c) && !onFile(op, segment1)(c) }
}

// requireSplit requires that the first appends of c succeed, and all others fail with want. It returns the first ones.
func (c begunAppends) requireSplit(t *testing.T, want error) (durable []string) {
	for i, outcome := range c.outcomes {
		if err := <-outcome; err == nil && len(durable) == i {
			durable = append(durable, c.records[i])
		} else {
			require.ErrorIs(t, err, want)
		}
	}
	require.Greater(t, len(durable), 2, "those of the first segment are durable")
	require.Less(t, len(durable), len(c.records), "a lost append was acknowledged")
	return durable
}

func TestFailedSyncReachesEachCommitter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g, inTurn, inQueue := twoCrowds(t, onSecondSegment(vfs.Sync), syscall.EIO)
		g.open()
		inTurn.requireSplit(t, ErrUnknownOutcome)
		for _, outcome := range inQueue.outcomes {
			err := <-outcome
			require.ErrorIs(t, err, ErrFailed)
			require.NotErrorIs(t, err, ErrUnknownOutcome)
		}
	})
}

func TestFullDiskSplitsACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, g, inTurn, inQueue := twoCrowds(t, onSecondSegment(vfs.WriteAt), syscall.ENOSPC)
		g.open()
		durable := inTurn.requireSplit(t, ErrNoSpace)
		synctest.Wait()
		for _, outcome := range inQueue.outcomes {
			require.Len(t, outcome, 1, "a committer of the dropped queue still waits")
			require.ErrorIs(t, <-outcome, ErrNoSpace)
		}
		l.has(append([]string{"first"}, durable...)...)
		appendBy(t, l.Log, 8, 10, (*Log).Append)
	})
}

func TestCloseServesTheCrowdAndRefusesLaterCommitters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, g, inTurn, inQueue := twoCrowds(t, onSecondSegment(vfs.Sync), nil)
		require.Empty(t, inTurn.outcomes[7], "it returned before its sync")
		appended := begin(func() error { return second(l.Append([]byte("makes the queue grow"))) })
		closed := begin(l.Close)
		late := begin(func() error { return second(l.Append(nil)) })
		g.open()
		require.ErrorIs(t, <-late, ErrClosed)
		for _, outcome := range append(inTurn.outcomes, inQueue.outcomes...) {
			require.NoError(t, <-outcome)
		}
		require.NoError(t, <-appended)
		require.NoError(t, <-closed)
	})
}

func TestEachCommitterOfACrowdGetsTheLSNOfItsRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{FS: newCountingDisk(100 * time.Microsecond)})
		var running sync.WaitGroup
		for _, do := range waysToAppend {
			running.Go(func() { appendBy(t, l.Log, 2, 20, do) })
		}
		for committer := range 32 {
			running.Go(func() {
				for i := range 20 {
					record := fmt.Appendf(nil, "%d %*d", committer, committer*i, i)
					lsn, err := l.Append(record)
					assert.NoError(t, err)
					assert.Equal(t, record, first(l.Read(lsn, nil)))
				}
			})
		}
		running.Wait()
	})
}
