package transactors

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/share"
)

// A forced promotion may lose numbers that partitions still have. So the counter then jumps to its next era.
const era = 1 << 40

// A Table has all transactors. Reads are safe at any time, but only one caller at a time may apply commands.
// A transactor is replaced, never changed, so a reader may keep it.
type Table struct {
	Refusals share.Refusals

	used     chan struct{} // is closed with the first transactor
	noteUsed func()

	mu struct {
		sync.RWMutex
		byName      map[string]*pb.Transactor
		unfinished  map[uint64]*pb.Transactor // by the number of the transaction
		marked      map[uint64]bool           // some of those: see NoteMarked
		size        int                       // of all transactors, in bytes
		byPrincipal share.Ledger              // the same bytes

		counter     uint64 // the last number; 0 if there was none
		stamp       uint64 // of the last command; 0 if there was none
		incarnation uint32 // of the roster
	}
}

// NewTable returns a table without transactors.
func NewTable() *Table {
	t := &Table{used: make(chan struct{})}
	t.noteUsed = sync.OnceFunc(func() { close(t.used) })
	t.Restore(new(pb.MetaState))
	return t
}

// Used returns a channel that is closed once the table has had a transactor.
func (t *Table) Used() <-chan struct{} { return t.used }

// Find returns the transactor with that name, or nil.
func (t *Table) Find(name string) *pb.Transactor {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.present(t.mu.byName[name])
}

// All returns all transactors, in any order.
func (t *Table) All() []*pb.Transactor {
	t.mu.RLock()
	defer t.mu.RUnlock()
	all := make([]*pb.Transactor, 0, len(t.mu.byName))
	for _, stored := range t.mu.byName {
		all = append(all, t.present(stored))
	}
	return all
}

// present includes the effect of NoteMarked. The caller holds mu.
func (t *Table) present(stored *pb.Transactor) *pb.Transactor {
	if IsEnding(stored) && t.mu.marked[stored.Number] {
		return completed(stored)
	}
	return stored
}

// Unfinished returns the transactors with an unfinished transaction, oldest first.
func (t *Table) Unfinished() []*pb.Transactor {
	t.mu.RLock()
	all := slices.DeleteFunc(slices.Collect(maps.Values(t.mu.unfinished)), func(u *pb.Transactor) bool { return t.mu.marked[u.Number] })
	t.mu.RUnlock()
	slices.SortFunc(all, func(a, b *pb.Transactor) int { return cmp.Compare(a.Number, b.Number) })
	return all
}

// ByNumber returns the transactor of an unfinished transaction, or nil.
func (t *Table) ByNumber(number uint64) *pb.Transactor {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.mu.marked[number] {
		return nil
	}
	return t.mu.unfinished[number]
}

// NoteMarked notes in memory that all partitions of an ending transaction have committed its marker.
func (t *Table) NoteMarked(number, decision uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if u := t.mu.unfinished[number]; IsEnding(u) && u.Decision == decision {
		t.mu.marked[number] = true
	}
}

// Marked returns the names for which no command has included NoteMarked yet.
func (t *Table) Marked() (names []string) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, number := range slices.Sorted(maps.Keys(t.mu.marked)) {
		names = append(names, t.mu.unfinished[number].Name)
	}
	return names
}

// Counter returns a number up to which the table knows all transactions and decisions.
func (t *Table) Counter() uint64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.counter()
}

func (t *Table) counter() uint64 { return counterOf(t.mu.counter, t.mu.incarnation) }

// counterOf also covers a forced promotion that has lost the very first transactions.
func counterOf(stored uint64, incarnation uint32) uint64 { return max(stored, uint64(incarnation)*era) }

// Admit is partition.Membership.Admit, for the partition with that raft group.
func (t *Table) Admit(name string, p entry.Producer, group, lastDecision uint64) (uint64, error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.counter() < lastDecision {
		return 0, Behind.err(name, "this member has not yet learned of the last transactions")
	}
	stored := t.mu.byName[name]
	if err := (Producer{name, p.ID, p.Epoch}).check(stored); err != nil {
		return 0, err
	}
	if !IsOngoing(stored) || !HasPartition(stored, group) {
		return 0, NotAdded.err(name, "it has no ongoing transaction with this partition")
	}
	return stored.Number, nil
}

// Pending returns the offsets that ongoing transactions hold for a group.
func (t *Table) Pending(group string) (offsets []*pb.GroupOffset) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, u := range t.mu.unfinished {
		if i, found := findGroup(u.Pending, group); found {
			offsets = append(offsets, u.Pending[i].Offsets...)
		}
	}
	return offsets
}

