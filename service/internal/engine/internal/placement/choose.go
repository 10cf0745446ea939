package placement

import (
	"cmp"
	"math"
	"slices"
)

// resizeAll gives each part its factor. The last parts make up for the errors of the earlier ones,
// so that only they need to look at all members.
func (p *plan) resizeAll() {
	for i, pt := range p.parts {
		if len(pt.at) == pt.factor || pt.factor < 1 {
			continue
		} else if len(p.parts)-i > 1000 {
			p.resize(pt, 6)
		} else {
			p.resize(pt, len(p.open))
		}
	}
}

func (p *plan) resize(pt *part, tries int) {
	p.count(pt, -1)
	defer p.count(pt, 1)
	for len(pt.at) > pt.factor {
		i := p.worst(pt)
		pt.at = slices.Delete(pt.at, i, i+1)
	}
	for len(pt.at) < pt.factor {
		m := p.best(pt, tries)
		if m < 0 {
			break
		}
		pt.at = append(pt.at, m)
	}
	if i := slices.IndexFunc(pt.at, func(m int) bool { return p.members[m].open }); i > 0 && len(pt.at) != len(pt.home) {
		pt.at[0], pt.at[i] = pt.at[i], pt.at[0]
	}
}

// spread moves replicas out of crowded racks.
func (p *plan) spread(pt *part) {
	p.count(pt, -1)
	defer p.count(pt, 1)
	for range pt.at {
		i := p.worst(pt)
		from := p.members[pt.at[i]]
		if !from.open || p.crowd(pt, from.rack) <= p.leastCrowd(pt)+1 {
			return
		}
		to := p.best(pt, len(p.open))
		if to < 0 || p.crowd(pt, p.members[to].rack)+1 >= p.crowd(pt, from.rack) {
			return
		}
		pt.at[i] = to
	}
}

// crowd counts the replicas of pt in a rack.
func (p *plan) crowd(pt *part, rack int) (n int) {
	for _, o := range pt.at {
		if p.members[o].rack == rack {
			n++
		}
	}
	return n
}

// leastCrowd returns the lowest crowd among the racks that have open members.
func (p *plan) leastCrowd(pt *part) int {
	least := len(pt.at)
	for i := 0; i < len(p.racks) && least > 0; i++ {
		if p.racks[i].members > 0 {
			least = min(least, p.crowd(pt, i))
		}
	}
	return least
}

// load orders members by their share of a log, and then by their total.
func (p *plan) load(r role, log *tally, m int) int64 {
	return int64(log[r][m])*oneOfLog + int64(p.total[r][m])
}

const oneOfLog = 1 << 28

// worst returns the position of the replica that pt should lose first.
func (p *plan) worst(pt *part) int {
	weight := func(m int) int64 {
		if !p.members[m].open {
			return int64(p.crowd(pt, p.members[m].rack))
		}
		return int64(p.crowd(pt, p.members[m].rack))<<54 + p.load(replicas, pt.log, m)
	}
	return slices.Index(pt.at, slices.MaxFunc(pt.at, func(a, b int) int { return cmp.Compare(weight(a), weight(b)) }))
}

// best returns the member that should get the next replica of pt, or -1. The first one is chosen as a leader.
// It looks at no more than tries members of the least crowded racks.
//
// Ties are broken for the sake of the next partitions, which can take only one member of each rack, and need a leader
// among the members with the fewest replicas. So best uses up racks with many such members, and members that lead enough.
func (p *plan) best(pt *part, tries int) int {
	best, least, sparse := -1, [...]int64{math.MaxInt64, 0, 0, 0, 0}, p.leastCrowd(pt)
	start := int(mix(pt.seed+uint64(len(pt.at))) >> 33)
	for i := 0; i < len(p.open) && tries > 0; i++ {
		m := p.open[uint32(start+i)%uint32(len(p.open))]
		if slices.Contains(pt.at, m) {
			continue
		}
		crowd, rack := p.crowd(pt, p.members[m].rack), p.racks[p.members[m].rack]
		if crowd == sparse {
			tries--
		} else if len(pt.at) > 0 && int64(crowd) > least[0] {
			continue
		}
		room := rack.members*int(p.total[replicas][m]+1) - rack.replicas
		key := [...]int64{int64(crowd), p.load(replicas, pt.log, m), -int64(room), -int64(p.total[leaders][m]), int64(mix(pt.seed + uint64(m)))}
		if len(pt.at) == 0 {
			key[0] = p.load(leaders, pt.log, m)
		}
		if slices.Compare(key[:], least[:]) < 0 {
			best, least = m, key
		}
	}
	return best
}
