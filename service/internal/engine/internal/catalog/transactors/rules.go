package transactors

import (
	"fmt"
	"math"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// lastEpoch is the highest epoch of a producer. Kafka's epochs have 16 bits, and the markers may need one more.
const lastEpoch = math.MaxInt16 - 1

// Start asks for a producer, as InitProducerId does.
type Start struct {
	Producer  // if it has an ID, the caller is that producer, and only wants a new epoch (KIP-360)
	Principal string
	Timeout   time.Duration // of each transaction
}

// CheckStart refuses a request that is invalid in any state.
func CheckStart(s Start) error {
	if err := CheckName(s.Name); err != nil {
		return err
	}
	if s.Timeout <= 0 || s.Timeout > MaxTimeout {
		return BadTimeout.err(s.Name, fmt.Sprintf("transaction.timeout.ms is %d, want 1 to %d",
			s.Timeout.Milliseconds(), MaxTimeout.Milliseconds()))
	}
	return nil
}

// Init fences the earlier producers of an id, and returns the new one. If a transaction is ongoing,
// Init aborts it, and refuses with Ending.
func (d *Draft) Init(s Start) (Producer, error) {
	if err := CheckStart(s); err != nil {
		return Producer{}, err
	}
	old := d.find(s.Name)
	next := &pb.Transactor{Name: s.Name, Principal: s.Principal, TimeoutMs: uint32(s.Timeout.Milliseconds()), UsedMs: d.now.UnixMilli()}
	if old == nil {
		return d.create(next)
	}

	isRepeated := s.is(old.Previous)
	if s.ID != 0 && !isRepeated {
		if err := s.check(old); err != nil {
			return Producer{}, Fenced.Of(err)
		}
		next.Previous = old.Producer
	}
	if IsOngoing(old) {
		old = d.decide(old, pb.Transactor_PREPARE_ABORT, raiseEpoch(next.Previous))
	}
	switch {
	case IsEnding(old):
		return Producer{}, errEnding(s.Name)
	case isRepeated:
		next.Producer = old.Producer
		next.Previous = old.Previous
	default:
		next.Producer = d.successor(old)
	}
	return producerOf(d.change(next)), nil
}

func (d *Draft) create(t *pb.Transactor) (Producer, error) {
	if !d.hasRoom(nil, t, MaxBytes) {
		d.evictFor(t.Principal)
	}
	if err := d.checkRoom(nil, t, MaxBytes); err != nil {
		return Producer{}, err
	}
	t.Producer = &pb.ProducerEpoch{Id: d.random()}
	return producerOf(d.change(t)), nil
}

// successor returns the producer that fences the present one.
func (d *Draft) successor(t *pb.Transactor) *pb.ProducerEpoch {
	if t.Retired || t.Producer.Epoch >= lastEpoch {
		return &pb.ProducerEpoch{Id: d.random()}
	}
	return &pb.ProducerEpoch{Id: t.Producer.Id, Epoch: t.Producer.Epoch + 1}
}

func errEnding(name string) error {
	return Ending.err(name, "the markers of its last transaction are not written yet")
}

// An Addition is what a request adds to a transaction.
type Addition struct {
	Partitions []uint64           // the ids of their raft groups
	Offsets    *pb.PendingOffsets // or nil. It may have only a group

	// GroupIsAdded says that an earlier request must have added the group, as before KIP-890. So
	// a late request begins no transaction.
	GroupIsAdded bool
}

// Add adds to the ongoing transaction of p. If there is none, it begins one.
func (d *Draft) Add(p Producer, a Addition) error {
	old := d.find(p.Name)
	if err := p.check(old); err != nil {
		return err
	}
	_, hasGroup := findGroup(old.Pending, a.Offsets.GetGroup())
	if a.GroupIsAdded && !hasGroup {
		return NotAdded.err(p.Name, fmt.Sprintf("it has no ongoing transaction with group %q", a.Offsets.GetGroup()))
	}
	if IsEnding(old) {
		return errEnding(p.Name)
	}

	next := head(old)
	next.UsedMs = d.now.UnixMilli()
	next.Partitions = slices.DeleteFunc(slices.Clone(a.Partitions), func(group uint64) bool { return HasPartition(old, group) })
	if a.Offsets != nil && (!hasGroup || len(a.Offsets.Offsets) > 0) {
		next.Pending = []*pb.PendingOffsets{a.Offsets}
	}
	if !IsOngoing(old) {
		next.State = pb.Transactor_ONGOING
		next.Number = d.nextNumber()
		next.BeganMs = next.UsedMs
		next.Decision = 0
		next.MarkedAs = nil
		next.Previous = nil
	} else if len(next.Partitions)+len(next.Pending) == 0 {
		return nil
	}
	if err := d.checkRoom(old, merge(old, next), maxGrowingBytes); err != nil {
		return err
	}
	d.change(next)
	return nil
}

// An End asks for the outcome of a transaction, as EndTxn does.
type End struct {
	Producer
	Commit bool

	// RaisesEpoch gives each transaction an epoch of its own (KIP-890). A delayed request then cannot meet the next one.
	RaisesEpoch bool
}

// End decides a transaction, and returns the producer for the next one. A repeated request has the same result.
func (d *Draft) End(e End) (Producer, error) {
	old := d.find(e.Name)
	isRepeated := e.RaisesEpoch && e.is(old.GetPrevious()) && old.State != pb.Transactor_EMPTY
	if !isRepeated {
		if err := e.check(old); err != nil {
			return Producer{}, err
		}
	}
	outcome := pb.Transactor_PREPARE_ABORT
	if e.Commit {
		outcome = pb.Transactor_PREPARE_COMMIT
	}
	switch {
	case IsOngoing(old) && e.RaisesEpoch:
		return producerOf(d.decide(old, outcome, raiseEpoch(old.Producer))), nil
	case IsOngoing(old):
		return producerOf(d.decide(old, outcome, fencing{})), nil
	case e.RaisesEpoch && !isRepeated:
		return d.endNothing(old, e)
	case old.State == pb.Transactor_EMPTY:
		return Producer{}, WrongState.err(e.Name, "it has no transaction to end")
	case IsCommitted(old) && !e.Commit:
		return Producer{}, WrongState.err(e.Name, "its transaction is committed already")
	case !IsCommitted(old) && e.Commit && isRepeated: // as after a timeout. Clients take WrongState for fatal
		return Producer{}, Fenced.err(e.Name, "its transaction is aborted already, perhaps because it has timed out")
	case !IsCommitted(old) && e.Commit:
		return Producer{}, WrongState.err(e.Name, "its transaction is aborted already")
	}
	return producerOf(old), nil
}

// endNothing ends a transaction that the coordinator has not heard of. A request of it may still be on its way, so an
// abort raises the epoch.
func (d *Draft) endNothing(old *pb.Transactor, e End) (Producer, error) {
	if IsEnding(old) {
		return Producer{}, errEnding(e.Name)
	}
	if e.Commit {
		return Producer{}, WrongState.err(e.Name, "it has no transaction to commit")
	}
	empty := head(old)
	empty.Number = d.nextNumber()
	empty.BeganMs = d.now.UnixMilli()
	return producerOf(d.decide(empty, pb.Transactor_COMPLETE_ABORT, raiseEpoch(old.Producer))), nil
}

// Abort aborts the transaction with that number against the will of its producer, which it fences. It refuses one that
// is committed, or whose id has gone on to another transaction.
func (d *Draft) Abort(name string, number uint64) error {
	old := d.find(name)
	switch {
	case old.GetNumber() != number:
		return WrongState.err(name, "its transaction has ended meanwhile")
	case IsOngoing(old):
		d.decide(old, pb.Transactor_PREPARE_ABORT, raiseEpoch(nil))
	case IsCommitted(old):
		return WrongState.err(name, "its transaction is committed already")
	}
	return nil
}

// TimeOut aborts the transaction with that number, if it is still ongoing. Its producer may ask for the new epoch, and go on.
func (d *Draft) TimeOut(name string, number uint64) {
	if old := d.find(name); old.GetNumber() == number && IsOngoing(old) {
		d.decide(old, pb.Transactor_PREPARE_ABORT, raiseEpoch(old.Producer))
	}
}

// Reach raises the counter to a number that a partition has.
func (d *Draft) Reach(number uint64) {
	if d.counter < number {
		d.counter = number
		d.add(&pb.TransactorChange{Counter: number})
	}
}

// IsOverdue reports whether the ongoing transaction of t has exceeded its timeout.
func IsOverdue(t *pb.Transactor, now time.Time) bool {
	return IsOngoing(t) && now.UnixMilli() > t.BeganMs+int64(t.TimeoutMs)
}

// SaveCompletion makes the effect of [Table.NoteMarked] durable.
func (d *Draft) SaveCompletion(name string) {
	_, isChanged := d.changed[name]
	if t := d.find(name); t != nil && !isChanged && !IsUnfinished(t) {
		d.change(head(t))
		d.ends++
	}
}

// fencing says what a decision does to the producer. The zero value leaves it as it is.
type fencing struct {
	raisesEpoch bool
	mayRepeat   *pb.ProducerEpoch // see Transactor.previous
}

func raiseEpoch(mayRepeat *pb.ProducerEpoch) fencing {
	return fencing{raisesEpoch: true, mayRepeat: mayRepeat}
}

// decide gives the transaction of old its outcome, and returns the result.
func (d *Draft) decide(old *pb.Transactor, outcome pb.Transactor_State, f fencing) *pb.Transactor {
	next := head(old)
	next.State = outcome
	next.Decision = d.nextNumber()
	next.UsedMs = d.now.UnixMilli()
	next.MarkedAs = old.Producer
	if f.raisesEpoch {
		next.MarkedAs = &pb.ProducerEpoch{Id: old.Producer.Id, Epoch: old.Producer.Epoch + 1}
		next.Producer = d.successor(old)
		next.Previous = f.mayRepeat
	}
	if outcome == pb.Transactor_PREPARE_ABORT {
		d.ends++
	}
	return d.change(next)
}
