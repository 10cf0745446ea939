package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/wal"
)

const checkpointHeader = 8 // bytes: the length and the CRC-32C of the message

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// replayCost estimates the work to replay an entry of size bytes. Small entries cost more than their
// bytes.
func replayCost(size int) int64 { return int64(size) + 256 }

func (p *ledger) checkpointIfDue() error {
	p.upkeep.Lock()
	defer p.upkeep.Unlock()
	p.mu.Lock()
	due := p.mu.unsaved >= p.engine.options.CheckpointEvery && p.mu.closed == nil
	p.mu.Unlock()
	if !due {
		return nil
	}
	return p.checkpoint()
}

// checkpoint saves the committed state, unless the file has it already. The caller holds upkeep.
func (p *ledger) checkpoint() error {
	p.mu.Lock()
	s, unsaved := p.mu.committed, p.mu.unsaved
	if unsaved > 0 {
		s.producers = maps.Clone(s.producers)
	}
	p.mu.Unlock()
	if unsaved == 0 {
		return nil
	}
	if err := p.writer.sync(); err != nil {
		return err
	}
	if err := p.engine.store.replace(p.checkpointFile(), encodeCheckpoint(s, p.owner)); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.unsaved -= unsaved
	return nil
}

func encodeCheckpoint(s state, owner string) []byte {
	c := s.message()
	c.Owner = owner
	message, _ := proto.Marshal(c) // fails only if owner is not UTF-8
	return frameCheckpoint(message)
}

func (s state) message() *pb.Checkpoint {
	c := &pb.Checkpoint{
		Lsn: uint64(s.lsn), Term: s.coveredTerm, NextOffset: s.next, TimeMs: s.time, MaxTimeMs: s.maxTime,
		StartOffset: s.start,
	}
	if s.covered > s.lsn {
		c.Covered = uint64(s.covered)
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

func decodeCheckpoint(data []byte, owner string) (state, error) {
	if len(data) < checkpointHeader || int64(binary.LittleEndian.Uint32(data)) != int64(len(data)-checkpointHeader) {
		return state{}, fmt.Errorf("its size, %d bytes, is not the one in its header", len(data))
	}
	message, c := data[checkpointHeader:], new(pb.Checkpoint)
	if got, want := crc32.Checksum(message, castagnoli), binary.LittleEndian.Uint32(data[4:]); got != want {
		return state{}, fmt.Errorf("checksum %08x, want %08x", got, want)
	}
	if err := proto.Unmarshal(message, c); err != nil {
		return state{}, err
	}
	if c.Owner != owner {
		return state{}, fmt.Errorf("it belongs to %q, want %q", c.Owner, owner)
	}
	return stateOf(c)
}

func stateOf(c *pb.Checkpoint) (state, error) {
	if c.Lsn == 0 || c.StartOffset > c.NextOffset {
		return state{}, errors.New("its offsets are out of order")
	}
	s := state{position{wal.LSN(c.Lsn), c.NextOffset, c.TimeMs, c.MaxTimeMs}, c.StartOffset, producers{}, wal.LSN(max(c.Lsn, c.Covered)), c.Term}
	for _, p := range c.Producers {
		for _, b := range p.Batches {
			h := entry.Header{Producer: entry.Producer{Epoch: p.Epoch, Sequence: b.Sequence}, Count: b.Count, Base: b.BaseOffset, Time: b.TimeMs}
			s.producers[p.Id] = s.producers[p.Id].with(h)
		}
	}
	return s, nil
}
