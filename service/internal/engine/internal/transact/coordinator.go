package transact

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// patience is how long a request waits for markers. It covers the election of a partition's leader.
const patience = 2 * time.Second

// Config is what a [Coordinator] needs of its engine.
type Config struct {
	Logs  *logset.Set
	Queue *catalog.Queue

	Leader  func() partition.Leader     // of the meta log
	Confirm func(context.Context) error // returns once the catalog has all that was committed before the call

	// Call asks another member, whose coordinator gets it in [Answer].
	Call func(ctx context.Context, member uint64, call *peerpb.TransactionCall) (*peerpb.TransactionAnswer, error)
}

// A Coordinator runs on every server. Only that of the meta log's leader changes transactions: on any other one,
// such a call fails with the reason NotLeader. Its methods are safe for concurrent use.
//
// If a rule refuses a request, [transactors.RefusalOf] names it. After UnknownOutcome, the caller may repeat any request.
type Coordinator struct {
	config Config
	table  *transactors.Table
	life   context.Context

	mu struct {
		sync.Mutex
		marking map[uint64]chan struct{} // by the number of the transaction; closed when its goroutine ends
	}
}

// New returns a coordinator that writes markers until life ends.
func New(life context.Context, config Config) *Coordinator {
	c := &Coordinator{config: config, table: config.Logs.Catalog.Transactors(), life: life}
	c.mu.marking = map[uint64]chan struct{}{}
	return c
}

// Init fences the earlier producers of a transactional id, aborts their transaction, and returns the new producer.
func (c *Coordinator) Init(ctx context.Context, s transactors.Start) (next transactors.Producer, err error) {
	s.Principal = catalog.StoredPrincipal(s.Principal)
	if err := cmp.Or(transactors.CheckStart(s), c.checkLeads()); err != nil {
		return next, err
	}
	c.config.Logs.Dir.Space.KeepRoomForAborts()
	err = c.runAfterMarkers(ctx, s.Name, func(d *transactors.Draft, _ *consumers.Draft) (refusal error) {
		next, refusal = d.Init(s)
		return refusal
	})
	return next, err
}

// Add adds partitions to the transaction of p. If there is none, it begins one.
func (c *Coordinator) Add(ctx context.Context, p transactors.Producer, partitions []Partition) error {
	return c.add(ctx, p, transactors.Addition{Partitions: groupsOf(partitions)})
}

// AddGroup is Add for a consumer group, before its offsets.
func (c *Coordinator) AddGroup(ctx context.Context, p transactors.Producer, group string) error {
	if err := consumers.CheckName(group); err != nil {
		return err
	}
	return c.add(ctx, p, transactors.Addition{Offsets: &pb.PendingOffsets{Group: group}})
}

// add leaves out the partitions that are lost. They refuse each batch, so they need no marker.
func (c *Coordinator) add(ctx context.Context, p transactors.Producer, a transactors.Addition) error {
	a.Partitions = slices.DeleteFunc(a.Partitions, c.isLost)
	return c.runAfterMarkers(ctx, p.Name, func(d *transactors.Draft, _ *consumers.Draft) error { return d.Add(p, a) })
}

// Offsets are offsets of a consumer group that count only if their transaction commits.
type Offsets struct {
	Group   string
	Offsets []*pb.GroupOffset

	GroupIsAdded bool // see transactors.Addition
}

// AddOffsets is Add for offsets. It checks them as a commit of the group would, since nothing can refuse them later.
func (c *Coordinator) AddOffsets(ctx context.Context, p transactors.Producer, o Offsets) error {
	findLog := c.config.Logs.Catalog.Find
	commit, err := c.config.Logs.CommitOffsets(o.Group, o.Offsets)
	if err := cmp.Or(err, consumers.CheckName(o.Group)); err != nil {
		return err
	}
	commit.For(c.table.Find(p.Name).GetPrincipal())
	pending := &pb.PendingOffsets{Group: o.Group, Offsets: commit.Command.GetCommitOffsets().Offsets}
	return c.runAfterMarkers(ctx, p.Name, func(d *transactors.Draft, groups *consumers.Draft) error {
		if err := groups.CheckPending(commit, findLog); err != nil {
			return err
		}
		return d.Add(p, transactors.Addition{Offsets: pending, GroupIsAdded: o.GroupIsAdded})
	})
}

// End commits or aborts a transaction, and returns the producer for the next one. It succeeds once the outcome is
// durable. It waits briefly for the markers too, so readers usually see the records when it returns.
func (c *Coordinator) End(ctx context.Context, e transactors.End) (next transactors.Producer, err error) {
	err = c.runAfterMarkers(ctx, e.Name, func(d *transactors.Draft, _ *consumers.Draft) (refusal error) {
		next, refusal = d.End(e)
		return refusal
	})
	if err == nil {
		c.awaitMarkers(ctx, e.Name)
	}
	return next, err
}

// Abort aborts the ongoing transaction of an id for an operator, and fences its producer. It returns the
// transactor as it was before. If no transaction is ongoing, the reason is Conflict.
func (c *Coordinator) Abort(ctx context.Context, name string) (*pb.Transactor, error) {
	if err := cmp.Or(transactors.CheckName(name), c.Confirm(ctx)); err != nil {
		return nil, err
	}
	t := c.table.Find(name)
	switch {
	case t == nil:
		return nil, reason.New(reason.Conflict, "there is no transactional id %q", name)
	case transactors.IsEnding(t):
		return nil, reason.New(reason.Conflict,
			"the transaction of %q is decided already, and waits for a partition to take its marker: see tidemark status", name)
	case !transactors.IsOngoing(t):
		return nil, reason.New(reason.Conflict, "transactional id %q has no ongoing transaction", name)
	}
	return t, c.abort(ctx, t)
}

