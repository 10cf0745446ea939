package queue

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/wal"
)

// This file keeps the IDs of lost items from new ones. A copy lacks the items that were put after it, and a damaged log may
// lack its newest ones. Nothing says how many, so the IDs skip ahead. The log has no gaps, so the ledger maps its LSNs to IDs.
//
// The log keeps its mark until a meta has the skip, and no Put writes before that. After a crash, Open skips again.

// A skip leads to the number of ticks since idEpoch. So the IDs also rise if the same backup is restored again, since a
// queue takes less than an item a tick. They stay below 2^53, which JSON keeps exact, until the year 2054.
const idTick = 100 * time.Nanosecond

var idEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// skipTarget returns an ID that no item has had, for a queue that would otherwise go on with next.
func skipTarget(next ID, now time.Time) ID {
	const far = 1 << 40
	if ticks := ID(max(0, now.Sub(idEpoch)/idTick)); ticks > next {
		return ticks
	}
	return next + far + rand.N[ID](far) // the clock is wrong, so chance must keep two restores apart
}

// skipAhead is the last step of load. On a full disk it leaves the save to the first Put.
func (q *Queue) skipAhead() error {
	next := q.log.LastLSN() + 1
	skip := queuefmt.Skip{LSN: next, ID: skipTarget(q.mu.skips.ID(next), time.Now())}
	q.mu.skips = q.mu.skips.With(skip, q.mu.front)
	q.mu.changes++
	q.skipUnsaved.Store(true)
	q.logger.Warn("queue: the log is a copy or has lost items, so the IDs skip ahead", "next", q.idAt(next))
	if err := q.saveSkip(); !isFull(err) {
		return err
	}
	return nil
}

// saveSkip lets Put write, once the meta has the skip. The file LEDGER is not enough, since copies lack it. Requires saving.
func (q *Queue) saveSkip() error {
	if !q.skipUnsaved.Load() {
		return nil
	}
	if err := q.save(onlyInLog); err != nil {
		return err
	}
	if err := restoremark.Clear(q.inner.FS, q.inner.Dir); err != nil {
		return err
	}
	_ = q.log.Rotate() // the next segment begins with a copy of the meta, so one damage cannot undo the skip
	q.skipUnsaved.Store(false)
	return nil
}

var errSkipUnsaved = fmt.Errorf("%w: the queue must first save that its IDs have skipped ahead", wal.ErrNoSpace)

// idAt returns the ID of the item at lsn. The skips change only in Open, so it needs no lock.
func (q *Queue) idAt(lsn wal.LSN) ID { return q.mu.skips.ID(lsn) }
