// Package unhash runs XXH64 with the seed 0 backwards, to find one flipped bit in data. To compute a
// hash, use the library.
//
// XXH64 deals the words of the data out to four lanes, and merges these at the end. Say that the
// flipped bit is in word 5:
//
//	lane 0:  word 0 -> word 4 -> word 8  -> … -> end \
//	lane 1:  word 1 ->   ?    <- word 9  <- … <- end  \ merge -> hash
//	lane 2:  word 2 -> word 6 -> word 10 -> … -> end  /
//	lane 3:  word 3 -> word 7 -> word 11 -> … -> end /
//
// The wanted hash and the other three lanes say how lane 1 should have ended. FindFlip goes
// back from there, word by word. At each word it knows how the lane should be after the word, and how
// it is before the word. Only one word leads from the one to the other. If this word and the word in
// the data differ in one bit, that bit was flipped.
//
// To find how the lane should have ended takes a search of its own, since the merge uses each lane
// twice: see lanes.ends. That search takes long, but no longer for more data. If there is little
// data, it is faster to try each bit.
package unhash

import (
	"encoding/binary"
	"math/bits"
)

const (
	// MaxTrial is the size in bytes of the data up to which FindFlip tries each bit. The time for
	// that rises with the square of the size.
	MaxTrial = 512 << 10

	// chunk is how many bytes FindFlip reads at a time. A stripe of 32 bytes lies in one chunk.
	chunk = 256 << 10
)

// Data returns n bytes of the data, from off on. They are valid until the next call, and the caller
// may change them.
type Data func(off, n int64) ([]byte, error)

// FifthWord returns the word that must follow the four words for the hash of all five to be want.
func FifthWord(words [4]uint64, want uint64) uint64 {
	v := newLanes()
	for i, word := range words {
		v[i] = step(v[i], word)
	}
	stepped := undoWord(undoMix(want)) ^ (v.merge() + 8*5) // step(0, fifth)
	return unstep(stepped, 0) * inverse2
}

// FindFlip returns the number of the bit that must change for n bytes of data to have the hash want.
// The error is that of data. A long search reads a byte several times a second, so an error stops it.
func FindFlip(data Data, n int64, want uint64) (bit int64, ok bool, err error) {
	v, whole := newLanes(), n&^31
	for at := int64(0); at < whole; at += chunk {
		b, err := data(at, min(chunk, whole-at))
		if err != nil {
			return 0, false, err
		}
		v.write(b)
	}
	merged := v.merge()
	if whole == 0 {
		merged = prime5
	}
	tail, err := data(whole, n-whole)
	if err != nil {
		return 0, false, err
	}
	if bit, ok := inTail(tail, want, merged+uint64(n)); ok || whole == 0 {
		return 8*whole + bit, ok, nil
	}
	want = undoTail(want, tail) - uint64(n)
	if n > MaxTrial {
		return data.searchLanes(v, want, whole)
	}
	b, err := data(0, whole)
	if err != nil {
		return 0, false, err
	}
	tried, ok := v.try(b, want)
	return int64(tried), ok, nil
}

// inTail tries each bit of the bytes after the last stripe. before is the state of the hash there.
func inTail(tail []byte, want, before uint64) (bit int64, ok bool) {
	for bit := range int64(8 * len(tail)) {
		tail[bit/8] ^= 1 << (bit % 8)
		ok := undoTail(want, tail) == before
		tail[bit/8] ^= 1 << (bit % 8)
		if ok {
			return bit, true
		}
	}
	return 0, false
}

// searchLanes looks for an end of each lane that makes the merge want, and then for the flipped bit
// that leads to this end. v has the lanes as they are after n bytes.
func (data Data) searchLanes(v lanes, want uint64, n int64) (bit int64, ok bool, err error) {
	const part = 1 << 20
	for at := uint64(0); at < 1<<31; at += part {
		for lane := range v {
			for _, end := range v.ends(lane, want, at, part) {
				if bit, ok, err := data.trace(lane, v[lane], end, n); ok || err != nil {
					return bit, ok, err
				}
			}
		}
		if _, err := data(0, 1); err != nil { // the caller may want to stop
			return 0, false, err
		}
	}
	return 0, false, nil
}

// trace goes backwards through n bytes, after which a lane is at is and should be at want. It returns
// the bit that makes the difference.
func (data Data) trace(lane int, is, want uint64, n int64) (bit int64, ok bool, err error) {
	for end := n; end > 0; {
		begin := (end - 1) / chunk * chunk
		b, err := data(begin, end-begin)
		if err != nil {
			return 0, false, err
		}
		for i := len(b) - 32 + 8*lane; i >= 0; i -= 32 {
			word := binary.LittleEndian.Uint64(b[i:])
			is = unstep(is, word)
			right := (unstep(want, 0) - is) * inverse2 // step(is, right) == want
			if bits.OnesCount64(word^right) == 1 {
				return 8*(begin+int64(i)) + int64(bits.TrailingZeros64(word^right)), true, nil
			}
			want = unstep(want, word)
		}
		end = begin
	}
	return 0, false, nil
}
