package transactors

import (
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/share"
)

// A Draft is a [Table] with changes that readers cannot see. Its methods are the rules: each checks a request,
// and adds the commands for it.
type Draft struct {
	base   *Table
	now    time.Time
	random func() uint64

	changed  map[string]*pb.Transactor // nil: the id is forgotten
	size     int                       // of all transactors, in bytes
	gained   share.Ledger              // the bytes that each principal holds more than in base
	counter  uint64
	stamp    uint64
	commands []*pb.TransactorChange // since the last TakeCommands
	ends     int                    // how many of these abort a transaction, or save its completion
}

// Draft returns a draft without changes. random returns numbers from 1 to 2^63-1.
func (t *Table) Draft(now time.Time, random func() uint64) *Draft {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return &Draft{
		base:    t,
		now:     now,
		random:  random,
		changed: map[string]*pb.Transactor{},
		size:    t.mu.size,
		counter: t.counter(),
		stamp:   t.mu.stamp,
	}
}

// TakeCommands returns the commands that were added since its last call.
func (d *Draft) TakeCommands() []*pb.TransactorChange {
	commands := d.commands
	d.commands = nil
	d.ends = 0
	return commands
}

// OnlyEnds reports whether the commands since the last TakeCommands only abort transactions, or save their completion.
func (d *Draft) OnlyEnds() bool { return d.ends == len(d.commands) }

// TookEffect reports whether the table is in the state of the draft, after all its commands were applied.
// Otherwise an earlier proposal has come first, and they have done nothing.
func (d *Draft) TookEffect() bool {
	d.base.mu.RLock()
	defer d.base.mu.RUnlock()
	return d.base.mu.stamp == d.stamp
}

func (d *Draft) find(name string) *pb.Transactor {
	if t, ok := d.changed[name]; ok {
		return t
	}
	return d.base.Find(name)
}

func (d *Draft) heldBy(principal string) int {
	d.base.mu.RLock()
	defer d.base.mu.RUnlock()
	return d.base.mu.byPrincipal[principal] + d.gained[principal]
}

func (d *Draft) nextNumber() uint64 { return d.counter + 1 }

// change adds the command with that TransactorChange.next, and returns the result.
func (d *Draft) change(next *pb.Transactor) *pb.Transactor {
	result := merge(d.find(next.Name), next)
	d.set(next.Name, result)
	d.counter = max(d.counter, next.Number, next.Decision)
	d.add(&pb.TransactorChange{Next: next})
	return result
}

func (d *Draft) forget(names []string) {
	if len(names) == 0 {
		return
	}
	for _, name := range names {
		d.set(name, nil)
	}
	d.add(&pb.TransactorChange{Forget: names})
}

func (d *Draft) set(name string, next *pb.Transactor) {
	old := d.find(name)
	d.size += sizeOf(next) - sizeOf(old)
	d.gained.Add(old.GetPrincipal(), -sizeOf(old))
	d.gained.Add(next.GetPrincipal(), sizeOf(next))
	d.changed[name] = next
}

func (d *Draft) add(c *pb.TransactorChange) {
	c.After = d.stamp
	c.Stamp = d.random()
	d.stamp = c.Stamp
	d.commands = append(d.commands, c)
}
