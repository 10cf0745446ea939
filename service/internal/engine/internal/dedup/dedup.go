// Package dedup remembers the last batches of each producer in a partition, and so recognizes a
// repeated append. It does no I/O.
package dedup

import (
	"cmp"
	"maps"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/producers"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
)

// The scheme is that of Kafka's idempotent producer (KIP-98), and so are the first two numbers.
const (
	rememberedBatches = 5
	Life              = 7 * 24 * time.Hour // after its last batch
	maxProducers      = 100_000            // of a partition; beyond it, the owners that have most lose their oldest ones
)

// Batch is a batch that a partition remembers.
type Batch struct {
	sequence, count uint32
	Base            uint64
	Time            int64
}

// Producer is what a partition remembers of one producer. The zero value is an unknown one.
type Producer struct {
	epoch         uint32
	transactional bool                     // its last batch was in a transaction
	batches       [rememberedBatches]Batch // newest first; unused ones have the count 0
}

// Last returns the newest batch.
func (p Producer) Last() Batch { return p.batches[0] }

// With returns the producer after its batch h.
func (p Producer) With(h entry.Header) Producer {
	if h.Producer.Epoch != p.epoch {
		p = Producer{epoch: h.Producer.Epoch}
	}
	p.transactional = h.Transaction != 0
	copy(p.batches[1:], p.batches[:])
	p.batches[0] = Batch{h.Producer.Sequence, h.Count, h.Base, h.Time}
	return p
}

// Check returns the original if the batch is a repetition, and an error if it is out of turn.
func (p Producer) Check(where string, ref entry.Producer, count uint32) (original *Batch, err error) {
	if ref.Epoch < p.epoch {
		return nil, producers.Fenced(ref, p.epoch)
	}
	if ref.Epoch > p.epoch {
		p = Producer{}
	}
	for _, b := range p.batches {
		if b.sequence == ref.Sequence && b.count == count {
			return new(b), nil
		}
	}
	if next := (p.batches[0].sequence + p.batches[0].count) & entry.MaxSequence; ref.Sequence != next {
		return nil, reason.New(reason.SequenceGap, "%s: the producer sent sequence %d, want %d",
			where, ref.Sequence, next).WithExpected(uint64(next), uint64(ref.Sequence))
	}
	return nil, nil
}

// Key identifies a producer.
type Key struct{ ID, Owner uint64 }

// KeyOf returns the key of the producer of a batch. A marker is no batch, and has the zero key.
func KeyOf(h entry.Header) Key {
	if h.Kind == entry.KindMarker {
		return Key{}
	}
	return Key{h.Producer.ID, h.Owner}
}

// Table has the producers of a partition. They depend only on the entries, so a replay builds the same ones.
//
// A producer may have begun before entries had owners. So a new producer with an owner starts as a copy of
// the one with its id and no owner. The original stays, since the table cannot tell which owner is the true
// one. This guarantees that no entry changes the state that another owner sees.
type Table map[Key]Producer

// Apply notes entry h. before is the time of the entry before it.
func (all Table) Apply(h entry.Header, before int64) {
	if hour := time.Hour.Milliseconds(); h.Time/hour != before/hour {
		expired := h.Time - Life.Milliseconds()
		maps.DeleteFunc(all, func(k Key, p Producer) bool { return p.batches[0].Time < expired && k.ID != h.Producer.ID })
	}
	key := KeyOf(h)
	if key.ID == 0 {
		return
	}
	p, known := all[key]
	if !known {
		p = all[Key{ID: key.ID}]
	}
	all[key] = p.With(h)
	if len(all) > maxProducers {
		all.evict(maxProducers / 8)
	}
}

func (all Table) evict(n int) {
	type aged struct {
		Key
		base uint64
	}
	list, held := make([]aged, 0, len(all)), map[uint64]int{}
	for key, p := range all {
		list = append(list, aged{key, p.Last().Base})
		held[key.Owner]++
	}
	slices.SortFunc(list, func(a, b aged) int { return cmp.Or(cmp.Compare(a.base, b.base), cmp.Compare(a.Owner, b.Owner)) })
	for _, p := range share.Evict(list, func(p aged) uint64 { return p.Owner }, held, n) {
		delete(all, p.Key)
	}
}

// ForgetFrom forgets the batches with that offset or a higher one.
func (all Table) ForgetFrom(offset uint64) {
	for id, p := range all {
		// DeleteFunc zeroes the rest of the array.
		_ = slices.DeleteFunc(p.batches[:], func(b Batch) bool { return b.Base >= offset })
		if all[id] = p; p.batches[0].count == 0 {
			delete(all, id)
		}
	}
}

// Encode returns the table as a checkpoint has it: by id, and then by owner.
func (all Table) Encode() (list []*pb.ProducerState) {
	byID := func(a, b Key) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Owner, b.Owner)) }
	for _, key := range slices.SortedFunc(maps.Keys(all), byID) {
		p := all[key]
		saved := &pb.ProducerState{Id: key.ID, Owner: key.Owner, Epoch: p.epoch, Transactional: p.transactional}
		for _, b := range slices.Backward(p.batches[:]) {
			if b.count > 0 {
				saved.Batches = append(saved.Batches, &pb.ProducedBatch{Sequence: b.sequence, Count: b.count, BaseOffset: b.Base, TimeMs: b.Time})
			}
		}
		list = append(list, saved)
	}
	return list
}

// Decode undoes Encode.
func Decode(list []*pb.ProducerState) Table {
	all := Table{}
	for _, p := range list {
		key := Key{p.Id, p.Owner}
		for _, b := range p.Batches {
			h := entry.Header{Producer: entry.Producer{Epoch: p.Epoch, Sequence: b.Sequence}, Count: b.Count, Base: b.BaseOffset, Time: b.TimeMs}
			producer := all[key].With(h)
			producer.transactional = p.Transactional
			all[key] = producer
		}
	}
	return all
}
