package partition

import (
	"slices"
	"sync/atomic"

	"github.com/tidemark/tidemark/service/internal/engine/internal/dedup"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// Proposal is an entry that has its offsets, and is not committed yet.
type Proposal struct {
	Pending  wal.Pending   // a local committer sets it in Write
	Resolved chan struct{} // if Write sets it, it is closed with the outcome

	entry entry.Entry // without the payload of a batch, which belongs to the caller
	size  int         // with it, in bytes

	done atomic.Bool
	err  error // written before done
}

func newProposal(e entry.Entry) *Proposal {
	p := &Proposal{entry: e, size: e.Size()}
	if e.Kind == entry.KindRecords {
		p.entry.Payload = nil
	}
	return p
}

// Done reports whether the outcome is known.
func (p *Proposal) Done() bool { return p.done.Load() }

// Err returns the outcome, once it is known.
func (p *Proposal) Err() error { return p.err }

// proposals is the queue of a partition's proposals. The tracker's lock guards it. A parameter s is
// the committed state that they follow.
type proposals struct {
	list      []*Proposal // oldest first
	bytes     int         // the sum of their sizes
	producers dedup.Table // only those with a batch in list, as they will be once all of it is committed
	aborted   uint64      // the number of proposals that have failed
}

// oldest returns nil if there is no proposal.
func (q *proposals) oldest() *Proposal {
	if len(q.list) == 0 {
		return nil
	}
	return q.list[0]
}

// end returns the position after the proposals. Its LSN is valid only if the committer sets Proposal.Pending.
func (q *proposals) end(s *committed.State) committed.Position {
	if len(q.list) == 0 {
		return s.Position
	}
	newest := q.list[len(q.list)-1]
	return committed.After(newest.Pending.Last, newest.entry.Header)
}

// batchAt returns the proposal whose records begin at an offset, or nil.
func (q *proposals) batchAt(base uint64) *Proposal {
	for _, p := range slices.Backward(q.list) {
		if p.entry.Base == base && p.entry.Count > 0 {
			return p
		}
	}
	return nil
}

// find returns a producer as it will be after the proposals.
func (q *proposals) find(s *committed.State, key dedup.Key) (p dedup.Producer, known bool) {
	if ahead, ok := q.producers[key]; ok {
		return ahead, true
	}
	p, known = s.Producers[key]
	return p, known
}

// producer is like find, but lets a new producer inherit as in a dedup.Table.
func (q *proposals) producer(s *committed.State, key dedup.Key) dedup.Producer {
	p, known := q.find(s, key)
	if !known {
		p, _ = q.find(s, dedup.Key{ID: key.ID})
	}
	return p
}

func (q *proposals) add(s *committed.State, p *Proposal) {
	if key := dedup.KeyOf(p.entry.Header); key.ID != 0 {
		q.producers[key] = q.producer(s, key).With(p.entry.Header)
	}
	q.list = append(q.list, p)
	q.bytes += p.size
}

// noteCommit leaves a producer to the committed state once its last proposed batch is there.
func (q *proposals) noteCommit(h entry.Header) {
	if key := dedup.KeyOf(h); key.ID != 0 && q.producers[key].Last().Base == h.Base {
		delete(q.producers, key)
	}
}

// resolveOldest removes the oldest proposal, and gives it its outcome.
func (q *proposals) resolveOldest(err error) {
	p := q.list[0]
	q.list[0] = nil
	q.bytes -= p.size
	if len(q.list) > 1 {
		q.list = q.list[1:]
	} else {
		q.list = q.list[:0] // so a lone writer keeps the array
	}
	p.err = err
	p.done.Store(true)
	if p.Resolved != nil {
		close(p.Resolved)
	}
}

// abort resolves all proposals with errors, and returns their number.
func (q *proposals) abort(cause func(*Proposal) error) int {
	n := len(q.list)
	for range n {
		q.resolveOldest(cause(q.oldest()))
	}
	clear(q.producers)
	q.aborted += uint64(n)
	return n
}
