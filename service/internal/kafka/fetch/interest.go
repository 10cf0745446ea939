package fetch

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

const interestCost = 304 // bytes that a partition of a session takes, without the name of its topic

// fetchKey is a partition as a request names it: by the name of its topic, or from version 13 on by the id.
type fetchKey struct {
	wire.TopicPartition
	topicID [16]byte
}

// interest is one partition of a session. Between two requests it is in one of three states:
//
//	due        It is in the session's list, and the next round looks at it.
//	watching   The consumer is at the end of the partition, and knows its bounds. The partition will call Wake.
//	forgotten  The consumer has dropped it. If it is still in the list, takeDue skips it.
//
// It becomes due when a request names it, when its partition changes, and when a request ends that has not found the
// consumer at the end. A round watches the partition before it reads the bounds. This guarantees that no append goes
// unnoticed: the round sees it, or the interest is due again.
type interest struct {
	// Never changed.
	fetchKey
	session *session

	due bool // under session.mu. The connection's writer owns the rest

	// As the consumer has last sent them.
	fetchOffset      int64
	maxBytes         int
	leaderEpoch      int32
	lastFetchedEpoch int32 // of the record before fetchOffset; consumers leave it at wire.NoEpoch

	// The bounds in the last answer.
	reportedEnd    int64 // -1 before the first answer, and after an error
	reportedStart  int64
	reportedStable int64

	rank      uint64 // the lowest is read first
	forgotten bool
	wasLeader bool   // this server, at the last look
	nameOfID  string // of the topic, once topicID has been found
	watched   watchable
	source    *source // nil unless the present request has looked at the partition
}

// watchable is a partition that can change. Only one that could not be opened lacks these methods.
// They are not in engine.Partition, because a watcher runs under the lock of the partition.
type watchable interface {
	Watch(interface{ Wake() })
	Unwatch(interface{ Wake() })
}

func (in *interest) set(p *kmsg.FetchRequestTopicPartition) {
	in.fetchOffset = p.FetchOffset
	in.maxBytes = int(p.PartitionMaxBytes)
	in.leaderEpoch = max(p.CurrentLeaderEpoch, wire.NoEpoch)
	in.lastFetchedEpoch = max(p.LastFetchedEpoch, wire.NoEpoch)
}

// Wake makes the interest due.
func (in *interest) Wake() {
	s := in.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if in.due {
		return
	}
	in.due = true
	s.mu.due = append(s.mu.due, in)
	if len(s.mu.due) == 1 {
		s.woken <- struct{}{}
	}
}

// watch makes the interest due at the next change of p.
func (in *interest) watch(p engine.Partition) {
	w, _ := p.(watchable)
	if w != in.watched { // the log has been replaced
		in.unwatch()
	}
	in.watched = w
	if w != nil {
		w.Watch(in)
	}
}

func (in *interest) unwatch() {
	if in.watched != nil {
		in.watched.Unwatch(in)
	}
}

// endRequest ends a request for this partition, and reports whether the result has news for the consumer.
func (in *interest) endRequest() bool {
	r := &in.source.result
	atEnd := in.source.atEnd
	in.source = nil
	if in.session.id == 0 {
		in.unwatch()
		return true
	}
	if !atEnd {
		in.Wake()
	}
	if len(r.RecordBatches) > 0 { // so a busy partition cannot fill every answer
		in.moveBack()
	}
	moved := r.HighWatermark != in.reportedEnd || r.LogStartOffset != in.reportedStart || r.LastStableOffset != in.reportedStable
	news := moved || len(r.RecordBatches) > 0 || r.ErrorCode != 0 || r.DivergingEpoch.EndOffset >= 0
	in.reportedEnd = r.HighWatermark
	in.reportedStart = r.LogStartOffset
	in.reportedStable = r.LastStableOffset
	if r.ErrorCode != 0 {
		in.reportedEnd = -1 // the end of the error is news too
	}
	return news
}

func (in *interest) moveBack() {
	in.session.lastRank++
	in.rank = in.session.lastRank
}

func (in *interest) cost() int64 { return interestCost + int64(len(in.Topic)) }
