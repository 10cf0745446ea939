package produce

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// noLeader is the epoch of a batch that this server has refused because it does not lead.
const noLeader = 0

// retryTime is how long a client may take to send a failed batch again.
const retryTime = 2 * time.Minute

// pipeline keeps the batches of one connection in order when the leader changes. If a batch finds no leader,
// the client sends it again. So the later batches that are already on their way must fail too, even
// if this server has become the leader in between.
//
// A batch enters before its append, and leaves when its result is known. The batches of one partition form a lane,
// which is in one of three states:
//
//	empty    It is not in the map. The next batch opens it, or blocks it if this server does not lead.
//	open     All its batches have met the same leader epoch. A batch that meets another, or no leader, blocks it.
//	blocked  Its epoch is noLeader, and it refuses each batch. A refused batch still enters.
//
// A lane becomes empty when its last batch leaves. Nothing else unblocks it. This guarantees that the batches that
// are appended and still wait are all of one epoch, so none has passed a batch that an earlier leader has lost.
//
// A later batch may also arrive just after the lane has become empty. Then only its sequence shows the gap. So the
// pipeline remembers the failed batch, and isFirst keeps a later one from resuming the producer.
//
// The zero value is ready.
type pipeline struct {
	mu    sync.Mutex // the connection's reader and writer both use the pipeline
	lanes map[wire.TopicPartition]lane

	failed      map[wire.TopicPartition]sequence // the batch that the client must send first, after a failure
	lastFailure time.Time                        // all of failed expires retryTime after it
}

// lane is the batches of one partition that wait for their answers.
type lane struct {
	batches int
	epoch   uint64 // of the leader that has taken all of them, or noLeader
}

// sequence is the place of a batch among those of its producer.
type sequence struct {
	producer int64 // -1: there is none
	first    uint32
}

func sequenceOf(batch []byte) sequence {
	if len(batch) < wire.AtSequence+4 {
		return sequence{producer: -1}
	}
	return sequence{
		producer: int64(binary.BigEndian.Uint64(batch[wire.AtProducer:])),
		first:    binary.BigEndian.Uint32(batch[wire.AtSequence:]),
	}
}

// enter adds a batch to its lane, and reports whether a leader with that epoch may append it.
func (p *pipeline) enter(at wire.TopicPartition, epoch uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lanes == nil {
		p.lanes = map[wire.TopicPartition]lane{}
	}
	l := p.lanes[at]
	if l.batches > 0 && l.epoch != epoch {
		epoch = noLeader
	}
	p.lanes[at] = lane{l.batches + 1, epoch}
	return epoch != noLeader
}

// fail notes that the last batch has found no leader after all.
func (p *pipeline) fail(at wire.TopicPartition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lanes[at] = lane{p.lanes[at].batches, noLeader}
}

func (p *pipeline) leave(at wire.TopicPartition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.lanes[at]; l.batches > 1 {
		p.lanes[at] = lane{l.batches - 1, l.epoch}
	} else {
		delete(p.lanes, at)
	}
}

// isIdle reports whether no batch waits for its answer.
func (p *pipeline) isIdle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.lanes) == 0
}

// isFirst reports whether no earlier batch of this connection may still come before s.
func (p *pipeline) isFirst(at wire.TopicPartition, s sequence) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lanes[at].batches > 0 {
		return false
	}
	failed, ok := p.failed[at]
	return !ok || failed.producer != s.producer || failed == s || time.Since(p.lastFailure) > retryTime
}

// settle notes the outcome of a batch.
func (p *pipeline) settle(at wire.TopicPartition, s sequence, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil || s.producer < 0 {
		delete(p.failed, at)
		return
	}
	if time.Since(p.lastFailure) > retryTime {
		p.failed = map[wire.TopicPartition]sequence{}
	}
	old, ok := p.failed[at]
	isEarliest := !ok || old.producer != s.producer || s.first <= old.first
	if isEarliest && len(p.failed) < engine.MaxPartitionLimit {
		p.failed[at] = s
		p.lastFailure = time.Now()
	}
}
