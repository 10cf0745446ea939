// Package peers is what a member knows of the others: who is live, at which address, and with how
// much room. It writes and checks hellos, and decides who may campaign. A hello is the part of a
// packet or a call that names the sender and the receiver. With manual elections it may carry a
// claim: the statement that the operator wants the sender to lead.
//
// A [Table] starts no goroutine and does no write. It returns verdicts, and package member acts.
package peers

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

const (
	TickEvery       = 50 * time.Millisecond // the time between two ticks
	maxLag          = 10 * time.Second      // a member is behind if it has not caught up for so long
	identifyTimeout = 3 * time.Second
	keptRemoved     = 8 // members that a roster keeps after they have left
)

// Times, in ticks.
const (
	pingTicks  = 2
	liveTicks  = 20 // a member counts as live this long after its last packet
	bondTicks  = 15 // a bond ends this long after the last packet
	claimTicks = 5  // below the election timeout: a dead promoted member starts no election
	eagerTicks = 10
	calmTicks  = 100  // after its start, a member asks for no leadership
	leaveTicks = 30   // a removed member stops this long after the last heartbeat
	warnTicks  = 1200 // between two lines about one sender
)

var ErrRemoved = errors.New("was removed from the cluster")

// Options is engine.Cluster, which describes the fields.
type Options struct {
	Network                                  Network
	PeerAddress, ClientAddress, KafkaAddress string
	Version                                  string
	Bootstrap, Manual, Stepped               bool
	Rack                                     string
	ReplicationFactor                        int
	ScrubRate                                int64
	Access                                   interface{ Access() *peerpb.Access }
}

// OwnAccess returns nil for a member without clients.
func (o Options) OwnAccess() *peerpb.Access {
	if o.Access == nil {
		return nil
	}
	return o.Access.Access()
}

// Table is what a member knows of itself and of the others. Its methods are safe for concurrent use.
type Table struct {
	Resigned atomic.Bool // this member hands over all groups, and never campaigns again
	Placed   atomic.Bool // some partition is placed
	Bonds    Bonds

	options  Options
	dir      *storage.Dir
	life     context.Context // it sends and admits nothing after this
	deliver  func([]raft.Message)
	self     atomic.Pointer[pb.Peer]
	greeting atomic.Pointer[peerpb.Hello] // see levels.go
	outlook  atomic.Pointer[outlook]      // of the last tick
	caughtUp atomic.Pointer[time.Time]    // nil until the first time
	guarded  atomic.Pointer[string]       // see Access.Guarded; Access.refresh stores it

	// mu is never held during I/O. Only deliver and the start of a search take another lock under it.
	mu struct {
		sync.Mutex
		ticks     int
		roster    *pb.Roster    // copied from the catalog
		meta      *pb.Roster    // its rosters.MetaRoster
		rotation  []uint64      // and its rosters.Eligible
		moved     []*pb.Peer    // as of the last tick
		leads     *peerpb.Leads // of this member
		heardLead chan struct{} // is closed when those of another one change; may be nil
		inviter   *pb.Peer      // the last member that has told this one to join or to rejoin; may be nil
		contacts  map[uint64]*contact
		room      *peerpb.Room // of this member; replaced, never changed
		fullFor   int          // ticks
		shortFor  int          // ticks
		offline   bool         // it drops all packets, during a takeover
		promoting int          // running calls of Promote
		eager     int          // until this tick, it campaigns without the election timeout

		keys        *peerpb.KeyIds // of this member; replaced, never changed
		keyWarnings []string       // that it has logged

		access         *peerpb.Access // of this member; replaced, never changed
		accessWarnings []string       // that it has logged
	}
}

// New returns a table without a roster. deliver queues the admitted messages, and must not wait.
func New(life context.Context, dir *storage.Dir, o Options, deliver func([]raft.Message)) *Table {
	t := &Table{options: o, dir: dir, life: life, deliver: deliver}
	t.mu.contacts = map[uint64]*contact{}
	t.mu.keys = t.Keys().Own()
	t.mu.access = t.Access().Own()
	t.guarded.Store(new(string))
	t.Bonds.draw()
	t.ReadSelf()
	return t
}

// contact is what a member knows about another one, beside the roster.
type contact struct {
	heard   *peerpb.Hello // the last one that it has sent; nil if there was none
	heardAt int           // a tick
	hello   *peerpb.Hello // the last one for it
	gone    bool          // it is removed, and no group here has a seat for it
	quiet   int           // no warning about it before this tick
	beatAt  int           // the last tick in which it has led this member in some group, or followed it

	silences uint64 // each has ended a bond

	isTooOld  bool // its last hello had too low a level
	refusedAt int  // the tick of that hello

	// See noteAddress.
	found    *pb.Peer    // where it is said to be, after its last hello; may be nil
	former   string      // its previous address in the roster, until no member is silent
	searched atomic.Bool // a call asks who is at its addresses
}

