package kafka

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/engine"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// leastFactor replaces a lower factor. Many programs ask for 1, and releases of Tidemark gave them all members.
const leastFactor = 3

// spread is the replicas that a new topic gets.
type spread struct {
	factor  *uint32    // for its LogConfig
	members [][]uint64 // by partition; nil if the engine chooses them
	sizes   []int      // the numbers of replicas, by partition or one for all; 0 stands for all members
}

// spreadOf accepts any topic, and leaves the mistakes to checkLayout. A wish that the engine cannot meet gets all members.
// That happens with too few voters, a learner in the assignment, more than engine.MaxReplicas, manual elections, or
// members that are not upgraded.
func (c *conn) spreadOf(topic kmsg.CreateTopicsRequestTopic) (s spread) {
	var lists [][]int32
	for _, assigned := range slices.SortedFunc(slices.Values(topic.ReplicaAssignment), func(a, b kmsg.CreateTopicsRequestTopicReplicaAssignment) int {
		return cmp.Compare(a.Partition, b.Partition)
	}) {
		lists, s.sizes = append(lists, assigned.Replicas), append(s.sizes, len(assigned.Replicas))
	}
	switch s.members = c.placeable(lists); {
	case s.members != nil:
		return s
	case c.placement().Err() != nil || lists == nil && topic.ReplicationFactor == -1:
		return spread{sizes: []int{c.defaultFactor()}}
	case lists != nil:
		return spread{factor: new(uint32), sizes: []int{0}}
	}
	factor := c.feasible(max(int(topic.ReplicationFactor), leastFactor))
	return spread{factor: new(uint32(factor)), sizes: []int{factor}}
}

// defaultFactor returns the factor of a topic that asks for none; 0 stands for all members.
func (c *conn) defaultFactor() int { return c.feasible(c.placement().DefaultFactor()) }

// feasible returns factor if the engine can place that many replicas, and otherwise 0.
func (c *conn) feasible(factor int) int {
	open := c.count(func(m *pb.Peer) bool { return m.Role == pb.Peer_VOTER && !m.Draining })
	if c.placement().Err() != nil || factor > min(open, engine.MaxReplicas) {
		return 0
	}
	return factor
}

// placeable returns the members of an assignment, or nil if there is none or the engine cannot follow it.
func (c *conn) placeable(lists [][]int32) (members [][]uint64) {
	for _, nodes := range lists {
		voters := c.count(func(m *pb.Peer) bool { return m.Role == pb.Peer_VOTER && slices.Contains(nodes, int32(m.Id)) })
		if c.placement().Err() != nil || len(nodes) > min(voters, engine.MaxReplicas) {
			return nil
		}
		members = append(members, memberIDs(nodes))
	}
	return members
}

func (c *conn) checkReplicas(nodes []int32) error {
	if known := c.count(func(m *pb.Peer) bool { return slices.Contains(nodes, int32(m.Id)) }); known == 0 || known < len(nodes) {
		return invalid(kerr.InvalidReplicaAssignment, "got the replicas %v, want different brokers: see tidemark status", nodes[:min(len(nodes), engine.MaxReplicas)])
	}
	return nil
}

// checkNewReplicas is checkReplicas for a new partition. Its creator may not override a drain.
func (c *conn) checkNewReplicas(nodes []int32) error {
	for _, m := range c.Engine.Members() {
		if m.Draining && slices.Contains(nodes, int32(m.Id)) {
			return invalid(kerr.InvalidReplicaAssignment, "broker %d is drained, and gets no new partitions", m.Id)
		}
	}
	return c.checkReplicas(nodes)
}

func (c *conn) count(match func(*pb.Peer) bool) (n int) {
	for _, m := range c.Engine.Members() {
		if match(m) {
			n++
		}
	}
	return n
}

// shown returns the number of replicas that clients see for a factor. With 0, it includes the learners.
func (c *conn) shown(factor int) int { return cmp.Or(factor, len(c.Engine.Members())) }

// voting returns the number of replicas that vote for a factor.
func (c *conn) voting(factor int) int {
	return cmp.Or(factor, c.count(func(m *pb.Peer) bool { return m.Role == pb.Peer_VOTER }))
}

// votersOf returns the number of replicas that vote once a partition has moved.
func (c *conn) votersOf(r engine.Replicas) int {
	if r.Placed {
		return len(r.Members)
	}
	return c.voting(0)
}

// mayExceedMajority reports false for the values of min.insync.replicas that any majority meets.
func mayExceedMajority(value string) bool { return value != "" && value != "1" && value != "2" }

// checkCopies refuses a value of min.insync.replicas that asks for more than a majority in some partition.
// As in Kafka, a value above the number of replicas means all of them.
func checkCopies(value string, voters ...int) error {
	n, _ := strconv.Atoi(value)
	for _, all := range voters {
		if majority := all/2 + 1; min(n, all) > majority {
			return reason.New(reason.Unsupported, "%s is %d, but an append waits only for a majority, %d of %d replicas", minInSync, n, majority, all)
		}
	}
	return nil
}

func brokerIDs(lists ...[]uint64) (nodes []int32) {
	for _, id := range slices.Concat(lists...) {
		nodes = append(nodes, int32(id))
	}
	return nodes
}

func memberIDs(nodes []int32) (members []uint64) {
	for _, id := range nodes {
		members = append(members, uint64(id))
	}
	return members
}
