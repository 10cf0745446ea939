// Package replication turns Kafka's replication factors and assignments into replicas that the engine can place.
// A factor of 0 stands for all members.
package replication

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// leastFactor replaces a lower factor. Many programs ask for 1, and releases of Tidemark gave them all members.
const leastFactor = 3

// Spread is the replicas that a new topic gets.
type Spread struct {
	Factor  *uint32    // for its LogConfig
	Members [][]uint64 // by partition; nil if the engine chooses them
	Sizes   []int      // the numbers of replicas, by partition or one for all; 0 stands for all members
}

// SpreadOf accepts any topic, and leaves its mistakes to the caller. A wish that the engine cannot meet gets all members.
// That happens with too few voters, a learner in the assignment, more than engine.MaxReplicas, or manual elections.
func SpreadOf(e *engine.Engine, topic kmsg.CreateTopicsRequestTopic) Spread {
	var lists [][]int32
	var sizes []int
	for _, assigned := range slices.SortedFunc(slices.Values(topic.ReplicaAssignment), byPartition) {
		lists = append(lists, assigned.Replicas)
		sizes = append(sizes, len(assigned.Replicas))
	}
	members := Placeable(e, lists)
	switch {
	case members != nil:
		return Spread{Members: members, Sizes: sizes}
	case engine.PlacementOf(e).Err() != nil || lists == nil && topic.ReplicationFactor == -1:
		return Spread{Sizes: []int{DefaultFactor(e)}}
	case lists != nil:
		return Spread{Factor: new(uint32), Sizes: []int{0}}
	}
	factor := feasible(e, max(int(topic.ReplicationFactor), leastFactor))
	return Spread{Factor: new(uint32(factor)), Sizes: []int{factor}}
}

func byPartition(a, b kmsg.CreateTopicsRequestTopicReplicaAssignment) int {
	return cmp.Compare(a.Partition, b.Partition)
}

// DefaultFactor returns the factor of a topic that asks for none; 0 stands for all members.
func DefaultFactor(e *engine.Engine) int { return feasible(e, engine.PlacementOf(e).DefaultFactor()) }

// feasible returns factor if the engine can place that many replicas, and otherwise 0.
func feasible(e *engine.Engine, factor int) int {
	available := countMembers(e, func(m *pb.Peer) bool { return m.Role == pb.Peer_VOTER && !m.Draining })
	if engine.PlacementOf(e).Err() != nil || factor > min(available, engine.MaxReplicas) {
		return 0
	}
	return factor
}

// Placeable returns the members of an assignment, or nil if there is none or the engine cannot follow it.
func Placeable(e *engine.Engine, lists [][]int32) (members [][]uint64) {
	for _, nodes := range lists {
		voters := countMembers(e, func(m *pb.Peer) bool { return m.Role == pb.Peer_VOTER && slices.Contains(nodes, int32(m.Id)) })
		if engine.PlacementOf(e).Err() != nil || len(nodes) > min(voters, engine.MaxReplicas) {
			return nil
		}
		members = append(members, wire.MemberIDs(nodes))
	}
	return members
}

// CheckReplicas checks that nodes has at least one broker, each of them once, and no other id.
func CheckReplicas(e *engine.Engine, nodes []int32) error {
	known := countMembers(e, func(m *pb.Peer) bool { return slices.Contains(nodes, int32(m.Id)) })
	if known == 0 || known < len(nodes) {
		return wire.Invalid(kerr.InvalidReplicaAssignment,
			"got the replicas %v, want different brokers: see tidemark status", nodes[:min(len(nodes), engine.MaxReplicas)])
	}
	return nil
}

// CheckNewReplicas is CheckReplicas for a new partition. Its creator may not override a drain.
func CheckNewReplicas(e *engine.Engine, nodes []int32) error {
	for _, m := range e.Members() {
		if m.Draining && slices.Contains(nodes, int32(m.Id)) {
			return wire.Invalid(kerr.InvalidReplicaAssignment, "broker %d is drained, and gets no new partitions", m.Id)
		}
	}
	return CheckReplicas(e, nodes)
}

// Shown returns the number of replicas that clients see for a factor. With 0, it includes the learners.
func Shown(e *engine.Engine, factor int) int { return cmp.Or(factor, len(e.Members())) }

// Voters returns the number of replicas that vote for a factor.
func Voters(e *engine.Engine, factor int) int {
	return cmp.Or(factor, countMembers(e, func(m *pb.Peer) bool { return m.Role == pb.Peer_VOTER }))
}

// VotersOf returns the number of replicas that vote once a partition has moved.
func VotersOf(e *engine.Engine, r engine.Replicas) int {
	if r.Placed {
		return len(r.Members)
	}
	return Voters(e, 0)
}

func countMembers(e *engine.Engine, match func(*pb.Peer) bool) (n int) {
	for _, m := range e.Members() {
		if match(m) {
			n++
		}
	}
	return n
}
