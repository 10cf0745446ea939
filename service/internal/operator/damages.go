package operator

import (
	"bytes"
	"maps"
	"slices"
)

// A harm is a way to damage one file or directory.
type harm struct {
	name string

	// change returns the new content of a file. The bytes from used on are zeros.
	change func(data []byte, used int) []byte

	rollsBackTo age
}

var harms = []harm{
	{name: "remove"},
	{name: "empty"},
	{name: "older", rollsBackTo: older},
	{name: "oldest", rollsBackTo: oldest},
	{name: "flip-early", change: func(data []byte, used int) []byte { return flip(data, min(used/8, 40)) }},
	{name: "flip-late", change: func(data []byte, used int) []byte { return flip(data, late(data[:used])) }},
	{name: "cut", change: func(data []byte, used int) []byte { return data[:late(data[:used])] }},
	{name: "blot", change: func(data []byte, used int) []byte { // no repair undoes it
		data[late(data[:used])] ^= 0x1f
		return data
	}},
}

// late returns a position after the last padding, and so after the headers of a segment.
func late(data []byte) int {
	padding := make([]byte, 64)
	body := 0
	if i := bytes.LastIndex(data, padding); i >= 0 {
		body = i + len(padding)
	}
	return body + (len(data)-body)*3/4
}

func flip(data []byte, at int) []byte {
	data[at] ^= 1
	return data
}

// A damage is a site after one harm.
type damage struct {
	site  *site
	path  string
	harm  harm
	files tree
}

func (d damage) String() string { return d.site.name + "/" + d.path + "/" + d.harm.name }

// damages returns each harm to each path. Of those with the same result, it keeps the first.
func (s *site) damages() (all []damage) {
	for _, name := range s.files.paths() {
		if name == "." && !s.isMember { // a single server is then a new one, or a whole copy
			continue
		}
		for _, h := range harms {
			part, applies := s.after(h, name)
			files := s.files.with(name, part)
			isKnown := func(d damage) bool { return overlap(d.path, name) && maps.Equal(d.files, files) }
			if applies && !maps.Equal(files, s.files) && !slices.ContainsFunc(all, isKnown) {
				all = append(all, damage{s, name, h, files})
			}
		}
	}
	return all
}

// after returns the files that a harm leaves of a path.
func (s *site) after(h harm, name string) (part tree, applies bool) {
	n := s.files[name]
	switch {
	case h.name == "remove":
		return nil, true
	case h.name == "empty":
		return tree{name: {isDir: n.isDir}}, true
	case h.rollsBackTo != none:
		part = s.copies[h.rollsBackTo].only(name)
		return part, len(part) > 0
	case n.data == "":
		return nil, false
	}
	data := make([]byte, n.size)
	copy(data, n.data)
	return tree{name: fileOf(string(h.change(data, len(n.data))))}, true
}
