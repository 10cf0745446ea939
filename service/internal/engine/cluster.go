package engine

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/transact"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// TickEvery is the time between two ticks of a member. A member pings the others every 2 ticks. After
// 15 ticks without a packet from it, they elect other leaders for its partitions.
const TickEvery = peers.TickEvery

// Cluster makes an engine a member of a cluster. Options.Name is then its name, and Options.Dir is required.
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

	// Stepped is for simulations. The engine then does no work by itself. The caller calls
	// [Engine.Step], [Engine.Tick] and [Engine.Maintain].
	Stepped bool

	// Rack names the members that may fail together. The replicas of a partition go to different racks.
	Rack string

	// ReplicationFactor is the default for the logs that this member creates. 0 means all members. While
	// the cluster has fewer voters, a new log is on all members, until the next [Placement.Rebalance].
	// It does not count with Manual.
	ReplicationFactor int

	// ScrubRate is the bytes a second at which the member reads its replicas to find damage. 0 means
	// 8 MiB, and none with Stepped. A negative value means none.
	ScrubRate int64

	// Access tells which clients this member lets in now. [Engine.Status] warns if the members differ, and
	// [Engine.AddMember] refuses a server that lacks a guard. Open refuses a member that has lost one. It may be nil.
	Access interface{ Access() *peerpb.Access }
}

// roster is what a server knows of its cluster.
type roster interface {
	ClusterID() string
	Self() *pb.Peer
	Members() []*pb.Peer
	LivePeers() []*pb.Peer
	InSync() []*pb.Peer
	CaughtUp() (once, lately bool)
}

// admin has the calls of an operator for a cluster.
type admin interface {
	Describe(context.Context, *pb.Status)
	AddMember(context.Context, *pb.AddMemberRequest) error
	SetRole(context.Context, string, pb.Peer_Role) error
	TransferLeadership(context.Context, string) error
	Resign(context.Context)
	Promote(context.Context, *pb.PromoteRequest) ([]*pb.Loss, error)
}

// Clustered reports whether the engine was opened with Options.Cluster.
func (e *Engine) Clustered() bool { return e.member != nil }

// ClusterID returns the id of the cluster, which is the id of its first server. A single server is
// its own cluster. The id is empty while a server waits to be added.
func (e *Engine) ClusterID() string { return e.roster.ClusterID() }

// GuardedMember returns the name of a member that demands credentials from its clients, or "".
func (e *Engine) GuardedMember() string {
	if e.member == nil {
		return ""
	}
	return e.member.Peers.Access().Guarded()
}

// Self returns this server. A single server has the id 1, and one that waits to be added has 0.
func (e *Engine) Self() *pb.Peer { return e.roster.Self() }

// Members returns the voters and the learners, by id. The caller must not change them.
func (e *Engine) Members() []*pb.Peer { return e.roster.Members() }

// Peers returns the members that this server has heard from in the last second, and itself, by id.
func (e *Engine) Peers() []*pb.Peer { return e.roster.LivePeers() }

// Coordinator returns the leader of the meta log. Only that server changes consumer groups. Each
// time it takes the lead, it has a new epoch.
func (e *Engine) Coordinator() Leader { return e.mode.Coordinator() }

// Barrier returns once this server knows all changes of logs, groups and members that were durable
// before the call. If no majority answers within a few seconds, the reason is NotLeader.
func (e *Engine) Barrier(ctx context.Context) error { return e.mode.Barrier(ctx) }

// Down returns a channel that is closed when a member has stopped for good: its disk has failed, its meta
// log or journal is damaged, or it was removed. [Engine.Err] has the cause. Close the engine, and end the process.
func (e *Engine) Down() <-chan struct{} { return e.mode.Down() }

// Receive takes a packet from another member, and never blocks. It needs Options.Cluster.
func (e *Engine) Receive(p Packet) { e.member.Receive(p) }

// Answer answers a call from another server. It needs Options.Cluster.
func (e *Engine) Answer(_ context.Context, req *peerpb.PeerRequest) *peerpb.PeerResponse {
	response, err := e.member.Answer(req, func(call *peerpb.TransactionCall) *peerpb.TransactionAnswer {
		return transact.Answer(e.transactions, call)
	})
	if err != nil {
		return &peerpb.PeerResponse{Error: reason.Text(err.Error())}
	}
	return response
}

