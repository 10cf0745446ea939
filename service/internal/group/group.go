package group

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// The states of a classic group, with Kafka's names.
const (
	Empty               = "Empty"
	PreparingRebalance  = "PreparingRebalance"
	CompletingRebalance = "CompletingRebalance"
	Stable              = "Stable"
)

// group is the state machine of one group. Coordinator.mu guards it. A request or an alarm records
// what has happened, and then calls advance.
type group struct {
	c    *Coordinator
	name string

	// If modern is not nil, it has the members. The classic state is then Empty, and only pending has ids.
	modern *modernGroup

	state        string
	generation   int32
	protocolType string
	protocol     string
	leader       *member // nil only in Empty and PreparingRebalance
	phase        alarm   // ends the wait for the members' JoinGroup, or for their SyncGroup
	gathering    bool    // the initial delay runs
	assigned     bool    // the leader has sent the assignments of this generation

	members    []*member // oldest first; all of them support at least one common protocol
	byID       map[string]*member
	byInstance map[string]*member
	pending    map[string]*alarm // ids from MEMBER_ID_REQUIRED that have not joined yet
	size       int               // bytes of members and pending members at the last advance
	principal  string            // that has last made it grow

	unsaved bool // the membership needs a save that has not started
	saving  bool // at most one save is in flight, so saves reach the disk in order
	writes  int  // changes of offsets in flight

	newestWrites *sync.WaitGroup // those of them that have begun after the last modern save began
}

func (g *group) restore(saved *pb.Membership) {
	g.generation, g.protocolType = saved.Generation, saved.ProtocolType
	g.state, g.protocol, g.assigned = Stable, saved.Protocol, true
	for _, s := range saved.Members {
		m := g.add(s)
		m.synced = true
		g.renew(m)
	}
	if g.leader = g.byID[saved.Leader]; g.leader == nil {
		g.rebalance()
	}
}

// advance takes the steps that have become possible.
func (g *group) advance() {
	c := g.c
	if g.modern != nil {
		g.advanceModern()
	}
	if g.state == PreparingRebalance && !c.closed && (len(g.members) == 0 || g.allJoined()) {
		g.beginGeneration()
	}
	if g.unsaved && !g.saving && g.maySave() {
		g.save()
	}

	size := len(g.pending) * memberCost
	for _, m := range g.members {
		size += m.size
	}
	if g.modern != nil {
		size += g.modern.Size()
	}
	g.book(g.principal, size)
	if size == 0 && !g.saving && g.writes == 0 && (g.modern == nil || !g.modern.isUnsaved()) {
		g.dropModern()
		delete(c.groups, g.name)
	}
}

// memberCount counts the members of both types of group.
func (g *group) memberCount() int {
	if g.modern != nil {
		return g.modern.Members()
	}
	return len(g.members)
}

// maySave reports whether the members that wait for a save would see all commits that concern them.
func (g *group) maySave() bool {
	switch {
	case g.state == Empty:
		return true // even after Close, or the members would be back after the restart
	case g.c.closed:
		return false
	case g.state == Stable: // only a static member's new process waits; the others keep committing
		return !slices.ContainsFunc(g.members, func(m *member) bool { return m.join != nil && m.writes > 0 })
	}
	return g.writes == 0
}

// keep makes g exist for a while, even if it has no members and offsets.
func (g *group) keep() { g.c.emptied.add(g, g.c.limits.groups) }

func (g *group) allJoined() bool {
	return !g.gathering && len(g.pending) == 0 && !slices.ContainsFunc(g.members, func(m *member) bool { return m.join == nil })
}

// rebalance moves the group to PreparingRebalance. The members learn it from their next heartbeat.
func (g *group) rebalance() {
	if g.state == PreparingRebalance {
		return
	}
	for _, m := range g.members {
		if g.state == CompletingRebalance {
			m.assign(nil)
		}
		if m.sync != nil {
			m.release(kerr.RebalanceInProgress)
			g.renew(m)
		}
	}
	g.gathering = g.state == Empty
	g.state, g.unsaved = PreparingRebalance, false
	if g.gathering {
		g.phase.set(g, InitialDelay, g.awaitJoins)
	} else {
		g.awaitJoins()
	}
}

func (g *group) awaitJoins() {
	g.gathering = false
	g.phase.set(g, g.rebalanceTimeout(), g.endJoins)
}

func (g *group) rebalanceTimeout() (longest time.Duration) {
	for _, m := range g.members {
		longest = max(longest, milliseconds(m.state.RebalanceTimeoutMs))
	}
	return longest
}

