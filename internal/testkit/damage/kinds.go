package damage

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
)

// Kind is a kind of damage.
type Kind struct {
	Name string
	Do   func(*Log)
}

// Kinds lists all kinds. Each expects a sound log of at least four segments that its process did not
// close. At least two groups in each segment must be larger than 1 KiB, also the last one. No
// watermark covers that yet.
var Kinds = []Kind{
	{"the last write reached the disk in part (torn tail)", TornTail},
	{"the last group is damaged, which may be torn (ambiguous tail)", AmbiguousTail},
	{"random bytes after the last group", RandomTail},
	{"a bit flipped in the data of a record", FlippedBit},
	{"a bit flipped in the header of a group", FlippedGroup},
	{"a bit flipped in an opening group", FlippedOpening},
	{"a sector of 512 bytes is zero", ZeroSector},
	{"a page of 4096 bytes is zero", ZeroPage},
	{"the first segment is missing", NoFirst},
	{"a segment in the middle is missing", NoMiddle},
	{"the last segment is missing", NoLast},
	{"a segment in the middle is empty", Emptied},
	{"a segment in the middle is cut short", CutMiddle},
	{"the last segment is cut short", CutLast},
	{"a segment in the middle has an older content", OlderMiddle},
	{"two segments are swapped", Swapped},
	{"a segment has the name of another file", Renamed},
	{"the first copy of a segment's header is damaged", OneHeader},
	{"both copies of a segment's header are damaged", BothHeaders},
	{"the seal of a segment is damaged", NoSeal},
	{"the index of a segment is damaged", NoIndex},
	{"one slot of FRONT is damaged", OneSlot},
	{"both slots of FRONT are damaged", BothSlots},
	{"FRONT is empty", EmptyFront},
	{"FRONT is missing", NoFront},
	{"a segment of another log replaces one", ForeignInstead},
	{"a segment of another log is there too", ForeignToo},
	{"a segment cannot be opened (permission denied)", Denied},
	{"a copy that was made file by file while the log was written", CopiedLive},
}

// TornTail loses the first sector of the last group, which the disk did not write. The rest of the
// group is there.
func TornTail(l *Log) {
	last := l.last()
	l.zero(l.segment(1), last.Off, last.Off/512*512+512)
}

// AmbiguousTail flips a bit in the last group.
func AmbiguousTail(l *Log) { l.flip(l.segment(1), l.last().Off+200) }

// last returns the last group of the log.
func (l *Log) last() refdecoder.Group {
	groups := l.groups(l.segment(1))
	return groups[len(groups)-1]
}

// RandomTail writes random bytes after the last group, up to the end of the file.
func RandomTail(l *Log) {
	l.change(l.segment(1), l.last().End, 1<<40, func(b []byte) { noise(b, 1) })
}

func noise(b []byte, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	for i := range b {
		b[i] = byte(r.Uint32())
	}
}

// FlippedBit flips a bit in the data of a record in the middle.
func FlippedBit(l *Log) { l.flip(l.segment(.5), l.inner().Off+64+16+1) }

// inner returns a group in the middle of the log.
func (l *Log) inner() refdecoder.Group {
	groups := l.groups(l.segment(.5))
	return groups[len(groups)/2]
}

// FlippedGroup flips a bit in the header of a group.
func FlippedGroup(l *Log) { l.flip(l.segment(.5), l.inner().Off+16) }

// FlippedOpening flips a bit in the opening frame of a segment.
func FlippedOpening(l *Log) { l.flip(l.segment(.5), 4096+64+16+40) }

// ZeroSector sets a sector to zero.
func ZeroSector(l *Log) {
	off := l.inner().Off/512*512 + 512
	l.zero(l.segment(.5), off, off+512)
}

// ZeroPage sets a page to zero.
func ZeroPage(l *Log) { l.zero(l.segment(.5), 8192, 12288) }

// NoFirst removes the first segment.
func NoFirst(l *Log) { delete(l.Files, l.segment(0)) }

// NoMiddle removes a segment in the middle.
func NoMiddle(l *Log) { delete(l.Files, l.segment(.5)) }

// NoLast removes the last segment.
func NoLast(l *Log) { delete(l.Files, l.segment(1)) }

// Emptied makes a segment empty.
func Emptied(l *Log) { l.cut(l.segment(.5), 0) }

// CutMiddle cuts a segment off in the middle of a group.
func CutMiddle(l *Log) { l.cut(l.segment(.5), int(l.inner().Off+500)) }

