package transact

import (
	"context"
	"errors"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/outcome"
	"github.com/tidemark/tidemark/service/reason"
)

// An orphan is open in a partition, although the catalog has passed its number and does not list it as unfinished.
// The catalog drops a transaction only after its markers are committed. So a forced promotion or a repair has lost
// the marker, or the catalog's part of the transaction. Or an abort has passed a partition that could not be opened.

// endOrphans ends the orphans in the partitions that this server leads.
func (c *Coordinator) endOrphans(ctx context.Context) (err error) {
	for p := range c.config.Logs.Opened {
		for _, open := range p.OpenTransactions() {
			if c.isOrphan(open) && p.Leader().Here {
				err = errors.Join(err, c.endOrphan(ctx, p, open))
			}
		}
	}
	return err
}

func (c *Coordinator) isOrphan(open outcome.Open) bool {
	return open.Number <= c.table.Counter() && !transactors.HasTransaction(c.table.ByNumber(open.Number), open.Number, open.Producer.ID)
}

// passLostNumbers raises the counter above all numbers in the partitions of the coordinator. They are higher only if the meta log
// of a single server was repaired, or replaced by an older copy.
func (c *Coordinator) passLostNumbers() error {
	var highest uint64
	for p := range c.config.Logs.Opened {
		highest = max(highest, p.HighestTransactionNumber())
	}
	if highest <= c.table.Counter() || c.checkLeads() != nil {
		return nil
	}
	return inSteps(c, []uint64{highest}, func(d *transactors.Draft, _ []uint64) { d.Reach(highest) })
}

// endOrphan commits it if the catalog still knows that outcome. Otherwise it aborts it.
func (c *Coordinator) endOrphan(ctx context.Context, p *partition.Log, open outcome.Open) error {
	isCommitted := slices.ContainsFunc(c.table.All(), func(t *pb.Transactor) bool {
		return transactors.HasTransaction(t, open.Number, open.Producer.ID) && transactors.IsCommitted(t)
	})
	end := partition.Ending{Producer: open.Producer, Number: open.Number, Decision: c.table.Counter(), Commit: isCommitted, OnlyIfOpen: true}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	ticket, err := c.markWithBallast(ctx, func() (partition.Ticket, error) { return p.Mark(end) })
	if r := reason.Of(err); r == reason.NotLeader || r == reason.NoSuchLog || r == reason.Stopping {
		return nil
	}
	if err == nil && !ticket.Result().Duplicate { // otherwise its own marker has just come
		p.Logger.Warn("a transaction had lost its marker, and is ended in this partition; it may have another outcome in others",
			"producer", open.Producer.ID, "first_offset", open.First, "committed", isCommitted)
	}
	return err
}
