package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/producers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/dedup"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// Groups returns the durable state of all consumer groups, sorted by name. The caller must not
// change the states. Groups never waits for a sync.
func (e *Engine) Groups() []*pb.GroupState { return e.meta.Groups().Sorted() }

// Group is like [Engine.Groups], but returns one group, or nil if it does not exist. A group exists
// while it has offsets or members.
func (e *Engine) Group(name string) *pb.GroupState { return e.meta.Groups().Find(name) }

// GroupBarrier is [Engine.Barrier] for the groups alone. It does not wait for the files of new or deleted logs.
func GroupBarrier(ctx context.Context, e *Engine) error {
	if e.member == nil {
		return nil
	}
	_, err := e.member.Confirm(ctx)
	return err
}

// DeleteOffsets drops the offsets that the group has for these logs and partitions, and returns once
// that is durable. It is no error if the group has none.
func (e *Engine) DeleteOffsets(group string, offsets []*pb.GroupOffset) error {
	return e.changeGroup(consumers.DeleteOffsets(e.meta.Find, group, offsets))
}

// DeleteGroup drops the offsets and the members of a group, and returns once that is durable. The
// reasons of an error include NoSuchGroup.
func (e *Engine) DeleteGroup(name string) error {
	return e.changeGroup(consumers.DeleteGroup(name, nil))
}

// DeleteIdleGroup is like [Engine.DeleteGroup], but fails with GroupInUse if the group has members,
// or was used within that time. No commit comes between that check and the deletion.
func (e *Engine) DeleteIdleGroup(name string, idle time.Duration) error {
	if len(e.meta.Transactors().Pending(name)) > 0 {
		return reason.New(reason.GroupInUse, "an open transaction has offsets of group %q", name)
	}
	return e.changeGroup(consumers.DeleteGroup(name, &idle))
}

func (e *Engine) changeGroup(c *consumers.Change) error {
	return e.queue.Commit(c, e.Coordinator().Epoch)
}

const (
	remindEvery = time.Hour

	// After a start, the consumers get that long to come back before their groups expire.
	expiryGrace = time.Hour

	expiredAtOnce = 1000 // groups in one pass; they share a sync
)

// Usage returns the present usage. It does no I/O.
func (e *Engine) Usage() Usage {
	u := e.meta.Usage()
	u.PartitionLimit, u.ExpireGroups = e.options.PartitionLimit, e.options.ExpireGroups
	return u
}

// tidying is the state of tidy.
type tidying struct {
	sync.Mutex
	began    time.Time // of the first pass
	warned   time.Time
	warnings int // in the last pass
}

// tidy logs the warnings of the usage, and deletes the groups that have expired.
func (t *tidying) tidy(e *Engine) error {
	now, warnings := time.Now(), e.Usage().Warnings()
	t.Lock()
	if len(warnings) > t.warnings || now.Sub(t.warned) >= remindEvery {
		t.warned = now
		for _, warning := range warnings {
			e.options.Logger.Warn("near a limit", "warning", warning)
		}
	}
	t.began, t.warnings = cmp.Or(t.began, now), len(warnings)
	running := now.Sub(t.began)
	t.Unlock()

	if idle := e.options.ExpireGroups; idle > 0 && running >= min(idle, expiryGrace) && e.Coordinator().Here {
		return expireGroups(e, idle)
	}
	return nil
}

func expireGroups(e *Engine, idle time.Duration) error {
	var deletions errgroup.Group
	room := expiredAtOnce
	for _, g := range e.meta.Groups().Sorted() {
		if room == 0 || !consumers.IsIdle(g, idle) {
			continue
		}
		room--
		deletions.Go(func() error {
			switch err := e.DeleteIdleGroup(g.Group, idle); {
			case err == nil:
				e.options.Logger.Info("group expired", "group", g.Group, "last_used", time.UnixMilli(g.UsedMs))
			case reason.Of(err) != reason.GroupInUse && reason.Of(err) != reason.NoSuchGroup:
				return fmt.Errorf("the expiry of groups: %w", err)
			}
			return nil
		})
	}
	return deletions.Wait()
}

// InitProducer returns the id and the epoch of a new producer. Ids are random and below 2^63, so a
// producer without a name costs no write.
//
// With a name, the id stays the same, and the epoch rises durably. From then on, appends with an
// earlier epoch fail with Fenced. In a cluster, the leader of a partition may learn the epoch a
// moment later, at the latest with its first append.
//
// A server keeps up to 10,000 names. At that limit, a new name frees the least recently used ones,
// as [Engine.FreeProducerNames] does. A name that has appended within seven days stays. If all
// have, the reason of the error is TooLarge.
//
// If a name has a line break, the text before it is its principal: see [Tenant]. A new name frees no
// name of a principal that has fewer.
func (e *Engine) InitProducer(name string) (entry.Producer, error) {
	if name == "" {
		return entry.Producer{ID: catalog.RandomID()}, nil
	} else if len(name) > producers.MaxName {
		return entry.Producer{}, reason.New(reason.Invalid, "the producer's name has %d bytes, and the limit is %d",
			len(name), producers.MaxName)
	}
	c, err := e.mode.Decide(catalog.NextEpoch(name))
	for err == producers.ErrNoRoom {
		if err = e.makeRoomForName(name); err == nil {
			c, err = e.mode.Decide(catalog.NextEpoch(name))
		} else if reason.Of(err) == reason.TooLarge {
			e.meta.RefusedNames.Note()
		}
	}
	if err != nil {
		return entry.Producer{}, err
	}
	return entry.Producer{ID: c.GetNamedProducer().Id, Epoch: c.GetNamedProducer().Epoch}, nil
}

// makeRoomForName frees the least recently used names, unless another caller has made room.
func (e *Engine) makeRoomForName(name string) error {
	names, err := producers.LeastUsed(e.meta.ProducerNames(e.logs.NoteAppends), name, dedup.Life)
	if len(names) == 0 {
		return err
	}
	var freed []ProducerName
	_, err = e.mode.Decide(catalog.FreeNames(names, &freed))
	if err == nil && len(freed) > 0 {
		e.options.Logger.Warn("at the limit of producer names: the least recently used ones are freed, and their producers are fenced",
			"names", len(freed), "last_used", freed[len(freed)-1].Used)
	}
	return err
}

// ProducerNames returns the names that match, sorted. On a member, it first asks a majority.
func (e *Engine) ProducerNames(ctx context.Context, match func(ProducerName) bool) ([]ProducerName, error) {
	if err := e.Barrier(ctx); err != nil {
		return nil, err
	}
	names := slices.DeleteFunc(e.meta.ProducerNames(e.logs.NoteAppends), func(n ProducerName) bool { return !match(n) })
	slices.SortFunc(names, func(a, b ProducerName) int { return cmp.Compare(a.Name, b.Name) })
	return names, nil
}

// FreeProducerNames forgets the names that match, and returns them once that is durable. Their
// producers get Fenced from then on. InitProducer gives such a name a new id.
func (e *Engine) FreeProducerNames(ctx context.Context, match func(ProducerName) bool) (freed []ProducerName, err error) {
	names, err := e.ProducerNames(ctx, match)
	if err == nil {
		_, err = e.mode.Decide(catalog.FreeNames(names, &freed))
	}
	if err != nil {
		return nil, err
	}
	return freed, nil
}
