package peers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// Network connects the members. At the other end, it calls Engine.Receive and Engine.Answer.
type Network interface {
	// Send never blocks. It may drop, repeat and reorder packets. Neither side changes a packet.
	Send(to *pb.Peer, p Packet)

	// Call returns the answer of the server with that name and peer address.
	Call(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error)
}

// Packet is what one member sends to another in one step. A packet without messages is a ping.
type Packet struct {
	Hello    *peerpb.Hello // the same pointer as long as nothing in it changes
	Messages []raft.Message
}

// helloFor returns the hello for a member. The caller holds mu.
func (t *Table) helloFor(to *pb.Peer) *peerpb.Hello {
	c, id, self := t.contact(to.Id), t.dir.Identity(), t.Self()
	moved, half := t.mu.moved, t.Bonds.half(c)
	unheard := !c.heardSince(t.mu.ticks - liveTicks)
	if h := c.hello; h == nil || h.From != self || h.ToServerId != to.ServerId || h.Claims != t.claims() || h.Removed != c.gone || h.Behind != t.Behind() ||
		h.Room != t.mu.room || h.Bond != half || h.Leads != t.mu.leads || h.Keys != t.mu.keys || h.Unheard != unheard ||
		h.Access != t.mu.access || !slices.EqualFunc(h.Moved, moved, func(a, b *pb.Peer) bool { return proto.Equal(a, b) }) {
		c.hello = &peerpb.Hello{
			ClusterId: id.ClusterID, From: self, ToId: to.Id, ToServerId: to.ServerId, ToName: to.Name, Version: t.options.Version,
			Takeover: id.Takeover, Manual: t.options.Manual, Claims: t.claims(), Removed: c.gone, Moved: moved, Behind: t.Behind(),
			Room: t.mu.room, Bond: half, Leads: t.mu.leads, Keys: t.mu.keys, Unheard: unheard, Access: t.mu.access,
			FreesNames: true, ManyPartitions: true, Kafka4: true, Places: true, Owners: true, Raised: true,
		}
	}
	return c.hello
}

// address returns a member and the hello for it, which may be a greeting. Both are nil if nothing may be sent.
func (t *Table) address(id uint64) (*pb.Peer, *peerpb.Hello) {
	t.mu.Lock()
	defer t.mu.Unlock()
	to := t.peer(id)
	if to == nil || t.mu.offline || t.life.Err() != nil {
		return nil, nil
	}
	if t.mayBeTooOld(to) {
		return to, t.greeting.Load()
	}
	return to, t.helloFor(to)
}

func (t *Table) Send(id uint64, messages []raft.Message) {
	to, hello := t.address(id)
	if to == nil || isGreeting(hello) && len(messages) > 0 {
		return
	}
	t.options.Network.Send(to, Packet{hello, messages})
}

// Call sends a request to another member.
func (t *Table) Call(ctx context.Context, id uint64, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	to, hello := t.address(id)
	if to == nil {
		return nil, fmt.Errorf("member %d is unknown", id)
	}
	if isGreeting(hello) {
		return nil, fmt.Errorf("member %s is too old, or has not answered since its upgrade", to.Name)
	}
	req.Hello = hello
	return t.callServer(ctx, to, req)
}

func (t *Table) callServer(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	response, err := t.options.Network.Call(ctx, to, req)
	if err == nil && response.GetError() != "" {
		err = errors.New(response.Error)
	}
	return response, err
}

// Ping sends an empty packet to each member. A removed member that still sends learns from it that
// it is removed. survey returns the groups that run, and reports whether these are all.
func (t *Table) Ping(survey func() ([]raft.Standing, bool)) {
	t.mu.Lock()
	due, ids := t.mu.ticks%pingTicks == 0, map[uint64]bool{}
	for _, id := range t.live() {
		ids[id] = true
	}
	for _, p := range t.mu.roster.GetMembers() {
		if !t.contact(p.Id).gone {
			ids[p.Id] = true
		}
	}
	leaving := slices.DeleteFunc(slices.Collect(maps.Keys(ids)), func(id uint64) bool { return !rosters.IsRemoved(t.mu.roster, id) })
	t.mu.Unlock()
	if !due {
		return
	}
	t.Keys().refresh()
	t.Access().refresh()
	if len(leaving) > 0 {
		t.noteDepartures(leaving, survey)
	}
	delete(ids, t.Self().Id)
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		t.Send(id, nil)
	}
	if len(ids) == 0 {
		t.pingInviter()
	}
}

