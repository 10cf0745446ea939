// Package consumers is the durable state of consumer groups: their committed offsets, and their members.
// It does no I/O. The protocol by which members join is in service/internal/group.
//
// A request becomes a [Change]. A [Draft] checks it, and once its command is committed, the [Table] applies it.
package consumers

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/share"
)

// A Table has all groups. Reads are safe at any time, but only one caller at a time may change it.
//
// A group exists exactly while it has offsets or members. Its offsets are sorted by log and partition.
// Its state is replaced, never changed, so a reader may keep it.
type Table struct {
	Refusals share.Refusals

	mu struct {
		sync.RWMutex
		byName      map[string]*pb.GroupState
		size        int          // of all groups, in bytes
		byPrincipal share.Ledger // the same bytes
	}
}

// NewTable returns a table without groups.
func NewTable() *Table {
	t := new(Table)
	t.mu.byName = map[string]*pb.GroupState{}
	return t
}

// Find returns the group with that name, or nil.
func (t *Table) Find(name string) *pb.GroupState {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.mu.byName[name]
}

// Sorted returns all groups, by name.
func (t *Table) Sorted() []*pb.GroupState {
	all := t.all()
	slices.SortFunc(all, func(a, b *pb.GroupState) int { return cmp.Compare(a.Group, b.Group) })
	return all
}

// Committed returns a group's offset in the partition that at names, or nil.
func (t *Table) Committed(group string, at *pb.GroupOffset) *pb.GroupOffset {
	offsets := t.Find(group).GetOffsets()
	if i, found := slices.BinarySearchFunc(offsets, at, byPartition); found {
		return offsets[i]
	}
	return nil
}

func (t *Table) all() []*pb.GroupState {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Collect(maps.Values(t.mu.byName))
}

// Usage returns the bytes of all groups, and their [share.Ledger.Largest].
func (t *Table) Usage() (size int, largest string) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.mu.size, t.mu.byPrincipal.Largest()
}

func (t *Table) heldBy(principal string) int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.mu.byPrincipal[principal]
}

// Apply applies a durable command to one group.
func (t *Table) Apply(name string, c *pb.Command) {
	d := t.Draft()
	d.set(name, nextState(d.find(name), c))
	t.publish(d)
}

// DropLog drops all offsets of a log.
func (t *Table) DropLog(log string) {
	d := t.Draft()
	ofLog := func(o *pb.GroupOffset) bool { return o.Log == log }
	for _, g := range t.all() {
		if slices.ContainsFunc(g.Offsets, ofLog) {
			kept := slices.DeleteFunc(slices.Clone(g.Offsets), ofLog)
			d.set(g.Group, newState(g.Group, kept, g.Membership, g.UsedMs, g.Principal))
		}
	}
	t.publish(d)
}

// Save adds the groups to a snapshot.
func (t *Table) Save(snapshot *pb.MetaState) { snapshot.Groups = t.all() }

// Restore replaces all groups by those of a snapshot.
func (t *Table) Restore(snapshot *pb.MetaState) {
	d := t.Draft()
	for _, g := range t.all() {
		d.set(g.Group, nil)
	}
	for _, g := range snapshot.Groups {
		g.UsedMs = orNow(g.UsedMs)
		d.set(g.Group, g)
	}
	t.publish(d)
}

// Draft returns a draft without changes.
func (t *Table) Draft() *Draft {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return &Draft{base: t, size: t.mu.size, changed: map[string]*pb.GroupState{}}
}

// publish shows all changes of a draft to readers, in one step.
func (t *Table) publish(d *Draft) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.size = d.size
	for principal, size := range d.gained {
		t.mu.byPrincipal.Add(principal, size)
	}
	for name, g := range d.changed {
		if g == nil {
			delete(t.mu.byName, name)
		} else {
			t.mu.byName[name] = g
		}
	}
}
