package raft

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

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

// Leadership says who leads a group, as far as this member knows.
type Leadership struct {
	Term   uint64
	Leader uint64 // the id of a member; 0: there is none, or it is transferring the leadership

	// Here is true if this member leads, and has applied all entries of earlier terms. While it is
	// true, raft takes each proposal for this term, in order.
	Here bool
}

// Config describes a group.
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
type Group struct {
	Config
	loop    *Loop
	storage *etcdraft.Storage
	stall   stall
	current atomic.Bool // see Current
	joining atomic.Bool // see Joining
	woken   bool        // guarded by Loop.mu

	// Guarded by Loop.turn.
	node          *etcd.RawNode
	machine       Machine
	running, busy bool
	awake         bool
	sleptAt       int // a tick of the loop
	ticks         int
	seats         *pb.Seats // replaced, never changed
	durableSeats  *pb.Seats
	applied       position
	shown         uint64          // the machine's index; lags applied while a snapshot is written
	last          uint64          // the index of the last entry that the storage has taken
	recent        []*raftpb.Entry // up to last; none is applied
	history       History         // of the applied entries
	spotChecks    fingerprints    // that spotCheck has read
	saved         tail            // the guard has a copy of it
	saving        bool            // the guard is making a copy
	writes        []write         // oldest first
	reads         []*read
	leadership    Leadership
	leader        uint64 // the id of its replica
	target        Target
	claims        claims
	backlog       backlog
	asLeader      leaderState
	trust         trust
	orphan        orphan
	rounds        rounds
	alarm         *time.Timer // ends a wait of rounds
	probed        []uint64    // members, in this tick: see postpones
	read          int         // bytes of entries that raft has read from the disk

	probes map[uint64]*probe // by replica
	lines  []*link           // it waits for a turn at these
	turnAt *link             // nil outside its turn

	mu struct {
		sync.Mutex
		saved     *pb.ReplicaState
		proposals []proposal
		proposed  int // their bytes
		nextRead  *read
		readID    [16]byte // random, and then counted up
		stopped   bool
	}
}

// position is the position of a log after an entry.
type position struct {
	index, term uint64
	header      entry.Header
}

type proposal struct {
	term uint64
	data []byte
}

// Open opens the storage of a group in dir. It sets the Format, Notify and Go of options.
func (l *Loop) Open(c Config, dir string, options etcdraft.Options) (*Group, error) {
	g := &Group{Config: c, loop: l}
	rand.Read(g.mu.readID[:])
	g.alarm = time.AfterFunc(time.Hour, func() { l.schedule(g) })
	g.alarm.Stop()
	options.Format, options.Notify = format{}, func() { l.schedule(g) }
	options.Go = l.writers.run
	options.Log.KeepFree = cmp.Or(options.Log.KeepFree, -1) // the engine keeps a reserve of its own
	g.outlastShortages(&options)
	var err error
	if g.storage, err = etcdraft.Open(dir, &options); err != nil {
		return nil, err
	}
	var snapshot *raftpb.Snapshot
	if g.mu.saved, err = loadState(g.storage); err == nil {
		snapshot, err = g.storage.Snapshot()
	}
	if err != nil {
		g.storage.Close()
		return nil, err
	}
	g.history = historyIn(snapshot.GetData())
	return g, nil
}

// Load gives the group its machine, which has applied the entries up to index. at has the offset
// and the times there. Load applies the other entries that this member knows to be committed.
func (g *Group) Load(m Machine, index uint64, at entry.Header) error {
	return catch(func() {
		term, err := g.storage.Term(index)
		g.check(err)
		g.last, err = g.storage.LastIndex()
		g.check(err)
		g.machine, g.seats, g.applied = m, g.State().Seats, position{index, term, at}
		g.shown, g.durableSeats = index, g.seats
		g.joining.Store(GenerationOf(g.Self) != 0 && !g.State().Joined)
		g.node, err = etcd.NewRawNode(&etcd.Config{
			ID: g.Self, Storage: rationed{storage{g}}, Applied: index, Logger: logger{g.Logger},
			HeartbeatTick: heartbeatTicks, ElectionTick: electionTicks, PreVote: true, CheckQuorum: true,
			MaxSizePerMsg: maxMessage, MaxInflightMsgs: maxInflight, MaxInflightBytes: maxInflightBytes,
			AsyncStorageWrites: true, DisableProposalForwarding: !g.Forward, StepDownOnRemoval: true,
		})
		g.check(err)
		for g.node.HasReady() {
			g.ready()
		}
	})
}

