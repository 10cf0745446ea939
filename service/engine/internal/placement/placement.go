// Package placement decides which members hold the replicas of each partition, and which of them should lead it.
// It does no I/O, never changes its input, and gives the same moves for the same input. Its goals are, in this order:
//
//  1. The replicas of a partition are spread over the racks.
//  2. The members hold equal numbers of replicas.
//  3. They hold equal shares of each log. This stands in for bytes, which the planner does not know.
//  4. They lead equal numbers of partitions, and then equal shares of each log.
//  5. Few replicas are copied.
//  6. The sets of replicas vary, so that many members take the load of one that fails.
package placement

import "slices"

// Member is a member of the cluster. A replica on an id that is no Member counts as not open, in a rack of its own.
type Member struct {
	ID    uint64
	Rack  string // "" is a rack like any other
	Open  bool   // it may get replicas. The replicas of a member that is not open stay where they are
	Leads int    // other partitions, which the planner does not see, prefer it as their leader
}

// Partition is a partition as it will be after all moves that are under way.
type Partition struct {
	Log      uint64   // partitions of one log are adjacent in the slice
	Replicas []uint64 // member ids; the first is the preferred leader; empty for a new partition
	Factor   int      // how many replicas it should have
}

// Move gives a partition new Replicas. Moves are sorted by partition, and each partition has at most one.
type Move struct {
	Partition int // index in the slice
	To        []uint64
}

// Fill adds or drops replicas until each partition has its Factor, or no open member is left to add.
// It chooses the preferred leaders of these partitions, and changes no others.
//
// Fill puts goal 3 before goal 2: a new log does not pile up on an empty member, from where Balance would have to copy it.
// It drops a replica of a member that is not open only if the partition has no other to drop.
func Fill(members []Member, partitions []Partition) []Move {
	p := newPlan(members, partitions, func(pt *Partition) bool { return len(pt.Replicas) != pt.Factor })
	p.parts = slices.DeleteFunc(p.parts, func(pt *part) bool { return !p.resize(pt, partitions[pt.index].Factor) })
	p.evenForFree()
	p.even(leaders)
	return p.moves(partitions)
}

// Balance is Fill, and then evens out racks, replicas and preferred leaders among the open members.
// A Move may only reorder. Balance of its own result returns no move.
func Balance(members []Member, partitions []Partition) []Move {
	p := newPlan(members, partitions, func(*Partition) bool { return true })
	for _, pt := range p.parts {
		p.resize(pt, partitions[pt.index].Factor)
		p.spread(pt)
	}
	p.evenForFree()
	p.even(replicas)
	p.even(leaders)
	return p.moves(partitions)
}

// A role is one of the two things that members should have in equal numbers.
type role int

const (
	replicas role = iota
	leaders
)

// A tally counts by role and member.
type tally [2][]int32

// A part is a partition that may change. Its members are indexes of plan.members.
type part struct {
	index    int
	seed     uint64 // breaks ties
	at, home []int  // its members now, and before the present round
	log      *tally // of its log; plan.none if the log has no other partition
}

type plan struct {
	members []member
	open    []int
	racks   []rack
	parts   []*part
	total   tally
	none    *tally // all zero

	// Scratch space of level.
	held   [][]*part
	cursor [][]int32
}

type member struct {
	id   uint64
	rack int
	open bool
}

type rack struct {
	members, replicas int // of its open members
	crowd             int // scratch space of best
}

func newPlan(members []Member, partitions []Partition, mayChange func(*Partition) bool) *plan {
	p := &plan{}
	var small [1024]int // index+1 by id. A map alone would take most of the time of a small Fill
	large := map[uint64]int{}
	join := func(m member, leads int) int {
		p.members, p.racks = append(p.members, m), append(p.racks, rack{})
		p.total = tally{append(p.total[replicas], 0), append(p.total[leaders], int32(leads))}
		if large[m.id] = len(p.members) - 1; m.id < uint64(len(small)) {
			small[m.id] = len(p.members)
		}
		return large[m.id]
	}
	find := func(id uint64) int {
		if id < uint64(len(small)) && small[id] > 0 {
			return small[id] - 1
		} else if m, ok := large[id]; ok {
			return m
		}
		return join(member{id: id, rack: len(p.racks)}, 0)
	}
	for _, m := range members {
		join(member{m.ID, slices.IndexFunc(members, func(o Member) bool { return o.Rack == m.Rack }), m.Open}, m.Leads)
	}
	count := func(t *tally, partitions []Partition) {
		for i := range partitions {
			for j, id := range partitions[i].Replicas {
				m := find(id)
				if t[replicas][m]++; j == 0 {
					t[leaders][m]++
				}
			}
		}
	}
	count(&p.total, partitions)
	n := len(p.members)
	for i, m := range p.members {
		if m.open {
			p.open = append(p.open, i)
			p.racks[m.rack].members++
			p.racks[m.rack].replicas += int(p.total[replicas][i])
		}
	}
	p.none, p.held, p.cursor = &tally{make([]int32, n), make([]int32, n)}, make([][]*part, n), make([][]int32, n)

	var log *tally
	first, end := 0, 0 // of the partitions that log counts
	for i := range partitions {
		if !mayChange(&partitions[i]) {
			continue
		}
		id := partitions[i].Log
		if i >= end {
			for first = i; first > 0 && partitions[first-1].Log == id; first-- {
			}
			for end = i; end < len(partitions) && partitions[end].Log == id; end++ {
			}
			if log = p.none; end-first > 1 {
				log = &tally{make([]int32, n), make([]int32, n)}
				count(log, partitions[first:end])
			}
		}
		pt := &part{index: i, seed: mix(mix(id) + uint64(i)), log: log, at: make([]int, 0, len(partitions[i].Replicas))}
		for _, id := range partitions[i].Replicas {
			pt.at = append(pt.at, find(id))
		}
		pt.home = slices.Clone(pt.at)
		p.parts = append(p.parts, pt)
	}
	return p
}

// count adds pt to the tallies, or takes it out if n is -1. Each change of pt.at stands between two calls.
func (p *plan) count(pt *part, n int32) {
	for _, t := range [...]*tally{&p.total, pt.log} {
		if t != p.none && len(pt.at) > 0 {
			t[leaders][pt.at[0]] += n
			for _, m := range pt.at {
				t[replicas][m] += n
			}
		}
	}
	for _, m := range pt.at {
		if p.members[m].open {
			p.racks[p.members[m].rack].replicas += int(n)
		}
	}
}

func (p *plan) moves(partitions []Partition) (moves []Move) {
	for _, pt := range p.parts {
		if !slices.EqualFunc(pt.at, partitions[pt.index].Replicas, func(m int, id uint64) bool { return p.members[m].id == id }) {
			to := make([]uint64, len(pt.at))
			for i, m := range pt.at {
				to[i] = p.members[m].id
			}
			moves = append(moves, Move{pt.index, to})
		}
	}
	return moves
}

// mix is a cheap hash.
func mix(x uint64) uint64 {
	x *= 0x9e3779b97f4a7c15
	return (x ^ x>>32) * 0x9e3779b97f4a7c15
}
