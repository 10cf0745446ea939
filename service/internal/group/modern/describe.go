package modern

import (
	"cmp"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group/assign"
)

// The states of a group, with Kafka's names.
const (
	Empty       = "Empty"
	Assigning   = "Assigning"
	Reconciling = "Reconciling"
	Stable      = "Stable"
)

// Description is a group at one moment. Do not change its messages and slices.
type Description struct {
	State       string
	Epoch       int32
	TargetEpoch int32
	Assignor    string
	Members     []Member // by id
}

// Member describes a member.
type Member struct {
	Profile  *pb.MemberState // without ownership
	Epoch    int32           // or Away
	Target   assign.Partitions
	Assigned assign.Partitions
	Revoking assign.Partitions
}

// Describe copies no partitions, so it is quick.
func (g *Group) Describe() *Description {
	d := &Description{State: g.state(), Epoch: g.epoch, TargetEpoch: g.targetEpoch, Assignor: g.assignor()}
	for _, m := range g.members {
		d.Members = append(d.Members, Member{m.profile, m.shownEpoch(), m.target, m.assigned, m.revoking})
	}
	slices.SortFunc(d.Members, func(a, b Member) int { return cmp.Compare(a.Profile.Member.GetId(), b.Profile.Member.GetId()) })
	return d
}

func (g *Group) state() string {
	switch {
	case len(g.members) == 0:
		return Empty
	case g.targetEpoch < g.epoch:
		return Assigning
	}
	for _, m := range g.members {
		if m.away || m.epoch != g.targetEpoch || len(m.revoking) > 0 || len(m.assigned) != len(m.target) {
			return Reconciling
		}
	}
	return Stable
}

// DescribeSaved describes a group from its saved state. That lacks the targets and the newest epochs of the
// members. So the group counts as stable unless a member is away, or is revoking partitions.
func DescribeSaved(saved *pb.Membership) *Description {
	g := Restore(saved, 0, time.Time{})
	for _, m := range g.members {
		if len(m.revoking) == 0 {
			m.epoch = g.epoch
		}
	}
	return g.Describe()
}

// Subscribed returns the logs that the members name, and those candidates that match one of their patterns.
// Call it without a lock.
func (d *Description) Subscribed(candidates map[string]bool) map[string]bool {
	names, patterns := map[string]bool{}, map[string]bool{}
	for _, m := range d.Members {
		for _, name := range m.Profile.Subscription.GetLogs() {
			names[name] = true
		}
		patterns[m.Profile.Subscription.GetPattern()] = true
	}
	for pattern := range patterns {
		matches := matcherOf(pattern)
		for name := range candidates {
			if matches(name) {
				names[name] = true
			}
		}
	}
	return names
}
