// Package logs has the logs of the catalog: their names, their settings, and the members that have each
// partition. It does no I/O.
//
// A log is stored as the pb.LogCommand that has last changed it. The [Table] checks and applies changes, a [View] is
// all logs at one moment, and a [Slot] is one partition there. Package moves decides when a partition gets other members.
package logs

import (
	"cmp"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/share"
)

// A Table has all logs. It is not safe for concurrent use, but its views are.
//
// A log is replaced, never changed, and byID changes in place only beyond the end of all views. This guarantees that a
// view stays as it was, and costs no copy. A deletion does not free its id, so a new log cannot meet the files of a
// deleted one. A takeover may lose a log, and give its id to another: see [UUID].
type Table struct {
	byName map[string]*pb.LogCommand
	byID   []*pb.LogCommand // the same logs, sorted
	nextID uint64

	partitions tally
	size       tally // bytes: see sizeOf

	RefusedPartitions, RefusedSize *share.Refusals
}

// A tally counts something that all logs share.
type tally struct {
	total       int
	byPrincipal share.Ledger
}

func (t *tally) add(principal string, n int) {
	t.total += n
	t.byPrincipal.Add(principal, n)
}

// NewTable returns a table without logs.
func NewTable() *Table {
	return &Table{byName: map[string]*pb.LogCommand{}, nextID: 1, RefusedPartitions: new(share.Refusals), RefusedSize: new(share.Refusals)}
}

// Find returns the log with that name, or nil.
func (t *Table) Find(name string) *pb.LogCommand { return t.byName[name] }

// View returns the present logs. version is that of the catalog.
func (t *Table) View(version uint64) View {
	return View{Logs: slices.Clip(t.byID), NextLogID: t.nextID, Version: version}
}

// Partitions returns the number of partitions of all logs.
func (t *Table) Partitions() int { return t.partitions.total }

// PartitionUsage returns the number of partitions, and their [share.Ledger.Largest].
func (t *Table) PartitionUsage() (n int, largest string) {
	return t.partitions.total, t.partitions.byPrincipal.Largest()
}

// SizeUsage returns the bytes that count against [MaxBytes], and their [share.Ledger.Largest].
func (t *Table) SizeUsage() (size int, largest string) {
	return t.size.total, t.size.byPrincipal.Largest()
}

// Create applies the command of PlanCreate.
func (t *Table) Create(c *pb.LogCommand) {
	t.Set(c)
	t.nextID = c.LogId + 1
}

// Set adds a log, or replaces the one with its name. A new log has the highest id, and costs no copy.
func (t *Table) Set(c *pb.LogCommand) {
	t.Delete(c.Log)
	i, _ := slices.BinarySearchFunc(t.byID, c.LogId, compareID)
	if i < len(t.byID) {
		t.byID = slices.Clip(t.byID) // Insert must copy
	}
	t.byID = slices.Insert(t.byID, i, c)
	t.byName[c.Log] = c
	t.partitions.add(c.Principal, partitionsOf(c))
	t.size.add(c.Principal, sizeOf(c))
}

// Delete drops the log with that name, if there is one.
func (t *Table) Delete(name string) {
	old := t.byName[name]
	if old == nil {
		return
	}
	i := slices.Index(t.byID, old)
	t.byID = slices.Concat(t.byID[:i], t.byID[i+1:])
	delete(t.byName, name)
	t.partitions.add(old.Principal, -partitionsOf(old))
	t.size.add(old.Principal, -sizeOf(old))
}

// SetPlacements replaces the placements of some partitions. It skips unknown ones.
func (t *Table) SetPlacements(changes []*pb.Placements_Change) {
	before := t.byID
	t.byID = View{Logs: before}.WithPlacements(changes).Logs
	for i, log := range t.byID {
		if log != before[i] {
			t.byName[log.Log] = log
			t.size.add(log.Principal, sizeOf(log)-sizeOf(before[i]))
		}
	}
}

// Save adds the logs to a snapshot.
func (t *Table) Save(snapshot *pb.MetaState) {
	snapshot.Logs = slices.Clone(t.byID)
	snapshot.NextLogId = t.nextID
}

// Restore replaces the logs by those of a snapshot.
func (t *Table) Restore(snapshot *pb.MetaState) {
	*t = *NewTable()
	t.nextID = max(snapshot.NextLogId, 1)
	byID := func(a, b *pb.LogCommand) int { return cmp.Compare(a.LogId, b.LogId) }
	for _, log := range slices.SortedFunc(slices.Values(snapshot.Logs), byID) {
		t.Set(log)
	}
}

func compareID(c *pb.LogCommand, id uint64) int { return cmp.Compare(c.LogId, id) }
