package placement

import (
	"cmp"
	"math"
	"slices"
)

// resize adds or drops replicas, and reports whether it did.
func (p *plan) resize(pt *part, factor int) bool {
	if len(pt.at) == factor {
		return false
	}
	p.count(pt, -1)
	defer p.count(pt, 1)
	for len(pt.at) > max(factor, 1) {
		i := p.worst(pt)
		pt.at = slices.Delete(pt.at, i, i+1)
	}
	for len(pt.at) < factor {
		m := p.best(pt)
		if m < 0 {
			break
		}
		pt.at = append(pt.at, m)
	}
	if len(pt.at) == len(pt.home) {
		return false
	}
	i := max(0, slices.IndexFunc(pt.at, func(m int) bool { return p.members[m].open }))
	pt.at[0], pt.at[i] = pt.at[i], pt.at[0]
	return true
}

// spread moves replicas out of crowded racks.
func (p *plan) spread(pt *part) {
	p.count(pt, -1)
	defer p.count(pt, 1)
	for range pt.at {
		i := p.worst(pt)
		from := pt.at[i]
		if !p.members[from].open || p.crowd(pt, from) == 1 {
			return
		}
		to := p.best(pt)
		if to < 0 || p.crowd(pt, to)+1 >= p.crowd(pt, from) {
			return
		}
		pt.at[i] = to
	}
}

// crowd counts the replicas of pt in the rack of m.
func (p *plan) crowd(pt *part, m int) (n int) {
	for _, o := range pt.at {
		if p.members[o].rack == p.members[m].rack {
			n++
		}
	}
	return n
}

// load orders members by their share of a log, and then by their total.
func (p *plan) load(r role, log *tally, m int) int64 {
	return int64(log[r][m])*oneOfLog + int64(p.total[r][m])
}

const oneOfLog = 1 << 28

// worst returns the position of the replica that pt should lose first.
func (p *plan) worst(pt *part) int {
	key := func(m int) int64 {
		if !p.members[m].open {
			return int64(p.crowd(pt, m))
		}
		return int64(p.crowd(pt, m))<<54 + p.load(replicas, pt.log, m)
	}
	return slices.Index(pt.at, slices.MaxFunc(pt.at, func(a, b int) int { return cmp.Compare(key(a), key(b)) }))
}

// best returns the member that should get the next replica of pt, or -1. The first one is chosen as a leader.
//
// Ties are broken for the sake of the next partitions, which can take only one member of each rack, and need a leader
// among the members with the fewest replicas. So best uses up racks with many such members, and members that lead enough.
func (p *plan) best(pt *part) int {
	for _, m := range pt.at {
		p.racks[p.members[m].rack].crowd++
	}
	best, least := -1, [3]int64{math.MaxInt64}
	for _, m := range p.open {
		rack := &p.racks[p.members[m].rack]
		first, second := int64(rack.crowd)<<54+p.load(replicas, pt.log, m), int64(0)
		if len(pt.at) == 0 {
			first, second = p.load(leaders, pt.log, m), first
		}
		if first > least[0] || slices.Contains(pt.at, m) {
			continue
		}
		room := int64(rack.members*int(p.total[replicas][m]+1) - rack.replicas)
		third := -room<<40 - int64(p.total[leaders][m])<<16 + int64(mix(pt.seed+uint64(m))>>48)
		if first < least[0] || second < least[1] || second == least[1] && third < least[2] {
			best, least = m, [3]int64{first, second, third}
		}
	}
	for _, m := range pt.at {
		p.racks[p.members[m].rack].crowd = 0
	}
	return best
}
