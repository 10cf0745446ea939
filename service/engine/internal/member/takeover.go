package member

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// A takeover is the one step that raft does not make safe. A member declares all its entries
// committed, and goes on as the only voter. That begins a new incarnation, which is a numbered period
// in the life of the cluster. The end of each of its logs is a fork: other copies may differ after it.
//
// Each hello names the incarnation, and members of different ones never step each other's messages.
// When a member hears of a newer one, it rejoins. It saves the records that the new leader lacks,
// and cuts its logs where they fork. Its meta log starts again from nothing.
//
// A takeover covers only the partitions of which the member has a whole replica. A cluster with
// placed partitions may need several takeovers, so each also leaves out the partitions that have a leader. Those groups go on as they were.
//
// For a takeover and for a rejoin, the write of server.json is the commit point. The other steps
// can be repeated, and Open finishes them.

var errTakeover = reason.New(reason.Stopping, "the server opens its logs again, after a forced promotion")

// uncovered returns the partitions that a takeover would leave out, by group. The caller holds changing.
func (g *groups) uncovered() map[uint64]logs.Slot {
	all := map[uint64]logs.Slot{}
	for s := range g.Catalog.View().Slots {
		p := g.logs.At(s)
		if g.Damages.Of(s.Group()) != nil || p != nil && (p.Group.Joining() || g.Peers.Placed.Load() && p.Log.Leader().Peer != nil) ||
			s.IsPlaced() && (p == nil || raft.Seat(p.Group.State().Seats, g.Peers.Self().Id) != pb.Peer_VOTER) {
			all[s.Group()] = s
		}
	}
	return all
}

