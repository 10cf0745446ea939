package engine

import (
	"context"
	"time"

	"go.etcd.io/raft/v3/raftpb"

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

	// PeerAddress is where the other members reach this one. They send clients to ClientAddress, a
	// URL, and to KafkaAddress, which is empty if there is no Kafka listener.
	PeerAddress, ClientAddress, KafkaAddress string

	Version string // of the program

	// Bootstrap founds a cluster with this server as its only member, and with the logs that it has.
	// Without it, a new directory waits until a cluster adds it. A member ignores Bootstrap.
	Bootstrap bool

	// Manual turns elections off: see [Engine.Promote]. Set it on all members alike.
	Manual bool

	// SkipScan saves Open from reading all entries. A damaged member may then vote and lead, until a
	// read meets the damage.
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

// Packet is what one member sends to another in one step. Without messages, it is a sign of life.
type Packet struct {
	Hello    *pb.Hello // the same pointer as long as nothing in it changes
	Messages []Message
}

// Message is a message of one raft group.
type Message struct {
	Group uint64
	*raftpb.Message
}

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
func (e *Engine) Clustered() bool { return e.options.Cluster != nil }

// ClusterID returns the id of the cluster, which is the id of its first server. A single server is
// its own cluster. The id is empty while a server waits to be added.
func (e *Engine) ClusterID() string { return e.identity.ServerID }

// Self returns this server. A single server has the id 1, and one that waits to be added has 0.
func (e *Engine) Self() *pb.Peer {
	return &pb.Peer{Id: 1, Name: e.identity.ServerID, ServerId: e.identity.ServerID}
}

// Peers returns the members that this server has heard from in the last second, and itself, by id.
func (e *Engine) Peers() []*pb.Peer { return []*pb.Peer{e.Self()} }

// Coordinator returns the leader of the meta log. Only that server changes consumer groups. Each
// time it takes the lead, it has a new epoch.
func (e *Engine) Coordinator() Leader { return Leader{e.Self(), localTerm, true} }

// Barrier returns once this server knows all changes of logs, groups and members that were durable
// before the call. If no majority answers within a few seconds, the reason is NotLeader.
func (e *Engine) Barrier(ctx context.Context) error { return nil }

// Down returns a channel that is closed when a member has stopped for good: its disk has failed or
// is damaged, or it was removed. [Engine.Err] has the cause. Close the engine, and end the process.
func (e *Engine) Down() <-chan struct{} { return nil }

// Receive takes a packet from another member. It may block while the loop is behind.
func (e *Engine) Receive(p Packet) {}

// Answer answers a call from another server.
func (e *Engine) Answer(ctx context.Context, req *pb.PeerRequest) *pb.PeerResponse { return nil }

// Step does the work that is waiting, and reports whether there was any. See Cluster.Stepped.
func (e *Engine) Step() bool { return false }

// Tick advances the clock of the raft groups by TickEvery. See Cluster.Stepped.
func (e *Engine) Tick() {}

// Status describes the cluster. It asks the other members how far they are, for up to a second.
func (e *Engine) Status(ctx context.Context) *pb.Status {
	id := e.identity.ServerID
	return &pb.Status{ClusterId: id, ServerId: id, MemberId: id, LeaderId: id, Replication: "none", Epoch: localTerm}
}

// AddMember adds the server that answers at the peer address.
func (e *Engine) AddMember(ctx context.Context, req *pb.AddMemberRequest) error { return noCluster() }

// SetRole makes a member a voter or a learner, or removes it.
func (e *Engine) SetRole(ctx context.Context, name string, role pb.Peer_Role) error {
	return noCluster()
}

// TransferLeadership moves all leaders to a member, and returns when it leads.
func (e *Engine) TransferLeadership(ctx context.Context, name string) error { return noCluster() }

// Promote makes this member the leader of a cluster with manual elections.
func (e *Engine) Promote(ctx context.Context, req *pb.PromoteRequest) ([]*pb.Loss, error) {
	return nil, noCluster()
}

// Resign hands the leadership of all groups to other members, before a planned stop. It returns when
// that is done, or when ctx ends.
func (e *Engine) Resign(ctx context.Context) {}
