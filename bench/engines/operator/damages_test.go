package operator

import (
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
)

// A damage happens to one file. If it does not apply to that file, it changes nothing.
type damage struct {
	name string
	do   func(f file) tree
	// It may leave a file that looks as if the newest writes had never happened.
	shortens bool
}

var damages = []damage{
	{name: "start", do: func(f file) tree { return f.overwrite(50) }}, // a segment's first header, FRONT's first slot
	{name: "both-headers", do: func(f file) tree { return f.overwrite(50, 2048+50) }},
	{name: "second-page", do: func(f file) tree { return f.overwrite(headersSize + 10) }}, // the opening group, FRONT's second slot
	{name: "both-pages", do: func(f file) tree { return f.overwrite(50, headersSize+50) }},
	{name: "first-record", do: func(f file) tree { return f.overwrite(pick(f.frames(recordFrame), 0)) }},
	{name: "middle-record", do: func(f file) tree { return f.overwrite(pick(f.frames(recordFrame), 0.5)) }},
	{name: "last-record", do: func(f file) tree { return f.overwrite(pick(f.frames(recordFrame), 1)) }},
	{name: "first-meta", do: func(f file) tree { return f.overwrite(pick(f.frames(metaFrame), 0)) }},
	{name: "last-meta", do: func(f file) tree { return f.overwrite(pick(f.frames(metaFrame), 1)) }},
	{name: "middle-group", do: func(f file) tree { return f.overwrite(pick(f.groups(), 0.5)) }},
	{name: "last-group", do: func(f file) tree { return f.overwrite(pick(f.groups(), 1)) }}, // a seal, a mark, or the last write
	{name: "end", do: func(f file) tree { return f.overwrite(f.used() - 8) }},
	{name: "flipped-bit", do: func(f file) tree { return f.flip(pick(f.frames(recordFrame), 0.5)) }},
	{name: "cut", do: func(f file) tree { return f.cut(f.used() - f.used()/4) }, shortens: true},
	{name: "emptied", do: func(f file) tree { return f.cut(0) }, shortens: true},
	{name: "removed", do: func(f file) tree { return f.files.without(f.path) }, shortens: true},
	{name: "older", do: func(f file) tree { return f.rollBack(1) }, shortens: true},
	{name: "oldest", do: func(f file) tree { return f.rollBack(0) }, shortens: true},
}

// These are from the format.
const (
	headersSize = 4096 // bytes
	frameHeader = 16   // bytes
	recordFrame = 1
	metaFrame   = 2
)

// nowhere is the offset of a part that a file does not have.
const nowhere = 1 << 30

// A file is one of a fixture's.
type file struct {
	*fixture
	path string
}

func (f file) bytes() []byte { return []byte(f.files[f.path]) }

// used returns the size without the zeros at the end.
func (f file) used() int { return len(strings.TrimRight(f.files[f.path], "\x00")) }

// groups returns the offsets of a segment's groups.
func (f file) groups() (offsets []int) {
	if h, verdict := refdecoder.DecodeHeader(f.bytes()); verdict == refdecoder.Valid {
		for _, g := range refdecoder.Groups(f.bytes(), h.Salt) {
			offsets = append(offsets, int(g.Off))
		}
	}
	return offsets
}

// frames returns the offsets of the data in a segment's frames of one type.
func (f file) frames(ofType uint8) (offsets []int) {
	for _, frame := range f.scan() {
		if frame.Type == ofType {
			offsets = append(offsets, int(frame.Off)+frameHeader)
		}
	}
	return offsets
}

// scan returns the frames of a segment.
func (f file) scan() []refdecoder.Frame {
	h, verdict := refdecoder.DecodeHeader(f.bytes())
	if verdict != refdecoder.Valid {
		return nil
	}
	return refdecoder.ScanSegment(f.bytes(), h).Frames
}

// pick returns the first offset for 0, and the last one for 1.
func pick(offsets []int, at float64) int {
	if len(offsets) == 0 {
		return nowhere
	}
	return offsets[int(at*float64(len(offsets)-1))]
}

