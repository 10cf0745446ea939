package modern

import "time"

// renew starts the session of m again.
func (g *Group) renew(m *member, now time.Time) {
	session := g.session
	if m.isClassic() {
		session = milliseconds(m.profile.SessionTimeoutMs)
	}
	m.sessionEnds = now.Add(session)
	g.noteDeadline(m.sessionEnds)
}

// demand gives m its rebalance timeout for the next step, unless an earlier demand is open.
func (g *Group) demand(m *member, now time.Time) {
	if m.dueBy.IsZero() {
		m.dueBy = now.Add(milliseconds(m.profile.RebalanceTimeoutMs))
		g.noteDeadline(m.dueBy)
	}
}

func (g *Group) noteDeadline(t time.Time) {
	if !t.IsZero() && (g.nextExpiry.IsZero() || t.Before(g.nextExpiry)) {
		g.nextExpiry = t
	}
}

// NextExpiry returns when to call [Group.Expire]. It is zero if there is no need.
func (g *Group) NextExpiry() time.Time { return g.nextExpiry }

// Expire removes the members that have missed a deadline, and returns their ids. The silent ones have
// sent no heartbeat within their session. The slow ones have exceeded their rebalance timeout.
func (g *Group) Expire(now time.Time) (silent, slow []string) {
	silent = g.removeIf(func(m *member) bool { return !now.Before(m.sessionEnds) })
	slow = g.removeIf(func(m *member) bool { return !m.dueBy.IsZero() && !now.Before(m.dueBy) })
	g.nextExpiry = time.Time{}
	for _, m := range g.members {
		g.noteDeadline(m.sessionEnds)
		g.noteDeadline(m.dueBy)
	}
	return silent, slow
}

func milliseconds(ms int32) time.Duration { return time.Duration(ms) * time.Millisecond }
