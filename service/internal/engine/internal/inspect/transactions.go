package inspect

import (
	"fmt"

	"github.com/tidemark/tidemark/service/internal/entry"
)

// checkMarker reports a marker that does not cover the records of its transaction. Call it before the state follows e.
func (c *partitionCheck) checkMarker(e entry.Entry) {
	c.hasTransactions = c.hasTransactions || e.Transaction != 0
	open := c.state.Transactions.OpenOf(e.Producer.ID)
	if m := e.Marker(); e.Kind == entry.KindMarker && !m.Commit && open.Number == e.Transaction && m.First > open.First {
		c.report.add(Finding{
			Verdict: Damaged,
			Offsets: &Span{From: open.First, Before: &m.First},
			Problem: fmt.Sprintf("the marker at offset %d aborts the records of producer %d from offset %d on, but its transaction begins at %d",
				e.Base, e.Producer.ID, m.First, open.First),
			Advice: "Readers take the earlier records of that producer for committed. Restore the log from a backup, or trim it beyond them.",
		})
	}
}

// noteTransactions adds the notes about transactions, after the last entry.
func (c *partitionCheck) noteTransactions() {
	for _, open := range c.state.Transactions.AllOpen() {
		c.report.note("%s: producer %d has a transaction that is open since offset %d. Readers wait there until a running server ends it.",
			c.Name, open.Producer.ID, open.First)
	}
	hasHad := c.hasTransactions || c.saved.Transactions.LastDecision > 0
	if hasHad && c.report.Verdict == Damaged {
		c.report.note("%s has transactions. If you give up its damaged records, "+
			"transactions may be torn. If one of them is a marker, the records of its transaction may be unreadable too.", c.Name)
	}
}