// contact returns the contact for an id, which may be new. The caller holds mu.
func (t *Table) contact(id uint64) *contact {
	c := t.mu.contacts[id]
	if c == nil {
		c = new(contact)
		t.mu.contacts[id] = c
	}
	return c
}

func (c *contact) heardSince(tick int) bool { return c != nil && c.heard != nil && c.heardAt >= tick }

// peer returns a member, or nil. It prefers the member's own hello, because the roster here may
// lack the member or its new address. After a takeover, another server may get the same id. The caller holds mu.
func (t *Table) peer(id uint64) *pb.Peer {
	if self := t.Self(); id == self.Id && id != 0 {
		return self
	} else if c := t.mu.contacts[id]; c != nil {
		if p := cmp.Or(c.found, c.heard.GetFrom()); p != nil && !t.isDisplaced(p) {
			return p
		}
	}
	return rosters.PeerByID(t.mu.roster, id)
}

// isDisplaced reports whether the roster has another server under the id of p. The caller holds mu.
func (t *Table) isDisplaced(p *pb.Peer) bool {
	listed := rosters.PeerByID(t.currentRoster(), p.Id)
	return listed != nil && listed.ServerId != p.ServerId
}

func (t *Table) Self() *pb.Peer { return t.self.Load() }

// ClusterID is empty while this server waits to be added.
func (t *Table) ClusterID() string { return t.dir.Identity().ClusterID }

// Peer returns the best description of a member, or nil.
func (t *Table) Peer(id uint64) *pb.Peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.peer(id)
}

// Heard returns the last hello of a member, or nil. It reports whether that member has left for good.
func (t *Table) Heard(id uint64) (last *peerpb.Hello, gone bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.contact(id).heard, t.contact(id).gone
}

func (t *Table) SetRoster(r *pb.Roster) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r == t.mu.roster {
		return
	}
	for _, was := range t.mu.roster.GetMembers() {
		if is := rosters.PeerByID(r, was.Id); is != nil && is.PeerAddress != was.PeerAddress {
			t.contact(was.Id).former = was.PeerAddress
		}
	}
	t.mu.roster, t.mu.meta, t.mu.rotation = r, rosters.MetaRoster(r), rosters.Eligible(r)
}

// Roster returns the last roster. It reports whether that is of this incarnation, and in use.
func (t *Table) Roster() (r *pb.Roster, current bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.roster, t.currentRoster() != nil && !t.mu.offline
}

// Members returns the voters and the learners. Without a roster, it returns this server.
func (t *Table) Members() []*pb.Peer {
	r, _ := t.Roster()
	all := slices.DeleteFunc(slices.Clone(r.GetMembers()), func(p *pb.Peer) bool { return p.Role == pb.Peer_REMOVED })
	if len(all) == 0 {
		return []*pb.Peer{t.Self()}
	}
	return all
}

// SetOffline stops all traffic and forgets the contacts, or ends that stop.
func (t *Table) SetOffline(offline bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.offline = offline; offline {
		clear(t.mu.contacts)
		t.Bonds.draw()
	}
}

// NoteCaughtUp says that this member has just applied all that was committed.
func (t *Table) NoteCaughtUp() { t.caughtUp.Store(new(time.Now())) }

func (t *Table) CaughtUp() (once, lately bool) {
	at := t.caughtUp.Load()
	return t.options.Stepped || at != nil, t.options.Stepped || at != nil && time.Since(*at) <= maxLag
}

// Behind reports whether this member has not caught up lately.
func (t *Table) Behind() bool {
	_, lately := t.CaughtUp()
	return !lately
}

// InSync returns the live members that have caught up lately.
func (t *Table) InSync() []*pb.Peer {
	return slices.DeleteFunc(t.LivePeers(), func(p *pb.Peer) bool {
		hello, _ := t.Heard(p.Id)
		return p.Id == t.Self().Id && t.Behind() || hello.GetBehind()
	})
}

// Live returns the ids of the live members, with this one.
func (t *Table) Live() []uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.live()
}