// Step does the work that is waiting, and reports whether there was any. See Cluster.Stepped.
func (e *Engine) Step() bool { return e.member.Step() }

// Tick advances the clock of the raft groups by TickEvery. See Cluster.Stepped.
func (e *Engine) Tick() { e.member.Tick() }

// CaughtUp reports whether this server has applied all that the cluster had committed, in all
// partitions. once says that this was so at some time since Open. lately says that it was so in the
// last 10 s. Both are true on a single server.
func (e *Engine) CaughtUp() (once, lately bool) { return e.roster.CaughtUp() }

// InSync returns those of [Engine.Peers] that have caught up lately: see [Engine.CaughtUp].
// In Kafka's metadata, any other member is an in-sync replica only of the partitions that it leads.
func (e *Engine) InSync() []*pb.Peer { return e.roster.InSync() }

// Status describes the cluster as this server sees it, so it works without a majority. It asks the
// other members how far they are, for up to a second.
func (e *Engine) Status(ctx context.Context) *pb.Status {
	leader := e.Coordinator()
	status := &pb.Status{
		ClusterId: e.ClusterID(), ServerId: e.dir.Identity().ServerID, MemberId: e.Self().Name, LeaderId: leader.Peer.GetName(), Epoch: leader.Epoch,
	}
	e.admin.Describe(ctx, status)
	if err := e.dir.JournalErr(); err != nil {
		status.Warnings = append(status.Warnings, reason.Text(err.Error()))
	}
	if loss := e.dir.LossNotice(); loss != "" {
		status.Notices = append(status.Notices, reason.Text(loss))
	}
	for _, doubt := range e.logs.Doubts() {
		status.Notices = append(status.Notices, doubt+"; the group skips new records until tidemark groups reset moves it")
	}
	return status
}

// AddMember adds the server that answers at the peer address, under an id that was never used. That
// server must have the name, and wait on an empty directory. AddMember returns once the roster is
// durable. The groups then add the server one by one: see [Engine.Status].
//
// With Replace, the member that has the name is removed in the same step, and the server gets its role.
//
// If the server is a member already, this member learns its address. That needs no majority. The
// other members learn the address from this one, and the roster follows once there is a majority.
func (e *Engine) AddMember(ctx context.Context, req *pb.AddMemberRequest) error {
	return e.admin.AddMember(ctx, req)
}

// SetRole makes a member a voter or a learner, or removes it. It returns once the roster is
// durable. A group keeps a voter until most of its other voters have caught up.
//
// A member that no longer votes gives its placed partitions to the other voters. If those have them
// already, the partitions have fewer replicas until there is another voter. If the member is live and the
// others lack room, the reason is NoSpace.
func (e *Engine) SetRole(ctx context.Context, name string, role pb.Peer_Role) error {
	return e.admin.SetRole(ctx, name, role)
}

// TransferLeadership makes a voter the leader of all raft groups in which it votes, and returns when it leads them.
// They return to their preferred leaders after an election, a change of the roster, or a rebalance. Appends pause for about a round trip.
func (e *Engine) TransferLeadership(ctx context.Context, name string) error {
	return e.admin.TransferLeadership(ctx, name)
}

// Resign hands the leadership of all groups to other members, before a planned stop. It returns
// when that is done, when ctx ends, or after a few seconds. The member never campaigns again. With
// manual elections, Resign does nothing.
func (e *Engine) Resign(ctx context.Context) { e.admin.Resign(ctx) }

// Promote makes this member the leader of a cluster with manual elections, and returns when it
// leads. If req names another member, the reason is NotLeader, and the error has that member's address.
//
// It needs a majority of the voters, and then loses nothing, even if this member is behind. If this
// member is a learner, it swaps roles with the promoted one.
//
// With Force it needs no majority, and returns what may be lost. It refuses if it has a majority.
// A Loss with Uncovered is a partition that the promotion leaves as it is.
func (e *Engine) Promote(ctx context.Context, req *pb.PromoteRequest) ([]*pb.Loss, error) {
	return e.admin.Promote(ctx, req)
}
