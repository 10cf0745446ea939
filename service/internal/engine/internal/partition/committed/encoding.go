package committed

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/dedup"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// Message returns the state without its annex.
func (s *State) Message() *pb.Checkpoint {
	c := &pb.Checkpoint{
		Lsn:         uint64(s.LSN),
		Term:        s.coveredTerm,
		NextOffset:  s.Next,
		TimeMs:      s.Time,
		MaxTimeMs:   s.MaxTime,
		StartOffset: s.Start,
		Producers:   s.Producers.Encode(),
	}
	s.Transactions.Save(c)
	if s.Covered > s.LSN {
		c.Covered = uint64(s.Covered)
	}
	return c
}

func fromMessage(c *pb.Checkpoint) (State, error) {
	if c.Lsn == 0 || c.StartOffset > c.NextOffset {
		return State{}, errors.New("its offsets are out of order")
	}
	return State{
		Position:    Position{LSN: wal.LSN(c.Lsn), Next: c.NextOffset, Time: c.TimeMs, MaxTime: c.MaxTimeMs},
		Start:       c.StartOffset,
		Producers:   dedup.Decode(c.Producers),
		Covered:     wal.LSN(max(c.Lsn, c.Covered)),
		coveredTerm: c.Term,
		Annex:       c.ProtoReflect().GetUnknown(),

		Transactions: savedTransactions(c),
	}, nil
}

// SnapshotAt returns the snapshot for a log that starts after an earlier position of s.
func (s *State) SnapshotAt(at Position) []byte {
	earlier := *s
	earlier.Position = at
	earlier.Start = min(s.Start, at.Next)
	earlier.Transactions = Transactions{LastDecision: s.Transactions.LastDecision}
	c := earlier.Message()
	c.Compacted = earlier.Start < at.Next
	data, _ := proto.Marshal(c) // it has only numbers
	return data
}

// DecodeSnapshot undoes [State.SnapshotAt].
func DecodeSnapshot(data []byte) (State, error) {
	c := new(pb.Checkpoint)
	if err := proto.Unmarshal(data, c); err != nil {
		return State{}, fmt.Errorf("%w: the snapshot: %w", entry.ErrMalformed, err)
	}
	return fromMessage(c)
}

// checkpointHeader is in bytes: the length and the CRC-32C of the message.
const checkpointHeader = 8

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// EncodeCheckpoint returns the content of the checkpoint file. owner is that of the partition's storage.Location.
func EncodeCheckpoint(s State, owner string) []byte {
	c := s.Message()
	c.ProtoReflect().SetUnknown(s.Annex)
	return CheckpointFile(c, owner)
}

// CheckpointFile sets the owner of c, and returns the content of its file.
func CheckpointFile(c *pb.Checkpoint, owner string) []byte {
	c.Owner = owner
	message, _ := proto.Marshal(c) // fails only if owner is not UTF-8
	return frameCheckpoint(message)
}

func frameCheckpoint(message []byte) []byte {
	data := binary.LittleEndian.AppendUint32(nil, uint32(len(message)))
	data = binary.LittleEndian.AppendUint32(data, crc32.Checksum(message, castagnoli))
	return append(data, message...)
}

// DecodeCheckpoint undoes [EncodeCheckpoint]. It refuses a file that is damaged, or has another owner.
func DecodeCheckpoint(data []byte, owner string) (State, error) {
	if len(data) < checkpointHeader || int64(binary.LittleEndian.Uint32(data)) != int64(len(data)-checkpointHeader) {
		return State{}, fmt.Errorf("its size, %d bytes, is not the one in its header", len(data))
	}
	message := data[checkpointHeader:]
	if got, want := crc32.Checksum(message, castagnoli), binary.LittleEndian.Uint32(data[4:]); got != want {
		return State{}, fmt.Errorf("checksum %08x, want %08x", got, want)
	}
	c := new(pb.Checkpoint)
	if err := proto.Unmarshal(message, c); err != nil {
		return State{}, err
	}
	if c.Owner != owner {
		return State{}, fmt.Errorf("it belongs to %q, want %q", c.Owner, owner)
	}
	return fromMessage(c)
}