// pingInviter is for a member that has no roster yet. If it has been removed meanwhile, the others send
// to it only while they hear it.
func (t *Table) pingInviter() {
	t.mu.Lock()
	to := t.mu.inviter
	var hello *peerpb.Hello
	if to != nil && len(t.mu.roster.GetMembers()) == 0 && t.Self().Id != 0 && !t.mu.offline {
		hello = t.helloFor(to)
	}
	t.mu.Unlock()
	if hello != nil {
		t.options.Network.Send(to, Packet{Hello: hello})
	}
}

var (
	// ErrInvited is the verdict on a hello that tells this server to join, or of a newer takeover.
	ErrInvited = errors.New("this server is joining the cluster")

	ErrFenced = errors.New("the sender has missed a forced promotion") // refuses an older incarnation
	errBusy   = errors.New(ErrInvited.Error())

	// A founder that has lost its disk, and has kept --bootstrap, would serve empty logs beside the real ones.
	errSecondCluster = errors.New("this server has founded a cluster, and another one has a member of its name at its address")
)

// admit returns nil if a hello is from a member of this incarnation, and is addressed to this
// server. The caller holds mu.
func (t *Table) admit(h *peerpb.Hello) error {
	id := t.dir.Identity()
	switch from := h.GetFrom(); {
	case from.GetId() == 0 || from.Id == h.ToId || h.ClusterId == "":
		return errors.New("the hello lacks an id")
	case from.Level < rosters.Level:
		return rosters.TooOld(from.Name)
	case isGreeting(h):
		return t.admitGreeting(h)
	case h.ToName == id.Name && id.MemberID == rosters.FounderID && h.ClusterId != id.ClusterID && len(t.mu.roster.GetMembers()) <= 1:
		return errSecondCluster
	case h.ToServerId != id.ServerID && h.ToName != id.Name:
		return fmt.Errorf("the sender looks for %.60q at this address, and this server is %q: check --name and --peer-listen", h.ToName, id.Name)
	case h.ToServerId != id.ServerID:
		return fmt.Errorf("the sender knows %s with other data than this directory has: check --data; "+
			"if that data is lost, run: tidemark members replace %[1]s", id.Name)
	case id.MemberID != 0 && (h.ClusterId != id.ClusterID || h.ToId != id.MemberID):
		return fmt.Errorf("it means member %d of cluster %s, and this is member %d of cluster %s", h.ToId, h.ClusterId, id.MemberID, id.ClusterID)
	case id.MemberID == 0 || takeovers.Compare(h.Takeover, id.Takeover) > 0:
		return ErrInvited
	case t.mu.offline || t.life.Err() != nil:
		return errBusy
	case takeovers.Compare(h.Takeover, id.Takeover) < 0:
		return ErrFenced
	}
	if t.isDisplaced(h.From) {
		return fmt.Errorf("member %d is another server now", h.From.Id)
	}
	return nil
}

// Admit returns nil if the call with that hello may be answered.
func (t *Table) Admit(h *peerpb.Hello) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.admit(h)
}

// Receive takes a packet, and returns its verdict: nil, ErrInvited, or why this member must stop.
func (t *Table) Receive(p Packet) error {
	h := p.Hello
	t.mu.Lock()
	t.noteIfTooOld(h)
	err, self := t.admit(h), t.Self()
	var answer *peerpb.Hello
	var leaves bool
	switch c := t.contact(h.GetFrom().GetId()); {
	case err == nil:
		t.hear(c, p)
		leaves = h.Removed && !t.isNeeded()
	case err == ErrInvited: // a rejoin empties the meta log, and nobody fills that of a removed member
		t.mu.inviter = h.From
		leaves = h.Removed
	case err == errGreeting, err == ErrFenced && len(p.Messages) == 0: // the roster may lack it, and then it gets no pings
		answer = t.helloFor(h.From)
	case err != errBusy && err != ErrFenced && t.mu.ticks >= c.quiet:
		c.quiet = t.mu.ticks + warnTicks
		t.dir.Logger.Warn("refusing a server", "name", h.GetFrom().GetName(), "error", err)
	}
	t.mu.Unlock()

	if answer != nil {
		t.options.Network.Send(h.From, Packet{Hello: answer})
	} else if err == errSecondCluster {
		return reason.New(reason.Invalid, "%w. To return there, start it without --bootstrap, and check --data. "+
			"If its data is lost, use an empty directory, and run: tidemark members replace %s", err, self.Name)
	} else if leaves {
		return reason.New(reason.Invalid, "%s %w; to add it again, start it on an empty directory", self.Name, ErrRemoved)
	} else if err == ErrInvited {
		return err
	}
	return nil
}

