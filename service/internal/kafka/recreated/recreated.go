// Package recreated keeps the offsets of a deleted log out of a new log with its name.
//
// Many consumers keep their offsets by the name of a topic, even if they fetch by its id. If another
// log takes that name, they would skip records there. So each connection remembers which logs it has used.
//
// The new log has another id. A fetch with the old one gets UNKNOWN_TOPIC_ID, or INCONSISTENT_TOPIC_ID in a session.
package recreated

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// maxMarks leaves room for all partitions, and for deleted ones that may come back.
const maxMarks = 2 * engine.MaxPartitionLimit

// mark is a log, and an offset in one of its partitions.
type mark struct {
	logID  string
	offset int64
}

// Marks remembers which log had the name of a partition at its last use. When it is full, it forgets any one partition
// for each new one. It is safe for concurrent use, and the zero value is empty.
type Marks struct {
	mu sync.Mutex
	at map[wire.TopicPartition]mark
}

// Note moves a mark to the start of log, unless it is in that log already.
func (m *Marks) Note(at wire.TopicPartition, log *engine.Log) { m.Raise(at, log, 0) }

// Raise moves a mark to another log, or forward in the same log.
func (m *Marks) Raise(at wire.TopicPartition, log *engine.Log, offset int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old, known := m.at[at]
	if old.logID == log.ID && old.offset >= offset {
		return
	}
	if m.at == nil {
		m.at = map[wire.TopicPartition]mark{}
	}
	if !known && len(m.at) >= maxMarks {
		for other := range m.at {
			delete(m.at, other)
			break
		}
	}
	m.at[at] = mark{log.ID, offset}
}

// Offset returns the offset of a mark in log. It is 0 if the mark is not in that log.
func (m *Marks) Offset(at wire.TopicPartition, log *engine.Log) int64 {
	if found := m.get(at); found.logID == log.ID {
		return found.offset
	}
	return 0
}

// Replaced reports whether the mark is in an earlier log of that name.
func (m *Marks) Replaced(at wire.TopicPartition, log *engine.Log) bool {
	id := m.get(at).logID
	return id != "" && id != log.ID
}

func (m *Marks) get(at wire.TopicPartition) mark {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.at[at]
}

// Refusal returns the error for an offset of a deleted log.
func Refusal(code *kerr.Error, at wire.TopicPartition, offset int64) error {
	return wire.Invalid(code,
		"log %s, partition %d: offset %d belongs to a deleted log of that name", at.Topic, at.Partition, offset)
}
