package partition

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/engine/internal/dedup"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// A Committer is one of the two ways to commit: a local sync, or raft.
//
// An append has two stages. Append gives it its offsets, and it is then a [Proposal]. Later the
// committer resolves it, by CommitUpTo, Apply or Abort. Readers see only committed entries.
type Committer interface {
	Writer

	// The lock is held while an entry gets its offsets. Ready, Write and Queue run in this order
	// under it. Ready and Write may wait. Queue must not, since it also runs under the lock of the
	// partition. So no change of the leader comes between the last check and Queue.
	sync.Locker
	Ready() error
	Write(f *Proposal, e entry.Entry, lsn wal.LSN) error // may return ErrMoved
	Queue(f *Proposal)

	Wait(context.Context, *Proposal) error // returns its outcome
	Settle()                               // commits the proposals that are due
	Describe(Leadership) Leader
	Err() error         // why no append can succeed until the next Open
	Advise(error) error // adds the remedy to the error of a compaction

	// KeepsLastEntry reports whether the write-ahead log must never be empty, because only an entry
	// tells the next offset if the checkpoint is lost.
	KeepsLastEntry() bool
}

// deliveryTime is how long Kafka's producer tries to deliver a batch by default.
const deliveryTime = 2 * time.Minute

// ErrMoved says that earlier proposals have failed, so an entry must get other offsets.
var ErrMoved = errors.New("the end of the partition has moved")

// Proposal is an entry that has its offsets, and is not committed yet.
type Proposal struct {
	Pending  wal.Pending   // a local committer sets it in Write
	Resolved chan struct{} // if Write sets it, it is closed with the outcome

	header entry.Header
	start  uint64 // of a trim
	size   int
	done   atomic.Bool
	err    error // written before done
}

func (f *Proposal) Done() bool { return f.done.Load() }

// Err returns the outcome, once it is known.
func (f *Proposal) Err() error { return f.err }

// proposals are the proposals of a partition.
type proposals struct {
	list  []*Proposal // in order
	bytes int
	ahead dedup.Table // those that have proposals, as they will be after these
	lost  uint64      // the number of those that have failed
}

// head returns the position after the proposals, which follow s.
func (q *proposals) head(s *State) Position {
	if n := len(q.list); n > 0 {
		return After(q.list[n-1].Pending.Last, q.list[n-1].header)
	}
	return s.Position
}

// find returns a producer as it will be after the proposals, which follow s.
func (q *proposals) find(s *State, key dedup.Key) (p dedup.Producer, known bool) {
	if ahead, ok := q.ahead[key]; ok {
		return ahead, true
	}
	p, known = s.producers[key]
	return p, known
}

// producer is like find, but lets a new producer inherit as in a dedup.Table.
func (q *proposals) producer(s *State, key dedup.Key) dedup.Producer {
	p, known := q.find(s, key)
	if !known {
		p, _ = q.find(s, dedup.Key{ID: key.ID})
	}
	return p
}

func (q *proposals) add(s *State, f *Proposal) {
	if key := dedup.KeyOf(f.header); key.ID != 0 {
		q.ahead[key] = q.producer(s, key).With(f.header)
	}
	q.list, q.bytes = append(q.list, f), q.bytes+f.size
}

// resolve gives the oldest proposal its outcome.
func (q *proposals) resolve(err error) {
	f := q.list[0]
	if q.list[0], q.bytes = nil, q.bytes-f.size; len(q.list) > 1 {
		q.list = q.list[1:]
	} else {
		q.list = q.list[:0] // so a lone writer keeps the array
	}
	f.err = err
	if f.done.Store(true); f.Resolved != nil {
		close(f.Resolved)
	}
}

// abort resolves all proposals with errors. Their offsets and sequences are free again.
func (q *proposals) abort(cause func(*Proposal) error) (lost int) {
	for ; len(q.list) > 0; lost++ {
		q.resolve(cause(q.list[0]))
	}
	clear(q.ahead)
	q.lost += uint64(lost)
	return lost
}

