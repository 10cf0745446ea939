package committed

import (
	"cmp"
	"maps"
	"math"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/aborts"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/outcome"
	"github.com/tidemark/tidemark/wal"
)

// Transactions is what the entries of a partition say about transactions. The zero value has seen none.
//
// A snapshot of raft has only LastDecision. The entries before it are trimmed, or compaction has settled them. The later
// entries open their transactions again, and their markers build the index of their aborts.
type Transactions struct {
	open   map[uint64]outcome.Open // by producer
	lowest uint64                  // the lowest First, unless open is empty

	Aborts       aborts.Roots
	LastDecision uint64 // the highest one in any marker
}

// OpenOf returns the open transaction of a producer.
func (t *Transactions) OpenOf(producer uint64) outcome.Open { return t.open[producer] }

// AllOpen returns the open transactions, oldest first.
func (t *Transactions) AllOpen() []outcome.Open {
	return slices.SortedFunc(maps.Values(t.open), func(a, b outcome.Open) int { return cmp.Compare(a.First, b.First) })
}

// Highest returns the highest number of any transaction or decision.
func (t *Transactions) Highest() uint64 {
	highest := t.LastDecision
	for _, o := range t.open {
		highest = max(highest, o.Number)
	}
	return highest
}

// Apply notes entry e, which has that LSN.
func (t *Transactions) Apply(lsn wal.LSN, e entry.Entry) {
	if e.Transaction == 0 {
		return
	}
	t.set(e.Producer.ID, t.open[e.Producer.ID].After(e.Header))
	if e.Kind == entry.KindMarker {
		m := e.Marker()
		t.Aborts = t.Aborts.With(uint64(lsn), e.Header, m)
		t.LastDecision = max(t.LastDecision, m.Decision)
	}
}

func (t *Transactions) set(producer uint64, next outcome.Open) {
	old, wasOpen := t.open[producer]
	if old == next {
		return
	}
	if len(t.open) == 0 {
		t.open = map[uint64]outcome.Open{}
		t.lowest = math.MaxUint64
	}
	delete(t.open, producer)
	if wasOpen && old.First == t.lowest {
		t.lowest = math.MaxUint64
		for _, o := range t.open {
			t.lowest = min(t.lowest, o.First)
		}
	}
	if next != (outcome.Open{}) {
		t.open[producer] = next
		t.lowest = min(t.lowest, next.First)
	}
}

// Stable returns the last stable offset: each record below it is committed or aborted. A trim may have passed an open transaction.
func (s *State) Stable() uint64 {
	if len(s.Transactions.open) == 0 {
		return s.Next
	}
	return min(max(s.Transactions.lowest, s.Start), s.Next)
}

// Save adds the transactions to a checkpoint.
func (t *Transactions) Save(c *pb.Checkpoint) {
	c.LastDecision = t.LastDecision
	for _, o := range t.AllOpen() {
		producer := &pb.ProducerEpoch{Id: o.Producer.ID, Epoch: o.Producer.Epoch}
		c.Open = append(c.Open, &pb.OpenTransaction{Producer: producer, Number: o.Number, FirstOffset: o.First})
	}
	for _, l := range t.Aborts {
		c.Aborts = append(c.Aborts, &pb.AbortLink{
			Lsn: l.LSN, Offset: l.Offset, Producer: l.Producer, First: l.First, Lowest: l.Lowest, Level: uint32(l.Level),
		})
	}
}

func savedTransactions(c *pb.Checkpoint) Transactions {
	t := Transactions{LastDecision: c.LastDecision}
	for _, o := range c.Open {
		producer := entry.Producer{ID: o.Producer.GetId(), Epoch: o.Producer.GetEpoch()}
		t.set(producer.ID, outcome.Open{Producer: producer, Number: o.Number, First: o.FirstOffset})
	}
	for _, l := range c.Aborts {
		t.Aborts = append(t.Aborts, entry.Link{
			LSN: l.Lsn, Offset: l.Offset, Producer: l.Producer, First: l.First, Lowest: l.Lowest, Level: uint8(l.Level),
		})
	}
	return t
}