// overwrite inverts 8 bytes at each offset.
func (f file) overwrite(offsets ...int) tree {
	b := f.bytes()
	for _, off := range offsets {
		for i := max(off, 0); i < min(off+8, len(b)); i++ {
			b[i] ^= 0xff
		}
	}
	return f.files.with(f.path, string(b))
}

func (f file) flip(off int) tree {
	b := f.bytes()
	if off < len(b) {
		b[off] ^= 4
	}
	return f.files.with(f.path, string(b))
}

func (f file) cut(size int) tree { return f.files.with(f.path, f.files[f.path][:size]) }

// rollBack gives the file an earlier content: the first one for 0, and the last one for 1.
func (f file) rollBack(at float64) tree {
	var earlier []int
	for round, files := range f.older {
		if files.has(f.path) && files[f.path] != f.files[f.path] {
			earlier = append(earlier, round)
		}
	}
	if earlier == nil {
		return f.files
	}
	return f.files.with(f.path, f.older[pick(earlier, at)][f.path])
}

func isSegment(name string) bool { return path.Ext(name) == ".seg" }

// newestSegment returns the path of the last segment in dir that has records.
func newestSegment(files tree, dir string) string {
	for _, name := range slices.Backward(files.in(dir)) {
		if isSegment(name) && (file{&fixture{files: files}, name}).frames(recordFrame) != nil {
			return name
		}
	}
	return ""
}

// An incident is a fixture after one damage.
type incident struct {
	file
	damage  damage
	damaged tree
	sector  *sector    // nil: all bytes can be read, or there is a second damage
	parts   []incident // the two damages, each by itself; nil: there is only one
}

func (i incident) String() string {
	if i.parts != nil {
		return i.parts[0].String() + "+" + strings.TrimPrefix(i.parts[1].String(), i.fixture.String()+"/")
	}
	name := path.Base(i.path)
	if at := strings.IndexAny(name, "-"); at > 0 && len(name) > 20 { // the rest is random
		name = name[:at]
	}
	return i.fixture.String() + "/" + strings.TrimLeft(name, "0") + "/" + i.damage.name
}

// incidents returns each damage to each file of the log, unless another one has the same result.
func (f *fixture) incidents() (all []incident) {
	seen := map[uint64]bool{f.files.hash(): true}
	for _, name := range f.files.in(f.log) {
		if f.ending == restarted && name < newestSegment(f.files, f.log) {
			continue // it is as in the closed log
		}
		for _, d := range damages {
			damaged := d.do(file{f, name})
			if !seen[damaged.hash()] {
				seen[damaged.hash()] = true
				all = append(all, incident{file: file{f, name}, damage: d, damaged: damaged})
			}
		}
	}
	return all
}

// pairsOf returns n incidents with two of the single damages. A third of them has a bad sector.
func pairsOf(singles, sectors []incident, n int, r *rand.Rand) (pairs []incident) {
	for len(pairs) < n {
		first, second := singles[r.IntN(len(singles))], singles[r.IntN(len(singles))]
		if r.IntN(3) == 0 {
			second = sectors[r.IntN(len(sectors))]
		}
		if !first.damaged.has(second.path) || !first.goesWith(second) || !second.goesWith(first) {
			continue
		}
		hit := *first.fixture
		hit.files = first.damaged
		both := second.damage.do(file{&hit, second.path})
		if both.hash() != first.damaged.hash() && both.hash() != second.damaged.hash() {
			pairs = append(pairs, incident{file: first.file, damaged: both, parts: []incident{first, second}})
		}
	}
	return pairs
}

// goesWith reports whether the test tries a pair with these damages.
func (i incident) goesWith(other incident) bool {
	switch hasJournal := i.row == "journal" || i.name == "below-journal"; {
	case path.Base(i.path) == "LOCK": // it has no data
		return false
	case i.path == other.path && i.damage.shortens && other.damage.shortens: // that is one damage
		return false
	case hasJournal && i.ending == killed && i.damage.shortens: // the damage may show only in the other log, and take walctl drop
		return i.path < newestSegment(i.files, i.log) || !isSegment(i.path)
	}
	return true
}
