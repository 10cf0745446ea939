package judge

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/wal"
)

// A record begins with a head of hexadecimal numbers. The head determines the size and all other bytes.
//
//	ID.I/N           record I of the N records of an operation
//	ID.I/N@AT<AFTER  the same, if the operation has an Op.At
//
// A space ends the head. These are the sizes of both forms, in bytes.
const (
	headSize     = 16 + 1 + 4 + 1 + 4 + 1
	longHeadSize = headSize + 16 + 1 + 16 + 1
)

// largeSize is the size of a large record in bytes.
const largeSize = 600 << 10

// Rec identifies a record.
type Rec struct {
	ID   ID
	I, N int // it is record I of the N records of its operation
}

func (r Rec) String() string { return fmt.Sprintf("%x.%d/%d", uint64(r.ID), r.I, r.N) }

// Record returns record i of the operation. It has from 30 to about 20,000 bytes, or largeSize.
func (o Op) Record(i int) []byte {
	seed := mix(uint64(o.ID) ^ mix(uint64(i)<<16+uint64(o.N)))
	b := fmt.Appendf(nil, "%016x.%04x/%04x", uint64(o.ID), i, o.N)
	if o.At != 0 {
		seed = mix(mix(seed^uint64(o.At)) ^ uint64(o.After))
		b = fmt.Appendf(b, "@%016x<%016x", uint64(o.At), uint64(o.After))
	}
	b = append(b, ' ')
	size := len(b) + o.bodySize(seed)
	if o.N == 1 && o.ID.isLarge() {
		size = largeSize
	}
	b = slices.Grow(b, size)
	for len(b) < size {
		seed = mix(seed)
		for s := 0; s < 64; s += 8 {
			b = append(b, byte(seed>>s))
		}
	}
	return b[:size]
}

// bodySize returns the number of bytes after the head. Most records are small, and a few span pages.
func (o Op) bodySize(seed uint64) int {
	if o.After != 0 { // Only the order matters here, and small records allow more truncations a second.
		return 3 + int(seed%120)
	}
	if seed>>56 == 0 {
		return 20_000
	}
	size := 3 + int(seed%200)
	switch seed >> 32 % 64 {
	case 0:
		size += int(seed >> 8 % 10_000)
	case 1, 2, 3, 4:
		size += int(seed >> 8 % 2_000)
	}
	return size
}

// parse identifies the record that was read at lsn. It also returns the operation that wrote the
// record before it, or 0 if the record does not say. The error reports a wrong byte or a wrong LSN.
func parse(lsn wal.LSN, b []byte) (r Rec, after ID, err error) {
	op, i, ok := parseHead(b)
	if !ok {
		return r, 0, fmt.Errorf("LSN %d: unknown record %.61q", lsn, b)
	}
	r = Rec{op.ID, i, op.N}
	if want := op.Record(i); !bytes.Equal(b, want) {
		return r, 0, fmt.Errorf("LSN %d: record %v has other bytes than were written, and %d bytes, want %d",
			lsn, r, len(b), len(want))
	}
	if want := op.At + wal.LSN(i); op.At != 0 && lsn != want {
		return r, 0, fmt.Errorf("LSN %d: record %v was written for LSN %d", lsn, r, want)
	}
	if i > 0 {
		return r, op.ID, nil
	}
	return r, op.After, nil
}

func parseHead(b []byte) (op Op, i int, ok bool) {
	if len(b) < headSize {
		return op, 0, false
	}
	ok = true
	number := func(digits []byte) uint64 {
		n, err := strconv.ParseUint(string(digits), 16, 64)
		if err != nil {
			ok = false
		}
		return n
	}
	op.ID = ID(number(b[0:16]))
	i = int(number(b[17:21]))
	op.N = int(number(b[22:26]))
	if b[26] == '@' && len(b) >= longHeadSize {
		op.At = wal.LSN(number(b[27:43]))
		op.After = ID(number(b[44:60]))
	}
	return op, i, ok && i < op.N
}

// Meta returns the meta that the operation sets.
func (o Op) Meta() []byte { return meta(o.ID) }

func meta(id ID) []byte {
	seed := mix(^uint64(id))
	return fmt.Appendf(nil, "meta %016x%s", uint64(id), strings.Repeat("-", int(seed%100)))
}

// mix is one step of splitmix64, a generator of pseudo-random numbers.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
