package transact

import (
	"context"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// This file has the steps on the leader of a partition, which may be any member.

// Partition is a partition that exists.
type Partition struct {
	Log *logset.Log
	N   uint32
}

func (p Partition) group() uint64              { return logset.SlotOf(p.Log, int(p.N)).Group() }
func (p Partition) managed() partition.Managed { return logset.PartitionsOf(p.Log)[p.N] }

func groupsOf(partitions []Partition) []uint64 {
	groups := make([]uint64, len(partitions))
	for i, p := range partitions {
		groups[i] = p.group()
	}
	return groups
}

// PartitionsOf returns the partitions of an unfinished transaction, without those of deleted logs.
func (c *Coordinator) PartitionsOf(t *pb.Transactor) (partitions []Partition) {
	for _, group := range t.Partitions {
		if p, err := c.find(group); err == nil {
			partitions = append(partitions, p)
		}
	}
	return partitions
}

// find returns the partition of a raft group. The reason is NoSuchLog only if its log is deleted.
func (c *Coordinator) find(group uint64) (Partition, error) {
	set := c.config.Logs
	slot, exists := set.Catalog.View().Slot(group)
	if !exists {
		return Partition{}, reason.New(reason.NoSuchLog, "the log of partition #%d is deleted", group)
	}
	log, err := set.Get(slot.Log.Log)
	if err != nil || slot.N >= len(logset.PartitionsOf(log)) || logset.SlotOf(log, slot.N).Group() != group {
		return Partition{}, reason.New(reason.NotLeader, "%s is not open on this server yet", storage.PartitionName(slot.Log, slot.N))
	}
	return Partition{Log: log, N: uint32(slot.N)}, nil
}

// isLost reports whether this server alone has a partition, and could not open it.
func (c *Coordinator) isLost(group uint64) bool {
	p, err := c.find(group)
	if err != nil {
		return false
	}
	_, err = p.managed().Opened()
	return err != nil && p.managed().Leader().Here
}

// Join is Add on any member. It does nothing if this member's catalog shows all of the partitions in the transaction.
func (c *Coordinator) Join(ctx context.Context, p transactors.Producer, partitions []Partition) error {
	missing := slices.DeleteFunc(groupsOf(partitions), func(group uint64) bool {
		_, err := c.table.Admit(p.Name, entry.Producer{ID: p.ID, Epoch: p.Epoch}, group, 0)
		return err == nil
	})
	if len(missing) == 0 {
		return nil
	}
	if err := transactors.CheckName(p.Name); err != nil {
		return err
	}
	producer := &pb.ProducerEpoch{Id: p.ID, Epoch: p.Epoch}
	return c.askCoordinator(ctx, &peerpb.TransactionCall{Action: peerpb.TransactionCall_ADD, Name: p.Name, Producer: producer, Partitions: missing})
}

func (c *Coordinator) askCoordinator(ctx context.Context, call *peerpb.TransactionCall) error {
	leader := c.config.Leader()
	if leader.Peer == nil {
		return leader.Err(storage.MetaName)
	}
	_, err := c.ask(ctx, leader, call)
	return err
}

// membership implements [partition.Membership].
type membership struct {
	table *transactors.Table
	name  string
	group uint64
}

func (m membership) Admit(p entry.Producer, lastDecision uint64) (uint64, error) {
	return m.table.Admit(m.name, p, m.group, lastDecision)
}

// Append is Partition.Append for a batch in the transaction of that id. This member's catalog may lag, so it
// asks a majority before it refuses the batch.
func (c *Coordinator) Append(ctx context.Context, name string, to Partition, b entry.Batch, conditions partition.Conditions) (partition.Ticket, error) {
	conditions.Transaction = membership{table: c.table, name: name, group: to.group()}
	conditions.Owner = 0 // the right to the id keeps other principals out
	ticket, err := to.managed().Append(b, conditions)
	if transactors.RefusalOf(err) == 0 {
		return ticket, err
	}
	if err := c.config.Confirm(ctx); err != nil {
		return nil, transactors.Behind.Of(err)
	}
	return to.managed().Append(b, conditions)
}

// markHere appends the markers of a call, and returns the partitions for which that has not succeeded.
func (c *Coordinator) markHere(ctx context.Context, call *peerpb.TransactionCall) (unmarked []uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if c.table.Counter() < call.Decision {
		if err := c.config.Confirm(ctx); err != nil {
			return call.Partitions, err
		}
	}
	if c.table.Counter() < call.Decision {
		return call.Partitions, reason.New(reason.NotLeader, "%s has lost the decision about a transaction", storage.MetaName)
	}
	end := partition.Ending{
		Producer: entry.Producer{ID: call.Producer.GetId(), Epoch: call.Producer.GetEpoch()},
		Number:   call.Number,
		Decision: call.Decision,
		Commit:   call.Action == peerpb.TransactionCall_COMMIT_MARKERS,
	}
	tickets := make([]partition.Ticket, len(call.Partitions))
	failures := make([]error, len(call.Partitions))
	for i, group := range call.Partitions { // all of them first, so that they share a sync
		tickets[i], failures[i] = c.mark(group, end)
	}
	for i, failure := range failures {
		if failure == nil {
			failure = tickets[i].Wait(ctx)
		}
		if reason.Of(failure) == reason.NoSpace {
			_, failure = c.markWithBallast(ctx, func() (partition.Ticket, error) { return c.mark(call.Partitions[i], end) })
		}
		if failure != nil {
			unmarked = append(unmarked, call.Partitions[i])
			err = failure
		}
	}
	return unmarked, err
}

// markWithBallast calls mark, and waits for the commit. On a full disk it tries again with room from the ballast.
func (c *Coordinator) markWithBallast(ctx context.Context, mark func() (partition.Ticket, error)) (ticket partition.Ticket, err error) {
	err = c.config.Logs.Dir.Space.Ballast.Lend(storage.ForMaintenance, func() error {
		ticket, err = mark()
		if err != nil {
			return err
		}
		return ticket.Wait(ctx)
	})
	return ticket, err
}

func (c *Coordinator) mark(group uint64, end partition.Ending) (partition.Ticket, error) {
	p, err := c.find(group)
	if err != nil {
		return nil, err
	}
	log, err := p.managed().Opened()
	if err != nil {
		return nil, err
	}
	// An empty partition should get no files for an abort. But in a cluster the marker is needed: its commit
	// proves that no newer leader has a batch, and it keeps later leaders from admitting one.
	isAlone := c.config.Logs.Dir.Identity().MemberID == 0
	end.OnlyIfOpen = isAlone && !end.Commit && !log.HasWAL()
	return log.Mark(end)
}

// AbortAt aborts the whole transaction that a producer has open in a partition, for an operator. It works on any member that has
// the partition.
func (c *Coordinator) AbortAt(ctx context.Context, at Partition, p entry.Producer) error {
	log, err := at.managed().Opened()
	if err != nil {
		return err
	}
	for _, open := range log.OpenTransactions() {
		if open.Producer.ID != p.ID {
			continue
		}
		if open.Producer.Epoch != p.Epoch {
			return transactors.Fenced.Of(reason.New(reason.Fenced, "%s: the transaction of producer %d has epoch %d, not %d",
				log.Name, p.ID, open.Producer.Epoch, p.Epoch))
		}
		return c.askCoordinator(ctx, &peerpb.TransactionCall{Action: peerpb.TransactionCall_ABORT, Number: open.Number})
	}
	return transactors.WrongState.Of(reason.New(reason.Conflict, "%s: producer %d has no open transaction", log.Name, p.ID))
}

func (c *Coordinator) abortByNumber(ctx context.Context, number uint64) error {
	if err := c.Confirm(ctx); err != nil {
		return err
	}
	t := c.table.ByNumber(number)
	if t == nil {
		return transactors.WrongState.Of(reason.New(reason.Conflict, "the transaction has ended already"))
	}
	return c.abort(ctx, t)
}
