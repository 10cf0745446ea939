package server

import (
	"container/list"
	"slices"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/share"
)

// hasTenants reports whether the server tells its callers apart.
func (s *Server) hasTenants() bool { return s.config.Guard.Identifies() }

func (c *call) tenant() engine.Tenant {
	return engine.TenantOf(c.server.config.Engine, c.principal.Tenant())
}

// takeCall counts a call against Limits.Calls. A call for monitoring has spare more, even
// if the reserve is used up.
func (s *Server) takeCall(tenant string, spare int) error {
	limit, total := s.config.Limits.Calls, int(s.admitted.Add(1))
	fits := total <= limit+spare
	if tenant != "" {
		s.mu.Lock()
		fits = share.Fits(tenant, s.mu.callers[tenant]+1, total-spare, limit)
		fits = fits || total <= limit+share.Reserve(limit)+spare && s.mu.callers[tenant] < spare
		if fits {
			s.mu.callers.Add(tenant, 1)
		}
		s.mu.Unlock()
	}
	if !fits {
		s.admitted.Add(-1)
		s.refusedCalls.Note()
		return budget.Overloaded("the server has %d calls, which is its limit", limit)
	}
	return nil
}

// Claim counts the connection for its first principal, and reports whether it has a slot. Descriptors
// allow no reserve beyond the limit. So a spare connection takes the slot of the newest connection of the
// principal that has most. Connections without a principal count as those of one more principal.
func (c *socket) Claim(tenant string) bool {
	if tenant == "" || c.claimed.Load() {
		return c.promote()
	}
	s := c.slots
	s.mu.Lock()
	victim := s.claim(c, tenant)
	s.mu.Unlock()
	if victim != nil {
		victim.noteRefusal()
		victim.Conn.Close()
	}
	if !c.hasSlot.Load() {
		c.noteRefusal()
	}
	return c.hasSlot.Load()
}

// claim returns the connection that has lost its slot to c, or nil. The caller holds mu.
func (s *slots) claim(c *socket, tenant string) (victim *socket) {
	switch {
	case c.hasSlot.Load():
		s.unlist(c)
		s.enlist(c, tenant)
		return nil
	case !slices.Contains(s.mu.spare, c): // it is closed
		return nil
	case s.mu.taken >= s.limit:
		victim = s.victimFor(tenant)
		if victim == nil {
			return nil
		}
		s.release(victim)
	}
	s.assign(c, tenant)
	s.dropSpare(c)
	return victim
}

// victimFor returns nil unless some principal has two connections more than tenant. So no two principals take turns at one slot.
func (s *slots) victimFor(tenant string) (victim *socket) {
	most := 1
	if own := s.mu.byTenant[tenant]; own != nil {
		most += own.Len()
	}
	for _, sockets := range s.mu.byTenant {
		if sockets.Len() > most {
			most, victim = sockets.Len(), sockets.Back().Value.(*socket)
		}
	}
	return victim
}

func (s *slots) enlist(c *socket, tenant string) {
	if s.mu.byTenant == nil {
		s.mu.byTenant = map[string]*list.List{}
	}
	if s.mu.byTenant[tenant] == nil {
		s.mu.byTenant[tenant] = list.New()
	}
	c.tenant, c.place = tenant, s.mu.byTenant[tenant].PushBack(c)
	c.claimed.Store(tenant != "")
}

func (s *slots) unlist(c *socket) {
	sockets := s.mu.byTenant[c.tenant]
	sockets.Remove(c.place)
	if sockets.Len() == 0 {
		delete(s.mu.byTenant, c.tenant)
	}
}

// crowding judges the pools that tenants hold only while they are connected: connections, calls and memory. A pool with room has nil.
func (s *Server) crowding() []error {
	if !s.hasTenants() {
		return nil
	}
	const format = "the server has %d of %d %s%s; stop the clients, revoke their credentials, or raise --max-%[3]s"
	var byTenant share.Ledger
	s.slots.mu.Lock()
	for tenant, sockets := range s.slots.mu.byTenant {
		byTenant.Add(tenant, sockets.Len())
	}
	taken, limit := s.slots.mu.taken, s.slots.limit
	s.slots.mu.Unlock()
	connections := s.slots.refusals.Judge(taken, limit, format, taken, limit, "connections", byTenant.Largest())

	s.mu.Lock()
	taken, limit = int(s.admitted.Load()), s.config.Limits.Calls
	calls := s.refusedCalls.Judge(taken, limit, format, taken, limit, "calls", s.mu.callers.Largest())
	s.mu.Unlock()

	return []error{connections, calls, judgeBudget(&s.requests, "--request-budget"), judgeBudget(&s.answers, "--answer-budget")}
}

func judgeBudget(b *budget.Budget, flag string) error {
	total, held := b.Crowd()
	return b.Refusals.Judge(int(total), int(b.Limit), "%s take %d %% of their memory%s; stop the clients, lower --stall-timeout, or raise %s",
		b.Name, 100*total/b.Limit, held.Largest(), flag)
}
