package peers

import (
	"maps"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// If the link between two members breaks, neither knows what the other leads, although clients
// reach both. So each member names those that it does not hear, and the others relay their leads.

// vouchTicks is how long after its last packet a member is known to run. It is well below bondTicks,
// after which the member counts as silent. So the leads of a dead member are not relayed.
const vouchTicks = 8

// Relay puts the silent members, the relayed leads and the lead of the meta log into the next packets.
func (t Leaders) Relay(meta raft.Leadership) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.mu.leads
	next := &peerpb.Leads{Groups: old.GetGroups(), Terms: old.GetTerms(), Meta: meta.Here, Relayed: map[uint64]*peerpb.Leads{}}
	for _, p := range t.mu.roster.GetMembers() {
		if p.Id != t.Self().Id && p.Role != pb.Peer_REMOVED && !t.mu.contacts[p.Id].heardSince(t.mu.ticks-bondTicks) {
			next.Silent = append(next.Silent, p.Id)
		}
		for _, id := range t.fresh(p.Id).GetSilent() {
			if l := t.fresh(id); l != nil {
				next.Relayed[id] = &peerpb.Leads{Groups: l.Groups, Terms: l.Terms, Meta: l.Meta}
			}
		}
	}
	if next.Meta != old.GetMeta() || !slices.Equal(next.Silent, old.GetSilent()) || !maps.EqualFunc(next.Relayed, old.GetRelayed(), sameLeads) {
		t.mu.leads = next
	}
}

func sameLeads(a, b *peerpb.Leads) bool {
	return a.Meta == b.Meta && slices.Equal(a.Groups, b.Groups) && slices.Equal(a.Terms, b.Terms)
}

// fresh returns the leads of a member that is known to run, or nil. The caller holds mu.
func (t Leaders) fresh(id uint64) *peerpb.Leads {
	if c := t.mu.contacts[id]; c.heardSince(t.mu.ticks - vouchTicks) {
		return c.heard.Leads
	}
	return nil
}

// Hearsay is what a member has known at one moment about those beyond a broken link.
type Hearsay struct {
	Beyond map[uint64]*peerpb.Leads // by the id of a member

	table *Table
	tick  int
}

func (t Leaders) Hearsay() Hearsay {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := Hearsay{Beyond: map[uint64]*peerpb.Leads{}, table: t.Table, tick: t.mu.ticks}
	for witness := range t.mu.contacts {
		said := t.fresh(witness)
		if slices.Contains(said.GetSilent(), t.Self().Id) { // the link works in one direction
			h.Beyond[witness] = said
		}
		for _, id := range t.mu.leads.GetSilent() {
			if l := said.GetRelayed()[id]; l != nil {
				h.Beyond[id] = l
			}
		}
	}
	return h
}

// Leader returns the member beyond a broken link that leads a partition in the highest term, or nil.
func (h Hearsay) Leader(group uint64) (leader *pb.Peer, term uint64) {
	for id, leads := range h.Beyond {
		if t := termOf(leads, group); t > term {
			leader, term = h.table.Peer(id), t
		}
	}
	return leader, term
}

// Coordinator is like Leader, for the meta log.
func (h Hearsay) Coordinator() *pb.Peer {
	for id, leads := range h.Beyond {
		if leads.Meta {
			return h.table.Peer(id)
		}
	}
	return nil
}

// HeardAgain reports whether a member has sent a packet since that moment.
func (h Hearsay) HeardAgain(id uint64) bool {
	h.table.mu.Lock()
	defer h.table.mu.Unlock()
	return h.table.mu.contacts[id].heardSince(h.tick + 1)
}
