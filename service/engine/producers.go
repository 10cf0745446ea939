package engine

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// The scheme is that of Kafka's idempotent producer (KIP-98), and so are the first two numbers.
const (
	rememberedBatches = 5
	producerLife      = 7 * 24 * time.Hour // after its last batch
	maxProducers      = 100_000            // of a partition; beyond it the oldest eighth is forgotten
)

// produced is a batch that a partition remembers.
type produced struct {
	sequence, count uint32
	base            uint64
	time            int64
}

// producer is what a partition remembers of one producer. The zero value is an unknown one.
type producer struct {
	epoch   uint32
	batches [rememberedBatches]produced // newest first; unused ones have the count 0
}

// with returns the producer after its batch h.
func (p producer) with(h entry.Header) producer {
	if h.Producer.Epoch != p.epoch {
		p = producer{epoch: h.Producer.Epoch}
	}
	copy(p.batches[1:], p.batches[:])
	p.batches[0] = produced{h.Producer.Sequence, h.Count, h.Base, h.Time}
	return p
}

// check returns the original if the batch is a repetition, and an error if it is out of turn.
func (p producer) check(where string, ref entry.Producer, count uint32) (original *produced, err error) {
	if ref.Epoch < p.epoch {
		return nil, fenced(ref, p.epoch)
	}
	if ref.Epoch > p.epoch {
		p = producer{}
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

func fenced(ref entry.Producer, epoch uint32) error {
	return reason.New(reason.Fenced, "the producer has epoch %d, but a newer one has taken over with epoch %d",
		ref.Epoch, epoch).WithExpected(uint64(epoch), uint64(ref.Epoch))
}

// producers are the producers of a partition, by id. They depend only on the entries, so a replay
// builds the same ones.
type producers map[uint64]producer

// apply notes entry h. before is the time of the entry before it.
func (all producers) apply(h entry.Header, before int64) {
	if hour := time.Hour.Milliseconds(); h.Time/hour != before/hour {
		expired := h.Time - producerLife.Milliseconds()
		maps.DeleteFunc(all, func(id uint64, p producer) bool { return p.batches[0].time < expired && id != h.Producer.ID })
	}
	if h.Producer.ID == 0 {
		return
	}
	all[h.Producer.ID] = all[h.Producer.ID].with(h)
	if len(all) > maxProducers {
		oldest := slices.SortedFunc(maps.Keys(all), func(a, b uint64) int {
			return cmp.Compare(all[a].batches[0].base, all[b].batches[0].base)
		})
		for _, id := range oldest[:maxProducers/8] {
			delete(all, id)
		}
	}
}

// forgetFrom forgets the batches with that offset or a higher one.
func (all producers) forgetFrom(offset uint64) {
	for id, p := range all {
		// DeleteFunc zeroes the rest of the array.
		_ = slices.DeleteFunc(p.batches[:], func(b produced) bool { return b.base >= offset })
		if all[id] = p; p.batches[0].count == 0 {
			delete(all, id)
		}
	}
}
