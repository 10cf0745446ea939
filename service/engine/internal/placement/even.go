package placement

import (
	"math"
	"math/rand/v2"
	"slices"
)

// A rule says whether a role in pt may pass from one member to another.
type rule func(pt *part, from, to int) bool

func always(*part, int, int) bool      { return true }
func returns(pt *part, _, to int) bool { return slices.Contains(pt.home, to) }
func isFree(pt *part, from, to int) bool {
	return returns(pt, from, to) || !slices.Contains(pt.home, from)
}

// keepsLog holds if the log of pt gets no less even.
func (p *plan) keepsLog(r role, pt *part, from, to int) bool {
	return pt.log == p.none || pt.log[r][from] > pt.log[r][to]
}

// evenForFree revises the choices of resize and spread, which saw one partition at a time. It adds no copy.
func (p *plan) evenForFree() {
	changed := p.changed()
	p.levelLogs(replicas, changed, oneOfLog+2, isFree)
	p.level(replicas, changed, p.none, 2, func(pt *part, from, to int) bool {
		return isFree(pt, from, to) && p.keepsLog(replicas, pt, from, to)
	})
}

func (p *plan) changed() []*part {
	return slices.DeleteFunc(slices.Clone(p.parts), func(pt *part) bool { return slices.Equal(pt.at, pt.home) })
}

// even evens out each log, and then the totals: at first without harm to a log, at last at any price.
// The last steps may undo the first, so a round counts only if it gains something. A round depends on
// nothing but the placement at its start. This guarantees that a second Balance finds nothing to do.
func (p *plan) even(r role) {
	for {
		for _, pt := range p.parts {
			pt.home = append(pt.home[:0], pt.at...)
		}
		before := p.unevenness(r)
		p.levelLogs(r, p.parts, oneOfLog*3/2, always)
		p.level(r, p.parts, p.none, 2, func(pt *part, from, to int) bool { return p.keepsLog(r, pt, from, to) })
		p.level(r, p.changed(), p.none, 2, returns)
		p.level(r, p.parts, p.none, 2, always)
		if slices.Compare(p.unevenness(r), before) >= 0 {
			break
		}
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

func (p *plan) levelLogs(r role, parts []*part, gap int64, may rule) {
	first := 0
	for i, pt := range parts {
		if i+1 == len(parts) || parts[i+1].log != pt.log {
			if pt.log != p.none {
				p.level(r, parts[first:i+1], pt.log, gap, may)
			}
			first = i + 1
		}
	}
}

// level passes a role from the member with the most load to one whose load is at least gap less, until none is in reach.
// If no partition allows that directly, it looks for the shortest chain of members that each take one and give one.
func (p *plan) level(r role, parts []*part, log *tally, gap int64, may rule) {
	var active, reached []int
	var giver []int // by member: who reached it, or -1
	for active = p.open; ; {
		top, most, least := -1, int64(math.MinInt64), int64(math.MaxInt64)
		for _, m := range active {
			load := p.load(r, log, m)
			if least = min(least, load); load > most {
				top, most = m, load
			}
		}
		if top < 0 || most-least < gap {
			return
		}
		if giver == nil {
			active, giver = slices.Clone(active), make([]int, len(p.members))
			p.deal(r, parts)
		}
		for _, m := range active {
			giver[m] = -1
		}
		reached, giver[top] = append(reached[:0], top), top
		end := -1
		for i := 0; i < len(reached) && end < 0; i++ {
			from, limit := reached[i], most-gap
			if len(p.held[from]) == 0 {
				continue
			}
			for _, to := range active {
				if load := p.load(r, log, to); load <= limit && p.offer(r, from, to, may) != nil {
					end, limit, giver[to] = to, load-1, from
				}
			}
			for _, to := range active {
				if end >= 0 {
					break
				} else if giver[to] < 0 && p.offer(r, from, to, may) != nil {
					reached, giver[to] = append(reached, to), from
				}
			}
		}
		// One step may rule out another. From the end backwards, half a chain does no harm.
		for end >= 0 && end != top && p.pass(r, giver[end], end, may) {
			end = giver[end]
		}
		if end != top {
			active = slices.DeleteFunc(active, func(m int) bool { return m == top || end < 0 && giver[m] >= 0 })
		}
	}
}

// deal lists the parts that each member has the role in. Their order is shuffled, to keep the sets of replicas varied.
func (p *plan) deal(r role, parts []*part) {
	for m := range p.held {
		p.held[m] = p.held[m][:0]
	}
	for _, pt := range parts {
		for _, m := range pt.holders(r) {
			p.hold(m, pt)
		}
	}
	random := rand.New(rand.NewPCG(0, 0))
	for _, held := range p.held {
		random.Shuffle(len(held), func(i, j int) { held[i], held[j] = held[j], held[i] })
	}
}

func (p *plan) hold(m int, pt *part) {
	if len(p.held[m]) == 0 {
		p.cursor[m] = append(p.cursor[m][:0], p.none[replicas]...)
	}
	p.held[m] = append(p.held[m], pt)
}

func (pt *part) holders(r role) []int {
	if r == leaders {
		return pt.at[:min(1, len(pt.at))]
	}
	return pt.at
}

// offer returns a part whose role can pass between two members, or nil.
// It never looks again at a part that it has refused for this pair. That bounds the work of level.
func (p *plan) offer(r role, from, to int, may rule) *part {
	for i := &p.cursor[from][to]; int(*i) < len(p.held[from]); *i++ {
		pt := p.held[from][*i]
		if slices.Contains(pt.at, to) != (r == leaders) || !slices.Contains(pt.holders(r), from) {
			continue
		}
		keepsRacks := r == leaders || p.members[from].rack == p.members[to].rack || p.crowd(pt, to) < p.crowd(pt, from)
		if keepsRacks && may(pt, from, to) {
			return pt
		}
	}
	return nil
}

func (p *plan) pass(r role, from, to int, may rule) bool {
	pt := p.offer(r, from, to, may)
	if pt == nil {
		return false
	}
	p.count(pt, -1)
	i := slices.Index(pt.at, from)
	if r == leaders {
		pt.at[slices.Index(pt.at, to)] = from
	}
	pt.at[i] = to
	p.count(pt, 1)
	p.hold(to, pt)
	return true
}
