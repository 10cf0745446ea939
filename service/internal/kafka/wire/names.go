package wire

import "slices"

const (
	// NoEpoch stands for an unknown leader epoch.
	NoEpoch = -1

	// DebuggingReplica is the replica id of a tool that compares the replicas.
	DebuggingReplica = -2

	// LogDir stands for the data directory. Its path is no business of a client.
	LogDir = "data"
)

// NoID stands for no topic.
var NoID [16]byte

// TopicPartition is a partition as a request names it. It need not exist.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// At names partition n of a topic.
func At(topic string, n int32) TopicPartition { return TopicPartition{topic, n} }

// IsInternal reports whether Kafka keeps its own state in a topic of that name.
//
// Kafka's clients cannot create such a topic (INVALID_TOPIC_EXCEPTION), and asking for it gives
// UNKNOWN_TOPIC_OR_PARTITION. Another protocol or an older release may have created the log. It then works
// like any other, and Metadata marks it as internal.
func IsInternal(name string) bool {
	switch name {
	case "__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata":
		return true
	}
	return false
}

// BrokerIDs joins lists of members. A member has the same number as a broker.
func BrokerIDs(lists ...[]uint64) (nodes []int32) {
	for _, id := range slices.Concat(lists...) {
		nodes = append(nodes, int32(id))
	}
	return nodes
}

// MemberIDs is the reverse of BrokerIDs.
func MemberIDs(nodes []int32) (members []uint64) {
	for _, id := range nodes {
		members = append(members, uint64(id))
	}
	return members
}

// TextOf returns "" for null.
func TextOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
