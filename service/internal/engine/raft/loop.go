package raft

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"
)

const (
	// maxInbox is the number of messages that may wait for the loop. Raft's flow control bounds their bytes.
	maxInbox = 1 << 18

	// sendEvery is the number of groups after which a step sends its messages. So the other members hear
	// from this one during a long step, and begin their part.
	sendEvery = 256

	// maxReadPerTick is about the most bytes that the leaders read in a tick for followers that lag.
	maxReadPerTick = 16 << 20
)

// Message is a message of one raft group.
type Message struct {
	Group uint64
	*raftpb.Message
}

// Loop steps the groups of one server. It has no goroutine. One caller calls Tick at a fixed
// interval, and Step whenever the channel of Wake has a value. All methods are safe for concurrent
// use.
type Loop struct {
	// Safe for concurrent use.
	fail    func(error)
	hasWork chan struct{}
	writers writers

	inLineForFiles atomic.Int32  // the calls that have a turn of Fileless.Turns, or wait for one
	bytesInLine    atomic.Int64  // of the records that wait for the files of their groups
	statesSaved    atomic.Uint64 // by Fileless.Save, for all groups

	// stepMu is held during a step. It guards the fields from here to mu, and most of each Group.
	// The order of the locks is stepMu, Group.mu, Loop.mu.
	stepMu  sync.Mutex
	stopped bool
	policy  Policy
	groups  []*Group // sorted by id
	touched []*Group // the present step must advance them
	outbox  outbox

	// Sleep.
	clock loopClock
	awake []*Group // they get ticks; a stopped group stays until the next tick

	// Leadership.
	leaderships             leaderships
	claimScan               claimScan
	noDiskWarningBeforeTick int

	// The flow of entries.
	lastRounds lastRounds
	links      links
	throttle   copyThrottle
	bytesRead  int   // from the disk, in this tick: see maxReadPerTick
	bytesTaken int64 // by followers, in this tick: see Policy.Room

	// mu guards the work for the next step. So other goroutines add work without waiting for a step.
	mu struct {
		sync.Mutex
		inbox     []Message
		scheduled []*Group
	}
}

// NewLoop returns a loop without groups. It calls send for each member that a step has
// messages for. It calls fail once, if a group cannot go on. After that, no group sends anything.
// Neither function may block or call the loop.
func NewLoop(send func(to uint64, messages []Message), fail func(error)) *Loop {
	return &Loop{
		fail:    fail,
		hasWork: make(chan struct{}, 1),
		outbox:  outbox{send: send},
		clock:   loopClock{groupsPerSkip: groupsPerSkip},
		links:   links{queuedFor: func(uint64) int { return 0 }},
	}
}

// Wake returns the channel that has a value when Step has work.
func (l *Loop) Wake() <-chan struct{} { return l.hasWork }

// Receive queues messages of another member. It never blocks. If the queue is full, it drops them.
func (l *Loop) Receive(messages []Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(messages) > 0 && len(l.mu.inbox) < maxInbox {
		l.mu.inbox = append(l.mu.inbox, messages...)
		signal(l.hasWork)
	}
}

// Discard drops the queued messages.
func (l *Loop) Discard() {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.inbox = nil
}

// Step does the work that is waiting, and reports whether there was any.
func (l *Loop) Step() (worked bool) {
	l.run(func() {
		inbox, scheduled := l.takeWork()
		worked = len(inbox)+len(scheduled) > 0

		l.links.measure(congestedBytes / 2)
		l.giveTurns()
		for _, g := range scheduled {
			if g.running {
				l.touch(g)
			}
		}
		for _, m := range inbox {
			l.dispatch(m)
		}
	})
	return worked
}

// Tick advances the clock of all groups by one tick.
func (l *Loop) Tick(policy Policy) {
	l.run(func() {
		if policy.wakesGroups(&l.policy) {
			l.wakeAll()
		}
		l.policy = policy
		l.bytesRead = 0
		l.bytesTaken = l.unwrittenCopyBytes()
		l.releaseBacklogs()
		l.links.measure(0)
		l.giveTurns()

		if l.clock.ticksToSkip > 0 {
			l.clock.ticksToSkip--
			return
		}
		l.putIdleGroupsToSleep()
		l.clock.advance(len(l.awake))
		for _, g := range l.awake {
			g.try(g.tick)
			l.touch(g)
		}
		l.claimPreferredGroups()
	})
}

// Stop stops all groups for good, as after a failure. They must still be closed.
func (l *Loop) Stop() {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	l.stop()
}

func (l *Loop) stop() {
	l.stopped = true
	for _, g := range l.groups {
		g.stop()
	}
}

// run makes one step. It calls work, advances the groups that work has touched, and sends their messages.
// So all that a group gets in one step can share one write.
func (l *Loop) run(work func()) {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	if l.stopped {
		return
	}
	err := catch(func() {
		work()
		for i, g := range l.touched {
			g.touched = false
			g.try(g.advance)
			if (i+1)%sendEvery == 0 {
				l.outbox.flush()
			}
		}
	})
	if err != nil {
		l.fail(err)
		l.stop()
		return
	}
	l.outbox.flush()
	clear(l.touched)
	l.touched = l.touched[:0]
}

// touch wakes g, and makes the present step advance it.
func (l *Loop) touch(g *Group) {
	l.wakeGroup(g)
	if !g.touched {
		g.touched = true
		l.touched = append(l.touched, g)
	}
}

// schedule makes the next step touch g. Any goroutine may call it.
func (l *Loop) schedule(g *Group) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !g.scheduled {
		g.scheduled = true
		l.mu.scheduled = append(l.mu.scheduled, g)
		signal(l.hasWork)
	}
}

func (l *Loop) takeWork() (inbox []Message, scheduled []*Group) {
	l.mu.Lock()
	defer l.mu.Unlock()
	inbox = l.mu.inbox
	l.mu.inbox = nil
	scheduled = l.mu.scheduled
	l.mu.scheduled = nil
	for _, g := range scheduled {
		g.scheduled = false
	}
	return inbox, scheduled
}

// dispatch passes a message to its group, if that is in the loop.
func (l *Loop) dispatch(m Message) {
	g := l.group(m.Group)
	if g == nil {
		return
	}
	l.touch(g)
	if g.isThrottled(m.Message) {
		held := l.throttle.hold(&g.backlog, m, l.policy.CopyRoom)
		if held {
			return
		}
	}
	g.try(func() { g.receive(m.Message) }) // may take the group out of the loop
}

// group returns the group with that id, or nil.
func (l *Loop) group(id uint64) *Group {
	if i, ok := l.search(id); ok {
		return l.groups[i]
	}
	return nil
}

func (l *Loop) search(id uint64) (i int, found bool) {
	return slices.BinarySearchFunc(l.groups, id, func(g *Group, id uint64) int { return cmp.Compare(g.ID, id) })
}

// signal leaves a value in a channel with a buffer of one. It never blocks.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
