package memfs

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
)

// Each calls yield with different picks until it returns false. If there are at most limit, yield
// gets all. Otherwise it gets limit of them, from these families:
//
//   - everything oldest, and everything newest;
//   - the first k choices newest and the rest missing, and the other way round;
//   - one choice missing, two missing, and all but one missing;
//   - those of [State.ShortEnds];
//   - random picks from seed, also of versions between oldest and newest.
//
// A missing choice has its oldest version, which is zeros if nothing was durable. If it may have
// garbage, Each tries that too. If limit is too low for a family, Each takes evenly spaced members
// of it. yield must not change the slice, and must not keep it.
func (s *State) Each(limit int, seed uint64, yield func(picks []int) bool) {
	s.init()
	if limit <= 0 {
		return
	}
	product := 1
	for _, c := range s.choices {
		if product > limit/c.N {
			s.sample(limit, seed, yield)
			return
		}
		product *= c.N
	}
	picks := s.Oldest()
	for range product {
		if !yield(picks) {
			return
		}
		for i := range picks {
			if picks[i]++; picks[i] < s.choices[i].N {
				break
			}
			picks[i] = 0
		}
	}
}

// sample is Each for more picks than limit.
func (s *State) sample(limit int, seed uint64, yield func(picks []int) bool) {
	smp := &sampler{
		oldest: s.Oldest(), newest: s.Newest(), picks: s.Oldest(),
		rand: rand.New(rand.NewPCG(seed, hashKey)),
		seen: map[uint64]bool{}, limit: limit, yield: yield,
		choices: s.choices, mixed: s.Oldest(),
	}
	if !smp.emit(smp.oldest) || !smp.emit(smp.newest) || !smp.families() || !smp.emitSome(s.ShortEnds()) {
		return
	}
	// Random picks repeat, so there is a limit on attempts.
	for range 16 * limit {
		smp.random()
		if !smp.emit(smp.picks) {
			return
		}
	}
}

type sampler struct {
	choices        []choice
	oldest, newest []int
	mixed          []int // a member of a family
	picks          []int // the argument of yield
	rand           *rand.Rand
	seen           map[uint64]bool // hashes of picks
	limit          int
	yield          func([]int) bool
}

// emit calls yield if picks are new, and reports whether to go on.
func (smp *sampler) emit(picks []int) bool {
	key := make([]byte, 0, 2*len(picks))
	for _, pick := range picks {
		key = binary.AppendUvarint(key, uint64(pick))
	}
	h := hash(0, key)
	if smp.seen[h] {
		return true
	}
	if len(smp.seen) == smp.limit {
		return false
	}
	smp.seen[h] = true
	copy(smp.picks, picks)
	return smp.yield(smp.picks) && len(smp.seen) < smp.limit
}

// emitSome emits evenly spaced members of a family. They take at most an eighth of the limit.
func (smp *sampler) emitSome(family [][]int) bool {
	quota := min(len(family), max(1, smp.limit/8))
	for j := range quota {
		if !smp.emit(family[smp.spaced(j, quota, len(family))]) {
			return false
		}
	}
	return true
}

// spaced returns number j of quota evenly spaced numbers below total.
func (smp *sampler) spaced(j, quota, total int) int {
	if quota == total {
		return j
	}
	return (j*total + smp.rand.IntN(total)) / quota
}

// families emits the families that mix newest and missing choices. They take at most five eighths of the limit.
func (smp *sampler) families() bool {
	n := len(smp.oldest)
	garbage := smp.garbage()
	quota := smp.limit / 8
	if garbage != nil {
		quota /= 2
	}
	for family := range 5 {
		total := n
		if family == 4 {
			total = n * (n - 1) / 2
		}
		quota := min(total, max(1, quota))
		for j := range quota {
			k := smp.spaced(j, quota, total)
			if !smp.emitMember(family, k, smp.oldest) {
				return false
			}
			if garbage != nil && !smp.emitMember(family, k, garbage) {
				return false
			}
		}
	}
	return true
}

// garbage returns picks with garbage for each choice that allows it, and the oldest for all others.
// It returns nil if no choice allows garbage.
func (smp *sampler) garbage() []int {
	var picks []int
	for i := range smp.choices {
		if smp.choices[i].Garbage {
			if picks == nil {
				picks = slices.Clone(smp.oldest)
			}
			picks[i] = smp.choices[i].N - 1
		}
	}
	return picks
}

// emitMember emits member k of a family. absent has the picks for missing choices.
func (smp *sampler) emitMember(family, k int, absent []int) bool {
	mixed := smp.mixed
	switch family {
	case 0: // prefix
		copy(mixed, absent)
		copy(mixed[:k], smp.newest)
	case 1: // suffix
		copy(mixed, absent)
		copy(mixed[k:], smp.newest[k:])
	case 2: // omission
		copy(mixed, smp.newest)
		mixed[k] = absent[k]
	case 3: // survivor
		copy(mixed, absent)
		mixed[k] = smp.newest[k]
	case 4: // double omission
		copy(mixed, smp.newest)
		a, b := pair(k, len(mixed))
		mixed[a], mixed[b] = absent[a], absent[b]
	}
	return smp.emit(mixed)
}

// pair returns pair k of n things, in the order (0, 1), (0, 2), …, (1, 2), …
func pair(k, n int) (a, b int) {
	for k >= n-1-a {
		k -= n - 1 - a
		a++
	}
	return a, a + 1 + k
}

// random sets picks in one of several ways.
func (smp *sampler) random() {
	picks, r := smp.picks, smp.rand
	switch r.IntN(8) {
	case 0: // two missing
		smp.replace(2, smp.newest, func(k int) int { return smp.oldest[k] })
	case 1: // all but two missing
		smp.replace(2, smp.oldest, func(k int) int { return smp.newest[k] })
	case 2: // a few of any version, the rest newest
		smp.replace(1+r.IntN(4), smp.newest, smp.any)
	case 3: // a prefix newest, then any versions
		k := r.IntN(len(picks))
		copy(picks[:k], smp.newest)
		smp.anyFrom(k)
	case 4: // no versions between oldest and newest
		for k := range picks {
			picks[k] = [2]int{smp.oldest[k], smp.newest[k]}[r.IntN(2)]
		}
	default: // any versions, but more often than not with all names and sizes
		all := r.IntN(3) > 0
		smp.anyFrom(0)
		for k := range picks {
			if all && smp.choices[k].What != "block" {
				picks[k] = smp.newest[k]
			}
		}
	}
}

// any returns a random pick for choice k. A large write has many sizes within it. So that they do not
// crowd out the sizes between calls, half of them give way to the size before or after their call.
func (smp *sampler) any(k int) int {
	c := &smp.choices[k]
	pick := smp.rand.IntN(c.N)
	if c.What != "size" || !c.sizes[pick].within {
		return pick
	}
	step := [...]int{0, 0, -1, 1}[smp.rand.IntN(4)]
	for step != 0 && c.sizes[pick].within {
		pick += step
	}
	return pick
}

// anyFrom sets the picks from k on to random ones.
func (smp *sampler) anyFrom(k int) {
	for ; k < len(smp.picks); k++ {
		smp.picks[k] = smp.any(k)
	}
}

// replace sets picks to base, with n random ones replaced.
func (smp *sampler) replace(n int, base []int, by func(k int) int) {
	copy(smp.picks, base)
	for range n {
		k := smp.rand.IntN(len(smp.picks))
		smp.picks[k] = by(k)
	}
}
