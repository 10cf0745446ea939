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

import (
	"cmp"
	"slices"
)

// Member is a member of the cluster, with an id of its own. A replica on an id that is no Member counts as not open, in a rack of its own.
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
	Factor   int      // how many replicas it should have; below 1, as many as it has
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
// It is greedy: a run of calls can leave a difference of two where Balance would leave one.
// It drops a replica of a member that is not open only if the partition has no other to drop.
func Fill(members []Member, partitions []Partition) []Move {
	p := newPlan(members, partitions, func(pt *Partition) bool { return len(pt.Replicas) != pt.Factor })
	p.resizeAll()
	p.parts = p.changed()
	p.evenForFree()
	p.even(leaders)
	return p.moves(partitions)
}

// Balance is Fill, and then evens out racks, replicas and preferred leaders among the open members.
// A Move may only reorder. Balance of its own result returns no move.
func Balance(members []Member, partitions []Partition) []Move {
	p := newPlan(members, partitions, func(*Partition) bool { return true })
	p.resizeAll()
	for _, pt := range p.parts {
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
	factor   int
	seed     uint64 // breaks ties
	at, home []int  // its members now, and before the present round
	log      *tally // of its log; plan.none if the log has no other partition
}

type guess struct {
	id     uint64
	member int
}

const guesses = 1024

type plan struct {
	members []member
	guess   [guesses]guess // the member that find returned last, by the low bits of its id. A map is too slow for a small Fill
	open    []int          // shuffled, so that any stretch is a fair sample
	racks   []rack
	parts   []*part
	total   tally
	none    *tally // all zero

	// Scratch space of level.
	held          [][]holding
	barred        []uint64 // the bits that all holdings of a member have set
	loads         []int64
	active, giver []int
	cursor        [][]int32
}

type member struct {
	id   uint64
	rack int
	open bool
}

// A rack counts its open members and their replicas.
type rack struct{ members, replicas int }

func newPlan(members []Member, partitions []Partition, mayChange func(*Partition) bool) *plan {
	p := &plan{guess: [guesses]guess{{id: 1}}} // or id 0 would seem known
	racks := map[string]int{}
	for _, m := range members {
		if _, ok := racks[m.Rack]; !ok {
			racks[m.Rack], p.racks = len(p.racks), append(p.racks, rack{})
		}
		p.join(member{m.ID, racks[m.Rack], m.Open}, m.Leads)
	}
	p.countAll(&p.total, partitions)
	for i, m := range p.members {
		if m.open {
			p.open = append(p.open, i)
			p.racks[m.rack].members++
			p.racks[m.rack].replicas += int(p.total[replicas][i])
		}
	}
	slices.SortFunc(p.open, func(a, b int) int { return cmp.Compare(mix(uint64(a)), mix(uint64(b))) })
	n := len(p.members)
	p.none, p.held, p.cursor = &tally{make([]int32, n), make([]int32, n)}, make([][]holding, n), make([][]int32, n)
	p.barred, p.loads, p.active, p.giver = make([]uint64, n), make([]int64, n), make([]int, n), make([]int, n)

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
				p.countAll(log, partitions[first:end])
			}
		}
		pt := &part{index: i, factor: partitions[i].Factor, seed: mix(mix(id) + uint64(i)), log: log, at: make([]int, 0, 3)}
		for _, id := range partitions[i].Replicas {
			pt.at = append(pt.at, p.find(id))
		}
		pt.home = slices.Clone(pt.at)
		p.parts = append(p.parts, pt)
	}
	return p
}

func (p *plan) join(m member, leads int) {
	p.members = append(p.members, m)
	p.total = tally{append(p.total[replicas], 0), append(p.total[leaders], int32(leads))}
}

// find returns the index of a member. An unknown id joins as a member that is not open.
func (p *plan) find(id uint64) int {
	if g := p.guess[id%guesses]; g.id == id {
		return g.member
	}
	return p.search(id)
}

func (p *plan) search(id uint64) int {
	m := slices.IndexFunc(p.members, func(m member) bool { return m.id == id })
	if m < 0 {
		m = len(p.members)
		p.join(member{id: id, rack: len(p.racks)}, 0)
		p.racks = append(p.racks, rack{})
	}
	p.guess[id%guesses] = guess{id, m}
	return m
}

func (p *plan) countAll(t *tally, partitions []Partition) {
	for i := range partitions {
		for j, id := range partitions[i].Replicas {
			m := p.find(id)
			if t[replicas][m]++; j == 0 {
				t[leaders][m]++
			}
		}
	}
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
