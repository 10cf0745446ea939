package partition

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// Position is the state of a partition after one entry.
type Position struct {
	LSN           wal.LSN
	Next          uint64
	time, maxTime int64
}

var origin = Position{maxTime: math.MinInt64}

// After returns the position after an entry.
func After(lsn wal.LSN, h entry.Header) Position { return Position{lsn, h.Next(), h.Time, h.MaxTime} }

// Header returns a header after which a log is at the position.
func (at Position) Header() entry.Header {
	return entry.Header{Base: at.Next, Time: at.time, MaxTime: at.maxTime}
}

// State is the result of applying the committed entries of a partition. A checkpoint saves it.
type State struct {
	Position
	Start     uint64
	producers producers

	// The producers include the entries up to this LSN and term. After a snapshot, this LSN is
	// above that of the position. A snapshot carries the latest producers, because trimmed entries cannot be replayed.
	Covered     wal.LSN
	coveredTerm uint64
}

// apply adds the next entry. start is its [entry.Entry.Start].
func (s *State) apply(h entry.Header, start uint64) {
	if s.LSN < s.Covered && h.Term > s.coveredTerm { // a takeover has lost the other entries
		s.producers.forgetFrom(s.Next)
		s.Covered = s.LSN
	}
	if s.LSN >= s.Covered {
		s.producers.apply(h, s.time)
		s.Covered, s.coveredTerm = s.LSN+1, h.Term
	}
	s.Position, s.Start = After(s.LSN+1, h), max(s.Start, start)
}

func EmptyState() State { return State{Position: origin, producers: producers{}} }

// Follow checks that a record of the log is the entry after s, and applies it. The empty state
// accepts any entry, as the first of a trimmed log.
func (s *State) Follow(at storage.Location, record wal.Record) (entry.Entry, error) {
	e, err := at.Decode(record.LSN, record.Data)
	if err != nil {
		return e, err
	}
	if s.LSN == 0 && record.LSN > 1 {
		s.Position, s.Start = Position{record.LSN - 1, e.Base, e.Time, e.MaxTime}, e.Base
	}
	if err = s.CheckNext(at, record.LSN, e); err == nil {
		s.apply(e.Header, e.Start())
	}
	return e, err
}

// CheckNext returns an error unless e can be the entry after s.
func (s *State) CheckNext(at storage.Location, lsn wal.LSN, e entry.Entry) error {
	if e.Kind == entry.KindCommand || e.Base != s.Next || e.Time < s.time || e.MaxTime < s.maxTime {
		return at.Damaged(lsn, fmt.Errorf("%w: %s with offset %d and time %d cannot follow offset %d and time %d",
			entry.ErrMalformed, e.Kind, e.Base, e.Time, s.Next, s.time))
	}
	return nil
}

// snapshotAt returns the snapshot for a log that starts after an earlier position of s.
func (s State) snapshotAt(at Position) []byte {
	s.Position, s.Start = at, min(s.Start, at.Next)
	c := s.message()
	c.Compacted = s.Start < at.Next
	data, _ := proto.Marshal(c) // it has only numbers
	return data
}

// DecodeSnapshot undoes snapshotAt.
func DecodeSnapshot(data []byte) (State, error) {
	c := new(pb.Checkpoint)
	if err := proto.Unmarshal(data, c); err != nil {
		return State{}, fmt.Errorf("%w: the snapshot: %w", entry.ErrMalformed, err)
	}
	return stateOf(c)
}

// checkpointHeader is in bytes: the length and the CRC-32C of the message.
const checkpointHeader = 8

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func encodeCheckpoint(s State, owner string) []byte {
	c := s.message()
	c.Owner = owner
	message, _ := proto.Marshal(c) // fails only if owner is not UTF-8
	return frameCheckpoint(message)
}

func (s State) message() *pb.Checkpoint {
	c := &pb.Checkpoint{
		Lsn: uint64(s.LSN), Term: s.coveredTerm, NextOffset: s.Next, TimeMs: s.time, MaxTimeMs: s.maxTime,
		StartOffset: s.Start,
	}
	if s.Covered > s.LSN {
		c.Covered = uint64(s.Covered)
	}
	for _, id := range slices.Sorted(maps.Keys(s.producers)) {
		p := s.producers[id]
		saved := &pb.ProducerState{Id: id, Epoch: p.epoch}
		for _, b := range slices.Backward(p.batches[:]) {
			if b.count > 0 {
				saved.Batches = append(saved.Batches, &pb.ProducedBatch{Sequence: b.sequence, Count: b.count, BaseOffset: b.base, TimeMs: b.time})
			}
		}
		c.Producers = append(c.Producers, saved)
	}
	return c
}

func frameCheckpoint(message []byte) []byte {
	data := binary.LittleEndian.AppendUint32(nil, uint32(len(message)))
	data = binary.LittleEndian.AppendUint32(data, crc32.Checksum(message, castagnoli))
	return append(data, message...)
}

func decodeCheckpoint(data []byte, owner string) (State, error) {
	if len(data) < checkpointHeader || int64(binary.LittleEndian.Uint32(data)) != int64(len(data)-checkpointHeader) {
		return State{}, fmt.Errorf("its size, %d bytes, is not the one in its header", len(data))
	}
	message, c := data[checkpointHeader:], new(pb.Checkpoint)
	if got, want := crc32.Checksum(message, castagnoli), binary.LittleEndian.Uint32(data[4:]); got != want {
		return State{}, fmt.Errorf("checksum %08x, want %08x", got, want)
	}
	if err := proto.Unmarshal(message, c); err != nil {
		return State{}, err
	}
	if c.Owner != owner {
		return State{}, fmt.Errorf("it belongs to %q, want %q", c.Owner, owner)
	}
	return stateOf(c)
}

func stateOf(c *pb.Checkpoint) (State, error) {
	if c.Lsn == 0 || c.StartOffset > c.NextOffset {
		return State{}, errors.New("its offsets are out of order")
	}
	s := State{Position{wal.LSN(c.Lsn), c.NextOffset, c.TimeMs, c.MaxTimeMs}, c.StartOffset, producers{}, wal.LSN(max(c.Lsn, c.Covered)), c.Term}
	for _, p := range c.Producers {
		for _, b := range p.Batches {
			h := entry.Header{Producer: entry.Producer{Epoch: p.Epoch, Sequence: b.Sequence}, Count: b.Count, Base: b.BaseOffset, Time: b.TimeMs}
			s.producers[p.Id] = s.producers[p.Id].with(h)
		}
	}
	return s, nil
}

// The scheme is that of Kafka's idempotent producer (KIP-98), and so are the first two numbers.
const (
	rememberedBatches = 5
	ProducerLife      = 7 * 24 * time.Hour // after its last batch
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
		return nil, catalog.Fenced(ref, p.epoch)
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

// producers are the producers of a partition, by id. They depend only on the entries, so a replay builds the same ones.
type producers map[uint64]producer

// apply notes entry h. before is the time of the entry before it.
func (all producers) apply(h entry.Header, before int64) {
	if hour := time.Hour.Milliseconds(); h.Time/hour != before/hour {
		expired := h.Time - ProducerLife.Milliseconds()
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
