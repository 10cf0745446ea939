package catalog

import (
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/reason"
)

// fullBatch is the size at which an append to the meta log takes no more commands. With the last
// command, the append still stays below the limit for a record of the meta log.
const fullBatch = 1 << 20 // bytes

// A GroupLog commits the changes of a queue.
type GroupLog interface {
	sync.Locker // is held from before GroupWriter until after the write

	// GroupWriter returns the function that commits and applies encoded commands, and the epoch in
	// which this server coordinates. If write returns ErrOvertaken, it has committed none.
	GroupWriter() (write func([][]byte) error, epoch uint64, err error)
}

// A Queue lets concurrent changes of consumer groups share a sync. It has no goroutine. A change has three states:
//
//   - Waiting. The caller that has found the queue empty waits for the lock of the log. Others join meanwhile.
//   - Staged. That caller has the lock, and has taken all waiting changes. It checks each against a draft
//     with those before it, and writes their commands. If these are overtaken, it stages them again.
//   - Done. The change is refused, or its write has returned.
//
// While changes wait, exactly one of their callers waits for the lock. So none is left behind. The draft is
// thrown away: the groups change only when the [State] applies the commands, and so readers see only durable changes.
type Queue struct {
	state *State
	log   GroupLog

	mu struct {
		sync.Mutex
		waiting []request
	}
}

// A request is a change in a queue.
type request struct {
	change  *consumers.Change
	payload []byte     // its command, encoded
	epoch   uint64     // of the coordinator that was asked for it
	done    chan error // gets one outcome
}

// NewQueue returns a queue for a log that applies its commands to state.
func NewQueue(state *State, log GroupLog) *Queue { return &Queue{state: state, log: log} }

// Commit commits a change that was asked of the coordinator of that epoch, and returns once it is durable.
func (q *Queue) Commit(change *consumers.Change, epoch uint64) error {
	payload, err := change.Encode(time.Now())
	if err != nil {
		return err
	}
	r := request{change: change, payload: payload, epoch: epoch, done: make(chan error, 1)}

	q.mu.Lock()
	q.mu.waiting = append(q.mu.waiting, r)
	isFirst := len(q.mu.waiting) == 1
	q.mu.Unlock()
	if isFirst {
		q.commitWaiting()
	}
	return <-r.done
}

func (q *Queue) commitWaiting() {
	q.log.Lock()
	defer q.log.Unlock()
	q.mu.Lock()
	requests := q.mu.waiting
	q.mu.waiting = nil
	q.mu.Unlock()
	for len(requests) > 0 {
		requests = q.commitBatch(requests)
	}
}

// commitBatch commits the first requests with one append, and returns those that are not done.
func (q *Queue) commitBatch(requests []request) []request {
	write, epoch, err := q.log.GroupWriter()
	if err != nil {
		answer(requests, err)
		return nil
	}
	draft := q.state.Groups().Draft()
	var staged []request
	var payloads [][]byte
	size := 0
	for len(requests) > 0 && size < fullBatch {
		r := requests[0]
		requests = requests[1:]
		if r.epoch != epoch { // another coordinator may have changed the group in between
			r.done <- reason.New(reason.NotLeader, "%s has changed its leader while the change of group %q was waiting",
				logName, r.change.Group)
			continue
		}
		changed, err := draft.Stage(r.change, q.state.Find)
		if err != nil {
			r.done <- err
			continue
		}
		staged = append(staged, r)
		if changed { // an idle consumer commits the same offsets again and again
			payloads = append(payloads, r.payload)
			size += len(r.payload)
		}
	}
	if len(payloads) > 0 {
		err = write(payloads) // the commit point
	}
	if err == ErrOvertaken {
		return append(staged, requests...)
	}
	answer(staged, err)
	return requests
}

func answer(requests []request, outcome error) {
	for _, r := range requests {
		r.done <- outcome
	}
}
