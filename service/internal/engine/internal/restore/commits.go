package restore

import (
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// commits finds the transactions that the restore aborts, although they were committed before the time that it reports.
//
// A marker may come long after its commit has returned, and later in one partition than in another. But transactions and decisions
// take their numbers from one counter. So a commit came before a time if anything shows its number, or a higher one, by then.
type commits struct {
	point     transactors.Point
	decisions map[uint64]uint64 // the numbers of the commits that the point lacks, by transaction

	beforeAt horizon

	// The catalog of the point has all commits before its run. The exception is a single server that had just started with a repaired
	// or older meta log. For a cluster this horizon stays empty, since the clocks of its members may differ.
	beforeRun horizon
}

// A horizon is how far the counter is known to have got at a time.
type horizon struct {
	ms      int64
	reached uint64
}

func (h *horizon) note(number uint64, ms int64) {
	if ms <= h.ms {
		h.reached = max(h.reached, number)
	}
}

func newCommits(catalog *pb.MetaState, beganMs int64, at time.Time) commits {
	c := commits{point: transactors.PointOf(catalog), decisions: map[uint64]uint64{}, beforeAt: horizon{ms: at.UnixMilli()}}
	if catalog.Roster == nil {
		c.beforeRun.ms = beganMs - 1
	}
	return c
}

// notePart takes all entries of a part, also those that the restore leaves out.
func (c *commits) notePart(part *pb.BackupPart) {
	for _, data := range part.Entries {
		e, err := entry.Decode(data)
		if err != nil || e.Transaction == 0 { // the target reports the error, if it needs the entry
			continue
		}
		m := e.Marker()
		c.noteNumber(max(e.Transaction, m.Decision), e.Time)
		if m.Commit {
			c.noteCommit(e.Transaction, m.Decision)
		}
	}
}

// noteCatalog takes a catalog from after the point. It has the last transaction of each id.
func (c *commits) noteCatalog(s *pb.MetaState) {
	for _, t := range s.Transactors.GetAll() {
		c.noteNumber(t.Number, t.BeganMs)
		c.noteNumber(t.Decision, t.UsedMs)
		if transactors.IsCommitted(t) {
			c.noteCommit(t.Number, t.Decision)
		}
	}
}

func (c *commits) noteNumber(number uint64, ms int64) {
	c.beforeRun.note(number, ms)
	c.beforeAt.note(number, ms)
}

func (c *commits) noteCommit(transaction, decision uint64) {
	if !c.point.HasDecided(transaction) {
		c.decisions[transaction] = decision
	}
}

// firstBefore returns the lowest offset among the undone transactions that were committed within a horizon. It reports whether there is one.
func (c *commits) firstBefore(h horizon, all []undone) (offset uint64, found bool) {
	for _, u := range all {
		decision, isCommitted := c.decisions[u.number]
		if isCommitted && decision <= h.reached && (!found || u.first < offset) {
			offset = u.first
			found = true
		}
	}
	return offset, found
}
