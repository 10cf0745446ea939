package fetch

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// A consumer with read_committed gets the aborted batches too, and a list of their transactions. It drops the
// batches of a listed producer, from the first offset on and up to the producer's next marker.

type abortedTransaction = kmsg.FetchResponseTopicPartitionAbortedTransaction

// noteAborted lists the transaction of an entry that is in the result, if that is aborted. It lists each one once, also
// across rounds: franz-go would otherwise drop the producer's next transaction too.
//
// A compacted batch covers the dropped offsets after it, which may be aborted ones. Java drops a batch that ends
// in a listed range, so the range begins after that batch.
func (s *source) noteAborted(at engine.CommittedCursor, e entry.Entry) {
	if e.Compacted {
		s.compactedBelow = e.Next()
	}
	first, aborted := at.Aborted()
	if listed, ok := s.listedFrom[e.Producer.ID]; !aborted || ok && listed == first {
		return
	}
	if s.listedFrom == nil {
		s.listedFrom = map[uint64]uint64{}
	}
	s.listedFrom[e.Producer.ID] = first
	s.result.AbortedTransactions = append(s.result.AbortedTransactions, abortedTransaction{
		ProducerID:  int64(e.Producer.ID),
		FirstOffset: int64(max(first, s.compactedBelow)),
	})
}

// mayLackMarker reports whether the result must end before e. If compaction has overtaken the request, it may have dropped
// the marker of a listed transaction. The consumer would then drop committed batches.
func (s *source) mayLackMarker(e entry.Entry) bool { return e.Compacted && len(s.listedFrom) > 0 }
