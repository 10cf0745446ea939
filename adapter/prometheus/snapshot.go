package walprom

import (
	"errors"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/streams"
)

// snapshot has the values that one scrape reads from one log.
type snapshot struct {
	name      string
	stats     wal.Stats
	state     string // one of states
	ambiguous uint64 // 0 or 1

	// Numbers of records: unsynced <= retained, and held <= retained.
	retained, unsynced, held uint64

	// Zero unless the log is that of a set.
	set            streams.Stats
	reclaimFailing uint64 // 0 or 1

	// Only for the series of a queue.
	queue        queue.Stats
	statsFailing uint64 // 0 or 1

	// Zero unless the log has an Archiver.
	archive        archive.Status
	archiveStopped uint64 // 0 or 1
}

func snapshotOf(name string, from source) *snapshot {
	l := from.log
	_, _ = l.LiveBytes() // a read-only log looks for new segments, and measures them; Stats does neither
	s := &snapshot{name: name, state: stateOf(l.Err()), stats: l.Stats()}
	if l.Recovery().Tail.String() == "ambiguous" {
		s.ambiguous = 1
	}
	if from.set != nil {
		s.state = stateOf(from.set.Err()) // a read-only set may fail to follow a sound log
		if s.set = from.set.Stats(); s.set.ReclaimErr != nil {
			s.reclaimFailing = 1
		}
	}
	if from.archiver != nil {
		if s.archive = from.archiver.Status(); s.archive.Stopped {
			s.archiveStopped = 1
		}
	}

	// The log changes between these calls, so an LSN may be outside the bounds on either side.
	first, last := l.Bounds()
	countFrom := func(lsn wal.LSN) uint64 { return uint64(last + 1 - min(max(lsn, first), last+1)) }
	s.retained = countFrom(first)
	s.unsynced = countFrom(l.DurableLSN() + 1)
	if holds := l.Holds(); len(holds) > 0 {
		s.held = countFrom(holds[0].LSN)
	}
	return s
}

// states are the results of stateOf.
var states = []string{"ok", "closed", "failed", "no_space", "not_ready"}

// stateOf returns the state for a result of Log.Err.
func stateOf(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, wal.ErrClosed):
		return "closed"
	case errors.Is(err, wal.ErrFailed):
		return "failed"
	case errors.Is(err, wal.ErrNoSpace):
		return "no_space"
	}
	return "not_ready"
}
