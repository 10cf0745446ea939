package kafka

import "sync"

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
