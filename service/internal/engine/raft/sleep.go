package raft

import (
	"maps"
	"slices"

	"go.etcd.io/raft/v3/tracker"
)

// groupClock is the time of one group, which gets ticks only while it is awake. It is one of three clocks. The loop's
// clock runs whether groups sleep or not. Raft's clock, for heartbeats and elections, moves only when tickRaft says so.
//
// A server has thousands of groups, and most are idle. Their ticks and heartbeats would keep it busy. Two things
// avoid that. First, a lease between leader and follower replaces the heartbeats: see lease.go. Second, a replica that
// has its leases and waits for nothing has no use for ticks, so it sleeps.
//
//	        a tick finds canSleep true
//	awake ------------------------------> asleep
//	      <------------------------------
//	              Loop.wakeGroup
//
// Each replica decides for itself, and tells no other. A follower may sleep while its leader is awake, and the
// reverse. A group starts awake. These events wake it again:
//
//   - A message arrives for it (Loop.dispatch).
//   - Another goroutine has work for it: a proposal, a barrier, a new target, or a write that has ended or
//     stalled (Loop.schedule).
//   - The loop has work for it, such as a transfer or a turn at a link (Loop.touch, Group.runStep).
//   - The policy changes in a way that may give it work (Policy.wakesGroups). That wakes all groups. It is how a
//     sleeping follower notices a dead leader: the session with that member ends, and so does the lease.
//
// What holds: a running group is in Loop.awake if and only if awake is true, and its raft gets input only then.
// When a group wakes, now jumps by the ticks that it has missed. So a pause, such as that between two transfers, also
// runs out during sleep. Raft's own clock does not jump, so no sleep causes an election.
type groupClock struct {
	now         int // ticks since the group's start; a tick in a group's state is on this clock, unless it says otherwise
	awake       bool
	asleepSince int // a tick of the loop
}

func (c *groupClock) sleep(loopTick int) {
	c.awake = false
	c.asleepSince = loopTick
}

// wake ends a sleep, and returns its length in ticks.
func (c *groupClock) wake(loopTick int) (missed int) {
	missed = loopTick - c.asleepSince
	c.awake = true
	c.now += missed
	return missed
}

const (
	groupsPerSkip   = 2500
	maxSkippedTicks = 4
)

// loopClock counts the ticks that the loop has given to its groups.
//
// A tick of thousands of groups takes much of the time until the next one, and makes candidates repeat requests
// that are still in the queue. So after a tick, the loop skips one for each groupsPerSkip groups that are awake.
type loopClock struct {
	now           int
	ticksToSkip   int
	groupsPerSkip int // tests lower it
}

func (c *loopClock) advance(awakeGroups int) {
	c.now++
	c.ticksToSkip = min(awakeGroups/c.groupsPerSkip, maxSkippedTicks)
}

// putIdleGroupsToSleep leaves only the groups in l.awake that need the next tick.
func (l *Loop) putIdleGroupsToSleep() {
	for _, g := range l.awake {
		if g.running && g.canSleep() {
			g.fallAsleep()
		}
	}
	l.awake = slices.DeleteFunc(l.awake, func(g *Group) bool { return !g.running || !g.clock.awake })
}

// canSleep reports whether further ticks would find nothing to do.
func (g *Group) canSleep() bool {
	if len(g.writes) > 0 || len(g.reads) > 0 || g.log.machineIndex < g.log.last || g.Stall() != nil {
		return false
	}
	return g.isIdleLeader() || g.isIdleFollower()
}

// isIdleLeader reports whether this replica leads, may go on leading, and has nothing to send. It needs the leases
// of a majority, and of each follower that it hears. So a member that is down does not keep it awake. A transfer
// of the leadership does, since Here is false meanwhile.
func (g *Group) isIdleLeader() bool {
	if !g.leadership.Here || !g.holdsMajorityOfLeases() || !g.members.isAtTarget() {
		return false
	}
	mustHandOver := g.policy.hears(g.members.voterOn(g.policy.Favorite)) || g.policy.Resign || g.lacksRoomToLead()
	if mustHandOver {
		return false
	}
	idle := true
	g.visitHeardFollowers(func(id uint64, p tracker.Progress) {
		if !g.holdsLeaseOf(id) || p.State != tracker.StateReplicate || p.Match != g.log.last {
			idle = false
		}
	})
	return idle
}

// isIdleFollower reports whether this replica grants a lease, and lacks nothing. It needs ticks
// to abandon its proposals as a former leader, or to ask a leader that loses its vote to hand over.
func (g *Group) isIdleFollower() bool {
	return g.hasLeadersEntries() && !g.timers.mayHaveProposals() && g.members.staysVoter(g.leader)
}

func (g *Group) fallAsleep() {
	g.clock.sleep(g.loop.clock.now)
	g.current.Store(true) // a session may have returned since the last step

	// The group must wake in the state that idle ticks would have left.
	g.timers.heardAt = g.clock.now
	g.election.eagerTicks = 0
	g.tenure.caughtUpIndex = g.log.last
	g.tenure.ticksWithoutCommit = 0
	g.tenure.reliesOnLeases = g.leadership.Here
}

// wakeGroup gives a group its ticks again. If it finds no work, the next tick puts it back to sleep.
func (l *Loop) wakeGroup(g *Group) {
	if g.clock.awake {
		return
	}
	l.awake = append(l.awake, g)
	missed := g.clock.wake(l.clock.now)
	g.timers.skip(missed)
	g.tenure.diskLag.skip(missed)
}

// wakeAll lets all groups see a new policy in this very tick.
func (l *Loop) wakeAll() {
	for _, g := range l.groups {
		l.wakeGroup(g)
	}
	l.clock.ticksToSkip = 0
}

// wakesGroups reports whether sleeping groups must look at policy p, which follows old.
func (p *Policy) wakesGroups(old *Policy) bool {
	return !maps.Equal(p.Bonds, old.Bonds) ||
		p.Roster != old.Roster ||
		p.Favorite != old.Favorite ||
		p.Resign != old.Resign ||
		!slices.Equal(p.Full, old.Full) ||
		!slices.Equal(p.Short, old.Short)
}
