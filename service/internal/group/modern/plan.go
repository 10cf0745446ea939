package modern

import (
	"cmp"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group/assign"
	"github.com/tidemark/tidemark/service/internal/outline"
)

// MayRead reports whether a principal may read a log.
type MayRead func(principal, log string) bool

// A Plan computes the targets of a group. It shares nothing with the group that the group changes.
type Plan struct {
	logs     *outline.Logs
	began    time.Time
	includes uint64 // see targets
	assignor string
	seats    []seat
}

// A seat is one member in a plan.
type seat struct {
	member       *member // only for Install
	subscription *pb.Subscription
	assignee     *assign.Member
}

// Run computes the targets. A member gets only partitions that its principal may read.
func (p *Plan) Run(mayRead MayRead) {
	slices.SortFunc(p.seats, func(a, b seat) int { return compareInterest(a.subscription, b.subscription) })
	var teams []assign.Team
	for i, s := range p.seats {
		if i == 0 || compareInterest(p.seats[i-1].subscription, s.subscription) != 0 {
			teams = append(teams, assign.Team{Logs: resolve(s.subscription, p.logs, mayRead)})
		}
		last := &teams[len(teams)-1]
		last.Members = append(last.Members, s.assignee)
	}
	assign.ByName(p.assignor)(teams)
}

// compareInterest is 0 for subscriptions that resolve to the same logs.
func compareInterest(a, b *pb.Subscription) int {
	return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Pattern, b.Pattern), slices.Compare(a.Logs, b.Logs))
}

// resolve returns the existing logs of a subscription.
func resolve(s *pb.Subscription, logs *outline.Logs, mayRead MayRead) (found []outline.Log) {
	for _, name := range s.Logs {
		if log := logs.ByName(name); log.Partitions > 0 && mayRead(s.Principal, name) {
			found = append(found, log)
		}
	}
	if s.Pattern == "" {
		return found
	}
	matches := matcherOf(s.Pattern)
	for _, log := range logs.All() {
		_, named := slices.BinarySearch(s.Logs, log.Name)
		if !named && mayRead(s.Principal, log.Name) && matches(log.Name) {
			found = append(found, log)
		}
	}
	return found
}