func (c *Coordinator) abort(ctx context.Context, t *pb.Transactor) error {
	err := c.run(func(d *transactors.Draft, _ *consumers.Draft) error { return d.Abort(t.Name, t.Number) })
	if err == nil {
		c.awaitMarkers(ctx, t.Name)
	}
	return err
}

// A rule is a catalog.Rule that may refuse its request.
type rule func(*transactors.Draft, *consumers.Draft) (refusal error)

// run returns the refusal of r, once the state that it rests on is durable.
func (c *Coordinator) run(r rule) error {
	if err := c.checkLeads(); err != nil {
		return err
	}
	var refusal error
	err := c.config.Queue.Run(func(d *transactors.Draft, groups *consumers.Draft) { refusal = r(d, groups) }, c.config.Leader().Epoch)
	return cmp.Or(err, refusal)
}

// runAfterMarkers is run for a rule that may have to wait until the last transaction of an id has its markers.
func (c *Coordinator) runAfterMarkers(ctx context.Context, name string, r rule) error {
	err := c.run(r)
	if transactors.RefusalOf(err) != transactors.Ending {
		return err
	}
	c.awaitMarkers(ctx, name)
	if transactors.IsEnding(c.table.Find(name)) {
		return err
	}
	return c.run(r)
}

// checkLeads returns nil if this server coordinates. After a forced promotion, it does so only
// once the roster has fenced the producers.
func (c *Coordinator) checkLeads() error {
	if err := c.config.Leader().Err(storage.MetaName); err != nil {
		return err
	}
	_, roster := c.config.Logs.Catalog.Current()
	if roster.GetIncarnation() < c.config.Logs.Dir.Identity().Takeover.GetIncarnation() {
		return reason.New(reason.NotLeader, "%s has not finished a forced promotion yet", storage.MetaName)
	}
	return nil
}

// Confirm returns nil once a majority has confirmed that this server coordinates. Find and All are then up to date.
func (c *Coordinator) Confirm(ctx context.Context) error {
	if err := c.checkLeads(); err != nil {
		return err
	}
	if err := c.config.Confirm(ctx); err != nil {
		return err
	}
	return c.checkLeads()
}

// Find returns the state of a transactional id on this server, or nil. The caller must not change it.
func (c *Coordinator) Find(name string) *pb.Transactor { return c.table.Find(name) }

// All is Find for all ids, sorted.
func (c *Coordinator) All() []*pb.Transactor {
	all := c.table.All()
	slices.SortFunc(all, func(a, b *pb.Transactor) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// Unfinished is Find for the transactions that may hold readers back, oldest first.
func (c *Coordinator) Unfinished() []*pb.Transactor { return c.table.Unfinished() }

// Pending returns the offsets that ongoing transactions may yet commit for a group. Call it before you read the group.
func (c *Coordinator) Pending(group string) []*pb.GroupOffset { return c.table.Pending(group) }

// Answer answers the call of another member.
func Answer(c *Coordinator, call *peerpb.TransactionCall) *peerpb.TransactionAnswer {
	return c.answer(c.life, call)
}

func (c *Coordinator) answer(ctx context.Context, call *peerpb.TransactionCall) *peerpb.TransactionAnswer {
	answer := new(peerpb.TransactionAnswer)
	var err error
	switch call.Action {
	case peerpb.TransactionCall_ADD:
		p := transactors.Producer{Name: call.Name, ID: call.Producer.GetId(), Epoch: call.Producer.GetEpoch()}
		err = c.add(ctx, p, transactors.Addition{Partitions: call.Partitions})
	case peerpb.TransactionCall_ABORT:
		err = c.abortByNumber(ctx, call.Number)
	case peerpb.TransactionCall_COMMIT_MARKERS, peerpb.TransactionCall_ABORT_MARKERS:
		answer.Unmarked, err = c.markHere(ctx, call)
	default:
		err = errors.New("this version does not know the request")
	}
	if err != nil {
		answer.Error = cmp.Or(reason.InfoOf(err), reason.New(reason.UnknownOutcome, "%w", err).Info)
		answer.Refusal = uint32(transactors.RefusalOf(err))
	}
	return answer
}

// ask makes a call to a leader, which may be this server.
func (c *Coordinator) ask(ctx context.Context, leader partition.Leader, call *peerpb.TransactionCall) (*peerpb.TransactionAnswer, error) {
	var answer *peerpb.TransactionAnswer
	if leader.Here {
		answer = c.answer(ctx, call)
	} else {
		ctx, cancel := context.WithTimeout(ctx, 2*patience)
		defer cancel()
		var err error
		answer, err = c.config.Call(ctx, leader.Peer.Id, call)
		if err != nil || answer == nil {
			return nil, reason.New(reason.UnknownOutcome, "member %s has not answered about a transaction: %v", leader.Peer.Name, err)
		}
	}
	if answer.Error == nil {
		return answer, nil
	}
	return answer, transactors.Refusal(answer.Refusal).Of(&reason.Error{Info: answer.Error})
}
