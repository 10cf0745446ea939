package streams

import (
	"slices"
	"sync"

	"github.com/tidemark/tidemark/internal/format/streamop"
)

type place = streamop.Place

// places has the place of each record of a stream, oldest first. Its blocks have one size, so no
// append copies a long list, and a truncation frees memory at once.
type places struct {
	blocks []*block
	skip   int // unused entries at the start of the first block
	len    int
}

// A block has 288 bytes. A stream leaves less than two unused.
type block [blockLen]packed

const blockLen = 24

// packed is a place in 12 bytes.
type packed struct{ low, high, size uint32 }

const joinedBit = 1 << 31 // of packed.size

var blocks = sync.Pool{New: func() any { return new(block) }}

func (ps *places) entry(i int) *packed {
	at := uint(ps.skip + i)
	return &ps.blocks[at/blockLen][at%blockLen]
}

func (ps *places) at(i int) place {
	e := ps.entry(i)
	return place{Pos: LSN(e.high)<<32 | LSN(e.low), Size: int(e.size &^ joinedBit), Joined: e.size&joinedBit != 0}
}

func (ps *places) set(i int, p place) {
	e := packed{low: uint32(p.Pos), high: uint32(p.Pos >> 32), size: uint32(p.Size)}
	if p.Joined {
		e.size |= joinedBit
	}
	*ps.entry(i) = e
}

func (ps *places) push(p place) {
	if ps.skip+ps.len == len(ps.blocks)*blockLen {
		ps.blocks = append(ps.blocks, blocks.Get().(*block))
	}
	ps.len++
	ps.set(ps.len-1, p)
}

// keep drops all places except for those in [from, to), and returns the sum of the dropped sizes.
func (ps *places) keep(from, to int) (dropped int64) {
	for _, r := range [][2]int{{0, from}, {to, ps.len}} {
		for i := r[0]; i < r[1]; i++ {
			dropped += int64(ps.at(i).Size)
		}
	}
	head, end := (ps.skip+from)/blockLen, (ps.skip+to+blockLen-1)/blockLen
	if ps.skip, ps.len = (ps.skip+from)%blockLen, to-from; ps.len == 0 {
		ps.skip, head, end = 0, 0, 0
	}
	release(ps.blocks[:head])
	release(ps.blocks[end:])
	switch kept := ps.blocks[head:end]; {
	case cap(ps.blocks) > 4*len(kept)+8:
		ps.blocks = slices.Concat(kept)
	case len(kept) > 256: // a copy would take long
		ps.blocks = kept
	default:
		ps.blocks = slices.Delete(ps.blocks[:end], 0, head)
	}
	return dropped
}

func release(list []*block) {
	for _, b := range list {
		blocks.Put(b)
	}
	clear(list)
}
