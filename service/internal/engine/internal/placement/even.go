package placement

import (
	"cmp"
	"math"
	"slices"
)

// A rule says whether a role in pt may pass from one member to another.
type rule func(pt *part, from, to int) bool

func always(*part, int, int) bool      { return true }
func returns(pt *part, _, to int) bool { return slices.Contains(pt.home, to) }
func isFree(pt *part, from, to int) bool {
	return returns(pt, from, to) || !slices.Contains(pt.home, from)
}

// keepsRacks holds if pt gets no less even over the racks.
func (p *plan) keepsRacks(pt *part, from, to int) bool {
	a, b := p.members[from].rack, p.members[to].rack
	return a == b || p.crowd(pt, b) < p.crowd(pt, a)
}

// keepsLog holds if the log of the part gets no less even.
func (p *plan) keepsLog(r role) rule {
	return func(pt *part, from, to int) bool { return pt.log == p.none || pt.log[r][from] > pt.log[r][to] }
}

// evenForFree revises the choices of resize and spread, which saw one partition at a time. It adds no copy.
func (p *plan) evenForFree() {
	changed, keepsLog := p.changed(), p.keepsLog(replicas)
	p.levelLogs(replicas, changed, isFree)
	if len(changed) > 0 && changed[0].log == changed[len(changed)-1].log {
		// keepsLog rules out a chain that harms a log in one link and makes up for it in another.
		p.level(replicas, changed, changed[0].log, oneOfLog+2, isFree)
	}
	p.levelTotals(replicas, changed, func(pt *part, from, to int) bool { return keepsLog(pt, from, to) && isFree(pt, from, to) })
	p.levelTotals(replicas, slices.DeleteFunc(changed, func(pt *part) bool { return len(pt.home) == 0 }), isFree)
}

func (p *plan) changed() []*part {
	return slices.DeleteFunc(slices.Clone(p.parts), func(pt *part) bool { return slices.Equal(pt.at, pt.home) })
}

// even evens out each log, and then the totals: at first without harm to a log, at last at any price.
// The last steps may undo the first, so a round counts only if it gains something. A round depends on
// nothing but the placement at its start. This guarantees that a second Balance finds nothing to do.
func (p *plan) even(r role) {
	for gained := true; gained; {
		for _, pt := range p.parts {
			pt.home = append(pt.home[:0], pt.at...)
		}
		before := p.unevenness(r)
		p.levelLogs(r, p.parts, always)
		p.levelTotals(r, p.parts, p.keepsLog(r), returns, always)
		gained = slices.Compare(p.unevenness(r), before) < 0
	}
	for _, pt := range p.changed() {
		p.count(pt, -1)
		copy(pt.at, pt.home)
		p.count(pt, 1)
	}
}

// unevenness returns the sums of squares of the totals, and of the shares of the logs.
func (p *plan) unevenness(r role) []int64 {
	squares := func(t *tally) (sum int64) {
		for _, n := range t[r] {
			sum += int64(n) * int64(n)
		}
		return sum
	}
	sums := []int64{squares(&p.total), 0}
	for i, pt := range p.parts {
		if i == 0 || pt.log != p.parts[i-1].log {
			sums[1] += squares(pt.log)
		}
	}
	return sums
}

func (p *plan) levelLogs(r role, parts []*part, may rule) {
	first := 0
	for i, pt := range parts {
		if i+1 == len(parts) || parts[i+1].log != pt.log {
			if pt.log != p.none {
				p.level(r, parts[first:i+1], pt.log, oneOfLog*3/2, may)
			}
			first = i + 1
		}
	}
}

// levelTotals tries the rules in turn, while anything is left to gain. A search that fails under a rule is slow.
func (p *plan) levelTotals(r role, parts []*part, rules ...rule) {
	for _, may := range rules {
		if !p.level(r, parts, p.none, 2, nil) {
			return
		}
		p.level(r, parts, p.none, 2, may)
	}
}

// level passes a role from the member with the most load to one whose load is at least gap less, until none is in reach.
// If no partition allows that directly, it looks for the shortest chain of members that each take one and give one.
// Without a rule it changes nothing, and reports whether there is a chain.
func (p *plan) level(r role, parts []*part, log *tally, gap int64, may rule) bool {
	load, giver := p.loads, p.giver
	active := append(p.active[:0], p.open...)
	for _, m := range active {
		load[m] = p.load(r, log, m)
	}
	var reached []int
	for step := uint64(0); ; step++ {
		top, most, least := -1, int64(math.MinInt64), int64(math.MaxInt64)
		for _, m := range active {
			if giver[m], least = -1, min(least, load[m]); load[m] > most && (reached == nil || len(p.held[m]) > 0) {
				top, most = m, load[m]
			}
		}
		if top < 0 || most-least < gap {
			return false
		} else if reached == nil {
			p.deal(r, parts)
		}
		var end int
		reached, end = p.chain(r, active, append(reached[:0], top), most-gap, may)
		if end < 0 {
			active = slices.DeleteFunc(active, func(m int) bool { return giver[m] >= 0 })
			continue
		} else if may == nil {
			return true
		}
		// Ties go by the order of active. With a fixed order, pairs would form that never share a partition.
		i, j := slices.Index(active, end), mix(step)>>32%uint64(len(active))
		active[i], active[j] = active[j], active[i]
		// A wide gap is worth several uses of the chain. These few cannot overshoot the final level.
		for use := range 1 + (most-load[end])/gap/int64(len(active)) {
			// One step may rule out another. From the end backwards, half a chain does no harm.
			m := end
			for m != top && p.pass(r, giver[m], m, may) {
				m = giver[m]
			}
			load[m], load[end] = p.load(r, log, m), p.load(r, log, end)
			if m != top {
				if use == 0 {
					active = slices.DeleteFunc(active, func(m int) bool { return m == top })
				}
				break
			}
		}
	}
}

