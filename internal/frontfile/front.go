// Package frontfile reads and writes the file FRONT, which has a few facts about a whole log. The comment of package
// segment is the normative text of its format, and "Section 8" refers to that.
package frontfile

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Front is the content of the file FRONT. Section 8.
type Front struct {
	Log    segment.LogID
	First  segment.LSN // the first LSN or, if the log is empty, the next one
	Oldest uint64      // segments with a lower id are leftovers
	Newest uint64      // the newest segment when this was written

	// The salt of segment Newest, for a reader that cannot read its header. 0: not known.
	NewestSalt uint64

	// The file of segment Newest has grown to this size, in bytes. 0: it is not known to have grown.
	NewestSize int64

	// A recovery has made segment Newest durable up to this offset. 0: none has.
	Proved int64

	// Ready is the salt of an unused segment that Close has left for [segment.Adopt]. 0: it has left none.
	Ready uint64

	// The file of segment Trimmed has at least Length bytes. 0: no segment is trimmed.
	Trimmed uint64
	Length  int64

	// MetaSum is the [SumMeta] of the meta at the end of segment Trimmed, or at End, for a reader that cannot read all of it.
	// It is 0 if a crash may bring back a file that a truncation at the back has dropped.
	MetaSum uint64

	// Skip leads past the dropped records in the segment of record First. It may be zero.
	Skip segment.Skip

	// Ended says that the log is a checkpoint that no writer has opened. It ends at End, whatever
	// follows in the files. If End.ID is 0, it has no segment.
	Ended bool
	End   segment.Pin

	// Codecs has the bits of all codecs that frames of the log may have. Key is the newest key that the
	// log had used when this was written; 0: not known.
	Codecs segment.Codec
	Key    segment.KeyID

	generation uint64
	off        int64 // of the slot that is newer
	settled    bool  // both slots say the same
	bare       bool  // the file has given its spare space back
	unreadable bool  // the disk cannot read a slot
}

// SumMeta returns the checksum of a meta, as it is stored in the segment with that salt. nil stands for no meta. Section 8.
func SumMeta(salt uint64, stored []byte) uint64 {
	b := binary.LittleEndian.AppendUint64(nil, salt)
	if stored != nil {
		b = binary.LittleEndian.AppendUint64(b, xxhash.Sum64(stored))
	}
	return xxhash.Sum64(b)
}

// Settled reports whether both slots were valid and said the same. Then that is durable, since
// [Front.Update] syncs one slot before it writes the other. If they differ, the newer one may be
// in the page cache alone.
func (f Front) Settled() bool { return f.settled }

// FullSize returns how many bytes the file of the segment with the header h has at least, unless it
// was trimmed.
func (f Front) FullSize(h segment.Header) int64 {
	if h.ID == f.Newest {
		return max(h.Size, f.NewestSize)
	}
	return h.Size
}

// Slot returns where the newer slot begins and ends.
func (f Front) Slot() (off, end int64) { return f.off, f.off + slotSize }

// content returns f without its fields about the slots.
func (f Front) content() Front {
	f.generation, f.off, f.settled, f.bare = 0, 0, false, false
	f.unreadable = false
	return f
}

// Size is the size in bytes of the file FRONT.
const Size = 2 * slotSize

const (
	slotSize        = 4096
	version         = 1
	maxSegmentBytes = int64(1) << 35 // the limit of each length in a slot
)

var frontMagic = [8]byte{'T', 'I', 'D', 'E', 'F', 'R', 'N', 'T'}

// Offsets in a slot. Section 8.
const (
	frtVersion    = 8
	frtIncompat   = 16
	frtLog        = 24
	frtGeneration = 40
	frtFirst      = 48
	frtOldest     = 56
	frtNewest     = 64
	frtTrimmed    = 72
	frtLength     = 80
	frtKey        = 128
	frtNewestSize = 136
	frtProved     = 144
	frtReady      = 152
	frtNewestSalt = 160
	frtMetaSum    = 168
	frtSkipOff    = 176
	frtSkipLSN    = 184
	frtSkipEnd    = 192
	frtSkipMeta   = 200
	frtSkipSum    = 208
	frtSum        = slotSize - 8
)