// live returns the ids of the live members. The caller holds mu.
func (t *Table) live() []uint64 {
	ids := []uint64{t.Self().Id}
	for id, c := range t.mu.contacts {
		if c.heardSince(t.mu.ticks - liveTicks) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Now returns the present tick.
func (t *Table) Now() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.ticks
}

// InContactSince returns the other members that have sent a packet after that tick, and that hear this member.
// A packet that arrives right after the tick does not count: its sender may have stopped before.
func (t *Table) InContactSince(tick int) (ids []uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, c := range t.mu.contacts {
		if c.heardSince(tick+pingTicks) && !c.heard.Unheard {
			ids = append(ids, id)
		}
	}
	return ids
}

// LivePeers is Live with the descriptions.
func (t *Table) LivePeers() (all []*pb.Peer) {
	for _, id := range t.Live() {
		all = append(all, cmp.Or(t.Peer(id), t.Self()))
	}
	return all
}

// currentRoster returns the roster, unless it is from before the last takeover. The caller holds mu.
func (t *Table) currentRoster() *pb.Roster {
	if t.mu.roster.GetIncarnation() != t.dir.Identity().Takeover.GetIncarnation() {
		return nil
	}
	return t.mu.roster
}

// claims reports whether the operator wants this member to lead. The caller holds mu.
func (t *Table) claims() bool {
	return t.options.Manual && (t.mu.promoting > 0 || t.currentRoster().GetPromoted() == t.Self().Id)
}

// Tick advances the clock, and returns its time and what the groups may do now. trouble is what this
// member tells the others about a shortage.
//
// With manual elections, a member campaigns only while it is in touch with the promoted member. The
// promoted member may lack entries. So any member may win, and the winner then transfers the leadership.
func (t *Table) Tick(trouble error) (now int, p raft.Policy) {
	g, known := t.dir.Space.Gauge()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.ticks++
	t.mu.moved = t.moved()
	p = raft.Policy{Roster: t.currentRoster(), Live: t.live(), Bonds: t.Bonds.tick(t.mu.ticks, t.mu.contacts), Resign: t.Resigned.Load()}
	p.Campaign = !p.Resign
	if t.options.Manual {
		p.Favorite, p.Campaign = p.Roster.GetPromoted(), t.claims()
		p.Eager = p.Campaign && t.mu.ticks <= max(t.mu.eager, eagerTicks)
		for id, c := range t.mu.contacts { // after a crash, the favorite may not know that it is one
			p.Campaign = p.Campaign || c.heardSince(t.mu.ticks-claimTicks) && (c.heard.Claims || id == p.Favorite)
		}
	}
	t.measureRoom(&p, g, known, trouble)
	if p.Roster != nil {
		p.MetaRoster = t.mu.meta
		p.CopyRoom = int64(cmp.Or(p.Roster.MoveRate, moves.DefaultRate) / uint64(time.Second/TickEvery))
	}
	if p.Roster != nil && !t.options.Manual {
		p.Rotation = t.mu.rotation
		p.Willing = !p.Resign && t.mu.ticks >= calmTicks && !t.Behind() && t.mu.room.Disk == peerpb.Room_ROOMY && trouble == nil
	}
	return t.mu.ticks, p
}

// noteDepartures marks the removed members that have left all groups. It does so only while this
// member knows a leader for each group.
func (t *Table) noteDepartures(leaving []uint64, survey func() ([]raft.Standing, bool)) {
	groups, complete := survey()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range leaving {
		t.contact(id).gone = complete && id != t.Self().Id && t.HasLeft(id, groups)
	}
}

// HasLeft reports whether another member has left all groups. A new member replays the changes of
// the seats from the start. Until it has reached its own seat, a missing seat proves nothing.
// Neither does a group without voters: it is damaged here, so its seats are unknown.
func (t *Table) HasLeft(id uint64, groups []raft.Standing) bool {
	self := t.Self().Id
	return !slices.ContainsFunc(groups, func(g raft.Standing) bool {
		return g.Leader == id || len(g.Seats.Voters) == 0 || raft.Seat(g.Seats, id) != pb.Peer_REMOVED ||
			!g.Placed && (g.Leader == 0 || raft.Seat(g.Seats, self) == pb.Peer_REMOVED)
	})
}

// isNeeded reports whether some group may still count on this member. The member that calls it
// removed may lag, but a leader sends heartbeats to all seats. The caller holds mu.
func (t *Table) isNeeded() bool {
	last := 0
	for _, c := range t.mu.contacts {
		last = max(last, c.beatAt)
	}
	return t.mu.ticks-last < leaveTicks
}

// Prune drops the oldest members that have left all groups. The highest id always stays, so no id is used twice.
func (t *Table) Prune(r *pb.Roster) {
	left := 0
	for i, p := range slices.Backward(r.Members) {
		if _, gone := t.Heard(p.Id); gone && p.Role == pb.Peer_REMOVED {
			if left++; left > keptRemoved {
				r.Members = slices.Delete(r.Members, i, i+1)
			}
		}
	}
}

// ReadSelf takes over a new identity of the directory.
func (t *Table) ReadSelf() {
	o, id := t.options, t.dir.Identity()
	t.self.Store(&pb.Peer{
		Id: id.MemberID, Name: id.Name, ServerId: id.ServerID, Rack: o.Rack, Level: rosters.Level,
		PeerAddress: o.PeerAddress, ClientAddress: o.ClientAddress, KafkaAddress: o.KafkaAddress,
	})
	t.greeting.Store(&peerpb.Hello{ClusterId: id.ClusterID, From: t.Self()})
}

// BeginClaim makes this member claim the lead until end is called. The members that it reaches may then hold elections.
func (t *Table) BeginClaim() (end func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.promoting++
	t.mu.eager = t.mu.ticks + eagerTicks
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.mu.promoting--
	}
}
