package partition

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/engine/internal/dedup"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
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
	producers dedup.Table

	// The producers include the entries up to this LSN and term. After a snapshot, this LSN is
	// above that of the position. A snapshot carries the latest producers, because trimmed entries cannot be replayed.
	Covered     wal.LSN
	coveredTerm uint64

	Annex []byte // the fields of its checkpoint that Env.Annex has added
}

// apply adds the next entry. start is its [entry.Entry.Start].
func (s *State) apply(h entry.Header, start uint64) {
	if s.LSN < s.Covered && h.Term > s.coveredTerm { // a takeover has lost the other entries
		s.producers.ForgetFrom(s.Next)
		s.Covered = s.LSN
	}
	if s.LSN >= s.Covered {
		s.producers.Apply(h, s.time)
		s.Covered, s.coveredTerm = s.LSN+1, h.Term
	}
	s.Position, s.Start = After(s.LSN+1, h), max(s.Start, start)
}

func EmptyState() State { return State{Position: origin, producers: dedup.Table{}} }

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
	c.ProtoReflect().SetUnknown(s.Annex)
	return CheckpointFile(c, owner)
}

// CheckpointFile sets the owner of c, and returns the content of its file.
func CheckpointFile(c *pb.Checkpoint, owner string) []byte {
	c.Owner = owner
	message, _ := proto.Marshal(c) // fails only if owner is not UTF-8
	return frameCheckpoint(message)
}

func (s State) message() *pb.Checkpoint {
	c := &pb.Checkpoint{
		Lsn: uint64(s.LSN), Term: s.coveredTerm, NextOffset: s.Next, TimeMs: s.time, MaxTimeMs: s.maxTime,
		StartOffset: s.Start, Producers: s.producers.Encode(),
	}
	if s.Covered > s.LSN {
		c.Covered = uint64(s.Covered)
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
	at := Position{wal.LSN(c.Lsn), c.NextOffset, c.TimeMs, c.MaxTimeMs}
	return State{at, c.StartOffset, dedup.Decode(c.Producers), wal.LSN(max(c.Lsn, c.Covered)), c.Term, c.ProtoReflect().GetUnknown()}, nil
}