// ends returns where the logs of this member end, and what a takeover there may lose. The caller holds changing.
func (g *groups) ends(uncovered map[uint64]logs.Slot) (forks []*pb.Fork, losses []*pb.Loss, err error) {
	l := g.Meta.Load()
	if l == nil || g.Life.Err() != nil {
		return nil, nil, storage.ErrStopping
	}
	end, err := l.Group.End()
	forks = append(forks, end.Fork)
	for _, p := range g.logs.All() {
		if _, skip := uncovered[p.Group.ID]; !skip {
			fork, loss, failed := p.End()
			forks, losses, err = append(forks, fork), append(losses, loss), cmp.Or(err, failed)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(uncovered)) {
		s := uncovered[group]
		forks = append(forks, s.AbsentFork(g.Dir.Identity().Takeover))
		losses = append(losses, &pb.Loss{Log: s.Log.Log, Partition: uint32(s.N), Uncovered: true})
	}
	slices.SortFunc(forks, func(a, b *pb.Fork) int { return cmp.Compare(a.GetGroup(), b.GetGroup()) })
	return forks, losses, err
}

// force takes over, unless the members that this one reaches can elect leaders.
func (m Admin) force(ctx context.Context) ([]*pb.Loss, error) {
	known := m.Dir.Identity().Takeover
	wait, cancel := context.WithTimeout(ctx, electionTimeout)
	defer cancel()
	allLed := func() bool {
		return !slices.ContainsFunc(m.Loop.Survey(), func(g raft.Standing) bool { return g.Leader == 0 && !g.Joining })
	}
	_, err := m.Confirm(wait)
	if err == nil && len(m.auditor.Stopped()) == 0 && m.Await(wait, allLed) == nil {
		return nil, reason.New(reason.Conflict, "a majority answers, so nothing need be lost: promote %s without --force", m.Peers.Self().Name)
	} else if ctx.Err() != nil {
		return nil, ctx.Err()
	}

	m.groups.changing.Lock()
	defer m.groups.changing.Unlock()
	roster, _ := m.Peers.Roster()
	listed, unopened := rosters.PeerByID(roster, m.Peers.Self().Id) != nil, m.groups.unopened()
	if m.Life.Err() != nil {
		return nil, storage.ErrStopping
	} else if unopened != nil { // their records would count as lost
		return nil, reason.New(reason.Conflict, "%s cannot be promoted by force while %w", m.Peers.Self().Name, unopened)
	} else if !roster.GetPlaces() && len(m.Damages.All()) > 0 { // an older member would drop its copies of those
		return nil, reason.New(reason.Conflict, "%s has damaged partitions, and not all members are upgraded: repair them, or promote another member", m.Peers.Self().Name)
	} else if m.Dir.Identity().Takeover != known || !listed {
		// This member may have rejoined, with an empty meta log.
		return nil, reason.New(reason.Conflict, "%s has just learned of another forced promotion: see tidemark status", m.Peers.Self().Name)
	}
	losses, err := m.groups.takeOver()
	if err != nil {
		m.Fail(err)
		return nil, reason.New(reason.UnknownOutcome, "the server has failed during the promotion, and may finish it at its next start: %w", err)
	}
	return losses, nil
}

// takeOver begins a new incarnation. The caller holds changing.
func (g *groups) takeOver() ([]*pb.Loss, error) {
	uncovered := g.uncovered()
	g.goOffline()
	all := []*raft.Group{g.Meta.Load().Group}
	for _, p := range g.logs.All() {
		all = append(all, p.Group)
	}
	for _, group := range all {
		group.Stop()
		if err := group.Storage().Sync(); err != nil && g.Damages.Of(group.ID) == nil {
			return nil, err
		}
	}
	forks, losses, err := g.ends(uncovered)
	if err != nil {
		return nil, err
	}
	id := *g.Dir.Identity()
	id.Takeover = &pb.Takeover{Incarnation: id.Takeover.GetIncarnation() + 1, By: id.MemberID, PreviousBy: id.Takeover.GetBy(), Forks: forks}
	for _, loss := range losses {
		if loss.Uncovered {
			continue
		}
		g.Dir.Logger.Warn("forced promotion: later records may be lost", "log", loss.Log, "partition", loss.Partition,
			"first_lost", loss.FirstLost, "first_doubtful", loss.FirstDoubtful)
	}
	if err := g.rewindClosed(&id); err != nil { // or a new log would get their records
		return nil, err
	}
	if err := g.restart(id); err != nil {
		return nil, err
	}
	for s := range g.Catalog.View().Slots { // the meta log may have had commands that were not applied yet
		if takeovers.ForkOf(id.Takeover, s.Group()) == nil {
			losses = append(losses, &pb.Loss{Log: s.Log.Log, Partition: uint32(s.N)})
		}
	}
	return losses, nil
}

// goOffline stops all traffic, until start.
func (g *groups) goOffline() {
	g.Peers.SetOffline(true)
	g.Loop.Discard()
}

// restart closes all groups, and starts them under a new identity. The caller holds changing.
func (g *groups) restart(id storage.Identity) error {
	g.goOffline()
	if err := g.close(errTakeover); err != nil {
		return err
	}
	if err := g.saveIdentity(id); err != nil { // the commit point
		return err
	}
	if g.held != nil {
		g.held.Close()
		g.held = nil
	}
	if id.Rejoining {
		g.logs.Withdraw()
	}
	return g.start()
}

// acceptInvitation joins the cluster that has added this server, or rejoins it after a takeover.
// The caller holds changing.
func (g *groups) acceptInvitation(h *pb.Hello) error {
	id, logger := *g.Dir.Identity(), g.Dir.Logger
	old, t := id.Takeover, h.Takeover
	switch {
	case id.MemberID == 0:
		logger.Info("joining a cluster", "cluster", h.ClusterId, "member", h.ToId)
		id.ClusterID, id.MemberID = h.ClusterId, h.ToId
	case h.ClusterId == id.ClusterID && takeovers.Compare(t, old) > 0:
		logger.Warn("another member was promoted by force; rejoining as a learner", "incarnation", t.Incarnation)
		id.Rejoining = true
		id.Unrelated = t.Incarnation != old.GetIncarnation()+1 || t.PreviousBy != old.GetBy()
	default:
		return nil
	}
	id.Takeover = t
	return g.restart(id)
}

// rejoin drops the entries that the last takeover has lost. No group may be running. It resets the
// meta log last, since that log names the partitions.
func (g *groups) rejoin() error {
	l, err := g.OpenMeta()
	if err != nil {
		return err
	}
	err = g.rewindClosed(g.Dir.Identity())
	if err = cmp.Or(err, l.Group.Close()); err != nil {
		return err
	}
	g.mu.Lock()
	g.mu.published = 0
	g.mu.Unlock()
	return g.Dir.RemoveAtOnce(g.Dir.Meta().Dir)
}

// rewindClosed rewinds the partitions that have files and are not open, for the takeover in id.
// After an earlier rejoin, the meta log may not know all logs yet. For an unknown log, it uses the id as the name.
func (g *groups) rewindClosed(id *storage.Identity) error {
	view := g.Catalog.View()
	root := filepath.Join(g.Dir.Path, storage.LogsDir)
	// The new incarnation may give the id of a deleted log to another one. So no crash must bring its files back.
	if err := g.Dir.SyncDir(root); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	names, err := g.Dir.List(root)
	for _, name := range names {
		logID, _ := strconv.ParseUint(name, 10, 64)
		c := cmp.Or(view.ByID(logID), &pb.LogCommand{LogId: logID, Log: "@" + name, Config: new(pb.LogConfig)})
		if logID == 0 {
			continue
		}
		copies, others, _ := g.Dir.Copies(logID) // it may be a file
		for _, other := range others {
			if err = cmp.Or(err, g.Dir.RemoveAtOnce(filepath.Join(root, name, other))); err != nil {
				return err
			}
		}
		for _, held := range copies {
			s := logs.Slot{Log: c, N: held.Partition}
			switch p := g.logs.At(s); {
			case err != nil:
				return err
			case c.Config.Partitions == 0 && logID < view.NextLogID: // left from a deletion
				err = g.Dir.LocateCopy(c, held).Remove(g.Dir)
			case p == nil || raft.GenerationOf(p.Group.Self) != held.Generation:
				err = g.Rewind(s, held.Generation, id)
			}
		}
	}
	return err
}
