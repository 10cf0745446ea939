package transactors

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	MaxName    = 1024               // bytes
	MaxTimeout = 15 * time.Minute   // of a transaction
	Life       = 7 * 24 * time.Hour // of a transactional id, after its last use
)

// These are limits for all transactors together. So idle ids cannot take the room that a transaction needs.
const (
	MaxBytes        = 6 << 20 // for a new id
	maxGrowingBytes = 8 << 20 // for the partitions and the offsets of a transaction
)

// The size of a transactor is an upper bound on its bytes in a snapshot. It does not depend on
// the state, so a transaction can always end.
const (
	transactorOverhead = 160 // bytes
	partitionCost      = 10
	groupOverhead      = 256 // as for a stored group, since a commit cannot refuse its offsets
	offsetOverhead     = 48
)

// At the limit, a new id replaces up to evictedAtOnce of those that have been idle for minIdle.
const (
	minIdle       = time.Hour
	evictedAtOnce = 200
)

// Advice tells an operator how to get below [MaxBytes].
const Advice = "find the producers that use many ids with: tidemark transactions list --all"

// CheckName returns an error with the reason Invalid unless name may be a transactional id.
func CheckName(name string) error {
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	if name == "" || len(name) > MaxName || !utf8.ValidString(name) || strings.ContainsFunc(name, unprintable) {
		return reason.New(reason.Invalid, "%.60q is not a transactional id: want 1 to %d bytes of printable UTF-8", name, MaxName)
	}
	return nil
}

func sizeOf(t *pb.Transactor) int {
	if t == nil {
		return 0
	}
	size := transactorOverhead + len(t.Name) + len(t.Principal) + partitionCost*len(t.Partitions)
	for _, p := range t.Pending {
		size += groupOverhead + len(p.Group)
		for _, o := range p.Offsets {
			size += offsetOverhead + len(o.Log) + len(o.Metadata)
		}
	}
	return size
}

// hasRoom reports whether next may replace old, within a limit.
func (d *Draft) hasRoom(old, next *pb.Transactor, limit int) bool {
	growth := sizeOf(next) - sizeOf(old)
	return growth <= 0 || share.Fits(next.Principal, d.heldBy(next.Principal)+growth, d.size+growth, limit)
}

// checkRoom refuses the caller unless there is room.
func (d *Draft) checkRoom(old, next *pb.Transactor, limit int) error {
	if d.hasRoom(old, next, limit) {
		return nil
	}
	d.base.Refusals.Note()
	size := d.size + sizeOf(next) - sizeOf(old)
	return reason.New(reason.TooLarge, "transactional id %q: the ids and their transactions would take %d bytes, and their limit is %d; %s",
		next.Name, size, limit, Advice).WithExpected(uint64(limit), uint64(size))
}

// evictFor forgets the least recently used ids of the principals that have most. A principal with fewer
// ids than the newcomer keeps them.
func (d *Draft) evictFor(newcomer string) {
	held := map[string]int{}
	var idle []*pb.Transactor
	for _, t := range d.base.All() {
		held[t.Principal]++
		if d.isIdle(t.Name, minIdle) {
			idle = append(idle, t)
		}
	}
	idle = slices.DeleteFunc(idle, func(t *pb.Transactor) bool { return held[t.Principal] < held[newcomer] })
	slices.SortFunc(idle, func(a, b *pb.Transactor) int {
		return cmp.Or(cmp.Compare(a.UsedMs, b.UsedMs), cmp.Compare(a.Name, b.Name))
	})
	var names []string
	for _, t := range share.Evict(idle, (*pb.Transactor).GetPrincipal, held, evictedAtOnce) {
		names = append(names, t.Name)
	}
	d.forget(names)
}

func (d *Draft) isIdle(name string, atLeast time.Duration) bool {
	t := d.find(name)
	return t != nil && isIdleAt(t, d.now, atLeast)
}

func isIdleAt(t *pb.Transactor, now time.Time, atLeast time.Duration) bool {
	return !IsUnfinished(t) && now.Sub(time.UnixMilli(t.UsedMs)) >= atLeast
}

// BusyBytes returns the size of the ids that a new one cannot replace now.
func (t *Table) BusyBytes(now time.Time) (size int) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, id := range t.mu.byName {
		if !isIdleAt(id, now, minIdle) {
			size += sizeOf(id)
		}
	}
	return size
}

// Expire forgets those of the ids that have not been used for [Life].
func (d *Draft) Expire(names []string) {
	d.forget(slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !d.isIdle(name, Life) }))
}
