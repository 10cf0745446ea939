package kafka

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/reason"
)

// Many consumers keep their offsets by the name of a topic, even if they fetch by its id. If another
// log takes that name, they would skip records there. So each connection remembers which logs it has used.
//
// The new log has another id. A fetch with the old one gets UNKNOWN_TOPIC_ID, or INCONSISTENT_TOPIC_ID in a session.

// maxMarks leaves room for all partitions, and for deleted ones that may come back.
const maxMarks = 2 * engine.MaxPartitionLimit

// mark is a log, and an offset in one of its partitions.
type mark struct {
	logID  string
	offset int64
}

// marks has at most maxMarks entries. The zero value is empty.
type marks struct {
	mu sync.Mutex
	at map[topicPartition]mark
}

func (m *marks) get(at topicPartition) mark {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.at[at]
}

// raise moves a mark to another log, or forward in the same log.
func (m *marks) raise(at topicPartition, to mark) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old, known := m.at[at]
	if old.logID == to.logID && old.offset >= to.offset {
		return
	} else if m.at == nil {
		m.at = map[topicPartition]mark{}
	}
	for other := range m.at {
		if known || len(m.at) < maxMarks {
			break
		}
		delete(m.at, other)
	}
	m.at[at] = to
}

// replaced reports whether the mark is in an earlier log of that name.
func (m *marks) replaced(at topicPartition, log *engine.Log) bool {
	id := m.get(at).logID
	return id != "" && id != log.ID
}

func errReplaced(code *kerr.Error, at topicPartition, offset int64) error {
	return as(code, reason.New(reason.Invalid, "log %s, partition %d: offset %d belongs to a deleted log of that name", at.topic, at.partition, offset))
}

// checkFetch refuses the first fetch from a log that has replaced another. The consumer then resets
// its offset.
func (c *conn) checkFetch(s *source, log *engine.Log) error {
	at := topicPartition{log.Name, s.partition}
	replaced := c.fetchedLogs.replaced(at, log)
	if len(s.result.RecordBatches) == 0 { // otherwise the answer has the old batches, and no error
		c.fetchedLogs.raise(at, mark{logID: log.ID})
	}
	if replaced && s.offset != 0 {
		return errReplaced(kerr.OffsetOutOfRange, at, s.offset)
	}
	return nil
}

// noteGroupLog notes the log for which the client has learned the offset of its group.
func (c *conn) noteGroupLog(at topicPartition) {
	if log, err := c.Engine.Log(at.topic); err == nil {
		c.groupLogs.raise(at, mark{logID: log.ID})
	}
}

// checkCommit refuses a member's offset that belongs to a deleted log. Clients commit and fetch on
// different connections. So the sign of an old offset is that no consumer has reached it in the new
// log. If another server leads the partition, only the end of the log is known here.
func (c *conn) checkCommit(generation int32, at topicPartition, offset int64) error {
	log, err := c.Engine.Log(at.topic)
	if err != nil || generation < 0 { // allowOffset reports the error
		return nil
	}
	if p, err := log.Partition(uint32(at.partition)); err == nil && c.groupLogs.replaced(at, log) {
		reached := int64(0)
		if !p.Leader().Here {
			ctx, cancel := c.waits.election.limit(context.Background(), electionTime)
			defer cancel()
			reached = int64(c.remoteStats(ctx, log, uint32(at.partition)).HighWatermark)
		} else if m := c.reached.get(at); m.logID == log.ID {
			reached = m.offset
		}
		if offset > reached {
			return errReplaced(kerr.UnknownTopicOrPartition, at, offset)
		}
	}
	c.noteGroupLog(at)
	return nil
}