// A preparation makes the entry that follows a position. It may return the ticket of an earlier
// entry instead, or an error.
type preparation func(at Position, now int64) (entry.Entry, *ticket, error)

func (p *Log) Append(b entry.Batch, c Conditions) (Ticket, error) {
	if b.Count == 0 || b.Codec != entry.Protobuf && b.Codec != entry.Kafka {
		return nil, reason.New(reason.Invalid, "%s: the batch is not from entry.Pack or entry.FromKafka", p.Name)
	}
	if c.Producer != (entry.Producer{}) && (c.Producer.ID == 0 || c.Producer.Sequence > entry.MaxSequence) {
		return nil, reason.New(reason.Invalid, "%s: a producer needs an id above 0, and a sequence below 2^31", p.Name)
	}
	e := entry.Entry{Payload: b.Payload, Header: entry.Header{
		Kind: entry.KindRecords, Codec: b.Codec, Compression: b.Compression, Count: b.Count, Producer: c.Producer,
	}}
	return p.submit(func(at Position, now int64) (entry.Entry, *ticket, error) {
		e.Owner = p.ownerOf(c)
		if repeated, err := p.admit(e, c, at); repeated != nil || err != nil {
			return e, repeated, err
		}
		e.MaxTime = max(at.maxTime, b.MaxTime)
		if b.Untimed {
			e.MaxTime = max(e.MaxTime, now)
		}
		return e, nil, nil
	})
}

// ownerOf returns the owner for the entry of an append, or 0 while a member may be unable to read one.
// A producer that has an owner keeps it, even at a new leader whose meta log lags.
func (p *Log) ownerOf(c Conditions) uint64 {
	if c.Owner == 0 || c.Producer.ID == 0 {
		return 0
	} else if p.env.AllowsOwners() {
		return c.Owner
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, known := p.mu.proposals.find(&p.mu.committed, dedup.Key{ID: c.Producer.ID, Owner: c.Owner}); known {
		return c.Owner
	}
	return 0
}

// admit decides whether batch e may follow position at. For a repeated batch it returns the ticket
// of the original. It checks that first, because an error would tell the caller that the batch is not in the log.
func (p *Log) admit(e entry.Entry, c Conditions, at Position) (*ticket, error) {
	if e.Producer.ID != 0 {
		repeated, err := p.recognize(e.Header, c.Resume)
		if repeated != nil {
			return repeated, nil
		}
		if err = cmp.Or(p.env.CheckEpoch(e.Producer), err); err != nil {
			return nil, err
		}
	}
	if expect := c.Expect; expect != nil && *expect != at.Next {
		return nil, reason.New(reason.Conflict, "%s: the append expects offset %d, but the next one is %d",
			p.Name, *expect, at.Next).WithExpected(*expect, at.Next)
	}
	return nil, p.env.Admit(p.Name, int64(e.Size()), p.config.Load())
}

func (p *Log) recognize(h entry.Header, resume bool) (*ticket, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.mu.proposals.producer(&p.mu.committed, dedup.KeyOf(h))
	if resume && known == (dedup.Producer{}) && time.Since(p.mu.handover) > deliveryTime {
		return nil, nil
	}
	original, err := known.Check(p.Name, h.Producer, h.Count)
	if original == nil {
		return nil, err
	}
	t := &ticket{committer: p.committer, result: Result{Base: original.Base, Time: original.Time, Duplicate: true}}
	for _, f := range p.mu.proposals.list {
		if f.header.Base == original.Base && f.header.Count > 0 {
			t.proposal = f
		}
	}
	return t, nil
}

// submit gives an entry its offsets, and passes it to the committer.
func (p *Log) submit(prepare preparation) (Ticket, error) {
	p.committer.Lock()
	defer p.committer.Unlock()
	for {
		if t, err := p.trySubmit(prepare); err != ErrMoved {
			return t, err
		}
	}
}

func (p *Log) trySubmit(prepare preparation) (Ticket, error) {
	refusal := p.committer.Ready()
	p.mu.Lock()
	at, lead, closed := p.mu.proposals.head(&p.mu.committed), p.mu.lead, p.mu.closed
	p.mu.Unlock()
	if err := cmp.Or(closed, refusal); err != nil {
		return nil, err
	} else if !lead.Here {
		return nil, p.notLeader(lead)
	}
	now := max(time.Now().UnixMilli(), at.time)
	e, t, err := prepare(at, now)
	var f *Proposal
	if err == nil && t == nil {
		e.Term, e.Base, e.Time = lead.Term, at.Next, now
		f = &Proposal{header: e.Header, start: e.Start(), size: e.Size()}
		t = &ticket{p.committer, f, Result{Base: e.Base, Time: e.Time}}
		err = p.committer.Write(f, e, at.LSN+1)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.mu.lead != lead: // prepare may have missed aborted proposals
		return nil, p.notLeader(p.mu.lead)
	case err != nil:
		return nil, err
	case f != nil:
		p.mu.proposals.add(&p.mu.committed, f)
		p.committer.Queue(f)
	}
	return t, nil
}

// notLeader returns the error for an entry that this server has not added.
func (p *Log) notLeader(l Leadership) error {
	if l.Here { // it leads again, in a later term
		l = Leadership{}
	}
	return p.committer.Describe(l).Err(p.Name)
}

// Newest returns the last proposal, or nil.
func (p *Log) Newest() *Proposal {
	p.mu.Lock()
	defer p.mu.Unlock()
	if list := p.mu.proposals.list; len(list) > 0 {
		return list[len(list)-1]
	}
	return nil
}

// Proposals returns all proposals, in order.
func (p *Log) Proposals() []*Proposal {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.mu.proposals.list)
}

