package partition

import (
	"cmp"
	"context"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// Append implements [Partition].
func (p *Log) Append(b entry.Batch, c Conditions) (Ticket, error) {
	if b.Count == 0 || b.Codec != entry.Protobuf && b.Codec != entry.Kafka {
		return nil, reason.New(reason.Invalid, "%s: the batch is not from entry.Pack or entry.FromKafka", p.Name)
	}
	if c.Producer != (entry.Producer{}) && (c.Producer.ID == 0 || c.Producer.Sequence > entry.MaxSequence) {
		return nil, reason.New(reason.Invalid, "%s: a producer needs an id above 0, and a sequence below 2^31", p.Name)
	}
	if b.Transactional != (c.Transaction != nil) {
		return nil, reason.New(reason.Invalid, "%s: a batch has the bit for a transaction if and only if its append names one", p.Name)
	}
	e := entry.Entry{Payload: b.Payload, Header: entry.Header{
		Kind: entry.KindRecords, Codec: b.Codec, Compression: b.Compression, Count: b.Count, Producer: c.Producer,
	}}
	return p.submit(func(at committed.Position, now int64) (entry.Entry, *ticket, error) {
		var err error
		e.Transaction, err = p.transactionOf(c) // first, so that an aborted batch is not acknowledged as a repetition
		if err != nil {
			return e, nil, err
		}
		if c.Producer.ID != 0 {
			e.Owner = c.Owner
		}
		repeated, err := p.admit(e, c, at)
		if repeated != nil || err != nil {
			return e, repeated, err
		}
		e.MaxTime = max(at.MaxTime, b.MaxTime)
		if b.Untimed {
			e.MaxTime = max(e.MaxTime, now)
		}
		return e, nil, nil
	})
}

// admit decides whether batch e may follow position at. For a repeated batch it returns the ticket
// of the original. It checks that first, because an error would tell the caller that the batch is not in the log.
func (p *Log) admit(e entry.Entry, c Conditions, at committed.Position) (*ticket, error) {
	if e.Producer.ID != 0 {
		original, proposal, outOfTurn := p.tracker.checkSequence(p.Name, c, e.Count)
		if original != nil {
			result := Result{Base: original.Base, Time: original.Time, Duplicate: true}
			return &ticket{committer: p.committer, proposal: proposal, result: result}, nil
		}
		if err := cmp.Or(p.env.CheckEpoch(e.Producer), outOfTurn); err != nil {
			return nil, err
		}
	}
	if expect := c.Expect; expect != nil && *expect != at.Next {
		return nil, reason.New(reason.Conflict, "%s: the append expects offset %d, but the next one is %d",
			p.Name, *expect, at.Next).WithExpected(*expect, at.Next)
	}
	return nil, p.env.Admit(p.Name, int64(e.Size()), p.Config())
}

// A preparation makes the entry that follows a position. It may return the ticket of an earlier
// entry instead, or an error.
type preparation func(at committed.Position, now int64) (entry.Entry, *ticket, error)

// submit gives an entry its offsets, and passes it to the committer.
func (p *Log) submit(prepare preparation) (Ticket, error) {
	p.committer.Lock()
	defer p.committer.Unlock()
	for {
		t, err := p.trySubmit(prepare)
		if err != ErrMoved {
			return t, err
		}
	}
}

func (p *Log) trySubmit(prepare preparation) (Ticket, error) {
	notReady := p.committer.Ready()
	at, lead, closed := p.tracker.end()
	if err := cmp.Or(closed, notReady); err != nil {
		return nil, err
	}
	if !lead.Here {
		return nil, p.notLeader(lead)
	}
	now := max(time.Now().UnixMilli(), at.Time)
	e, repeated, err := prepare(at, now)
	if repeated != nil || err != nil {
		return p.answerIfLeading(lead, repeated, err)
	}

	e.Term = lead.Term
	e.Base = at.Next
	e.Time = now
	proposal := newProposal(e)
	if err := p.committer.Write(proposal, e, at.LSN+1); err != nil {
		return p.answerIfLeading(lead, nil, err)
	}
	present := p.tracker.propose(proposal, lead, p.committer.Queue)
	if present != lead {
		return nil, p.notLeader(present)
	}
	return &ticket{committer: p.committer, proposal: proposal, result: Result{Base: e.Base, Time: e.Time}}, nil
}

// answerIfLeading returns the outcome of an append that adds no entry, if the leadership is still lead.
// Otherwise that outcome may rest on proposals that were aborted meanwhile.
func (p *Log) answerIfLeading(lead Leadership, repeated *ticket, err error) (Ticket, error) {
	if present := p.tracker.leadership(); present != lead {
		return nil, p.notLeader(present)
	}
	if err != nil {
		return nil, err
	}
	return repeated, nil
}

// Apply commits the next entry, which any member may have proposed.
func (p *Log) Apply(index uint64, e entry.Entry) error {
	return p.tracker.apply(p.Location, wal.LSN(index), e, p.notLeader)
}

// notLeader returns the error for an entry that this server has not added.
func (p *Log) notLeader(l Leadership) error {
	if l.Here { // it leads again, in a later term
		l = Leadership{}
	}
	return p.committer.Describe(l).Err(p.Name)
}

// ticket implements [Ticket].
type ticket struct {
	committer Committer
	proposal  *Proposal // nil for the repetition of a committed batch
	result    Result
}

func (t *ticket) Result() Result { return t.result }

func (t *ticket) Done() bool { return t.proposal == nil || t.proposal.Done() }

func (t *ticket) Wait(ctx context.Context) error {
	if t.proposal == nil {
		return nil
	}
	return t.committer.Wait(ctx, t.proposal)
}
