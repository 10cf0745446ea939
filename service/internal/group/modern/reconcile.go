package modern

import (
	"slices"
	"time"

	"github.com/tidemark/tidemark/service/internal/group/assign"
)

// Report is what a member says about the partitions that it reads.
type Report struct {
	Given bool // otherwise it may read any that it holds
	Owned assign.Partitions
}

func (r Report) mayReadAny(partitions assign.Partitions) bool {
	return !r.Given || slices.ContainsFunc(partitions, r.Owned.Has)
}

// reconcile takes m as close to its target as its report and the other members allow.
func (g *Group) reconcile(m *member, report Report, now time.Time) {
	if g.isReconciled(m) {
		return
	}
	hasRevoked := len(m.revoking) > 0
	if hasRevoked {
		if report.mayReadAny(m.revoking) {
			g.revokeUnsubscribed(m)
			return
		}
		g.endRevocation(m)
	}

	kept, lost := m.assigned.Split(m.target.Has)
	if len(lost) > 0 {
		g.setAssigned(m, kept)
		m.revoking = lost
		if report.mayReadAny(lost) {
			g.demand(m, now)
			if hasRevoked && m.epoch < g.targetEpoch {
				m.epoch++ // a late commit for the partitions that it has just given up must not pass as current
			}
			return
		}
		g.endRevocation(m)
	}

	m.epoch = g.targetEpoch
	m.revision = max(m.revision, g.saves.epochRevision)
	if free, _ := m.target.Split(g.isFree); len(free) > 0 {
		g.hold(m, free, m.epoch)
		g.setAssigned(m, m.assigned.With(free))
	}
}

// revokeUnsubscribed adds to an open revocation the logs that m no longer names, and the deleted ones. So the answer
// assigns no log that the client cannot look up. A member with a pattern waits for the next step, which needs no matching.
func (g *Group) revokeUnsubscribed(m *member) {
	logs, subscription := g.targets.logs, m.profile.Subscription
	if logs == nil || subscription.GetPattern() != "" {
		return
	}
	kept, dropped := m.assigned.Split(func(p assign.Partition) bool {
		_, named := slices.BinarySearch(subscription.GetLogs(), logs.ByID(p.Log).Name)
		return named
	})
	if len(dropped) > 0 {
		g.setAssigned(m, kept)
		m.revoking = m.revoking.With(dropped)
	}
}

func (g *Group) isReconciled(m *member) bool {
	return m.epoch == g.targetEpoch && len(m.revoking) == 0 && slices.Equal(m.assigned, m.target)
}

func (g *Group) setAssigned(m *member, assigned assign.Partitions) {
	m.assigned = assigned
	m.untold = true
	g.touch(m)
}

func (g *Group) endRevocation(m *member) {
	g.release(m.revoking)
	m.revoking = nil
	m.dueBy = time.Time{}
	g.touch(m)
}

func (g *Group) isFree(p assign.Partition) bool { return g.held[p].holder == nil }

func (g *Group) hold(m *member, partitions assign.Partitions, since int32) {
	for _, p := range partitions {
		g.held[p] = holding{m, since}
	}
}

func (g *Group) release(partitions assign.Partitions) {
	for _, p := range partitions {
		delete(g.held, p)
	}
}