// Start adds a loaded group to the loop, unless its state says that it has diverged.
func (g *Group) Start() {
	l := g.loop
	l.turn.Lock()
	defer l.turn.Unlock()
	if l.failed || g.State().Diverged {
		g.stop()
		return
	}
	i, _ := l.find(g.ID)
	l.groups, g.running, g.sleptAt = slices.Insert(l.groups, i, g), true, l.ticks
	l.rouse(g)
	l.schedule(g)
}

// Stop takes the group out of the loop for good. Its storage stays open.
func (g *Group) Stop() {
	g.loop.turn.Lock()
	defer g.loop.turn.Unlock()
	g.leave()
}

func (g *Group) leave() {
	if i, ok := g.loop.find(g.ID); ok && g.loop.groups[i] == g {
		g.loop.groups = slices.Delete(g.loop.groups, i, i+1)
	}
	g.stop()
}

func (g *Group) stop() {
	g.mu.Lock()
	g.mu.stopped, g.mu.proposals = true, nil
	g.mu.Unlock()
	g.running, g.backlog = false, backlog{}
	g.current.Store(false)
	g.stall.tryAgain()
	g.failReads()
	if g.machine != nil {
		g.announce(Leadership{Term: g.leadership.Term})
		g.machine.Abandon()
	}
}

// Close stops the group, and closes its storage.
func (g *Group) Close() error {
	g.Stop()
	defer g.loop.writers.dismiss() // so none outlives the last group
	return g.storage.Close()
}

// Propose queues encoded entries, and never blocks. They are dropped unless this member leads in
// that term. If term is 0, they go to any leader. Only [Machine.Apply] shows the outcome.
func (g *Group) Propose(term uint64, entries ...[]byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.stopped {
		return
	}
	for _, data := range entries {
		g.mu.proposals, g.mu.proposed = append(g.mu.proposals, proposal{term, data}), g.mu.proposed+len(data)
	}
	g.loop.schedule(g)
}

// check stops this group or all groups if there is an error: see try.
func (g *Group) check(err error) {
	if err != nil {
		panic(fatal{fmt.Errorf("%s: %w", g.Name, err)})
	}
}

// receive steps a message of another member.
func (g *Group) receive(m *raftpb.Message) {
	if m.GetTo() != g.Self || etcd.IsLocalMsg(m.GetType()) || etcd.IsLocalMsgTarget(m.GetFrom()) || !g.admits(m) || g.lacksRoomFor(m) {
		return
	}
	switch m.GetType() {
	case msgQuery:
		g.answerQuery(m)
		return
	case raftpb.MsgProp:
		if !g.Forward || len(m.GetEntries()) == 0 {
			return
		}
	case raftpb.MsgTransferLeader:
		if len(m.GetContext()) == 0 || !g.isPinned() {
			g.transfer(m.GetFrom())
		}
		return
	case raftpb.MsgReadIndex:
		if !g.mayRead() {
			return
		}
	case raftpb.MsgVoteResp:
		// Raft would let this member win with the votes of the others alone. But its own term must
		// be durable first. Otherwise it could win the same term again after a power loss, with
		// another log.
		if n := len(g.writes); n > 0 {
			g.writes[n-1].responses = append(g.writes[n-1].responses, m)
			return
		}
	case raftpb.MsgHeartbeat:
		// A heartbeat commits only entries that this member has acknowledged.
		if m.GetCommit() > g.last && m.GetTerm() >= g.leadership.Term {
			g.check(fmt.Errorf("%w: it has acknowledged entry %d, and its log ends at %d", ErrForgotten, m.GetCommit(), g.last))
		}
		g.trust.acked = 0
		g.noteBond(m)
	case raftpb.MsgHeartbeatResp:
		g.witness(m.GetFrom())
		g.noteBond(m)
		fallthrough
	case raftpb.MsgAppResp:
		if g.postpones(m) {
			return
		}
		if m.GetType() == raftpb.MsgAppResp {
			m = g.settleProbe(m)
		}
	case raftpb.MsgApp:
		m = g.skipCommitted(m)
	case raftpb.MsgTimeoutNow:
		// Raft drops it while a committed change of the seats is not applied. The news of that commit
		// often comes in the same packet.
		g.finishWrites()
		for g.node.HasReady() {
			g.ready()
		}
	case raftpb.MsgSnap:
		if !g.accept(m) {
			return
		}
	}
	before := g.read
	g.node.Step(m) // an error means that raft has dropped the message
	g.loop.read += g.read - before
	g.noteLeader(m)
	g.learnSeats(m)
}

