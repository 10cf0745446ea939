package replica

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
)

// Damage describes a replica that has stopped because its files are wrong or gone. It never votes or leads
// again by itself, and its files stay. Package member/repair explains how a new replica takes its place.
type Damage struct {
	logs.Slot        // as it was at that time
	Replica   uint64 // its raft id
	At        storage.Location
	Cause     error // has the reason Corrupt

	LackingSpace atomic.Int64 // the bytes that the disk lacks for a new copy; only the repair writes it
}

// Damages are those of a member, at most one for each group. Its methods are safe for concurrent use.
type Damages struct {
	dir *storage.Dir

	mu      sync.Mutex
	byGroup map[uint64]*Damage
}

func newDamages(dir *storage.Dir) *Damages {
	return &Damages{dir: dir, byGroup: map[uint64]*Damage{}}
}

// Add notes in memory that the replica with that raft id does not run. Call Persist next, outside the raft loop.
func (all *Damages) Add(s logs.Slot, id uint64, cause error) *Damage {
	if reason.Of(cause) != reason.Corrupt {
		cause = reason.New(reason.Corrupt, "%w", cause)
	}
	d := &Damage{Slot: s, Replica: id, At: locate(all.dir, s, id), Cause: cause}
	all.dir.Logger.Error("a replica is damaged, and stops; the other partitions go on", "partition", d.At.Name, "error", d.Cause)
	all.mu.Lock()
	defer all.mu.Unlock()
	all.byGroup[s.Group()] = d
	return d
}

// Persist writes a mark beside the directory of the replica. OpenReplica fails as long as the mark is there.
func (all *Damages) Persist(d *Damage) {
	err := all.dir.Space.Ballast.Lend(storage.ForMaintenance, func() error {
		return d.At.Mark(all.dir, d.Cause)
	})
	if err != nil {
		all.dir.Logger.Error("the damage is not on record; after a restart, the replica runs until it is noticed again",
			"partition", d.At.Name, "error", err)
	}
}

// Of returns nil if this member has no damaged replica of the group.
func (all *Damages) Of(group uint64) *Damage {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byGroup[group]
}

// All returns the damages, ordered by group.
func (all *Damages) All() []*Damage {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.SortedFunc(maps.Values(all.byGroup), func(a, b *Damage) int {
		return cmp.Compare(a.Group(), b.Group())
	})
}

// Forget drops the damages that match. Their marks stay on the disk. match runs under the lock, and must take no other.
func (all *Damages) Forget(match func(*Damage) bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.byGroup, func(_ uint64, d *Damage) bool { return match(d) })
}

// IsDamage reports whether err says that the files of one replica are wrong or gone. A member that has
// forgotten entries may be on an older copy of its whole directory, so that stops the member.
func (h *Host) IsDamage(err error) bool {
	if err == nil || errors.Is(err, raft.ErrForgotten) {
		return false
	}
	return reason.Of(storage.Translate("", err)) == reason.Corrupt || h.Dir.IsLoss(err)
}

// Isolate reports whether err is damage, and stops the replica if so. It implements raft.Isolator, and also
// gets the errors of reads and of the scrub. Damage during OpenReplica is left to the caller of that.
func (p *Replica) Isolate(err error) bool {
	h := p.host
	if !h.IsDamage(err) {
		return false
	}
	p.state.Lock()
	defer p.state.Unlock()
	if !p.state.opened || p.state.damaged || p.state.closed {
		return true
	}
	damage := h.Damages.Add(p.Slot(), p.Group.Self, err)
	p.state.damaged = true
	p.Refuse(p.remote.Load().Refusal())
	h.Go(func() { // the caller may be the raft loop
		p.Group.Stop()
		h.Peers.Bonds.End() // or the others would take this member's pings for heartbeats of the group
		h.Damages.Persist(damage)
		h.Backlog.RequestPass() // which closes the replica
	})
	return true
}

const scrubEntryCost = 64 // bytes that an entry counts for, beside its data

// Scrub reads the runs and the committed entries, and isolates the replica if they are damaged. It calls pace
// with the bytes of each record, and ends early if that returns an error. A trim may end it early too.
func (p *Replica) Scrub(pace func(size int) error) {
	if !p.HasWAL() {
		p.scrubVotes()
		return
	}
	err := p.readAll(pace)
	if vfs.IsUnreadable(err) {
		p.Isolate(reason.New(reason.Corrupt, "%s: %w", p.Name, err))
	} else {
		p.Isolate(storage.Translate(p.Name, err))
	}
}

func (p *Replica) scrubVotes() {
	p.Maintenance.Lock() // Close waits for it, so the file of a deleted log never comes back
	defer p.Maintenance.Unlock()
	if p.isClosed() {
		return
	}
	if err := p.ScrubVotes(p.host.Dir); err != nil {
		p.Logger.Warn("the votes of empty partitions stay damaged; the next scrub tries again", "error", err)
	}
}

func (p *Replica) readAll(pace func(size int) error) error {
	if p.refusal() != nil {
		return nil
	}
	if err := p.CheckSegments(p.host.Dir, p.WAL()); err != nil {
		return err
	}
	if runs := p.Runs(); runs != nil {
		for r, err := range runs.Clean(0) {
			if err != nil {
				return err
			}
			if stop := pace(len(r.Data)); stop != nil {
				return nil
			}
		}
	}
	last := p.Committed().LSN
	for r, err := range p.WAL().Records(p.WAL().FirstLSN()) {
		if err != nil || r.LSN >= last {
			return err
		}
		if stop := pace(len(r.Data) + scrubEntryCost); stop != nil {
			return nil
		}
	}
	return nil
}
