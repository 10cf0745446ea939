package replica

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
)

// Damage stops one replica, which then never votes or leads again by itself. Its files stay, with a mark.
// Package member replaces it by a new replica, if the others are a sound majority.

// Damage describes a replica that has stopped.
type Damage struct {
	logs.Slot // as it was at that time
	Replica   uint64
	At        storage.Location
	Cause     error
	Lacks     atomic.Int64 // the bytes that the disk lacks for a new copy
}

// Damages are those of a member, at most one for each group.
type Damages struct {
	mu      sync.Mutex
	byGroup map[uint64]*Damage
}

// Of returns nil if this member has no damaged replica of the group.
func (all *Damages) Of(group uint64) *Damage {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byGroup[group]
}

// All returns them by group.
func (all *Damages) All() []*Damage {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.SortedFunc(maps.Values(all.byGroup), func(a, b *Damage) int { return cmp.Compare(a.Group(), b.Group()) })
}

// Keep forgets the damages that do not match.
func (all *Damages) Keep(match func(*Damage) bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.byGroup, func(_ uint64, d *Damage) bool { return !match(d) })
}

// IsDamage reports whether err says that the files of one replica are wrong or gone. A member that has
// forgotten entries may be on an older copy of its whole directory, so that stops the member.
func (h *Host) IsDamage(err error) bool {
	return err != nil && !errors.Is(err, raft.ErrForgotten) && (reason.Of(storage.Translate("", err)) == reason.Corrupt || h.Dir.IsLoss(err))
}

// NoteDamage notes that a replica does not run.
func (h *Host) NoteDamage(s logs.Slot, replica uint64, cause error) *Damage {
	d := &Damage{Slot: s, Replica: replica, At: h.locate(s, replica), Cause: cause}
	if reason.Of(cause) != reason.Corrupt {
		d.Cause = reason.New(reason.Corrupt, "%w", cause)
	}
	h.Dir.Logger.Error("a replica is damaged, and stops; the other partitions go on", "partition", d.At.Name, "error", d.Cause)
	h.Damages.mu.Lock()
	defer h.Damages.mu.Unlock()
	if h.Damages.byGroup == nil {
		h.Damages.byGroup = map[uint64]*Damage{}
	}
	h.Damages.byGroup[s.Group()] = d
	return d
}

// Mark keeps a damaged replica from running after the next start.
func (h *Host) Mark(d *Damage) {
	if err := h.Dir.Space.Ballast.Lend(storage.ForMaintenance, func() error { return d.At.Mark(h.Dir, d.Cause) }); err != nil {
		h.Dir.Logger.Error("the damage is not on record; after a restart, the replica runs until it is noticed again", "partition", d.At.Name, "error", err)
	}
}

// Isolate implements raft.Isolator. It also gets the errors of reads.
func (p *Replica) Isolate(err error) bool {
	if !p.host.IsDamage(err) {
		return false
	}
	p.own.Lock()
	defer p.own.Unlock()
	if !p.own.opened || p.own.damaged || p.own.closed {
		return true
	}
	h, d := p.host, p.host.NoteDamage(p.Slot(), p.Group.Self, err)
	p.own.damaged = true
	p.Refuse(p.remote.Load().Refusal())
	h.Go(func() {
		p.Group.Stop()
		h.Peers.Bonds.End()
		h.Mark(d)
		h.OnDamage()
	})
	return true
}

// The scrub reads all replicas again and again, so that it finds damage while the other copies are still whole.
const (
	DefaultScrubRate = 8 << 20  // bytes a second
	scrubVisit       = 64 << 10 // bytes that a replica counts for, beside its records
	scrubRest        = 10       // times the length of a pass
	minScrubRest     = 10 * time.Second
	maxScrubRest     = 5 * 24 * time.Hour
)

// Scrub runs until the member stops. A pass begins at a random replica, so frequent restarts leave none out.
func (h *Host) Scrub(rate int64, replicas func() []*Replica) {
	var owed time.Duration
	sleep := func(d time.Duration) {
		select {
		case <-time.After(d):
		case <-h.Life.Done():
		}
	}
	pace := func(size int) bool {
		if owed += time.Duration(size) * time.Second / time.Duration(rate); owed >= 20*time.Millisecond {
			sleep(owed)
			owed = 0
		}
		return h.Life.Err() == nil
	}
	for h.Life.Err() == nil {
		began, all, first := time.Now(), replicas(), int(catalog.RandomID()>>32)
		for i := 0; i < len(all) && pace(scrubVisit); i++ {
			p := all[(first+i)%len(all)]
			if err := p.scrub(pace); errors.Is(err, syscall.EIO) { // a sector that cannot be read
				p.Isolate(reason.New(reason.Corrupt, "%s: %w", p.Name, err))
			} else {
				p.Isolate(storage.Translate(p.Name, err))
			}
		}
		h.Dir.Logger.Debug("the scrub has ended a pass", "replicas", len(all), "took", time.Since(began))
		sleep(min(max(scrubRest*time.Since(began), minScrubRest), maxScrubRest))
	}
}

// scrub reads the committed entries and the runs, as long as pace returns true. A trim may end it early.
func (p *Replica) scrub(pace func(size int) bool) error {
	if !p.isOpen() {
		return nil
	} else if err := p.CheckSegments(p.host.Dir, p.WAL); err != nil {
		return err
	}
	if runs := p.Runs(); runs != nil {
		for r, err := range runs.Clean(0) {
			if err != nil || !pace(len(r.Data)) {
				return err
			}
		}
	}
	last := p.Committed().LSN
	for r, err := range p.WAL.Records(p.WAL.FirstLSN()) {
		if err != nil || r.LSN >= last || !pace(len(r.Data)+64) {
			return err
		}
	}
	return nil
}
