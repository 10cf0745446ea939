package catalog

import (
	"sync"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/reason"
)

// fullBatch is the size at which an append to the meta log takes no more commands. With the last
// command, the append still stays below the limit for a record of the meta log.
const fullBatch = 1 << 20 // bytes

// A GroupLog commits the changes of a queue.
type GroupLog interface {
	sync.Locker // is held from before GroupWriter until after the write

	// GroupWriter returns the function that commits and applies encoded commands, and the epoch in
	// which this server coordinates. If write returns ErrOvertaken, or the reason NoSpace, it has committed none.
	GroupWriter() (write func(Commands) error, epoch uint64, err error)
}

// Commands are the encoded commands of one append.
type Commands struct {
	Payloads [][]byte
	Size     int // of the payloads, in bytes

	// OnlyEnd says that they only abort transactions, or note that their markers are written. They get room as a
	// trim does, since readers and retention wait for them. Each transaction has at most two such commands.
	OnlyEnd bool
}

// A Queue lets concurrent changes of consumer groups and of transactions share a sync. It has no goroutine. A change
// has three states:
//
//   - Waiting. The caller that has found the queue empty waits for the lock of the log. Others join meanwhile.
//   - Staged. That caller has the lock, and has taken all waiting changes. It checks each against a draft
//     with those before it, and writes their commands. If these are overtaken, it stages them again.
//   - Done. The change is refused, or its write has returned.
//
// While changes wait, exactly one of their callers waits for the lock. So none is left behind. The drafts are
// thrown away: the tables change only when the [State] applies the commands, and so readers see only durable changes.
type Queue struct {
	state *State
	log   GroupLog

	mu struct {
		sync.Mutex
		waiting []request
	}
}

// A request is a change in a queue. It has either a change of a group, or a rule.
type request struct {
	change  *consumers.Change
	payload []byte // its command, encoded
	rule    Rule

	onlyEnds bool // see Commands.OnlyEnd; as of its last staging

	epoch uint64     // of the coordinator that was asked for it
	done  chan error // gets one outcome
}

// A Rule changes transactions. It may run again, and only its last run counts. It must not change the groups.
type Rule func(*transactors.Draft, *consumers.Draft)

// NewQueue returns a queue for a log that applies its commands to state.
func NewQueue(state *State, log GroupLog) *Queue { return &Queue{state: state, log: log} }

// Commit commits a change that was asked of the coordinator of that epoch, and returns once it is durable.
func (q *Queue) Commit(change *consumers.Change, epoch uint64) error {
	payload, err := change.Encode(time.Now())
	if err != nil {
		return err
	}
	return q.submit(request{change: change, payload: payload, epoch: epoch})
}

// Run is Commit for a rule. After it returns nil, all that the rule has seen or changed is durable.
func (q *Queue) Run(rule Rule, epoch uint64) error {
	return q.submit(request{rule: rule, epoch: epoch})
}

func (q *Queue) submit(r request) error {
	r.done = make(chan error, 1)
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
	b := batch{state: q.state, groups: q.state.Groups().Draft(), Commands: Commands{OnlyEnd: true}}
	var staged []request
	for len(requests) > 0 && b.Size < fullBatch {
		r := requests[0]
		requests = requests[1:]
		if r.epoch != epoch { // another coordinator may have come in between
			r.done <- reason.New(reason.NotLeader, "%s has changed its leader while a change was waiting", logName)
			continue
		}
		if err := b.stage(&r); err != nil {
			r.done <- err
			continue
		}
		staged = append(staged, r)
	}
	if len(b.Payloads) > 0 {
		err = write(b.Commands) // the commit point
	}
	if err == ErrOvertaken {
		return append(staged, requests...)
	}
	rulesAreOvertaken := err == nil && b.transactors != nil && !b.transactors.TookEffect()
	endsMayFit := reason.Of(err) == reason.NoSpace && !b.OnlyEnd // without the other requests
	for _, r := range staged {
		if r.rule != nil && rulesAreOvertaken || r.onlyEnds && endsMayFit {
			requests = append(requests, r)
		} else {
			r.done <- err
		}
	}
	return requests
}

// A batch is the commands of one append, and the drafts that have them.
type batch struct {
	state       *State
	groups      *consumers.Draft
	transactors *transactors.Draft // nil before the first rule
	Commands
}

func (b *batch) stage(r *request) error {
	if r.rule != nil {
		r.onlyEnds = b.run(r.rule)
		b.OnlyEnd = b.OnlyEnd && r.onlyEnds
		return nil
	}
	changed, err := b.groups.Stage(r.change, b.state.Find)
	if changed { // an idle consumer commits the same offsets again and again
		b.add(r.payload)
		b.OnlyEnd = false
	}
	return err
}

func (b *batch) run(rule Rule) (onlyEnds bool) {
	if b.transactors == nil {
		b.transactors = b.state.Transactors().Draft(time.Now(), RandomID)
	}
	rule(b.transactors, b.groups)
	onlyEnds = b.transactors.OnlyEnds()
	for _, c := range b.transactors.TakeCommands() {
		payload, err := Encode(&pb.Command{Command: &pb.Command_ChangeTransactor{ChangeTransactor: c}})
		if err != nil {
			panic(err) // the rules have checked each string
		}
		b.add(payload)
	}
	return onlyEnds
}

func (b *batch) add(payload []byte) {
	b.Payloads = append(b.Payloads, payload)
	b.Size += len(payload)
}

func answer(requests []request, outcome error) {
	for _, r := range requests {
		r.done <- outcome
	}
}
