package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/engine/internal/logset"
	"github.com/tidemark/tidemark/service/engine/internal/partition"
	"github.com/tidemark/tidemark/service/engine/internal/peers"
	"github.com/tidemark/tidemark/service/engine/internal/replica"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// groups opens and removes the raft groups of a member until they match the catalog. That needs
// syncs, so it has its own goroutine.
//
// A crash may come after a command is committed, and before its files exist. So reconcile first
// creates the files. It then raises ReplicaState.made above the version of the catalog, and only
// then starts the groups. If a partition from a version below made is missing later, that is damage.
//
// A member that lacks space or descriptors leaves partitions closed, and tries again later. It starts
// the new ones all together or not at all, since made cannot tell them apart.
//
// A replica that a move or a repair brings here is new in the same way. The files of one that has left
// go only when the catalog says that its group is whole without them.
type groups struct {
	*replica.Host

	// changing is held while groups open and close. It guards these fields, except for logs.Published.
	changing gate.Mutex
	held     *wal.Log // the meta log of a server that has not joined yet, for its lock
	logs     *logset.Reconciler[*replica.Replica]
	followed map[uint64]*pb.LogCommand // by id: the logs whose placements the replicas and the files match

	mu struct {
		sync.Mutex
		due, running       bool          // there is work; the goroutine runs
		invitation         *pb.Hello     // tells this server to join, or of a newer takeover
		version, published uint64        // of the catalog; of the logs that callers find
		progress           chan struct{} // is closed when published changes
		unopened           error         // why some partitions are not open
		moving             []*replica.Replica
		strays             map[uint64][]string // by the id of a log: see logs.Slot.IsStray
		queued             bool                // some move waits for its turn
		noCensusBeforeTick int                 // after a census that has let no move begin
	}
}

func (g *groups) noteCatalog(version uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.version, g.mu.due = version, true
}

// request makes a pass due. The invitation may be nil.
func (g *groups) request(invitation *pb.Hello) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.invitation, g.mu.due = cmp.Or(invitation, g.mu.invitation), true
}

func (g *groups) unopened() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.unopened
}

// survey returns the groups, and reports whether these are all that the catalog has. It reads
// the roster before the version, so the roster is never the newer one.
//
// The seats of a placed partition are those that the catalog names, since this member may not have it.
func (g *groups) survey() (all []raft.Standing, complete bool) {
	_, complete = g.Peers.Roster()
	g.mu.Lock()
	complete = complete && g.mu.published == g.mu.version && g.mu.unopened == nil
	g.mu.Unlock()
	all = g.Loop.Survey()
	running := len(all)
	for s := range g.Catalog.View().Slots {
		if !s.IsPlaced() && g.Damages.Of(s.Group()) == nil {
			continue
		}
		i, found := slices.BinarySearchFunc(all[:running], s.Group(), func(g raft.Standing, id uint64) int { return cmp.Compare(g.Group, id) })
		if !found {
			i, all = len(all), append(all, raft.Standing{Group: s.Group()})
		}
		p := s.Placement()
		if all[i].Placed, all[i].Seats = true, (&pb.Seats{Voters: p.Replicas, Learners: p.Leaving}); all[i].Leader == 0 {
			all[i].Leadership = peers.Leaders{Table: g.Peers}.Of(s.Group(), p)
		}
	}
	return all, complete && running > 0
}

// reconcileIfDue starts the goroutine if there is work, and reports whether it has done so.
func (g *groups) reconcileIfDue() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.mu.due || g.mu.running {
		return false
	}
	g.mu.running = g.Go(g.work)
	return g.mu.running
}

func (g *groups) work() {
	g.changing.Lock()
	defer g.changing.Unlock()
	for {
		g.mu.Lock()
		due, invitation := g.mu.due && g.Life.Err() == nil, g.mu.invitation
		g.mu.due, g.mu.invitation, g.mu.running = false, nil, due
		g.mu.Unlock()
		if !due {
			return
		}
		var err error
		if invitation != nil {
			err = g.acceptInvitation(invitation)
		}
		if l := g.Meta.Load(); err == nil && l != nil {
			err = g.reconcile(l)
		}
		if err != nil {
			g.Fail(err)
		}
	}
}

