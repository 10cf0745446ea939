package kafka

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/engine"
)

// noLeader is the epoch of a batch that this server has refused because it does not lead.
const noLeader = 0

// pipeline keeps the batches of one connection in order when the leader changes. If a batch fails,
// the client sends it again. So the later batches that are already on their way must fail too, even
// if this server has become the leader in between.
//
// The reader calls enter for each batch, and the writer calls leave. The zero value is ready.
type pipeline struct {
	mu    sync.Mutex
	lanes map[topicPartition]lane

	failed   map[topicPartition]sequence // the batch that the client must send first, after a failure
	failedAt time.Time                   // of the last failure
}

// retryTime is how long a client may take to send a failed batch again.
const retryTime = 2 * time.Minute

// sequence is the place of a batch among those of its producer.
type sequence struct {
	producer int64 // -1: there is none
	first    uint32
}

func sequenceOf(batch []byte) sequence {
	if len(batch) < atSequence+4 {
		return sequence{producer: -1}
	}
	return sequence{int64(binary.BigEndian.Uint64(batch[atProducer:])), binary.BigEndian.Uint32(batch[atSequence:])}
}

// lane is the batches of one partition that wait for their answers.
type lane struct {
	batches int
	epoch   uint64 // of the leader that has taken all of them, or noLeader
}

// enter reports whether a leader with that epoch may append the next batch.
func (p *pipeline) enter(at topicPartition, epoch uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lanes == nil {
		p.lanes = map[topicPartition]lane{}
	}
	l := p.lanes[at]
	if l.batches > 0 && l.epoch != epoch {
		epoch = noLeader
	}
	p.lanes[at] = lane{l.batches + 1, epoch}
	return epoch != noLeader
}

// fail notes that the last batch has found no leader after all.
func (p *pipeline) fail(at topicPartition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lanes[at] = lane{p.lanes[at].batches, noLeader}
}

func (p *pipeline) leave(at topicPartition) {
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
func (p *pipeline) isFirst(at topicPartition, s sequence) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	failed, ok := p.failed[at]
	return p.lanes[at].batches == 0 && (!ok || failed.producer != s.producer || failed == s || time.Since(p.failedAt) > retryTime)
}

// settle notes the outcome of a batch.
func (p *pipeline) settle(at topicPartition, s sequence, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil || s.producer < 0 {
		delete(p.failed, at)
		return
	} else if time.Since(p.failedAt) > retryTime {
		p.failed = map[topicPartition]sequence{}
	}
	if old, ok := p.failed[at]; (!ok || old.producer != s.producer || s.first <= old.first) && len(p.failed) < engine.MaxPartitionLimit {
		p.failed[at], p.failedAt = s, time.Now()
	}
}
