package frontfile

import (
	"encoding/binary"
	"io"

	"github.com/tidemark/tidemark/segment"
)

// Slot is one of the two slots of FRONT, as its bytes say it. Section 8.
type Slot struct {
	Front
	Off        int64 // of the slot, in bytes
	Generation uint64

	// Err is nil if the slot is valid. Otherwise it is a [segment.CorruptError] or a [segment.VersionError], and
	// the other fields may be wrong.
	Err error
}

// ReadSlots returns both slots of FRONT, for people. Programs use [Read], which returns the slot
// that counts. The fields of a damaged slot are there too. If the file ends before a slot does, the
// rest of the slot counts as zeros. The error is that of r.
func ReadSlots(r io.ReaderAt, path string) (slots [2]Slot, err error) {
	buf := make([]byte, Size)
	n, err := r.ReadAt(buf, 0)
	if err != nil && err != io.EOF {
		return slots, err
	}
	for i := range slots {
		off := int64(i) * slotSize
		b := buf[off : off+slotSize]
		f := decodeSlot(b)
		slots[i] = Slot{Front: f, Off: off, Generation: f.generation}
		switch what := checkSlot(b, off); {
		case int64(n) < off+slotSize:
			slots[i].Err = &segment.CorruptError{Path: path, Offset: int64(n), Reason: "the file ends inside a slot"}
		case what == damaged:
			e := &segment.CorruptError{Path: path, Offset: off, Reason: "checksum of the slot",
				Stored: binary.LittleEndian.Uint64(b[frtSum:]), Computed: slotSum(b, off)}
			if e.Stored == e.Computed {
				e.Reason = "a field of the slot is out of range"
			}
			slots[i].Err = e
		case what != "":
			slots[i].Err = &segment.VersionError{Path: path, Offset: off, What: what}
		}
	}
	return slots, nil
}

// IsFront reports whether b begins as a slot of FRONT does.
func IsFront(b []byte) bool { return len(b) >= len(frontMagic) && [8]byte(b[:8]) == frontMagic }