// start opens and starts all groups. The caller holds changing, or is Open.
func (g *groups) start() error {
	if g.Dir.Identity().Rejoining {
		if err := g.rejoin(); err != nil {
			return err
		}
	}
	l, err := g.OpenMeta()
	if err != nil {
		return err
	}
	g.Meta.Store(l)
	if id := *g.Dir.Identity(); id.Rejoining {
		id.Rejoining, id.Unrelated = false, false
		if err := g.saveIdentity(id); err != nil {
			return err
		}
	}
	if err := g.reconcile(l); err != nil {
		return err
	}
	l.Group.Start()
	g.Peers.SetOffline(false)
	return nil
}

func (g *groups) saveIdentity(id storage.Identity) error {
	err := g.Dir.Space.Ballast.Lend(storage.ForMaintenance, func() error { return g.Dir.SaveIdentity(id) })
	if err == nil {
		g.Peers.ReadSelf()
	}
	return err
}

// reconcile opens, publishes and removes logs until they are those of the catalog.
func (g *groups) reconcile(l *replica.Meta) error {
	view := g.Catalog.View()
	if id := g.Dir.Identity(); view.Version == 0 && (id.MemberID != rosters.FounderID || id.Takeover != nil) {
		// The logs from before the cluster all have the version 0. So their files are made together.
		return nil
	}
	if err := view.Check(); err != nil {
		return err
	}
	made := l.Group.State().Made
	changed := g.follow(view)
	opened, created, unopened := g.open(view.Logs, made)
	if unopened != nil && !raft.IsShortage(unopened) {
		return unopened
	} else if unopened != nil {
		unopened = fmt.Errorf("some partitions are not open: %w", unopened)
	}
	stale, err := g.logs.Stale(view)
	if err == nil && unopened == nil && made <= view.Version && len(created)+len(stale) > 0 {
		err = l.Group.Save(nil, func(s *pb.ReplicaState) { s.Made = view.Version + 1 })
	} else if err == nil {
		err = l.Group.Storage().Sync() // a crash must not bring back a deleted log, or an older roster
	}
	if err != nil {
		return storage.Translate(storage.MetaName, err)
	}

	for _, p := range created {
		if p.Group.Found(); l.Leadership().Here { // it is the first to have the files
			p.Group.Hurry()
		}
	}
	for _, p := range append(opened, created...) {
		p.Group.Start()
	}
	g.logs.Reconcile(view, stale, func(s logs.Slot) partition.Managed {
		if unopened == nil || !g.wants(s) {
			return g.Remote(s)
		}
		return partition.Broken{Cause: reason.New(reason.NotLeader, "%s: on %s, %w", storage.PartitionName(s.Log, s.N), g.Dir.Name, unopened)}
	})
	g.publish(view, unopened)
	for _, c := range changed {
		g.sweep(c)
	}
	return nil
}

// publish wakes the callers that wait for a version of the catalog, and notes the moves in it.
func (g *groups) publish(view logs.View, unopened error) {
	var moving []*replica.Replica
	var placed, queued bool
	for s := range view.Slots {
		p := s.Placement()
		placed, queued = placed || len(p.Replicas) > 0, queued || len(p.Next) > 0
		if p.Moving && g.logs.At(s) != nil {
			moving = append(moving, g.logs.At(s))
		}
	}
	g.Peers.Placed.Store(placed)
	g.mu.Lock()
	defer g.mu.Unlock()
	if unopened != nil && g.mu.unopened == nil {
		g.Dir.Logger.Error("this member lacks space or descriptors; trying again", "error", unopened)
	}
	close(g.mu.progress)
	g.mu.published, g.mu.progress, g.mu.unopened, g.mu.moving, g.mu.queued = view.Version, make(chan struct{}), unopened, moving, queued
}

// assigned returns the id of the replica that this member should run, or 0.
func (g *groups) assigned(s logs.Slot) uint64 { return s.ReplicaOn(g.Peers.Self().Id) }

func (g *groups) wants(s logs.Slot) bool {
	return g.assigned(s) != 0 && g.Damages.Of(s.Group()) == nil
}

// follow closes the replicas that are damaged or have left, and gives the others their placements. It
// returns the logs whose placements have changed.
func (g *groups) follow(view logs.View) (changed []*pb.LogCommand) {
	drop := func(s logs.Slot, p *replica.Replica) {
		if err := p.Close(g.Remote(s).Refusal()); err != nil {
			p.Logger.Debug("a replica has closed with an error", "error", err) // its files are not needed again
		}
		g.logs.Put(s, nil)
	}
	followed := map[uint64]*pb.LogCommand{}
	for _, c := range view.Logs {
		if len(c.Placements) == 0 {
			continue
		} else if followed[c.LogId] = c; g.followed[c.LogId] == c {
			continue
		}
		changed = append(changed, c)
		for n := range int(c.Config.Partitions) {
			s := logs.Slot{Log: c, N: n}
			if p := g.logs.At(s); p != nil && p.Group.Self != g.assigned(s) {
				drop(s, p)
			} else if p != nil {
				p.Follow(s)
			}
		}
	}
	g.followed = followed
	for _, d := range g.Damages.All() {
		if p := g.logs.At(d.Slot); p != nil && p.Group.Self == d.Replica {
			drop(d.Slot, p)
		}
	}
	g.Damages.Keep(func(d *replica.Damage) bool {
		s, found := view.Slot(d.Group())
		return found && g.assigned(s) == d.Replica
	})
	return changed
}

