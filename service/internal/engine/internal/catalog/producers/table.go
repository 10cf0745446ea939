// Package producers has the named producers. A name keeps its id across restarts of the program that
// uses it, and each start fences the earlier ones. The package does no I/O.
//
// Producers without a name are not stored here. Package dedup has the batches of both kinds, for each partition.
package producers

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	MaxNames = 10_000 // of a server
	MaxName  = 1024   // bytes

	// A freed name gets a new id, so its epoch cannot fence the old producer. The old id is refused
	// instead, until maxFreedIDs later names are freed.
	maxFreedIDs = 50_000

	// freedAtOnce is the number of names that make room at the limit. The search for them visits all
	// producers of all partitions.
	freedAtOnce = 100

	// A takeover may lose epochs that producers still use. The next ones are far above those.
	epochsPerIncarnation = 10_000_000
)

// Advice tells an operator how to get below [MaxNames].
const Advice = "list unused names with: tidemark producers delete --idle 1d --dry-run"

// ErrNoRoom says that a new name must first free others: see LeastUsed.
var ErrNoRoom = errors.New("no room for a name")

// A Table has the names. It is not safe for concurrent use. The id of a producer has three states:
//
//   - Named, after Set. Only its newest epoch may append. Each further Set raises that epoch.
//   - Freed, after Free. No epoch may append, since the name may belong to another id by now.
//   - Forgotten, once maxFreedIDs later ids are freed. It counts as a producer without a name. That bounds the snapshot.
//
// The [Epochs] have exactly the named and the freed ids.
type Table struct {
	byName      map[string]*pb.NamedProducer
	byPrincipal share.Ledger // the number of names
	freedIDs    []uint64     // oldest first
	epochs      *Epochs
}

// NewTable returns an empty table that keeps epochs up to date.
func NewTable(epochs *Epochs) *Table {
	return &Table{byName: map[string]*pb.NamedProducer{}, epochs: epochs}
}

// All returns the named producers, in any order. The caller must not change them.
func (t *Table) All() []*pb.NamedProducer { return slices.Collect(maps.Values(t.byName)) }

// Usage returns the number of names, and their [share.Ledger.Largest].
func (t *Table) Usage() (names int, largest string) { return len(t.byName), t.byPrincipal.Largest() }

// PlanNextEpoch returns the command for the next epoch of a name. An unknown name gets newID, and the epoch 0.
func (t *Table) PlanNextEpoch(name string, newID uint64, incarnation uint32) (*pb.Command, error) {
	p := &pb.NamedProducer{Name: name, Id: newID, BeganMs: time.Now().UnixMilli()}
	principal := principalOf(name)
	switch old := t.byName[name]; {
	case old == nil && !share.Fits(principal, t.byPrincipal[principal]+1, len(t.byName)+1, MaxNames):
		return nil, ErrNoRoom
	case old.GetEpoch() == math.MaxUint32:
		return nil, reason.New(reason.TooLarge, "the producer has used all its epochs: choose another name")
	case old != nil:
		p.Id = old.Id
		p.Epoch = max(old.Epoch+1, incarnation*epochsPerIncarnation)
	}
	return &pb.Command{Command: &pb.Command_NamedProducer{NamedProducer: p}}, nil
}

// PlanFree returns the names that have not begun another epoch meanwhile, and the command that frees them.
// If there are none, the command is nil.
func (t *Table) PlanFree(names []Name) (command *pb.Command, unchanged []Name) {
	list := new(pb.ProducerNames)
	for _, n := range names {
		if p := t.byName[n.Name]; p.GetId() == n.id && p.GetEpoch() == n.Epoch {
			unchanged = append(unchanged, n)
			list.Names = append(list.Names, n.Name)
		}
	}
	if len(unchanged) == 0 {
		return nil, nil
	}
	return &pb.Command{Command: &pb.Command_FreeNames{FreeNames: list}}, unchanged
}

// Set applies the command of PlanNextEpoch.
func (t *Table) Set(p *pb.NamedProducer) {
	if p.BeganMs == 0 { // a release without times has written it, and it must not look older than it is
		p.BeganMs = time.Now().UnixMilli()
	}
	if t.byName[p.Name] == nil {
		t.byPrincipal.Add(principalOf(p.Name), 1)
	}
	t.byName[p.Name] = p
	t.epochs.set(p.Id, p.Epoch)
}

// Free applies the command of PlanFree.
func (t *Table) Free(names []string) {
	for _, name := range names {
		if p := t.byName[name]; p != nil {
			delete(t.byName, name)
			t.byPrincipal.Add(principalOf(name), -1)
			t.freedIDs = append(t.freedIDs, p.Id)
			t.epochs.markFreed(p.Id)
		}
	}
	for len(t.freedIDs) > maxFreedIDs {
		t.epochs.forget(t.freedIDs[0])
		t.freedIDs = t.freedIDs[1:]
	}
}

// Save adds the producers to a snapshot.
func (t *Table) Save(snapshot *pb.MetaState) {
	snapshot.Producers = t.All()
	snapshot.FreedIds = t.freedIDs
}

// Restore replaces the producers by those of a snapshot. It forgets old ids last, so that no append
// meets a fenced id without its epoch.
func (t *Table) Restore(snapshot *pb.MetaState) {
	*t = *NewTable(t.epochs)
	t.freedIDs = snapshot.FreedIds
	known := map[uint64]bool{}
	for _, p := range snapshot.Producers {
		t.Set(p)
		known[p.Id] = true
	}
	for _, id := range snapshot.FreedIds {
		t.epochs.markFreed(id)
		known[id] = true
	}
	t.epochs.keepOnly(known)
}

// principalOf returns the text before the first line break of a name, or "" if it has none.
func principalOf(name string) string { return name[:max(0, strings.IndexByte(name, '\n'))] }
