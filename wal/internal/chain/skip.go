package chain

import (
	"slices"

	"github.com/tidemark/tidemark/segment"
)

// SkipTo returns the hint with which later runs need not read the records before first. The log ends with record last.
// If the segment of record first has no index in memory, the earlier hint old is the best one. SkipTo does no I/O, and is for
// the leader.
func (l List) SkipTo(first, last LSN, old segment.Skip) segment.Skip {
	for at, s := range slices.Backward(l) {
		x := s.index.Load()
		isNewest := at == len(l)-1
		switch {
		case isNewest && (!s.loaded.Load() || s.outline == nil || x == nil), s.loaded.Load() && s.Base() == first:
			return segment.Skip{}
		case !s.loaded.Load(), s.Base() > first:
			continue
		case x == nil:
			return old
		case isNewest && first > last:
			return segment.Skip{Off: s.outline.End, LSN: first, Outline: *s.outline}.Of(s.Header)
		}
		entry, _, ok := x.Find(uint32(first - s.Base()))
		if !ok {
			return segment.Skip{}
		}
		k := segment.Skip{Off: entry.Off, LSN: s.Base() + LSN(entry.Ordinal)}
		if isNewest {
			k.Outline = *s.outline
		}
		return k.Of(s.Header)
	}
	return old
}

// skip returns the place from which an index of the loaded segment s needs the records. It is zero if that is its beginning.
func (s *Segment) skip() segment.Skip {
	k := s.chain.skip.Load()
	if k == nil || !k.Fits(&s.File, s.End.Load(), s.chain.First.Load()) {
		return segment.Skip{}
	}
	return *k
}
