package hosted

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
)

// reconcile opens, publishes and removes replicas until they are those of the catalog. A replica that a
// move or a repair brings here is new in the same way as one of a new log. The caller holds changing.
//
// A crash may come after a command is committed, and before its files exist. But a replica that has voted
// must never start again with empty files. The meta log's ReplicaState.Made tells the two cases apart: each replica
// from an older version of the catalog has had files, or a state in a vote file. The order of the steps keeps that true:
//
//  1. Close the replicas that are damaged or have left.
//  2. Open the replicas that must have files, and create the others.
//  3. Make the catalog durable here. If replicas are new or logs are deleted, also raise Made above its version.
//  4. Start the groups. Only from here on can a new replica vote.
//  5. Publish the logs, and delete the files that the catalog no longer needs.
//
// A member that lacks space or descriptors leaves replicas closed, and a later pass tries again. It starts
// the new ones all together or not at all, since Made cannot tell them apart.
func (g *Groups) reconcile(meta *replica.Meta) error {
	view := g.host.Catalog.View()
	if id := g.host.Dir.Identity(); view.Version == 0 && (id.MemberID != rosters.FounderID || id.Takeover != nil) {
		// The logs from before the cluster all have the version 0. So their files are made together.
		return nil
	}
	if err := view.Check(); err != nil {
		return err
	}
	made := meta.Group.State().Made

	changed := g.followPlacements(view)
	g.closeDamaged(view)

	opened, created, err := g.openMissing(view, made)
	var shortage error
	if err != nil {
		if !raft.IsShortage(err) {
			return err
		}
		shortage = fmt.Errorf("some partitions are not open: %w", err)
	}

	deleted, err := g.open.Stale(view)
	if err != nil {
		return storage.Translate(storage.MetaName, err)
	}
	if shortage == nil && made <= view.Version && len(created)+len(deleted) > 0 {
		err = meta.Group.Save(nil, func(s *pb.ReplicaState) { s.Made = view.Version + 1 })
	} else {
		err = meta.Group.Storage().Sync() // a crash must not bring back a deleted log, or an older roster
	}
	if err != nil {
		return storage.Translate(storage.MetaName, err)
	}

	for _, p := range created {
		p.Group.Found()
		if meta.Leadership().Here { // it is the first to have the files
			p.Group.Hurry()
		}
	}
	for _, p := range slices.Concat(opened, created) {
		p.Group.Start()
	}

	g.open.Reconcile(view, deleted, func(s logs.Slot) partition.Managed { return g.standIn(s, shortage) })
	g.notePublished(view, shortage)
	for _, log := range changed {
		g.removeObsolete(log)
	}
	return nil
}

// assignedID returns the raft id of the replica that the catalog gives this member, or 0.
func (g *Groups) assignedID(s logs.Slot) uint64 { return s.ReplicaOn(g.host.Peers.Self().Id) }

func (g *Groups) shouldRun(s logs.Slot) bool {
	return g.assignedID(s) != 0 && g.host.Damages.Of(s.Group()) == nil
}

// followPlacements closes the replicas that the catalog no longer names, and gives the others their placements.
// It returns the logs whose placements may have changed.
func (g *Groups) followPlacements(view logs.View) (changed []*pb.LogCommand) {
	followed := map[uint64]*pb.LogCommand{}
	for _, log := range view.Logs {
		if len(log.Placements) == 0 {
			continue
		}
		followed[log.LogId] = log
		if g.followed[log.LogId] == log { // the catalog replaces a log that changes
			continue
		}
		changed = append(changed, log)
		for n := range int(log.Config.Partitions) {
			s := logs.Slot{Log: log, N: n}
			p := g.open.At(s)
			if p == nil {
				continue
			}
			if p.Group.Self == g.assignedID(s) {
				p.Follow(s)
			} else {
				g.closeReplica(s, p)
			}
		}
	}
	g.followed = followed
	return changed
}

// closeDamaged closes the damaged replicas. It forgets those that the catalog no longer names, so their successors can open.
func (g *Groups) closeDamaged(view logs.View) {
	for _, d := range g.host.Damages.All() {
		if p := g.open.At(d.Slot); p != nil && p.Group.Self == d.Replica {
			g.closeReplica(d.Slot, p)
		}
	}
	g.host.Damages.Forget(func(d *replica.Damage) bool {
		s, found := view.Slot(d.Group())
		return !found || g.assignedID(s) != d.Replica
	})
}

func (g *Groups) closeReplica(s logs.Slot, p *replica.Replica) {
	if err := p.Close(g.host.Remote(s).Refusal()); err != nil {
		p.Logger.Debug("a replica has closed with an error", "error", err) // its files are not needed again
	}
	g.open.Put(s, nil)
}