func slotSum(b []byte, off int64) uint64 {
	var in [slotSize]byte
	copy(in[:frtSum], b)
	binary.LittleEndian.PutUint64(in[frtSum:], uint64(off))
	return xxhash.Sum64(in[:])
}

// encode returns the bytes of f for the slot at off.
func (f Front) encode(off int64) []byte {
	b := make([]byte, slotSize)
	copy(b, frontMagic[:])
	binary.LittleEndian.PutUint16(b[frtVersion:], version)
	copy(b[frtLog:], f.Log[:])
	binary.LittleEndian.PutUint64(b[frtGeneration:], f.generation)
	binary.LittleEndian.PutUint64(b[frtFirst:], uint64(f.First))
	binary.LittleEndian.PutUint64(b[frtOldest:], f.Oldest)
	binary.LittleEndian.PutUint64(b[frtNewest:], f.Newest)
	binary.LittleEndian.PutUint64(b[frtTrimmed:], f.Trimmed)
	binary.LittleEndian.PutUint64(b[frtLength:], uint64(f.Length))
	binary.LittleEndian.PutUint64(b[frtNewestSize:], uint64(f.NewestSize))
	binary.LittleEndian.PutUint64(b[frtProved:], uint64(f.Proved))
	binary.LittleEndian.PutUint64(b[frtReady:], f.Ready)
	binary.LittleEndian.PutUint64(b[frtNewestSalt:], f.NewestSalt)
	binary.LittleEndian.PutUint64(b[frtMetaSum:], f.MetaSum)
	binary.LittleEndian.PutUint64(b[frtSkipOff:], uint64(f.Skip.Off))
	binary.LittleEndian.PutUint64(b[frtSkipLSN:], uint64(f.Skip.LSN))
	binary.LittleEndian.PutUint64(b[frtSkipEnd:], uint64(f.Skip.End))
	binary.LittleEndian.PutUint64(b[frtSkipMeta:], uint64(f.Skip.Meta))
	binary.LittleEndian.PutUint64(b[frtSkipSum:], f.Skip.Sum)
	f.encodeEnd(b)
	f.encodeCodecs(b)
	binary.LittleEndian.PutUint64(b[frtSum:], slotSum(b, off))
	return b
}

// Decode reads FRONT from its bytes. whole is false if one slot does not verify. If neither
// does, the error is a [segment.VersionError] or a [segment.CorruptError].
func Decode(buf []byte, path string) (f Front, whole bool, err error) {
	var newer *segment.VersionError
	valid := 0
	for off := int64(0); off+slotSize <= int64(len(buf)) && off < Size; off += slotSize {
		b := buf[off : off+slotSize]
		switch what := checkSlot(b, off); what {
		case "":
			valid++
			got := decodeSlot(b)
			settled := valid == 2 && got.content() == f.content()
			if valid == 1 || got.generation > f.generation {
				f = got
				f.off = off
			}
			f.settled = settled
		case damaged:
		default:
			newer = &segment.VersionError{Path: path, Offset: off, What: what}
		}
	}
	switch {
	case valid > 0:
		return f, valid == 2, nil
	case newer != nil:
		return f, false, newer
	}
	return f, false, &segment.CorruptError{Path: path, Reason: "neither slot verifies"}
}

// checkSlot returns damaged for bytes that do not verify.
const damaged = "damaged"

// checkSlot returns "" if the slot is valid, damaged, or the part that this version does not know.
func checkSlot(b []byte, off int64) string {
	if [8]byte(b[:8]) != frontMagic {
		return damaged
	}
	if v := binary.LittleEndian.Uint16(b[frtVersion:]); v != version {
		return fmt.Sprintf("version %d", v)
	}
	if slotSum(b, off) != binary.LittleEndian.Uint64(b[frtSum:]) {
		return damaged
	}
	if x := binary.LittleEndian.Uint64(b[frtIncompat:]); x&^(incompatEnded|uint64(allCodecs)<<codecsShift) != 0 {
		return fmt.Sprintf("feature word %#x", x)
	}
	largest := max(binary.LittleEndian.Uint64(b[frtLength:]), binary.LittleEndian.Uint64(b[frtNewestSize:]))
	largest = max(largest, binary.LittleEndian.Uint64(b[frtProved:]))
	if largest > uint64(maxSegmentBytes) || !validEnd(b) {
		return damaged
	}
	return ""
}