// advance passes the finished writes and the queued requests to raft, and handles one Ready.
func (g *Group) advance() {
	if !g.running { // it has diverged in this step
		return
	}
	g.finishWrites()
	if !g.gathers() {
		g.proposeInTurn()
	}
	g.beginRead()
	if g.node.HasReady() {
		g.ready()
		g.finishWrites()
	}
	g.observe()
	g.noteJoined()
	g.current.Store(g.leadership.Here || g.hasAll())
	g.finishReads()
	if g.node.HasReady() {
		g.loop.schedule(g)
	}
}

// takeProposals removes the oldest proposals, up to limit bytes unless the first is larger. The others get another step.
func (g *Group) takeProposals(limit int) []proposal {
	g.mu.Lock()
	defer g.mu.Unlock()
	all, size := g.mu.proposals, 0
	for i, p := range all {
		if i > 0 && size+len(p.data) > limit {
			g.mu.proposals = slices.Clone(all[i:])
			g.mu.proposed -= size
			g.loop.schedule(g)
			return all[:i]
		}
		size += len(p.data)
	}
	g.mu.proposals, g.mu.proposed = nil, 0
	return all
}

func (g *Group) propose(limit int) {
	proposals := g.takeProposals(limit)
	if len(proposals) == 0 {
		return
	}
	status := g.node.BasicStatus()
	entries := make([]*raftpb.Entry, 0, len(proposals))
	for _, p := range proposals {
		if p.term == 0 || p.term == status.GetTerm() && status.RaftState == etcd.StateLeader {
			entries = append(entries, &raftpb.Entry{Data: p.data})
		}
	}
	if len(entries) > 0 {
		g.rounds.begin(time.Now(), len(entries))
		if g.Gather {
			g.loop.streak.note(g.ID)
		}
		g.node.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &g.Self, Entries: entries})
	}
}

func (g *Group) ready() {
	rd := g.node.Ready()
	var requests []*raftpb.Message
	for _, m := range rd.Messages {
		switch m.GetType() {
		case raftpb.MsgVote:
			// A request waits until the log that it names is durable. Otherwise a vote that arrives
			// after a power loss could elect this member without a committed entry.
			if len(g.writes) > 0 || len(rd.Entries) > 0 {
				requests = append(requests, m)
			} else {
				g.send(m)
			}
		case raftpb.MsgApp:
			if limited := g.limitProbes(m); limited != nil {
				g.send(limited)
			}
		case raftpb.MsgStorageAppend:
			m.Responses = append(requests, m.GetResponses()...)
			g.save(m)
		case raftpb.MsgStorageApply:
			for _, e := range m.GetEntries() {
				g.apply(e)
			}
			g.forget()
			g.deliver(m.GetResponses())
		default:
			g.send(m)
		}
	}
	g.noteReads(rd.ReadStates)
}

// send drops a message for an earlier replica on this member.
func (g *Group) send(m *raftpb.Message) {
	if m.GetTo() == etcd.None || MemberOf(m.GetTo()) == MemberOf(g.Self) || m.GetType() == raftpb.MsgPreVote && !g.loop.policy.Campaign || g.repeatsAck(m) || g.invitesProbe(m) {
		return
	}
	if g.declinesCopy(m) {
		return
	}
	g.markCopy(m)
	g.noteRefusal(m)
	g.nameBond(m)
	g.tellSeats(m)
	g.vouch(m)
	g.loop.post(Message{g.ID, m})
}

func (g *Group) deliver(responses []*raftpb.Message) {
	for _, m := range responses {
		if m.GetTo() == g.Self {
			g.node.Step(m)
		} else {
			g.send(m)
		}
	}
}

func (g *Group) apply(e *raftpb.Entry) {
	decoded, err := decode(e, g.applied.header)
	g.check(err)
	if decoded.Kind == entry.KindConf {
		g.changeSeats(e)
	}
	g.check(g.machine.Apply(e.GetIndex(), decoded))
	g.history.note(e.GetIndex(), decoded)
	g.applied, g.shown = position{e.GetIndex(), e.GetTerm(), decoded.Header}, e.GetIndex()
}
