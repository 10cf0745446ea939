package peers

import (
	"slices"

	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// Leaders knows the leaders of partitions from the hellos of the other members.
type Leaders struct{ *Table }

// Announce tells the other members which partitions this one leads, with its next packets.
func (t Leaders) Announce(leads *pb.Leads) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.leads = leads
}

// Of returns the live member that says it leads a partition, in the highest term. It is never this member.
func (t Leaders) Of(group uint64, p *pb.Placement) (l raft.Leadership) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ask := func(id uint64) {
		if c := t.mu.contacts[id]; c.heardSince(t.mu.ticks - bondTicks) {
			terms := c.heard.Leads.GetTerms()
			if i, found := slices.BinarySearch(c.heard.Leads.GetGroups(), group); found && i < len(terms) && terms[i] > l.Term {
				l.Leader, l.Term = id, terms[i]
			}
		}
	}
	for _, replicas := range [...][]uint64{p.Replicas, p.Leaving} {
		for _, id := range replicas {
			ask(raft.MemberOf(id))
		}
	}
	if len(p.Replicas) == 0 {
		for id := range t.mu.contacts {
			ask(id)
		}
	}
	return l
}

// Changed returns a channel that is closed when a member names other partitions.
func (t Leaders) Changed() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.heardLead == nil {
		t.mu.heardLead = make(chan struct{})
	}
	return t.mu.heardLead
}
