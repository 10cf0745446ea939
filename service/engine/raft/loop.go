package raft

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// maxInbox is the number of messages that may wait for the loop. Raft's flow control bounds their
// bytes.
const maxInbox = 1 << 18

// sendEvery is the number of groups after which a step sends its messages. So the other members hear
// from this one during a long step, and begin their part.
const sendEvery = 256

// A tick of thousands of groups takes much of the time until the next one, and makes candidates repeat
// requests that are still in the queue. So after a tick, the loop skips one for each crowd of awake groups.
const (
	crowd      = 2500
	maxSkipped = 4
)

// maxReadPerTick is about the most bytes that the leaders read in a tick for members that are
// behind.
const maxReadPerTick = 16 << 20

// The errors of this package.
var (
	// ErrStopped: the group is closed, or the loop has failed.
	ErrStopped = errors.New("the raft group has stopped")

	// ErrNoMajority: a barrier got no answer in time, or this member is far behind.
	ErrNoMajority = errors.New("no majority has answered in time")

	// ErrForgotten: the member lacks entries that it has acknowledged.
	ErrForgotten = errors.New("entries that were durable are gone")
)

// Message is a message of one raft group.
type Message struct {
	Group uint64
	*raftpb.Message
}

// Policy tells the groups what the server wants. It holds from one tick to the next.
type Policy struct {
	Roster   *pb.Roster // nil: the seats stay as they are
	Live     []uint64   // the members that answer, with this one
	Campaign bool       // this member may ask for votes
	Eager    bool       // it need not wait for the election timeout
	Favorite uint64     // leaders hand over to this member; 0: to none
	Resign   bool       // leaders hand over to any member
	Full     []uint64   // the members with a full disk, if a majority has room without them
	Short    []uint64   // the members that would refuse appends as leaders, for lack of space

	// Bonds has the other members that were heard within an election timeout. A value other than 0
	// is a bond: a number that both members know. It must change if one of them has missed the other,
	// has restarted, or has stopped a group that the other still runs. With nil, no group sleeps.
	Bonds map[uint64]uint64

	// The bytes that followers may take in this tick; 0: any; negative: none. CommandRoom is for group 0.
	Room, CommandRoom int64

	Spare int64 // the bytes that copies may still take on this disk; 0: any; negative: none

	MetaRoster *pb.Roster // replaces Roster for group 0; may be nil
	Rotation   []uint64   // the members that take turns as preferred leaders; nil: no group has one
	Willing    bool       // this member asks for the groups that prefer it
	CopyRoom   int64      // the bytes that joining replicas may take in each tick; 0: any
}

// Loop steps the groups of one server. It has no goroutine. One caller calls Tick at a fixed
// interval, and Step whenever the channel of Wake has a value. All methods are safe for concurrent
// use.
type Loop struct {
	send func(to uint64, messages []Message)
	fail func(error)
	wake chan struct{}

	writers writers

	// turn is held during a step. It guards these fields, and those of each Group.
	turn   sync.Mutex
	groups []*Group // by id
	awake  []*Group // get ticks
	busy   []*Group // need a Ready
	ticks  int
	skips  int // ticks to skip
	crowd  int // tests lower it
	quiet  int // no warning about a slow disk before this tick
	leads  int // groups
	outbox []batch
	policy Policy
	streak streak
	read   int   // bytes, in this tick: see maxReadPerTick
	taken  int64 // bytes, in this tick: see Policy.Room
	failed bool

	elected uint64   // counts the changes of the groups that this member leads
	swept   int      // an index of groups: see reclaim
	shy     int      // it asks for no group before this tick
	copying []*Group // have a backlog, oldest first
	queued  []*Group // wait to begin their copies
	owed    int64    // bytes that joining replicas have taken, less Policy.CopyRoom for each tick

	links     []*link
	queuedFor func(member uint64) int // see WatchLinks

	mu struct {
		sync.Mutex
		inbox []Message
		woken []*Group
	}
}

type batch struct {
	to       uint64
	messages []Message
}

// NewLoop returns a loop without groups. It calls send for each member that a step has
// messages for. It calls fail once, if a group cannot go on. After that, no group sends anything.
// Neither function may block or call the loop.
func NewLoop(send func(to uint64, messages []Message), fail func(error)) *Loop {
	return &Loop{send: send, fail: fail, wake: make(chan struct{}, 1), crowd: crowd, queuedFor: func(uint64) int { return 0 }}
}

// Wake returns the channel that has a value when Step has work.
func (l *Loop) Wake() <-chan struct{} { return l.wake }

func (l *Loop) signal() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// Receive queues messages of another member. It never blocks. If the queue is full, it drops them.
func (l *Loop) Receive(messages []Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(messages) > 0 && len(l.mu.inbox) < maxInbox {
		l.mu.inbox = append(l.mu.inbox, messages...)
		l.signal()
	}
}

// Discard drops the queued messages.
func (l *Loop) Discard() {
	l.turn.Lock()
	defer l.turn.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.inbox = nil
}

// schedule makes the next step look at g.
func (l *Loop) schedule(g *Group) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !g.woken {
		g.woken, l.mu.woken = true, append(l.mu.woken, g)
		l.signal()
	}
}

func (l *Loop) find(id uint64) (int, bool) {
	return slices.BinarySearchFunc(l.groups, id, func(g *Group, id uint64) int { return cmp.Compare(g.ID, id) })
}

func (l *Loop) touch(g *Group) {
	l.rouse(g)
	if !g.busy {
		g.busy, l.busy = true, append(l.busy, g)
	}
}

