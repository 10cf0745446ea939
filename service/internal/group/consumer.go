package group

import (
	"iter"
	"maps"

	"github.com/twmb/franz-go/pkg/kbin"
)

// consumerType is the one protocol type whose metadata and assignments the coordinator understands.
// Every version of them begins with the same fields. The readers here stop after those fields, and
// do not trust a count. The decoders of kmsg would allocate whatever a count asks for.
const consumerType = "consumer"

// maxTopics bounds a set of topics, and with it the time under the coordinator's mutex.
const maxTopics = 10_000

// addTopics adds the topics in a consumer's metadata to a set. It reports whether that worked.
func addTopics(topics map[string]bool, metadata []byte) bool {
	r := kbin.Reader{Src: metadata}
	r.Int16() // the version
	n := r.ArrayLen()
	if n > maxTopics || len(topics) > maxTopics {
		return false
	}
	for ; n > 0 && r.Ok(); n-- {
		topics[r.String()] = true
	}
	return r.Ok()
}

func sameTopics(a, b []byte) bool {
	inA, inB := map[string]bool{}, map[string]bool{}
	return addTopics(inA, a) == addTopics(inB, b) && maps.Equal(inA, inB)
}

// assigned yields the topics and partitions in a consumer's assignment, as far as it is well formed.
func assigned(assignment []byte) iter.Seq2[string, uint32] {
	return func(yield func(string, uint32) bool) {
		r := kbin.Reader{Src: assignment}
		r.Int16() // the version
		for topics := r.ArrayLen(); topics > 0 && r.Ok(); topics-- {
			topic := r.String()
			for n := r.ArrayLen(); n > 0; n-- {
				if partition := r.Uint32(); !r.Ok() || !yield(topic, partition) {
					return
				}
			}
		}
	}
}
