package kafka

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// maxTurns is the requests that may wait for the writer. Beyond it the reader pauses.
const maxTurns = 64

// queue takes requests from the reader to the writer. Answers leave in the order of their requests.
//
// The reader begins a Produce itself, and goes on to the next request. So pipelined requests share syncs. Any other
// request runs alone, in the writer: after the earlier answers, and before the reader takes the next request. This
// guarantees that it needs no lock for the state of its connection, and sees the effects of all answered requests.
// A Produce with acks=0 has no answer, so its batches may not be readable yet.
type queue struct {
	turns      chan *turn
	unanswered atomic.Int32 // the turns in the channel, and the one that the writer has
}

// turn is a request that waits for its answer.
type turn struct {
	correlation int32
	memory      budget.Booking     // of the request
	answer      func() wire.Answer // may block; nil: the client expects no answer
	answered    chan struct{}      // nil unless the request runs alone; closed after its answer
}

// runAlone sets the answer, and makes the reader wait for it.
func (t *turn) runAlone(answer func() wire.Answer) {
	t.answer = answer
	t.answered = make(chan struct{})
}

// refuse is runAlone for a response that needs no subject.
func (t *turn) refuse(resp kmsg.Response) {
	t.runAlone(func() wire.Answer { return wire.Answer{Response: resp} })
}

// put gives t to the writer, unless it has no answer.
func (q *queue) put(t *turn) {
	if t.answer == nil {
		t.memory.Release()
		return
	}
	q.unanswered.Add(1)
	q.turns <- t
}

// finish ends a turn that the writer has taken.
func (q *queue) finish(t *turn) {
	t.memory.Release()
	q.unanswered.Add(-1)
	if t.answered != nil {
		close(t.answered)
	}
}
