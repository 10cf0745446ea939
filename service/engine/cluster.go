package engine

import (
	"context"
	"time"

	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// TickEvery is the time between two ticks of a member. A leader sends a heartbeat every 2 ticks. A
// follower campaigns after 10 to 19 ticks without one.
const TickEvery = 50 * time.Millisecond

// Cluster makes an engine a member of a cluster. Options.Name is then its name, and Options.Dir is
// required.
type Cluster struct {
	Network Network

	// PeerAddress is where the other members reach this one. They send clients to the URL
	// ClientAddress, or to KafkaAddress. KafkaAddress is empty if there is no Kafka listener.
	PeerAddress, ClientAddress, KafkaAddress string

	Version string // of the program

	// Bootstrap founds a cluster with this server as its only member, and with the logs that it has.
	// Without it, a new directory waits until a cluster adds it. A member ignores Bootstrap.
	Bootstrap bool

	// Manual turns elections off: see [Engine.Promote]. Set it on all members alike.
	Manual bool

	// With SkipScan, Open does not read all entries. A damaged member may then vote and lead, until
	// a read finds the damage.
	SkipScan bool

	// Stepped is for simulations. The engine then does no work by itself. The caller calls
	// [Engine.Step], [Engine.Tick] and [Engine.Maintain].
	Stepped bool
}

// Network connects the members. At the other end, it calls [Engine.Receive] and [Engine.Answer].
type Network interface {
	// Send never blocks. It may drop, repeat and reorder packets. Neither side changes a packet.
	Send(to *pb.Peer, p Packet)

	// Call returns the answer of the server with that name and peer address.
	Call(ctx context.Context, to *pb.Peer, req *pb.PeerRequest) (*pb.PeerResponse, error)
}

// Packet is what one member sends to another in one step. A packet without messages is a ping.
type Packet struct {
	Hello    *pb.Hello // the same pointer as long as nothing in it changes
	Messages []Message
}

// Message is a message of one raft group.
type Message = raft.Message

// Leader says who leads a partition or the meta log, as far as this server knows.
type Leader struct {
	Peer  *pb.Peer // nil if there is no leader. Do not change it
	Epoch uint64
	Here  bool // this server leads, and takes appends
}

// Err returns nil if this server leads. Otherwise the reason is NotLeader, and the error names the
// leader if there is one.
func (l Leader) Err(where string) error {
	if l.Here {
		return nil
	} else if l.Peer == nil {
		return reason.New(reason.NotLeader, "%s has no leader now", where)
	}
	err := reason.New(reason.NotLeader, "%s is led by %s at %s", where, l.Peer.Name, l.Peer.ClientAddress)
	err.Info.LeaderId, err.Info.LeaderAddress = l.Peer.Name, l.Peer.ClientAddress
	return err
}

func noCluster() error {
	return reason.New(reason.Unsupported, "this server is not in a cluster: start it with --peer-listen")
}

// Clustered reports whether the engine was opened with Options.Cluster.
func (e *Engine) Clustered() bool { return e.member != nil }

// ClusterID returns the id of the cluster, which is the id of its first server. A single server is
// its own cluster. The id is empty while a server waits to be added.
func (e *Engine) ClusterID() string {
	if e.member == nil {
		return e.identity.ServerID
	}
	return e.member.identity.Load().ClusterID
}

// Self returns this server. A single server has the id 1, and one that waits to be added has 0.
func (e *Engine) Self() *pb.Peer {
	if e.member == nil {
		return &pb.Peer{Id: 1, Name: e.identity.ServerID, ServerId: e.identity.ServerID}
	}
	return e.member.self.Load()
}

// Members returns the voters and the learners, by id. The caller must not change them.
func (e *Engine) Members() (members []*pb.Peer) {
	if e.member != nil {
		members = e.member.members()
	}
	if len(members) == 0 {
		return []*pb.Peer{e.Self()}
	}
	return members
}

// Peers returns the members that this server has heard from in the last second, and itself, by id.
func (e *Engine) Peers() []*pb.Peer {
	if e.member == nil {
		return []*pb.Peer{e.Self()}
	}
	return e.member.livePeers()
}

// Coordinator returns the leader of the meta log. Only that server changes consumer groups. Each
// time it takes the lead, it has a new epoch.
func (e *Engine) Coordinator() Leader {
	if e.member == nil {
		return Leader{e.Self(), localTerm, true}
	}
	return e.member.leader(e.member.metaLog.Load().leadership())
}

// Barrier returns once this server knows all changes of logs, groups and members that were durable
// before the call. If no majority answers within a few seconds, the reason is NotLeader.
func (e *Engine) Barrier(ctx context.Context) error {
	if e.member == nil {
		return nil
	}
	return e.member.barrier(ctx)
}

// Down returns a channel that is closed when a member has stopped for good: its disk has failed or
// is damaged, or it was removed. [Engine.Err] has the cause. Close the engine, and end the process.
func (e *Engine) Down() <-chan struct{} {
	if e.member == nil {
		return nil
	}
	return e.member.down
}

// Receive takes a packet from another member, and never blocks. It needs Options.Cluster.
func (e *Engine) Receive(p Packet) { e.member.receive(p) }

// Answer answers a call from another server. It needs Options.Cluster.
func (e *Engine) Answer(ctx context.Context, req *pb.PeerRequest) *pb.PeerResponse {
	response, err := e.member.answer(ctx, req)
	if err != nil {
		return &pb.PeerResponse{Error: reason.Text(err.Error())}
	}
	return response
}

// Step does the work that is waiting, and reports whether there was any. See Cluster.Stepped.
func (e *Engine) Step() bool { return e.member.step() }

// Tick advances the clock of the raft groups by TickEvery. See Cluster.Stepped.
func (e *Engine) Tick() { e.member.tick() }