// Step does the work that is waiting, and reports whether there was any.
func (l *Loop) Step() (worked bool) {
	l.run(func() {
		l.mu.Lock()
		inbox, woken := l.mu.inbox, l.mu.woken
		l.mu.inbox, l.mu.woken = nil, nil
		for _, g := range woken {
			g.woken = false
		}
		l.mu.Unlock()
		worked = len(inbox)+len(woken) > 0

		l.measureLinks(crowdedBytes / 2)
		l.giveTurns()
		for _, g := range woken {
			if g.running {
				l.touch(g)
			}
		}
		for _, m := range inbox {
			if i, ok := l.find(m.Group); ok {
				g := l.groups[i]
				if l.touch(g); !g.defers(m.Message) {
					g.try(func() { g.receive(m.Message) }) // may take the group out of the loop
				}
			}
		}
	})
	return worked
}

// Tick advances the clock of all groups by one tick.
func (l *Loop) Tick(policy Policy) {
	l.run(func() {
		if policy.wakes(&l.policy) {
			for _, g := range l.groups {
				l.rouse(g)
			}
			l.skips = 0
		}
		l.policy, l.read, l.taken = policy, 0, l.unwrittenCopies()
		l.feedCopies()
		l.measureLinks(0)
		l.giveTurns()
		if l.skips > 0 {
			l.skips--
			return
		}
		l.awake = slices.DeleteFunc(l.awake, func(g *Group) bool { return !g.running || g.fallAsleep() })
		l.ticks, l.skips = l.ticks+1, min(len(l.awake)/l.crowd, maxSkipped)
		for _, g := range l.awake {
			g.try(func() {
				g.tickShortage()
				g.tick()
			})
			l.touch(g)
		}
		l.reclaim()
	})
}

// Transfer asks the leaders of all groups to hand over to a member.
func (l *Loop) Transfer(to uint64) {
	l.run(func() {
		for _, g := range slices.Clone(l.groups) {
			if voter := g.voterOn(to); voter != 0 && g.leadership.Leader != to {
				l.touch(g)
				g.try(func() { g.requestTransfer(voter) })
			}
		}
	})
}

// Stop stops all groups for good, as after a failure. They must still be closed.
func (l *Loop) Stop() {
	l.turn.Lock()
	defer l.turn.Unlock()
	l.halt()
}

func (l *Loop) halt() {
	l.failed = true
	for _, g := range l.groups {
		g.stop()
	}
}

// run calls work, then advances the groups that it has touched, and sends their messages.
func (l *Loop) run(work func()) {
	l.turn.Lock()
	defer l.turn.Unlock()
	if l.failed {
		return
	}
	err := catch(func() {
		work()
		for i, g := range l.busy {
			g.busy = false
			if g.try(g.advance); (i+1)%sendEvery == 0 {
				l.flush()
			}
		}
	})
	if err != nil {
		l.fail(err)
		l.halt()
		return
	}
	l.flush()
	clear(l.busy)
	l.busy = l.busy[:0]
}

func (l *Loop) flush() {
	for _, p := range l.outbox {
		l.send(p.to, p.messages)
	}
	clear(l.outbox)
	l.outbox = l.outbox[:0]
}

func (l *Loop) post(m Message) {
	to := MemberOf(m.GetTo())
	l.linkTo(to).book(m.Entries)
	i := slices.IndexFunc(l.outbox, func(p batch) bool { return p.to == to })
	if i < 0 {
		i, l.outbox = len(l.outbox), append(l.outbox, batch{to: to})
	}
	l.outbox[i].messages = append(l.outbox[i].messages, m)
}

// fatal is the panic value of a group that cannot continue. A panic is the only way to get an error
// of the storage out of etcd's raft. The other errors of a step use it too.
type fatal struct{ err error }

func catch(work func()) (err error) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case fatal:
			err = cause.err
		default:
			panic(cause)
		}
	}()
	work()
	return nil
}

// An Isolator decides whether an error concerns only its group. The loop calls it as it calls a [Machine].
type Isolator interface {
	// Isolate reports whether only this group stops.
	Isolate(error) bool
}

// try runs a part of a step. After an error, the state of the group is undefined.
func (g *Group) try(work func()) {
	err := catch(work)
	if err != nil && (g.Isolator == nil || !g.Isolator.Isolate(err)) {
		panic(fatal{err})
	} else if err != nil {
		g.leave()
	}
}

// Count returns the numbers of groups that this member leads, and that get ticks.
func (l *Loop) Count() (leads, awake int) {
	l.turn.Lock()
	defer l.turn.Unlock()
	return l.leads, len(l.awake)
}

// Standing describes a group at one moment.
type Standing struct {
	Group uint64
	Leadership
	Applied uint64
	Seats   *pb.Seats // as they are on the disk; do not change them
	Placed  bool      // the seats do not follow the roster
	Joining bool      // see Group.Joining
}

// Survey returns the standing of all groups, by id.
func (l *Loop) Survey() []Standing {
	l.turn.Lock()
	defer l.turn.Unlock()
	all := make([]Standing, len(l.groups))
	for i, g := range l.groups {
		all[i] = Standing{g.ID, g.leadership, g.shown, g.durableSeats, g.isPlaced(), g.Joining()}
	}
	return all
}

// Leads returns the partitions that this member leads, and a stamp. If the stamp is still since, it returns nil.
func (l *Loop) Leads(since uint64) (leads *pb.Leads, stamp uint64) {
	l.turn.Lock()
	defer l.turn.Unlock()
	if since == l.elected {
		return nil, since
	}
	leads = new(pb.Leads)
	for _, g := range l.groups {
		if g.leadership.Here && g.ID != 0 {
			leads.Groups, leads.Terms = append(leads.Groups, g.ID), append(leads.Terms, g.leadership.Term)
		}
	}
	return leads, l.elected
}
