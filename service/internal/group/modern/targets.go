package modern

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group/assign"
	"github.com/tidemark/tidemark/service/internal/outline"
)

// RightsEvery is how long a change of the rights may take to change the targets.
const RightsEvery = 30 * time.Second

// targets says whether the members' targets are up to date. They depend on the subscriptions, the logs and the rights.
type targets struct {
	wanted   uint64 // counts the changes of members and subscriptions
	included uint64 // the targets include that many

	logs      *outline.Logs // of the last plan
	plannedAt time.Time

	// The group has room for that many partitions of each log. A removed member's stay booked until the next plan.
	booked     map[outline.ID]int32
	partitions int // their sum
}

func (t *targets) outdate() { t.wanted++ }

// noteSubscription handles a member's next subscription, while the member still has the old one. A new member has none.
func (g *Group) noteSubscription(m *member, next *pb.Subscription) {
	old := m.profile.GetSubscription()
	if old.GetPattern() != next.Pattern || !slices.Equal(old.GetLogs(), next.Logs) || g.changesAssignor(old.GetAssignor(), next.Assignor) {
		g.raiseEpoch()
	} else if old != nil && old.Principal == next.Principal {
		return
	}
	g.targets.outdate()
	m.wants = g.targets.wanted
}

// AwaitsPlan reports whether the targets lack the subscription of that member.
func (g *Group) AwaitsPlan(id string) bool {
	m := g.members[id]
	return m != nil && m.wants > g.targets.included
}

// NeedsPlan reports whether the targets may be out of date.
func (g *Group) NeedsPlan(logs *outline.Logs, now time.Time) bool {
	t := &g.targets
	return t.included != t.wanted || t.logs != logs || now.Sub(t.plannedAt) >= RightsEvery
}

// Plan begins new targets. The caller runs the plan without its lock, and passes it to [Group.Install].
// A group may have one plan at a time.
func (g *Group) Plan(logs *outline.Logs, now time.Time) *Plan {
	p := &Plan{logs: logs, began: now, includes: g.targets.wanted, assignor: g.assignor()}
	for _, m := range g.members {
		p.seats = append(p.seats, seat{
			member:       m,
			subscription: m.profile.Subscription,
			assignee:     &assign.Member{ID: m.id(), InstanceID: m.instance(), Partitions: m.target},
		})
	}
	return p
}

// assignor returns the assignor that most members name.
func (g *Group) assignor() string { return elect(g.votes()) }

// changesAssignor reports whether the group gets another assignor if one member changes its vote.
func (g *Group) changesAssignor(from, to string) bool {
	if from == to {
		return false
	}
	votes := g.votes()
	before := elect(votes)
	votes[from]--
	votes[to]++
	return elect(votes) != before
}

func (g *Group) votes() map[string]int {
	votes := map[string]int{}
	for _, m := range g.members {
		votes[m.profile.Subscription.GetAssignor()]++
	}
	return votes
}

// elect returns the known assignor with the most votes. The first in the alphabet breaks a tie.
func elect(votes map[string]int) string {
	winner, most := assign.Default, 0
	for _, name := range slices.Sorted(maps.Keys(votes)) {
		if votes[name] > most && assign.ByName(name) != nil {
			winner, most = name, votes[name]
		}
	}
	return winner
}

// Install takes the targets of a plan that has run. It reports whether any has changed.
//
// If the group has no room for them, Install returns that refusal. It then removes the new members, and returns
// their ids. If there are none, it leaves out the partitions that the group did not have before.
func (g *Group) Install(p *Plan, room Room) (changed bool, refused []string, refusal *kerr.Error) {
	present := slices.DeleteFunc(p.seats, func(s seat) bool { return g.members[s.member.id()] != s.member })
	more := -max(g.targets.partitions, len(g.held))
	for _, s := range present {
		more += len(s.assignee.Partitions)
	}
	if more > 0 {
		refusal = room(0, partitionCost*more)
	}
	if refusal != nil {
		refused = g.removeIf(func(m *member) bool { return m.epoch == 0 && len(m.assigned)+len(m.revoking) == 0 })
		if len(refused) > 0 {
			return false, refused, refusal
		}
	}

	t := &g.targets
	for _, s := range present {
		target := s.assignee.Partitions
		if refusal != nil {
			target, _ = target.Split(t.isBooked)
		}
		changed = changed || !slices.Equal(target, s.member.target)
		s.member.target = target
	}
	g.bookTargets()
	t.included = p.includes
	t.logs = p.logs
	t.plannedAt = p.began
	if changed && g.epoch == g.targetEpoch {
		g.raiseEpoch()
	}
	g.targetEpoch = g.epoch
	return changed, nil, refusal
}

func (t *targets) isBooked(p assign.Partition) bool { return p.Index < t.booked[p.Log] }

// bookTargets books the partitions of all targets, and the lower ones of their logs.
func (g *Group) bookTargets() {
	t := &g.targets
	t.booked = map[outline.ID]int32{}
	for _, m := range g.members {
		for _, p := range m.target {
			t.booked[p.Log] = max(t.booked[p.Log], p.Index+1)
		}
	}
	t.partitions = 0
	for _, n := range t.booked {
		t.partitions += int(n)
	}
}