// open opens the replicas that have files, as far as it can. It then creates all others, or none.
func (g *groups) open(commands []*pb.LogCommand, made uint64) (opened, created []*replica.Replica, err error) {
	mustExist := func(s logs.Slot) bool { return s.MustExist(g.assigned(s), made, g.Dir.Identity().Takeover) }
	open := func(s logs.Slot) (p *replica.Replica, err error) {
		if g.Life.Err() != nil {
			return nil, storage.ErrStopping
		}
		err = g.Dir.Space.Ballast.Lend(storage.ForMaintenance, func() (err error) {
			p, err = g.OpenReplica(s, g.assigned(s), mustExist(s))
			return err
		})
		if g.IsDamage(err) {
			g.Mark(g.NoteDamage(s, g.assigned(s), err))
			return nil, nil
		}
		return p, err
	}
	var old, fresh []logs.Slot
	for _, s := range g.logs.Closed(commands...) {
		if g.wants(s) && mustExist(s) {
			old = append(old, s)
		} else if g.wants(s) {
			fresh = append(fresh, s)
		}
	}
	if opened, _, err = g.logs.Open(old, open); err != nil || fresh == nil {
		return opened, nil, err
	} else if err := g.Dir.Space.MayCreate(len(fresh)); err != nil {
		return opened, nil, err
	}
	created, undo, err := g.logs.Open(fresh, open)
	if err != nil {
		undo(storage.ErrStopping)
		return opened, nil, err
	}
	return opened, created, nil
}

// sweep removes the files of the replicas that a log no longer needs here. The catalog is durable by then.
func (g *groups) sweep(c *pb.LogCommand) {
	copies, others, err := g.Dir.Copies(c.LogId)
	for _, name := range others {
		if strings.HasSuffix(name, storage.GoneSuffix) {
			err = errors.Join(err, g.Dir.Remove(filepath.Join(g.Dir.LogDir(c.LogId), name)))
		}
	}
	var strays []string
	for _, held := range copies {
		s, id, at := logs.Slot{Log: c, N: held.Partition}, raft.ReplicaID(g.Peers.Self().Id, held.Generation), g.Dir.LocateCopy(c, held)
		if s.IsStray(id, g.Dir.Identity().Takeover) {
			strays = append(strays, fmt.Sprintf("%s has a copy of %s in %s, and a forced promotion has lost the move that brought it there. "+
				"If the partition has no leader, get its records with tidemark dump", g.Dir.Name, at.Name, at.Dir))
		} else if s.IsObsolete(id) {
			g.Dir.Logger.Info("removing a replica that its partition no longer needs", "partition", at.Name, "path", at.Dir)
			err = errors.Join(err, at.Remove(g.Dir))
		}
	}
	if err != nil {
		g.Dir.Logger.Warn("the files of a former replica stay until the next start", "error", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if delete(g.mu.strays, c.LogId); strays != nil {
		g.mu.strays[c.LogId] = strays
	}
}

// close closes all groups. The logs stay published, and their calls return cause. The caller holds changing.
func (g *groups) close(cause error) error {
	err := g.logs.Close(cause)
	g.followed = nil
	g.Damages.Keep(func(*replica.Damage) bool { return false }) // they have marks
	if l := g.Meta.Swap(nil); l != nil {
		err = errors.Join(err, storage.Translate(storage.MetaName, l.Group.Close()))
	}
	return err
}

// awaitPublished returns once callers find the logs of the catalog as it is now.
func (g *groups) awaitPublished(ctx context.Context) error {
	for version := uint64(math.MaxUint64); ; {
		g.mu.Lock()
		version = min(version, g.mu.version) // it falls in a rejoin
		published, progress := g.mu.published >= version, g.mu.progress
		g.mu.Unlock()
		if published {
			return nil
		}
		select {
		case <-progress:
		case <-g.Life.Done():
			return storage.ErrStopping
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
