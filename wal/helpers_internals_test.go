package wal

import (
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/commit"
	"github.com/tidemark/tidemark/wal/internal/supply"
	"github.com/tidemark/tidemark/wal/internal/tail"
	"github.com/tidemark/tidemark/wal/internal/viewer"
)

// What tests of the whole log know of its parts.
const (
	queueSize    = commit.QueueSize
	queueOps     = commit.QueueOps
	handSize     = commit.WriteSize
	handAfter    = commit.WriteAfter
	markAfter    = commit.MarkAfter
	restAfter    = commit.RestAfter
	maxLosses    = commit.MaxLosses
	maxAhead     = tail.MaxAhead
	maxSeals     = tail.MaxSeals
	maxSpares    = supply.MaxSpares
	firstSegment = supply.FirstSize
)

// The files of the next segments.

// makeNext returns once the next segment is ready, so that no file is made later.
func (l *testLog) makeNext() {
	l.t.Helper()
	require.NoError(l.t, l.prepare())
}

// prepare is what a leader does that needs the next segment.
func (l *testLog) prepare() error { return l.tail.Supply().Prepare(0, maxSeals) }

// makeNow has the next segment made in the background, if none is ready.
func (l *testLog) makeNow() { l.tail.Supply().MakeNow() }

// nextIsReady reports whether the next segment is ready.
func (l *testLog) nextIsReady() bool { return l.tail.Supply().IsReady() }

// The segments.

// segments returns all segments as readers know them.
func (l *testLog) segments() []*chain.Segment { return *l.chain.List() }

// newest returns the newest segment.
func (l *testLog) newest() *chain.Segment { return l.segments()[len(l.segments())-1] }

// indexes returns the indexes that are in memory.
func (l *testLog) indexes() *chain.Indexes { return &l.chain.Indexes }

// writesFront tells readers of FRONT that a write of it begins, and at the next call that it has
// ended.
func (l *testLog) writesFront() { l.chain.FrontWrites.Add(1) }

// The line of committers.

// queueMemory returns how many bytes of memory the queue keeps.
func (l *testLog) queueMemory() int { return l.line.Status().Memory }

// flusherSleeps reports whether the flusher waits without a timer.
func (l *testLog) flusherSleeps() bool { return l.line.Status().Sleeps }

// flusherTurned returns when the flusher was awake last.
func (l *testLog) flusherTurned() time.Time { return l.line.Status().Turned }

// A read-only log.

// lookNow makes a read-only log look at its directory, however new its last look is.
func (l *testLog) lookNow() error { return l.viewer.Look() }

// looked makes a read-only log believe that it has just looked.
func (l *testLog) looked() { l.viewer.LookedNow() }

// examinesIn puts the next examination of a tail that does not verify off for so long.
func (l *testLog) examinesIn(d time.Duration) { l.viewer.PutOff(time.Now().Add(d)) }

// lastSeen returns the last LSN that the last look found.
func (l *testLog) lastSeen() LSN { return l.chain.Last.Load() }

// sight returns what a read-only log knows of its directory.
func (l *testLog) sight() viewer.State { return l.viewer.State() }

// rewinds returns how often the log was taken back, as readers know it.
func (l *testLog) rewinds() uint64 { return l.chain.Rewinds.Now() }

// id returns the id of the log.
func (l *testLog) id() segment.LogID {
	l.t.Helper()
	plan, err := recovery.Examine(recovery.Config{FS: l.fs, Dir: l.dir, Live: true})
	require.NoError(l.t, err)
	return plan.Front.Log
}