// chain searches breadth first, from the one member in reached, for a member with a load of at most limit.
// It returns that member or -1, and leaves the way back in p.giver.
func (p *plan) chain(r role, active, reached []int, limit int64, may rule) (_ []int, end int) {
	load, giver := p.loads, p.giver
	end, giver[reached[0]] = -1, reached[0]
	left := uint64(math.MaxUint64) // the bits of the members that are not reached
	for i := 0; i < len(reached); i++ {
		from := reached[i]
		barred := p.barred[from]
		if len(p.held[from]) == 0 || left&^barred == 0 {
			continue
		}
		for _, to := range active {
			if load[to] <= limit && barred&p.bit(r, to) == 0 && p.offer(r, from, to, may) != nil {
				end, limit, giver[to] = to, load[to]-1, from
			}
		}
		if end >= 0 {
			break
		}
		left = 0
		for _, to := range active {
			if giver[to] >= 0 {
				continue
			} else if bit := p.bit(r, to); barred&bit == 0 && p.offer(r, from, to, may) != nil {
				reached, giver[to] = append(reached, to), from
			} else {
				left |= cmp.Or(bit, math.MaxUint64) // nothing bars a member without a bit
			}
		}
	}
	return reached, end
}

// A holding says that a member has, or had, the role in a part.
type holding struct {
	*part
	barred uint64 // a filter that saves most looks at the part: the role cannot pass to a member whose bit is set
}

func (p *plan) bit(r role, m int) uint64 {
	if r == leaders {
		return 1 << (uint(m) % 64)
	}
	return 1 << uint(p.members[m].rack) // zero from the 65th rack on
}

// deal lists the holdings of each member. Their order is shuffled, to keep the sets of replicas varied.
func (p *plan) deal(r role, parts []*part) {
	for m := range p.held {
		p.held[m] = p.held[m][:0]
	}
	for _, pt := range parts {
		for _, m := range pt.holders(r) {
			p.hold(r, m, pt)
		}
	}
	for m, held := range p.held {
		for i := range held {
			j := mix(uint64(m<<32+i)) >> 32 * uint64(i+1) >> 32
			held[i], held[j] = held[j], held[i]
		}
	}
}

func (p *plan) hold(r role, m int, pt *part) {
	if len(p.held[m]) == 0 {
		p.cursor[m], p.barred[m] = append(p.cursor[m][:0], p.none[r]...), math.MaxUint64
	}
	var barred uint64
	for _, o := range pt.at {
		if r == leaders || !p.keepsRacks(pt, m, o) {
			barred |= p.bit(r, o)
		}
	}
	if r == leaders {
		barred = ^barred
	}
	p.held[m] = append(p.held[m], holding{pt, barred})
	p.barred[m] &= barred
}

func (pt *part) holders(r role) []int {
	if r == leaders {
		return pt.at[:min(1, len(pt.at))]
	}
	return pt.at
}

// offer returns a holding that can pass between two members, or nil.
// It never looks again at one that it has refused for this pair. That bounds the work of level.
func (p *plan) offer(r role, from, to int, may rule) *holding {
	held, bit := p.held[from], p.bit(r, to)
	for i := int(p.cursor[from][to]); i < len(held); i++ {
		if h := &held[i]; h.barred&bit == 0 && slices.Contains(h.holders(r), from) && slices.Contains(h.at, to) == (r == leaders) &&
			(r == leaders || p.keepsRacks(h.part, from, to)) && (may == nil || may(h.part, from, to)) {
			p.cursor[from][to] = int32(i)
			return h
		}
	}
	p.cursor[from][to] = int32(len(held))
	return nil
}

func (p *plan) pass(r role, from, to int, may rule) bool {
	h := p.offer(r, from, to, may)
	if h == nil {
		return false
	}
	p.count(h.part, -1)
	i := slices.Index(h.at, from)
	if r == leaders {
		h.at[slices.Index(h.at, to)] = from
	}
	h.at[i], h.barred = to, math.MaxUint64
	p.count(h.part, 1)
	p.hold(r, to, h.part)
	return true
}
