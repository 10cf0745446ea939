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

	logs       *outline.Logs // of the last plan
	plannedAt  time.Time
	partitions int // in all targets
}

func (t *targets) outdate() { t.wanted++ }

// noteSubscription handles a member's next subscription, while the member still has the old one. A new member has none.
func (g *Group) noteSubscription(old, next *pb.Subscription) {
	if old.GetPattern() != next.Pattern || !slices.Equal(old.GetLogs(), next.Logs) || g.changesAssignor(old.GetAssignor(), next.Assignor) {
		g.raiseEpoch()
		g.targets.outdate()
	} else if old == nil || old.Principal != next.Principal {
		g.targets.outdate() // the epoch rises only if a target changes
	}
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
// If they have no room, the old targets stay until the next change, or for [RightsEvery].
func (g *Group) Install(p *Plan, room Room) (changed bool, refusal *kerr.Error) {
	t := &g.targets
	t.included = p.includes
	t.logs = p.logs
	t.plannedAt = p.began

	present := slices.DeleteFunc(p.seats, func(s seat) bool { return g.members[s.member.id()] != s.member })
	partitions := 0
	for _, s := range present {
		partitions += len(s.assignee.Partitions)
		changed = changed || !slices.Equal(s.assignee.Partitions, s.member.target)
	}
	if more := partitions - max(t.partitions, len(g.held)); more > 0 {
		if refusal := room(0, partitionCost*more); refusal != nil {
			return false, refusal
		}
	}
	for _, s := range present {
		g.setTarget(s.member, s.assignee.Partitions)
	}
	if changed && g.epoch == g.targetEpoch {
		g.raiseEpoch()
	}
	g.targetEpoch = g.epoch
	return changed, nil
}

func (g *Group) setTarget(m *member, target assign.Partitions) {
	g.targets.partitions += len(target) - len(m.target)
	m.target = target
}

// RemoveUnanswered removes the new members that have not had an answer, and returns their ids. It makes room after Install has found none.
func (g *Group) RemoveUnanswered() []string {
	return g.removeIf(func(m *member) bool { return m.epoch == 0 && len(m.assigned)+len(m.revoking) == 0 })
}
