package memfs

import (
	"cmp"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
)

// Part is the choices of a [State] that lack the same sync: one change of a name, or the size and
// the blocks of one file.
type Part struct {
	Name    string
	Op      vfs.Op // the call that changed the name, or WriteAt for a file's size and blocks
	Seq     uint64 // identifies its first change in all states of one Crash
	choices []int
}

// Parts returns all parts, in the order of their first changes.
func (s *State) Parts() []Part {
	s.init()
	var parts []Part
	for i, c := range s.choices {
		if c.What == "entry" {
			parts = append(parts, Part{c.Name, c.Op, c.seq, []int{i}})
		}
	}
	for _, choices := range s.byFile {
		c := s.choices[choices[0]]
		parts = append(parts, Part{c.Name, vfs.WriteAt, c.seq, choices})
	}
	slices.SortFunc(parts, func(a, b Part) int { return cmp.Compare(a.Seq, b.Seq) })
	return parts
}

// Part returns the part with that Seq. A file may have another name than in other states.
func (s *State) Part(seq uint64) (Part, bool) {
	for _, p := range s.Parts() {
		if p.Seq == seq {
			return p, true
		}
	}
	return Part{}, false
}

// With returns a copy of picks in which the part is as in other.
func (p Part) With(picks, other []int) []int {
	picks = slices.Clone(picks)
	for _, i := range p.choices {
		picks[i] = other[i]
	}
	return picks
}

// Differs reports whether a and b pick different versions of the part.
func (p Part) Differs(a, b []int) bool {
	return slices.ContainsFunc(p.choices, func(i int) bool { return a[i] != b[i] })
}

// Pending reports whether the first change of p is made, and not durable. p is a part of any state
// of the same Crash.
func (s *State) Pending(p Part) bool {
	_, ok := s.find(p.Seq)
	return ok
}

func (s *State) find(seq uint64) (int, bool) {
	s.init()
	return slices.BinarySearchFunc(s.choices, seq, func(c choice, seq uint64) int { return cmp.Compare(c.seq, seq) })
}

// Effective returns picks for the same image, with 0 for each name that is lost with one it needs.
func (s *State) Effective(picks []int) []int {
	s.init()
	picks = slices.Clone(picks)
	for i, c := range s.choices {
		if c.What == "entry" && !s.keeps(i, picks) {
			picks[i] = 0
		}
	}
	return picks
}

// SameLoss returns the picks for s that lose what picks lose in a later state, and nothing else.
func (s *State) SameLoss(later *State, picks []int) []int {
	later.init()
	same := s.Newest()
	for k, c := range later.choices {
		i, ok := s.find(c.seq)
		switch {
		case !ok:
		case picks[k] > c.newest(): // garbage
			same[i] = s.choices[i].N - 1
		default:
			same[i] = min(same[i], picks[k])
		}
	}
	return same
}