func decodeSlot(b []byte) Front {
	f := Front{
		Log:        segment.LogID(b[frtLog:frtGeneration]),
		First:      segment.LSN(binary.LittleEndian.Uint64(b[frtFirst:])),
		Oldest:     binary.LittleEndian.Uint64(b[frtOldest:]),
		Newest:     binary.LittleEndian.Uint64(b[frtNewest:]),
		NewestSize: int64(binary.LittleEndian.Uint64(b[frtNewestSize:])),
		NewestSalt: binary.LittleEndian.Uint64(b[frtNewestSalt:]),
		Proved:     int64(binary.LittleEndian.Uint64(b[frtProved:])),
		Ready:      binary.LittleEndian.Uint64(b[frtReady:]),
		Trimmed:    binary.LittleEndian.Uint64(b[frtTrimmed:]),
		Length:     int64(binary.LittleEndian.Uint64(b[frtLength:])),
		MetaSum:    binary.LittleEndian.Uint64(b[frtMetaSum:]),
		generation: binary.LittleEndian.Uint64(b[frtGeneration:]),
	}
	f.Skip = segment.Skip{
		Off: int64(binary.LittleEndian.Uint64(b[frtSkipOff:])),
		LSN: segment.LSN(binary.LittleEndian.Uint64(b[frtSkipLSN:])),
		Outline: segment.Outline{
			End:  int64(binary.LittleEndian.Uint64(b[frtSkipEnd:])),
			Meta: int64(binary.LittleEndian.Uint64(b[frtSkipMeta:])),
		},
		Sum: binary.LittleEndian.Uint64(b[frtSkipSum:]),
	}
	f.Ended, f.End = decodeEnd(b)
	f.Codecs, f.Key = decodeCodecs(b)
	return f
}

// Read reads FRONT through r, and fails as [Decode] does. A slot that cannot be read counts as
// one that does not verify. If the other one does not verify either, the error is a [segment.UnreadableError]. Any other
// error is that of r.
func Read(r io.ReaderAt, path string) (f Front, whole bool, err error) {
	buf, hole, err := readAround(r, path)
	if err != nil {
		return Front{}, false, err
	}
	f, whole, err = Decode(buf, path)
	if hole != nil && errors.Is(err, segment.ErrCorrupt) {
		return Front{}, false, hole
	}
	f.unreadable = hole != nil
	return f, whole, err
}

// Verify reads both slots of FRONT. If one is damaged, it returns a [segment.CorruptError],
// although [Read] needs only one slot. A concurrent [Front.Update] may look like damage.
// Any other error is a [segment.UnreadableError], or that of r.
func Verify(r io.ReaderAt, path string) error {
	buf, hole, err := readAround(r, path)
	if err != nil || hole != nil {
		return cmp.Or(err, hole)
	}
	for off := int64(0); off < Size; off += slotSize {
		if off+slotSize > int64(len(buf)) || !IsValidSlot(buf[off:off+slotSize], off) {
			return &segment.CorruptError{Path: path, Offset: off, Reason: "a slot of FRONT does not verify"}
		}
	}
	return nil
}

// IsValidSlot reports whether b, which has the size of a slot, is valid at off.
func IsValidSlot(b []byte, off int64) bool { return checkSlot(b, off) == "" }

// readAround returns the bytes of FRONT, with zeros for those that the disk cannot read. hole is the error for those.
func readAround(r io.ReaderAt, path string) (buf []byte, hole, err error) {
	buf = make([]byte, Size)
	n, holes, err := vfs.ReadAround(r, buf, 0)
	if len(holes) > 0 {
		hole = &segment.UnreadableError{Path: path, Offset: holes[0].Off, Err: holes[0].Err}
	}
	if err == io.EOF {
		err = nil
	}
	return buf[:n], hole, err
}
