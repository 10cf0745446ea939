package partition

import (
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/outcome"
	"github.com/tidemark/tidemark/service/reason"
)

// This file writes the entries of transactions. Package transact explains the whole.

// A Membership says whether a partition is part of a producer's transaction.
type Membership interface {
	// Admit returns the number of the ongoing transaction. It runs under the append lock, so no marker comes between
	// its answer and the batch. It must refuse unless it knows of lastDecision: it could otherwise take a
	// transaction for ongoing whose marker is here already.
	Admit(p entry.Producer, lastDecision uint64) (number uint64, err error)
}

// transactionOf returns the number for the entry of an append, or 0 if that is in no transaction.
func (p *Log) transactionOf(c Conditions) (uint64, error) {
	if c.Transaction == nil {
		return 0, nil
	}
	standing := p.tracker.standingOf(c.Producer.ID)
	number, err := c.Transaction.Admit(c.Producer, standing.lastDecision)
	if err != nil {
		return 0, err
	}
	if standing.open.Number != 0 && standing.open.Number != number {
		return 0, p.stillOpen(standing.open)
	}
	return number, nil
}

// stillOpen is the error while a transaction that has lost its marker waits for a new one.
func (p *Log) stillOpen(o outcome.Open) error {
	return reason.New(reason.Overloaded, "%s: the producer's transaction at offset %d has not ended here yet", p.Name, o.First)
}

// An Ending is the outcome of a transaction.
type Ending struct {
	Producer         entry.Producer
	Number, Decision uint64
	Commit           bool

	OnlyIfOpen bool // a partition without its records gets no marker
}

// Mark appends the marker of a transaction. A repeated call may add another one, but never inside a later transaction of the
// producer. If it adds none, the result is a Duplicate. Like a trim, a marker may use the reserve of the disk.
//
// The catalog of this server must have the decision. So it admits no further batch of the transaction.
func (p *Log) Mark(end Ending) (Ticket, error) {
	return p.submit(func(at committed.Position, _ int64) (entry.Entry, *ticket, error) {
		standing := p.tracker.standingOf(end.Producer.ID)
		m := entry.Marker{Commit: end.Commit, First: at.Next, Decision: end.Decision}
		switch open := standing.open; {
		case open.Number == end.Number:
			m.First = open.First
		case open.Number > end.Number || end.OnlyIfOpen:
			return entry.Entry{}, &ticket{result: Result{Duplicate: true}}, nil
		case open.Number != 0:
			return entry.Entry{}, nil, p.stillOpen(open)
		}
		if !m.Commit && m.First < at.Next {
			m.Children = p.tracker.rootsToAdopt()
		}
		e := entry.Mark(end.Producer, end.Number, m)
		e.MaxTime = at.MaxTime
		return e, nil, nil
	})
}

// A standing is what a partition knows of one producer's transactions.
type standing struct {
	open         outcome.Open // after the proposals
	lastDecision uint64       // of any producer. Those in the proposals are from this server's own catalog
}

func (t *tracker) standingOf(producer uint64) standing {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := &t.mu.committed.Transactions
	s := standing{open: all.OpenOf(producer), lastDecision: all.LastDecision}
	for _, proposal := range t.mu.proposals.list {
		if proposal.entry.Producer.ID == producer {
			s.open = s.open.After(proposal.entry.Header)
		}
	}
	return s
}

// rootsToAdopt returns the children for the next abort. They are committed, since only then their LSNs
// are certain. There are none while another marker with children is proposed, so no root gets two parents.
func (t *tracker) rootsToAdopt() []entry.Link {
	t.mu.Lock()
	defer t.mu.Unlock()
	due := t.mu.committed.Transactions.Aborts.Due()
	if due == nil {
		return nil
	}
	for _, proposal := range t.mu.proposals.list {
		if len(proposal.entry.Marker().Children) > 0 {
			return nil
		}
	}
	return due
}

// OpenTransactions returns those with committed batches, oldest first.
func (t *tracker) OpenTransactions() []outcome.Open {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.committed.Transactions.AllOpen()
}

// HighestTransactionNumber returns the highest number of any transaction or decision here, or 0 if there was none.
func (t *tracker) HighestTransactionNumber() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.committed.Transactions.Highest()
}
