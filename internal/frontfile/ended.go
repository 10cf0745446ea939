package frontfile

import (
	"encoding/binary"

	"github.com/tidemark/tidemark/segment"
)

// This file has the part of FRONT that ends a checkpoint. Section 8.

// incompatEnded is a bit of the word incompat in FRONT.
const incompatEnded = 1 << 0

// Offsets in a slot. Section 8.
const (
	frtEndID     = 88
	frtEndSalt   = 96
	frtEndLength = 104
	frtEndChain  = 112
	frtEndLast   = 120
)

func (f Front) encodeEnd(b []byte) {
	if !f.Ended {
		return
	}
	binary.LittleEndian.PutUint64(b[frtIncompat:], incompatEnded)
	binary.LittleEndian.PutUint64(b[frtEndID:], f.End.ID)
	binary.LittleEndian.PutUint64(b[frtEndSalt:], f.End.Salt)
	binary.LittleEndian.PutUint64(b[frtEndLength:], uint64(f.End.Length))
	binary.LittleEndian.PutUint64(b[frtEndChain:], f.End.Chain)
	binary.LittleEndian.PutUint64(b[frtEndLast:], uint64(f.End.Last))
}

// decodeEnd returns the end in a slot. All bytes before it are durable.
func decodeEnd(b []byte) (ended bool, end segment.Pin) {
	ended = binary.LittleEndian.Uint64(b[frtIncompat:])&incompatEnded != 0
	id, length := binary.LittleEndian.Uint64(b[frtEndID:]), int64(binary.LittleEndian.Uint64(b[frtEndLength:]))
	if !ended || id == 0 {
		return ended, segment.Pin{}
	}
	return true, segment.Pin{
		ID:      id,
		Salt:    binary.LittleEndian.Uint64(b[frtEndSalt:]),
		Length:  length,
		Durable: length,
		Chain:   binary.LittleEndian.Uint64(b[frtEndChain:]),
		Last:    segment.LSN(binary.LittleEndian.Uint64(b[frtEndLast:])),
	}
}

// validEnd reports whether the end in a slot is in range.
func validEnd(b []byte) bool {
	_, end := decodeEnd(b)
	return end.ID == 0 || segment.HeaderSize <= end.Length && end.Length <= maxSegmentBytes
}

// EndInRange reports whether the segment in which f ends the log is from Oldest to Newest, if there
// is one.
func (f Front) EndInRange() bool {
	return f.End.ID == 0 || f.Oldest <= f.End.ID && f.End.ID <= f.Newest
}
