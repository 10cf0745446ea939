package assign

import (
	"cmp"
	"slices"

	"github.com/tidemark/tidemark/service/internal/outline"
)

// maxPasses bounds the work for a long chain of overlapping subscriptions. A single team needs one pass.
const maxPasses = 16

// Uniform gives the members about the same number of partitions, and moves few. It works in three steps:
//
//  1. Each member keeps the partitions to which it still subscribes.
//  2. Each other partition goes to the subscriber that has the fewest.
//  3. A partition moves if another subscriber has at least two fewer than its owner.
//
// In a single team, the counts then differ by at most one, and no assignment with that property moves fewer.
func Uniform(teams []Team) {
	members := allMembers(teams)
	u := uniform{loads: map[*Member]*load{}}
	for rank, m := range members {
		u.loads[m] = &load{member: m, rank: rank}
	}
	pools := poolsOf(teams)
	// A pool with few subscribers has the least choice, so it goes first.
	slices.SortStableFunc(pools, func(a, b *pool) int { return cmp.Compare(a.subscribers(), b.subscribers()) })

	u.keep(teams)
	for _, p := range pools {
		u.fill(p)
	}
	for pass, moved := 0, true; moved && pass < maxPasses; pass++ {
		moved = false
		for _, p := range pools {
			moved = u.level(p) || moved
		}
	}

	given := map[*Member][]Partition{}
	for log, owners := range u.owners {
		for i, owner := range owners {
			given[owner.member] = append(given[owner.member], Partition{log, int32(i)})
		}
	}
	for _, m := range members {
		m.Partitions = SetOf(given[m])
	}
}

// uniform is an assignment in the making.
type uniform struct {
	loads  map[*Member]*load
	owners map[outline.ID][]*load // by the index of a partition; nil: it has no owner yet
}

// load counts the partitions of a member.
type load struct {
	member *Member
	rank   int // breaks ties
	count  int
}

func (p *pool) subscribers() (n int) {
	for _, team := range p.teams {
		n += len(team.Members)
	}
	return n
}

func (u *uniform) keep(teams []Team) {
	u.owners = map[outline.ID][]*load{}
	for _, team := range teams {
		subscribed := map[outline.ID][]*load{}
		for _, log := range team.Logs {
			if u.owners[log.ID] == nil {
				u.owners[log.ID] = make([]*load, log.Partitions)
			}
			subscribed[log.ID] = u.owners[log.ID]
		}
		for _, m := range team.Members {
			for _, p := range m.Partitions {
				if owners := subscribed[p.Log]; int(p.Index) < len(owners) && owners[p.Index] == nil {
					u.give(p, u.loads[m])
				}
			}
		}
	}
}

func (u *uniform) give(p Partition, to *load) {
	owners := u.owners[p.Log]
	if from := owners[p.Index]; from != nil {
		from.count--
	}
	owners[p.Index] = to
	to.count++
}

func (u *uniform) fill(p *pool) {
	takers := u.takers(p)
	for _, log := range p.logs {
		for i, owner := range u.owners[log.ID] {
			if owner == nil {
				u.give(Partition{log.ID, int32(i)}, takers[0].load)
				takers.stepFirst()
			}
		}
	}
}

// level moves partitions of a pool from its busiest owners to its idlest subscribers. It reports whether it has moved any.
//
// A member is in both queues, and only one of its keys follows a move. The other is then too far from the front.
// That does no harm: within one call, a member that has given has no reason to take, and the reverse.
func (u *uniform) level(p *pool) (moved bool) {
	spare := u.partitionsByOwner(p)
	var givers queue
	for owner := range spare {
		givers = append(givers, place{-owner.count, owner})
	}
	slices.SortFunc(givers, comparePlaces)
	takers := u.takers(p)

	for len(givers) > 0 && -givers[0].key >= takers[0].key+2 {
		from := givers[0].load
		u.give(spare[from][0], takers[0].load)
		moved = true
		takers.stepFirst()
		spare[from] = spare[from][1:]
		if len(spare[from]) == 0 {
			givers = givers[1:]
		} else {
			givers.stepFirst()
		}
	}
	return moved
}

// partitionsByOwner lists the highest indexes first. So a member gives away a part of each log, and
// a busy log does not stay with one member.
func (u *uniform) partitionsByOwner(p *pool) map[*load][]Partition {
	byOwner := map[*load][]Partition{}
	for _, log := range p.logs {
		for i, owner := range u.owners[log.ID] {
			byOwner[owner] = append(byOwner[owner], Partition{log.ID, int32(i)})
		}
	}
	for _, list := range byOwner {
		slices.SortStableFunc(list, func(a, b Partition) int { return cmp.Compare(b.Index, a.Index) })
	}
	return byOwner
}

// takers returns the subscribers of a pool, with the idlest first.
func (u *uniform) takers(p *pool) (q queue) {
	for _, team := range p.teams {
		for _, m := range team.Members {
			q = append(q, place{u.loads[m].count, u.loads[m]})
		}
	}
	slices.SortFunc(q, comparePlaces)
	return q
}

// A queue is sorted by key.
type queue []place

type place struct {
	key  int
	load *load
}

func comparePlaces(a, b place) int {
	return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.load.rank, b.load.rank))
}

// stepFirst adds one to the first key, and sorts the queue again.
func (q queue) stepFirst() {
	first := q[0]
	first.key++
	i, _ := slices.BinarySearchFunc(q[1:], first, comparePlaces)
	copy(q, q[1:i+1])
	q[i] = first
}
