package unhash

import (
	"encoding/binary"
	"math/bits"
)

// This file has the steps of XXH64, forwards and backwards.

// The primes of XXH64, and the numbers that undo a multiplication by them.
const (
	prime1 = 0x9e3779b185ebca87
	prime2 = 0xc2b2ae3d27d4eb4f
	prime3 = 0x165667b19e3779f9
	prime4 = 0x85ebca77c2b2ae63
	prime5 = 0x27d4eb2f165667c5

	inverse1 = 0x0887493432badb37
	inverse2 = 0x0ba79078168d4baf
	inverse3 = 0xe9e9f4c41d6df849
)

// step returns a lane after a word.
func step(lane, word uint64) uint64 { return bits.RotateLeft64(lane+word*prime2, 31) * prime1 }

// unstep returns the lane before the word.
func unstep(lane, word uint64) uint64 {
	return bits.RotateLeft64(lane*inverse1, -31) - word*prime2
}

// undoMix undoes the end of the hash, after the last byte of the data.
func undoMix(h uint64) uint64 {
	h = (h ^ h>>32) * inverse3
	h = (h ^ h>>29 ^ h>>58) * inverse2
	return h ^ h>>33
}

// undoWord undoes a word after the last stripe, except for the xor with step(0, word).
func undoWord(h uint64) uint64 { return bits.RotateLeft64((h-prime4)*inverse1, -27) }

// undoTail returns the merged lanes plus the length of the data. The data has the hash h, and ends
// with the bytes b after its last stripe.
func undoTail(h uint64, b []byte) uint64 {
	h = undoMix(h)
	for ; len(b)%4 != 0; b = b[:len(b)-1] {
		h = bits.RotateLeft64(h*inverse1, -11) ^ uint64(b[len(b)-1])*prime5
	}
	if len(b)%8 != 0 {
		h = bits.RotateLeft64((h-prime3)*inverse2, -23) ^ uint64(binary.LittleEndian.Uint32(b[len(b)-4:]))*prime1
		b = b[:len(b)-4]
	}
	for ; len(b) > 0; b = b[:len(b)-8] {
		h = undoWord(h) ^ step(0, binary.LittleEndian.Uint64(b[len(b)-8:]))
	}
	return h
}

// lanes is the state of the hash between two stripes. A stripe has one word for each lane.
type lanes [4]uint64

func newLanes() lanes { return lanes{(prime1 + prime2) % (1 << 64), prime2, 0, 1<<64 - prime1} }

// write adds whole stripes.
func (v *lanes) write(b []byte) {
	v0, v1, v2, v3 := v[0], v[1], v[2], v[3]
	for ; len(b) >= 32; b = b[32:] {
		v0 = step(v0, binary.LittleEndian.Uint64(b))
		v1 = step(v1, binary.LittleEndian.Uint64(b[8:]))
		v2 = step(v2, binary.LittleEndian.Uint64(b[16:]))
		v3 = step(v3, binary.LittleEndian.Uint64(b[24:]))
	}
	*v = lanes{v0, v1, v2, v3}
}

// turns is by how many bits the merge rotates each lane.
var turns = [4]int{1, 7, 12, 18}

func (v lanes) merge() (h uint64) {
	for i, lane := range v {
		h += bits.RotateLeft64(lane, turns[i])
	}
	for _, lane := range v {
		h = (h^step(0, lane))*prime1 + prime4
	}
	return h
}

// try flips each bit of the stripes b, after which the lanes are v, and returns the number of the
// bit that makes the merge want.
func (v lanes) try(b []byte, want uint64) (bit int, ok bool) {
	start, words := newLanes(), make([]uint64, len(b)/32)
	for i, lane := range start {
		for j := range words {
			words[j] = binary.LittleEndian.Uint64(b[32*j+8*i:])
		}
		end := v
		for j, word := range words {
			for bit := 0; bit < 64; bit += 4 {
				four := [4]uint64{step(lane, word^1<<bit), step(lane, word^2<<bit), step(lane, word^4<<bit), step(lane, word^8<<bit)}
				stepFour(&four, words[j+1:])
				for k := range four {
					if end[i] = four[k]; end.merge() == want {
						return 8*(32*j+8*i) + bit + k, true
					}
				}
			}
			lane = step(lane, word)
		}
	}
	return 0, false
}

// stepFour steps four lanes at once, which takes hardly longer than one.
func stepFour(v *[4]uint64, words []uint64) {
	v0, v1, v2, v3 := v[0], v[1], v[2], v[3]
	for _, word := range words {
		v0, v1, v2, v3 = step(v0, word), step(v1, word), step(v2, word), step(v3, word)
	}
	*v = [4]uint64{v0, v1, v2, v3}
}

// ends returns the ends x of lane i with which the merge is want. On average there is one.
//
// The merge uses x twice: in the sum of the lanes, and in step(0, x). Guess z, the high 31 bits of
// x*prime2. The step rotates them to the low end. Addition, multiplication and xor carry only
// upwards, so the low bits of a result need only the low bits of the operands. So z gives the low 31
// bits of step(0, x). These give the low bits of the sum, and these some low bits of x. With them,
// more bits of step(0, x) are known, then more of x, and so on up to z, which must come out again.
//
// There are 2^31 guesses. ends tries n of them, beginning with first.
func (v lanes) ends(i int, want, first, n uint64) (list []uint64) {
	const primes = prime1 * prime2 % (1 << 64)
	merged := want
	var others uint64 // the sum without x
	var used lanes    // each lane as the merge uses it the second time
	for j, lane := range v {
		used[j] = step(0, lane)
		if j != i {
			others += bits.RotateLeft64(lane, turns[j])
		}
	}
	want = (want - prime4) * inverse1
	for j := 3; j > i; j-- {
		want = ((want ^ used[j]) - prime4) * inverse1
	}
	// Now want is step(0, x) ^ h, and h is the merge of the lanes before i. turned returns x,
	// rotated as in the sum, for step(0, x). The compiler inlines it.
	u0, u1, u2 := used[0], used[1], used[2]
	turned := func(stepped uint64) uint64 {
		h := want ^ stepped
		if i > 0 {
			if i > 1 {
				if i > 2 {
					h = (h-prime4)*inverse1 ^ u2
				}
				h = (h-prime4)*inverse1 ^ u1
			}
			h = (h-prime4)*inverse1 ^ u0
		}
		return h - others
	}
	turn := turns[i] & 63
	for z := first; z < first+n; z++ {
		low := z * prime1
		x := turned(low) >> turn
		x = turned(low+x*primes<<31) >> turn
		if i == 3 {
			x = turned(low+x*primes<<31) >> turn
		}
		if (x*prime2>>33^z)%32 != 0 { // the low 38 bits of x are right, if z is
			continue
		}
		x = bits.RotateLeft64(turned(low+x*primes<<31), -turn)
		if v[i] = x; v.merge() == merged {
			list = append(list, x)
		}
	}
	return list
}