// Overflow returns the oldest proposal, if the partition takes appends and more than limit bytes wait.
func (p *Log) Overflow(limit int) *Proposal {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.proposals.bytes > limit && p.mu.lead.Here && p.mu.closed == nil {
		return p.mu.proposals.list[0]
	}
	return nil
}

// CommitUpTo commits the proposals whose Pending is at or below an LSN.
func (p *Log) CommitUpTo(durable wal.LSN) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for q := &p.mu.proposals; len(q.list) > 0 && q.list[0].Pending.Last <= durable; q.resolve(nil) {
		p.commit(q.list[0].header, q.list[0].start, q.list[0].size)
	}
}

// Apply commits the next entry, which any member may have proposed.
func (p *Log) Apply(index uint64, e entry.Entry) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.mu.committed.CheckNext(p.Location, wal.LSN(index), e); err != nil {
		return err
	}
	p.commit(e.Header, e.Start(), e.Size())
	if q := &p.mu.proposals; len(q.list) > 0 {
		switch oldest := q.list[0].header; {
		case e.Term > oldest.Term: // terms never fall along a log, so no proposal can be committed now
			q.abort(func(*Proposal) error { return p.notLeader(p.mu.lead) })
		case e.Term == oldest.Term && e.Kind == oldest.Kind:
			q.resolve(nil)
		}
	}
	return nil
}

// Abort resolves all proposals with errors, and returns their number. cause runs under the lock.
func (p *Log) Abort(cause func(*Proposal) error) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.proposals.abort(cause)
}

// commit shows the next entry to readers. The caller holds mu.
func (p *Log) commit(h entry.Header, start uint64, size int) {
	p.mu.committed.apply(h, start)
	if key := dedup.KeyOf(h); key.ID != 0 && p.mu.proposals.ahead[key].Last().Base == h.Base {
		delete(p.mu.proposals.ahead, key)
	}
	p.mu.unsaved += replayCost(size)
	p.wake()
}

type ticket struct {
	committer Committer
	proposal  *Proposal // nil for the repetition of a committed batch
	result    Result
}

func (t *ticket) Result() Result { return t.result }

func (t *ticket) Done() bool { return t.proposal == nil || t.proposal.done.Load() }

func (t *ticket) Wait(ctx context.Context) error {
	if t.proposal == nil {
		return nil
	}
	return t.committer.Wait(ctx, t.proposal)
}