// openMissing opens the replicas that must have files, as far as it can. It then creates all others, or none.
func (g *Groups) openMissing(view logs.View, made uint64) (opened, created []*replica.Replica, err error) {
	var toOpen, toCreate []logs.Slot
	for _, s := range g.open.Closed(view.Logs...) {
		if !g.shouldRun(s) {
			continue
		}
		if s.MustExist(g.assignedID(s), made, g.host.Dir.Identity().Takeover) {
			toOpen = append(toOpen, s)
		} else {
			toCreate = append(toCreate, s)
		}
	}
	opened, _, err = g.open.Open(toOpen, func(s logs.Slot) (*replica.Replica, error) {
		return g.openReplica(s, replica.MustExist)
	})
	if err != nil || len(toCreate) == 0 {
		return opened, nil, err
	}
	presences, err := g.presencesOfNew(toCreate)
	if err != nil {
		return opened, nil, err
	}
	if err := g.checkRoom(presences); err != nil {
		return opened, nil, err
	}
	created, undo, err := g.open.Open(toCreate, func(s logs.Slot) (*replica.Replica, error) {
		return g.openReplica(s, presences[s.Group()])
	})
	if err != nil {
		undo(storage.ErrStopping)
		return opened, nil, err
	}
	return opened, created, nil
}

// openReplica returns nil and no error for a damaged replica, since the others go on without it.
func (g *Groups) openReplica(s logs.Slot, presence replica.Presence) (*replica.Replica, error) {
	if g.host.Life.Err() != nil {
		return nil, storage.ErrStopping
	}
	id := g.assignedID(s)
	var p *replica.Replica
	err := g.host.Dir.Space.Ballast.Lend(storage.ForMaintenance, func() (err error) {
		p, err = g.host.OpenReplica(s, id, presence)
		return err
	})
	if g.host.IsDamage(err) {
		damage := g.host.Damages.Add(s, id, err)
		g.host.Damages.Persist(damage)
		return nil, nil
	}
	return p, err
}

// standIn returns what callers find in place of a replica that is not open.
func (g *Groups) standIn(s logs.Slot, shortage error) partition.Managed {
	if shortage == nil || !g.shouldRun(s) {
		return g.host.Remote(s)
	}
	name := storage.PartitionName(s.Log, s.N)
	return partition.Broken{Cause: reason.New(reason.NotLeader, "%s: on %s, %w", name, g.host.Dir.Name, shortage)}
}

// notePublished stores the results of a pass, and wakes the callers that wait for its version of the catalog.
func (g *Groups) notePublished(view logs.View, shortage error) {
	var seen Moves
	var anyPlaced bool
	for s := range view.Slots {
		anyPlaced = anyPlaced || s.IsPlaced()
		seen.AnyWaiting = seen.AnyWaiting || len(s.Placement().Next) > 0
		if s.Placement().Moving && g.open.At(s) != nil {
			seen.Running = append(seen.Running, g.open.At(s))
		}
	}
	g.host.Peers.Placed.Store(anyPlaced)

	g.mu.Lock()
	defer g.mu.Unlock()
	if shortage != nil && g.mu.shortage == nil {
		g.host.Dir.Logger.Error("this member lacks space or descriptors; trying again", "error", shortage)
	}
	g.mu.shortage = shortage
	g.mu.moves = seen
	g.host.Backlog.NotePublished(view.Version) // under mu, so that Survey sees the version with its shortage
}

// removeObsolete deletes the files of the replicas that a move or a repair has replaced. They go only when the
// catalog says that their group is whole without them. The catalog must be durable.
func (g *Groups) removeObsolete(log *pb.LogCommand) {
	dir := g.host.Dir
	copies, others, err := dir.Replicas(log.LogId)
	for _, name := range others {
		if strings.HasSuffix(name, storage.GoneSuffix) {
			removeErr := dir.Remove(filepath.Join(dir.LogDir(log.LogId), name))
			err = errors.Join(err, removeErr)
		}
	}
	var strays []string
	for _, c := range copies {
		s := logs.Slot{Log: log, N: c.Partition}
		id := raft.ReplicaID(g.host.Peers.Self().Id, c.Generation)
		at := dir.LocateCopy(log, c)
		switch {
		case s.IsStray(id, dir.Identity().Takeover):
			strays = append(strays, fmt.Sprintf(
				"%s has a copy of %s in %s, and a forced promotion has lost the move that brought it there. "+
					"If the partition has no leader, get its records with tidemark dump. "+
					"To end this warning, stop %[1]s, move that directory away, and start it", dir.Name, at.Name, at.Dir))
		case s.IsObsolete(id):
			dir.Logger.Info("removing a replica that its partition no longer needs", "partition", at.Name, "path", at.Dir)
			removeErr := at.Remove(dir)
			err = errors.Join(err, removeErr)
		}
	}
	if err != nil {
		dir.Logger.Warn("the files of a former replica stay until the next start", "error", err)
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	if strays == nil {
		delete(g.mu.strayWarnings, log.LogId)
	} else {
		g.mu.strayWarnings[log.LogId] = strays
	}
}
