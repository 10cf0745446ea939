// Package payload reads and writes the subscriptions and assignments that classic consumers exchange.
//
// Every version of them begins with the same fields. The readers here stop after the fields that they
// need, and do not trust a count. The decoders of kmsg would allocate whatever a count asks for.
package payload

import (
	"iter"
	"maps"

	"github.com/twmb/franz-go/pkg/kbin"
)

// ProtocolType is the one protocol type that has such payloads.
const ProtocolType = "consumer"

// maxTopics bounds a set of topics, and with it the time under the coordinator's mutex.
const maxTopics = 10_000

// AddTopics adds the topics in a subscription to a set. It reports whether that worked.
func AddTopics(topics map[string]bool, subscription []byte) bool {
	r := kbin.Reader{Src: subscription}
	r.Int16() // the version
	return readTopics(&r, topics)
}

func readTopics(r *kbin.Reader, topics map[string]bool) bool {
	n := r.ArrayLen()
	if n > maxTopics || len(topics) > maxTopics {
		return false
	}
	for ; n > 0 && r.Ok(); n-- {
		topics[r.String()] = true
	}
	return r.Ok()
}

// SameTopics reports whether two subscriptions have the same topics.
func SameTopics(a, b []byte) bool {
	inA, inB := map[string]bool{}, map[string]bool{}
	return AddTopics(inA, a) == AddTopics(inB, b) && maps.Equal(inA, inB)
}

// Subscription is the metadata of a consumer's JoinGroup.
type Subscription struct {
	Topics map[string]bool
	Owned  iter.Seq2[string, uint32] // the partitions that it goes on reading during the rebalance
	Rack   string
}

// ReadSubscription also reports whether the subscription is well formed.
func ReadSubscription(subscription []byte) (Subscription, bool) {
	s := Subscription{Topics: map[string]bool{}, Owned: partitionsIn(nil)}
	r := kbin.Reader{Src: subscription}
	version := r.Int16()
	if !readTopics(&r, s.Topics) {
		return s, false
	}
	r.NullableBytes() // the user data
	if version >= 1 {
		s.Owned = partitionsIn(r.Src)
		skipPartitions(&r)
	}
	if version >= 3 {
		r.Int32() // the generation
		if rack := r.NullableString(); rack != nil {
			s.Rack = *rack
		}
	}
	return s, r.Ok()
}

// Assigned yields the topics and partitions in an assignment, as far as it is well formed.
func Assigned(assignment []byte) iter.Seq2[string, uint32] {
	const versionSize = 2
	return partitionsIn(assignment[min(versionSize, len(assignment)):])
}

// HasOnlyPartitions reports whether an assignment is empty, or well formed and without user data. An
// assignor that sends user data, such as that of Kafka Streams, cannot be replaced by another.
func HasOnlyPartitions(assignment []byte) bool {
	if len(assignment) == 0 {
		return true
	}
	r := kbin.Reader{Src: assignment}
	r.Int16() // the version
	skipPartitions(&r)
	userData := r.NullableBytes()
	return r.Ok() && len(userData) == 0
}

// partitionsIn yields the list at the start of data.
func partitionsIn(data []byte) iter.Seq2[string, uint32] {
	return func(yield func(string, uint32) bool) {
		readPartitions(&kbin.Reader{Src: data}, yield)
	}
}

func skipPartitions(r *kbin.Reader) {
	readPartitions(r, func(string, uint32) bool { return true })
}

func readPartitions(r *kbin.Reader, yield func(string, uint32) bool) {
	for topics := r.ArrayLen(); topics > 0 && r.Ok(); topics-- {
		topic := r.String()
		for n := r.ArrayLen(); n > 0; n-- {
			if partition := r.Uint32(); !r.Ok() || !yield(topic, partition) {
				return
			}
		}
	}
}