// hear takes an admitted packet. The caller holds mu, so no message is queued after a takeover has begun.
func (t *Table) hear(c *contact, p Packet) {
	if t.mu.heardLead != nil && c.heard.GetLeads() != p.Hello.Leads {
		close(t.mu.heardLead)
		t.mu.heardLead = nil
	}
	c.heard, c.heardAt, c.found = p.Hello, t.mu.ticks, nil
	c.isTooOld = false
	if slices.ContainsFunc(p.Messages, isHeartbeat) {
		c.beatAt = t.mu.ticks
	}
	if p.Hello.Removed && !t.Bonds.banned.Swap(true) { // the heartbeats that isNeeded waits for begin only now
		c.beatAt = t.mu.ticks
	}
	for _, other := range p.Hello.Moved {
		t.noteAddress(other)
	}
	t.deliver(p.Messages)
}

func isHeartbeat(m raft.Message) bool {
	return m.GetType() == raftpb.MsgHeartbeat || m.GetType() == raftpb.MsgHeartbeatResp
}

// A member that has moved names its new addresses in each hello, and amends the roster once there is
// a majority. If the others have moved too, its hellos reach nobody. A member then has three ways to find a silent one:
//
//   - It asks who is at the addresses that it knows, since the members may have swapped them.
//   - The operator gives it the address: see Engine.AddMember.
//   - A third member that hears the silent one passes the address on, in its hellos.
//
// Such an address only says where to send. The receiver checks each hello as usual, and only an
// admitted hello makes a member live.

// noteAddress sends the packets for a silent member to the address of p from now on. It reports
// whether the roster has that server. The caller holds mu.
func (t *Table) noteAddress(p *pb.Peer) bool {
	listed := rosters.PeerByID(t.mu.roster, p.GetId())
	if listed == nil || listed.ServerId != p.ServerId || listed.Name != p.Name {
		return false
	}
	if c := t.contact(p.Id); p.Id != t.Self().Id && !c.heardSince(t.mu.ticks-liveTicks) && p.PeerAddress != t.peer(p.Id).PeerAddress {
		t.dir.Logger.Info("a member has a new address", "member", p.Name, "address", p.PeerAddress)
		c.found = p
	}
	return listed.Role != pb.Peer_REMOVED
}

// Recognize is noteAddress for the answer of a server that was asked who it is.
func (t *Table) Recognize(who *peerpb.Identify) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return who.GetClusterId() == t.dir.Identity().ClusterID && t.noteAddress(who.GetPeer())
}

// WhoIs asks the server at the address of p who it is. With TLS, only the server of that name can answer.
func (t *Table) WhoIs(ctx context.Context, p *pb.Peer) (*peerpb.Identify, error) {
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	response, err := t.callServer(ctx, p, &peerpb.PeerRequest{Request: &peerpb.PeerRequest_Identify{Identify: new(peerpb.Identify)}})
	return response.GetIdentify(), err
}

// moved returns the live members whose peer address is not that of the roster. The caller holds mu.
func (t *Table) moved() (all []*pb.Peer) {
	for _, listed := range t.mu.roster.GetMembers() {
		if c := t.mu.contacts[listed.Id]; c.heardSince(t.mu.ticks-liveTicks) && c.heard.From.PeerAddress != listed.PeerAddress {
			all = append(all, c.heard.From)
		}
	}
	return all
}

// SeekIfDue looks for the silent members at the addresses of the roster where no live one is. If
// one member is down and none has moved, that takes no call. once is replica.Lifetime.GoIfIdle.
//
// An address that has just left the roster counts too: a new member there may have no roster to search by.
func (t *Table) SeekIfDue(once func(*atomic.Bool, func())) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.ticks%liveTicks != 0 {
		return
	}
	var silent []*pb.Peer
	var taken []string
	live, members := t.live(), t.mu.roster.GetMembers()
	for _, listed := range members {
		if p := t.peer(listed.Id); slices.Contains(live, p.Id) {
			taken = append(taken, p.PeerAddress)
		} else if listed.Role != pb.Peer_REMOVED {
			silent = append(silent, p)
		}
	}
	for _, listed := range members {
		c := t.contact(listed.Id)
		if len(silent) == 0 {
			c.former = ""
		}
		free := slices.DeleteFunc([]string{listed.PeerAddress, c.former}, func(address string) bool {
			return address == "" || slices.Contains(taken, address) || !slices.ContainsFunc(silent, func(p *pb.Peer) bool { return p.PeerAddress != address })
		})
		if listed.Role == pb.Peer_REMOVED || len(free) == 0 {
			continue
		}
		once(&c.searched, func() {
			for _, address := range free {
				for _, p := range silent { // which of them is at the address?
					if p.PeerAddress == address {
						continue
					} else if who, err := t.WhoIs(t.life, &pb.Peer{Name: p.Name, PeerAddress: address}); err == nil {
						t.Recognize(who)
						break
					}
				}
			}
		})
	}
}