// CutLast cuts off the last group and a part of the one before.
func CutLast(l *Log) {
	groups := l.groups(l.segment(1))
	l.cut(l.segment(1), int(groups[len(groups)-2].Off+500))
}

// OlderMiddle restores the content that a segment had before its last groups were written.
func OlderMiddle(l *Log) { l.zero(l.segment(.5), l.inner().Off, 1<<40) }

// Swapped swaps the names of two segments.
func Swapped(l *Log) {
	a, b := l.segment(.3), l.segment(.6)
	l.Files[a], l.Files[b] = l.Files[b], l.Files[a]
}

// Renamed gives a segment a name that is not one of the log's.
func Renamed(l *Log) { l.rename(l.segment(.5), "old."+l.segment(.5)+".bak") }

// OneHeader damages the first copy of a header.
func OneHeader(l *Log) { l.flip(l.segment(.5), 50) }

// BothHeaders damages both copies of a header.
func BothHeaders(l *Log) { l.zero(l.segment(.5), 0, 4096) }

// seal returns the seal of a segment in the middle.
func (l *Log) seal() refdecoder.Group {
	groups := l.groups(l.segment(.5))
	return groups[len(groups)-1]
}

// NoSeal damages the header of a seal.
func NoSeal(l *Log) { l.flip(l.segment(.5), l.seal().Off+8) }

// NoIndex damages an index.
func NoIndex(l *Log) { l.flip(l.segment(.5), l.seal().Off+64+16+64+16+4) }

// OneSlot damages one slot of FRONT.
func OneSlot(l *Log) { l.flip(Front, 50) }

// BothSlots damages both slots of FRONT.
func BothSlots(l *Log) {
	l.flip(Front, 50)
	l.flip(Front, 4096+50)
}

// EmptyFront makes FRONT empty.
func EmptyFront(l *Log) { l.cut(Front, 0) }

// NoFront removes FRONT.
func NoFront(l *Log) { delete(l.Files, Front) }

// ForeignInstead replaces a segment by one of another log.
func ForeignInstead(l *Log) {
	h, _ := refdecoder.DecodeHeader(l.Files[l.segment(.5)])
	l.foreign(l.segment(.5), h.ID)
}

// ForeignToo adds a segment of another log, with the next id.
func ForeignToo(l *Log) {
	h, _ := refdecoder.DecodeHeader(l.Files[l.segment(1)])
	name := fmt.Sprintf("%016x.seg", h.ID+1)
	l.Files[name] = l.Files[l.segment(1)]
	l.foreign(name, h.ID+1)
}

// foreign makes the header of a segment that of segment id of another log.
func (l *Log) foreign(name string, id uint64) {
	l.change(name, 0, 4096, func(b []byte) {
		for _, b := range [][]byte{b[:2048], b[2048:]} {
			b[32] ^= 0xff // of the log's id
			put(b[48:], id)
			put(b[2040:], xxhash.Sum64(b[:2040]))
		}
	})
}

// put writes a number as the format does.
func put(b []byte, v uint64) {
	for i := range 8 {
		b[i] = byte(v >> (8 * i))
	}
}

// Denied takes away the permission to open a segment.
func Denied(l *Log) { l.Denied = map[string]bool{l.segment(.5): true} }

// CopiedLive is what a copy has that was made file by file, beside the writer. When the last
// segment was copied, the writer had filled half of it. Then it began the next one, which was not
// there when the copy began, and dropped the first segment. FRONT was copied last and says so.
func CopiedLive(l *Log) {
	newest, _ := refdecoder.DecodeHeader(l.Files[l.segment(1)])
	second, _ := refdecoder.DecodeHeader(l.Files[l.Segments()[1]])
	o, _ := refdecoder.DecodeOpening(l.Files[l.Segments()[1]], second)
	l.change(Front, 0, 8192, func(b []byte) {
		for off := uint64(0); off < 8192; off += 4096 {
			slot := b[off : off+4096]
			put(slot[48:], o.Base)
			put(slot[56:], second.ID)
			put(slot[64:], newest.ID)
			put(slot[4088:], off)
			put(slot[4088:], xxhash.Sum64(slot))
		}
	})
	NoLast(l)
	last := l.segment(1)
	h, _ := refdecoder.DecodeHeader(l.Files[last])
	groups := l.groups(last)
	written := l.Files[last][:groups[len(groups)/2].Off]
	l.Files[last] = append(slices.Clip(written), make([]byte, h.Size-int64(len(written)))...)
}
