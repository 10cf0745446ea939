package raft

import (
	"cmp"
	"crypto/rand"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/raft/v3"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// metaGroup is the id of the meta log's group. All other groups are partitions.
const metaGroup = 0

const (
	heartbeatTicks = 2
	electionTicks  = 10 // a follower waits for up to twice as long

	// The flow control for each follower.
	maxMessage       = 1 << 20 // bytes, unless one entry is larger
	maxInflight      = 256     // messages
	maxInflightBytes = 4 << 20
)

// Machine is the state machine of a group: it gets the committed entries. The loop calls it, so a
// method must not wait for a disk, or call the loop. An error stops all groups.
type Machine interface {
	// Apply applies the next entry, which is durable on this member too.
	Apply(index uint64, e entry.Entry) error

	// Accept reports whether raft may get a snapshot of the leader now. After false, the machine
	// may call [Offer.Install] later. The leader sends a snapshot again after snapshotTicks.
	Accept(Offer) bool

	// Locate returns the offset and the times at a snapshot.
	Locate(state []byte) (entry.Header, error)

	// Restore replaces the state by that of a snapshot, which is durable on this member too.
	Restore(index uint64, state []byte) error

	// Lead announces a change of the leadership.
	Lead(Leadership)

	// Abandon says that the outcome of this member's proposals will not be known soon.
	Abandon()
}

// Config describes a group. ID, Self and Name must not change after [Loop.Open].
type Config struct {
	ID, Self uint64 // Self is the id of this replica: see [MemberOf]
	Name     string // for errors and log lines
	Logger   *slog.Logger
	Forward  bool    // followers pass proposals on to the leader
	Gather   bool    // proposals may wait for others, by the clock: see rounds
	Guard    Guard   // nil: the group trusts its leader
	Ballast  Ballast // nil: a write without space only waits

	// Isolator may take an error that would stop all groups. nil: it always does.
	Isolator Isolator
}

// Group is one raft group on this member. Its exported methods are safe for concurrent use.
//
// [Loop.Open] opens its storage, [Group.Load] gives it a machine, and [Group.Start] makes it run. It runs
// until [Group.Stop], an error, or a divergence from its leader. A stopped group never runs again.
type Group struct {
	// Set by Open.
	Config
	loop        *Loop
	storage     store
	gatherTimer *time.Timer // schedules the group when a wait for more proposals ends

	// Safe for concurrent use.
	stall   stall
	current atomic.Bool // see Current
	joining atomic.Bool // see Joining

	// Guarded by Loop.mu.
	scheduled bool // it is in Loop.mu.scheduled

	// Guarded by Loop.stepMu, as are all fields from here to mu.
	policy   *Policy // the loop's
	node     *etcd.RawNode
	machine  Machine
	running  bool
	touched  bool // it is in Loop.touched
	log      raftLog
	members  membership
	writes   writeQueue
	reads    readQueue
	tailCopy tailCopy

	// Sleep.
	clock groupClock
	lease grantedLease

	// Leadership.
	leadership Leadership // as the machine knows it
	leader     uint64     // the replica on the member leadership.Leader
	timers     leaderTimers
	election   election
	tenure     tenure
	claim      claimBackoff
	pin        pin

	// The flow of entries: the leader's side, then the follower's.
	rounds           rounds
	turns            linkTurns
	probes           probes
	snapshotDeadline int // in this tick, the snapshots under way count as lost; 0: none
	backlog          backlog
	copyPause        copyPause

	// mu guards what callers use without waiting for a step.
	mu struct {
		sync.Mutex
		state     *pb.ReplicaState // replaced, never changed
		proposals proposalQueue
		nextRead  *read    // new barriers join it; raft has not seen it
		readID    [16]byte // random, and then counted up
		stopped   bool
	}
}

// Open opens the storage of a group in dir. It sets the Format, Notify, Retry and Go of options.
func (l *Loop) Open(c Config, dir string, options etcdraft.Options) (*Group, error) {
	g := l.newGroup(c, &options)
	files, err := etcdraft.Open(dir, &options)
	if err != nil {
		return nil, err
	}
	g.storage.files.Store(files)
	return g.finishOpen()
}

// newGroup returns a group without a storage, and completes the options for one.
func (l *Loop) newGroup(c Config, options *etcdraft.Options) *Group {
	g := &Group{
		Config:  c,
		loop:    l,
		policy:  &l.policy,
		stall:   stall{retry: make(chan struct{}, 1)},
		members: membership{group: c.ID, self: c.Self, policy: &l.policy},
	}
	rand.Read(g.mu.readID[:])
	g.gatherTimer = time.AfterFunc(time.Hour, func() { l.schedule(g) })
	g.gatherTimer.Stop()

	options.Format = format{}
	options.Notify = func() {
		g.stall.cause.Store(nil)
		l.schedule(g)
	}
	options.Retry = g.waitToRetry
	options.Go = l.writers.run
	options.Log.KeepFree = cmp.Or(options.Log.KeepFree, -1) // the engine keeps a reserve of its own
	return g
}

// finishOpen reads the storage. After an error, that is closed.
func (g *Group) finishOpen() (*Group, error) {
	storage := &g.storage
	state, err := loadState(storage)
	if err != nil {
		storage.Close()
		return nil, err
	}
	snapshot, err := storage.durable().Snapshot()
	if err != nil {
		storage.Close()
		return nil, err
	}
	g.mu.state = state
	g.log = raftLog{name: g.Name, storage: storage, history: historyIn(snapshot.GetData())}
	return g, nil
}

// Load gives the group its machine, which has applied the entries up to index. at has the offset
// and the times there. Load applies the other entries that this member knows to be committed.
func (g *Group) Load(m Machine, index uint64, at entry.Header) error {
	return catch(func() {
		g.log.load(index, at)
		g.machine = m
		g.members.conf = g.State().Seats
		g.members.durableConf = g.members.conf
		g.joining.Store(GenerationOf(g.Self) != 0 && !g.State().Joined)
		node, err := etcd.NewRawNode(&etcd.Config{
			ID:                        g.Self,
			Storage:                   nodeStorage{&g.log, g},
			Applied:                   index,
			Logger:                    logger{g.Logger},
			HeartbeatTick:             heartbeatTicks,
			ElectionTick:              electionTicks,
			PreVote:                   true,
			CheckQuorum:               true,
			MaxSizePerMsg:             maxMessage,
			MaxInflightMsgs:           maxInflight,
			MaxInflightBytes:          maxInflightBytes,
			AsyncStorageWrites:        true,
			DisableProposalForwarding: !g.Forward,
			StepDownOnRemoval:         true,
		})
		abortOn(err, g.Name)
		g.node = node
		for g.node.HasReady() {
			g.handleReady()
		}
	})
}

// Start adds a loaded group to the loop, unless its state says that it has diverged.
func (g *Group) Start() {
	l := g.loop
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	if l.stopped || g.State().Diverged {
		g.stop()
		return
	}
	i, _ := l.search(g.ID)
	l.groups = slices.Insert(l.groups, i, g)
	g.running = true
	g.clock.asleepSince = l.clock.now // it has missed no tick
	l.wakeGroup(g)
	l.schedule(g)
}

// Stop takes the group out of the loop for good. Its storage stays open.
func (g *Group) Stop() {
	g.loop.stepMu.Lock()
	defer g.loop.stepMu.Unlock()
	g.leave()
}

// Close stops the group, and closes its storage.
func (g *Group) Close() error {
	g.Stop()
	defer g.loop.writers.dismiss() // so none outlives the last group
	return g.storage.Close()
}

// leave is Stop for a caller that holds Loop.stepMu. A newer group with the same id stays in the loop.
func (g *Group) leave() {
	if i, ok := g.loop.search(g.ID); ok && g.loop.groups[i] == g {
		g.loop.groups = slices.Delete(g.loop.groups, i, i+1)
	}
	g.stop()
}

// stop refuses new requests, and releases all that wait for the group: a stalled write, barriers and proposals.
func (g *Group) stop() {
	g.mu.Lock()
	g.mu.stopped = true
	g.mu.proposals = proposalQueue{}
	g.mu.Unlock()

	g.running = false
	g.backlog = backlog{}
	g.current.Store(false)
	signal(g.stall.retry)
	g.takeNextRead()
	g.reads.fail(ErrStopped)
	if g.machine != nil {
		g.announceNoLeader(g.leadership.Term)
		g.machine.Abandon()
	}
}