// endJoins goes on without the members that have not joined in time. A static member stays until
// its session ends.
func (g *group) endJoins() {
	for _, m := range slices.Clone(g.members) {
		if m.join == nil && m.instance() == "" {
			g.remove(m, "no JoinGroup within the rebalance timeout")
		}
	}
	if g.firstJoined() != nil {
		g.beginGeneration()
	} else {
		g.awaitJoins() // no member can lead
	}
}

func (g *group) firstJoined() *member {
	if i := slices.IndexFunc(g.members, func(m *member) bool { return m.join != nil }); i >= 0 {
		return g.members[i]
	}
	return nil
}

// beginGeneration ends PreparingRebalance, and answers the members' JoinGroup.
func (g *group) beginGeneration() {
	g.generation = g.generation%math.MaxInt32 + 1 // a negative one would mean "no member"
	g.gathering, g.assigned = false, false
	if len(g.members) == 0 {
		g.state, g.protocol, g.unsaved = Empty, "", true
		g.phase.stop()
		g.keep()
		return
	}
	if g.leader == nil || g.leader.join == nil {
		g.leader = g.firstJoined()
	}
	g.state, g.protocol = CompletingRebalance, g.vote()
	g.phase.set(g, g.rebalanceTimeout(), g.endSyncs)
	for _, m := range g.members {
		m.synced = false
		g.answerJoin(m)
	}
}

// vote returns the common protocol that most members prefer. The leader's order breaks a tie.
func (g *group) vote() (winner string) {
	votes := map[string]int{}
	for _, p := range g.leader.state.Protocols {
		if g.allSupport(p.Name, nil) {
			votes[p.Name] = 0
		}
	}
	for _, m := range g.members {
		for _, p := range m.state.Protocols {
			if _, common := votes[p.Name]; common {
				votes[p.Name]++
				break
			}
		}
	}
	for _, p := range g.leader.state.Protocols {
		if votes[p.Name] > votes[winner] {
			winner = p.Name
		}
	}
	return winner
}

func (g *group) allSupport(protocol string, except *member) bool {
	return !slices.ContainsFunc(g.members, func(m *member) bool { return m != except && !m.supports(protocol) })
}

// endSyncs removes the members that have not asked for their assignment. Heartbeats alone would
// let them keep partitions that they never read.
func (g *group) endSyncs() {
	for _, m := range slices.Clone(g.members) {
		if !m.synced {
			g.remove(m, "no SyncGroup within the rebalance timeout")
		}
	}
}

func (g *group) membership() *pb.Membership {
	s := &pb.Membership{Generation: g.generation, ProtocolType: g.protocolType, Protocol: g.protocol}
	if g.leader != nil {
		s.Leader = g.leader.id()
	}
	for _, m := range g.members {
		s.Members = append(s.Members, m.state)
	}
	return s
}

// save writes the membership in the background.
func (g *group) save() {
	c, s, tenant := g.c, g.membership(), g.c.store.For(g.principal)
	g.unsaved, g.saving = false, true
	c.running.Go(func() {
		err := tenant.SetMembership(g.name, s) // the commit point of a generation
		if err != nil {
			c.logger.Warn("the members of a group cannot be saved", "group", g.name, "generation", s.Generation, "error", err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.follow() // may drop g
		g.saving = false
		current := g.generation == s.Generation && !g.unsaved && (g.state == CompletingRebalance || g.state == Stable)
		if current && !c.closed {
			g.saved(err)
		}
		g.advance()
	})
}

// saved answers the requests that have waited for the save of the present membership: SyncGroup in
// CompletingRebalance, and the JoinGroup of a static member in Stable.
func (g *group) saved(err error) {
	if err != nil {
		if reason.Of(err) == reason.TooLarge {
			g.refuseNewcomers()
		}
		for _, m := range g.members {
			if m.join != nil || m.sync != nil {
				m.release(kerr.CoordinatorNotAvailable)
				g.renew(m)
			}
		}
		g.rebalance()
		return
	}
	if g.state != Stable {
		g.c.logger.Info("a group is stable", "group", g.name, "generation", g.generation, "members", len(g.members))
	}
	g.state = Stable
	for _, m := range g.members {
		g.answerJoin(m)
		g.answerSync(m)
	}
}

// refuseNewcomers answers a generation that has no room. It refuses the members that the saved
// generation lacks, or all if there are none. Their next JoinGroup gets the error too: after a
// failed SyncGroup, librdkafka only joins again, and tells its user nothing.
func (g *group) refuseNewcomers() {
	saved := map[string]bool{}
	for _, s := range g.c.store.Group(g.name).GetMembership().GetMembers() {
		saved[s.GetMember().GetId()] = true
	}
	all := !slices.ContainsFunc(g.members, func(m *member) bool { return !saved[m.id()] })
	for _, m := range g.members {
		if all || !saved[m.id()] {
			m.refused = true
			m.release(kerr.GroupMaxSizeReached)
			g.renew(m)
		}
	}
}