// Usage returns the bytes of all transactors, and their [share.Ledger.Largest].
func (t *Table) Usage() (size int, largest string) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.mu.size, t.mu.byPrincipal.Largest()
}

// Apply applies a durable command. If that decides a commit, Apply first calls commit for the offsets of each group.
// So a reader finds them as pending or as committed, at any moment.
func (t *Table) Apply(c *pb.TransactorChange, commit func(*pb.Transactor, *pb.PendingOffsets)) {
	t.mu.RLock()
	old, stamp := t.mu.byName[c.Next.GetName()], t.mu.stamp
	t.mu.RUnlock()
	if c.After != stamp {
		return
	}
	if IsOngoing(old) && IsCommitted(c.Next) {
		for _, pending := range old.Pending {
			commit(c.Next, pending)
		}
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.stamp = c.Stamp
	t.mu.counter = max(t.mu.counter, c.Counter)
	for _, name := range c.Forget {
		t.set(name, nil)
	}
	if c.Next != nil {
		t.set(c.Next.Name, merge(old, c.Next))
		t.mu.counter = max(t.mu.counter, c.Next.Number, c.Next.Decision)
	}
}

// set replaces a transactor, or removes it if next is nil. The caller holds mu.
func (t *Table) set(name string, next *pb.Transactor) {
	if old := t.mu.byName[name]; old != nil {
		delete(t.mu.byName, name)
		delete(t.mu.unfinished, old.Number)
		delete(t.mu.marked, old.Number)
		t.mu.size -= sizeOf(old)
		t.mu.byPrincipal.Add(old.Principal, -sizeOf(old))
	}
	if next == nil {
		return
	}
	t.mu.byName[name] = next
	if IsUnfinished(next) {
		t.mu.unfinished[next.Number] = next
	}
	t.mu.size += sizeOf(next)
	t.mu.byPrincipal.Add(next.Principal, sizeOf(next))
	t.noteUsed()
}

// DropLog drops the pending offsets of a deleted log. A new log may get its name.
func (t *Table) DropLog(log string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ofLog := func(o *pb.GroupOffset) bool { return o.Log == log }
	for _, old := range slices.Collect(maps.Values(t.mu.unfinished)) {
		if len(old.Pending) == 0 {
			continue
		}
		next := head(old)
		next.Partitions = old.Partitions
		for _, p := range old.Pending {
			next.Pending = append(next.Pending, &pb.PendingOffsets{Group: p.Group, Offsets: slices.DeleteFunc(slices.Clone(p.Offsets), ofLog)})
		}
		t.set(old.Name, next)
	}
}

// FollowRoster takes the incarnation of a new roster. A higher one follows a forced promotion, which may have lost
// records and commands. So no producer goes on, and no ongoing transaction can commit.
func (t *Table) FollowRoster(incarnation uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if incarnation <= t.mu.incarnation {
		return
	}
	if t.mu.stamp != 0 || t.mu.counter != 0 {
		t.mu.counter = (t.counter()/era + uint64(incarnation-t.mu.incarnation)) * era
	}
	t.mu.incarnation = incarnation
	for _, old := range slices.Collect(maps.Values(t.mu.byName)) {
		next := head(old)
		next.Retired = true
		next.Previous = nil
		if IsOngoing(old) {
			next.State = pb.Transactor_PREPARE_ABORT
			next.Decision = t.mu.counter
			next.MarkedAs = old.Producer
		}
		t.set(old.Name, merge(old, next))
	}
}

// Save adds the transactors to a snapshot.
func (t *Table) Save(snapshot *pb.MetaState) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.mu.stamp != 0 || t.mu.counter != 0 {
		all := slices.Collect(maps.Values(t.mu.byName))
		snapshot.Transactors = &pb.Transactors{All: all, Counter: t.mu.counter, Stamp: t.mu.stamp}
	}
}

// Restore replaces all transactors by those of a snapshot.
func (t *Table) Restore(snapshot *pb.MetaState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.byName = map[string]*pb.Transactor{}
	t.mu.unfinished = map[uint64]*pb.Transactor{}
	t.mu.marked = map[uint64]bool{}
	t.mu.size = 0
	t.mu.byPrincipal = nil
	t.mu.counter = snapshot.Transactors.GetCounter()
	t.mu.stamp = snapshot.Transactors.GetStamp()
	t.mu.incarnation = snapshot.Roster.GetIncarnation()
	for _, saved := range snapshot.Transactors.GetAll() {
		t.set(saved.Name, saved)
	}
}
