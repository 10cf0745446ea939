package damage

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
)

// Random damages a random file at a random place, and returns what it did. older has the files as
// they were at an earlier time.
func Random(l, older *Log, r *rand.Rand) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(l.Files)), func(name string) bool { return name == "LOCK" })
	if len(names) == 0 {
		return "nothing is left to damage"
	}
	name, other := names[r.IntN(len(names))], names[r.IntN(len(names))]
	size := len(l.Files[name])
	off := int64(r.IntN(size + 1))
	if size > 0 && r.IntN(2) == 0 { // most of a file is empty, so look for a group
		h, _ := refdecoder.DecodeHeader(l.Files[name])
		if groups := refdecoder.Groups(l.Files[name], h.Salt); len(groups) > 0 {
			off = min(groups[r.IntN(len(groups))].Off+int64(r.IntN(200)), int64(size-1))
		}
	}
	sector, page := off/512*512, off/4096*4096
	random := func(b []byte) { noise(b, r.Uint64()) }
	does := []struct {
		what string
		do   func()
	}{
		{"flips a bit", func() { l.flip(name, off) }},
		{"changes a byte", func() { l.change(name, off, off+1, random) }},
		{"changes 40 bytes", func() { l.change(name, off, off+40, random) }},
		{"clears 8 bytes", func() { l.zero(name, off&^7, off&^7+8) }},
		{"clears the sector", func() { l.zero(name, sector, sector+512) }},
		{"fills the sector with noise", func() { l.change(name, sector, sector+512, random) }},
		{"clears the page", func() { l.zero(name, page, page+4096) }},
		{"clears the rest", func() { l.zero(name, off, int64(size)) }},
		{"fills the rest with noise", func() { l.change(name, off, int64(size), random) }},
		{"cuts the file", func() { l.cut(name, int(off)) }},
		{"makes the file longer", func() { l.Files[name] = append(slices.Clip(l.Files[name]), make([]byte, off)...) }},
		{"removes the file", func() { delete(l.Files, name) }},
		{"renames the file", func() { l.rename(name, "old."+name) }},
		{"renames the file to " + other, func() { l.rename(name, other) }},
		{"swaps the file with " + other, func() { l.Files[name], l.Files[other] = l.Files[other], l.Files[name] }},
		{"copies the file", func() { l.Files["copy."+name] = l.Files[name] }},
		{"damages the first header", func() { l.flip(name, off%2048) }},
		{"damages the second header", func() { l.flip(name, 2048+off%2048) }},
		{"damages both headers", func() { l.zero(name, 0, 4096) }},
		{"restores an older content", func() {
			if was, ok := older.Files[name]; ok {
				l.Files[name] = was
			}
		}},
	}
	d := does[r.IntN(len(does))]
	d.do()
	return fmt.Sprintf("%s of %d bytes, offset %d: %s", name, size, off, d.what)
}
