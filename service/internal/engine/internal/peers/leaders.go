package peers

import (
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// Leaders knows the leaders of partitions from the hellos of the other members.
type Leaders struct{ *Table }

// Announce tells the other members which partitions this one leads, with its next packets.
func (t Leaders) Announce(leads *peerpb.Leads) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.mu.leads
	t.mu.leads = &peerpb.Leads{Groups: leads.Groups, Terms: leads.Terms, Meta: old.GetMeta(), Silent: old.GetSilent(), Relayed: old.GetRelayed()}
}

// Of returns the live member that says it leads a partition, in the highest term. It is never this member.
func (t Leaders) Of(group uint64, p *pb.Placement) (l raft.Leadership) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ask := func(id uint64) {
		if c := t.mu.contacts[id]; c.heardSince(t.mu.ticks - bondTicks) {
			if term := termOf(c.heard.Leads, group); term > l.Term {
				l.Leader, l.Term = id, term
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

// termOf returns 0 if leads does not have the group.
func termOf(leads *peerpb.Leads, group uint64) uint64 {
	if i, found := slices.BinarySearch(leads.GetGroups(), group); found && i < len(leads.Terms) {
		return leads.Terms[i]
	}
	return 0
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
