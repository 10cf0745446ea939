package memfs

import (
	"cmp"
	"math/bits"
	"slices"
)

// This file has the sizes that a crash may leave to a file of a [Crash].

// fileSize is a size that a file may have on the disk.
type fileSize struct {
	bytes  int64
	within bool // the file had it only during a call
}

// roundness is the exponent of the highest power of two that divides the size.
func (s fileSize) roundness() int { return bits.TrailingZeros64(uint64(s.bytes)) }

func largest(sizes []fileSize) int64 {
	return slices.MaxFunc(sizes, func(a, b fileSize) int { return cmp.Compare(a.bytes, b.bytes) }).bytes
}

// size returns the file's size as of the last call.
func (h *history) size() int64 { return h.sizes[len(h.sizes)-1].bytes }

// noteGrowth adds the size that the file has now, and each boundary of a unit on the way to it. A
// kernel stores the size in steps, as it allocates blocks or writes them back.
func (h *history) noteGrowth(seq *uint64) {
	now := h.ino.size()
	for step := (h.size()/h.unit + 1) * h.unit; step < now; step += h.unit {
		h.noteSize(fileSize{bytes: step, within: true}, seq)
	}
	h.noteSize(fileSize{bytes: now}, seq)
}

// noteSize adds a size, unless the file has it already.
func (h *history) noteSize(size fileSize, seq *uint64) {
	if size.bytes == h.size() {
		return
	}
	*seq++
	if len(h.sizes) == 1 {
		h.sizeSeq = *seq
	}
	h.sizes = append(h.sizes, size)
	h.sizeLost = false
}

// syncSize is sync for the size. If the size was lost, any size since the failed Sync may be on the
// disk, but none below the end of a later write.
func (h *history) syncSize() {
	sizes := []fileSize{{bytes: h.size()}}
	if h.sizeLost {
		sizes = slices.Clone(h.sizes)
		least := min(h.reach, h.size())
		for i := range sizes {
			if sizes[i].bytes <= least {
				sizes[i] = fileSize{bytes: least}
			}
		}
		sizes = slices.Compact(sizes)
		h.sizeLost = len(sizes) > 1
	}
	h.sizes, h.reach = sizes, 0
}

// ShortEnds returns the picks that lose only the end of one file. The file then ends within the last
// call that made it grow. That is at the first boundary of a unit, at the last, or at the roundest one,
// since a format with blocks has its own cases there.
func (s *State) ShortEnds() [][]int {
	s.init()
	var all [][]int
	for i := range s.choices {
		for _, pick := range s.choices[i].shortEnds() {
			picks := s.Newest()
			picks[i] = pick
			all = append(all, picks)
		}
	}
	return all
}

// shortEnds returns the picks of one choice for ShortEnds.
func (c *choice) shortEnds() []int {
	last := len(c.sizes) - 1
	for last >= 0 && !c.sizes[last].within {
		last--
	}
	if last < 0 {
		return nil
	}
	first, roundest := last, last
	for first > 0 && c.sizes[first-1].within {
		first--
		if c.sizes[first].roundness() > c.sizes[roundest].roundness() {
			roundest = first
		}
	}
	return slices.Compact([]int{first, roundest, last})
}

// EndsWithin reports whether picks end the file of p within a call, and returns its size then.
func (s *State) EndsWithin(p Part, picks []int) (size int64, ok bool) {
	for _, i := range p.choices {
		if c := &s.choices[i]; c.What == "size" && c.sizes[picks[i]].within {
			return c.sizes[picks[i]].bytes, true
		}
	}
	return 0, false
}
