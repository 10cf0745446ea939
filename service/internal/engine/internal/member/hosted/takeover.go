package hosted

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
)

// A takeover, or forced promotion, is the one step that raft does not make safe. A member declares all its entries
// committed, and goes on as the only voter. That begins a new incarnation, which is a numbered period
// in the life of the cluster. The end of each of its logs is a fork: other copies may differ after it.
//
// Each hello names the incarnation, and members of different ones never step each other's messages.
// When a member hears of a newer one, it rejoins: see join.go.
//
//	the member that takes over                    a member that rejoins
//	1. stops and syncs its groups                 1. closes its groups
//	2. notes the forks, and closes its groups     2. saves the takeover and Rejoining in server.json
//	3. saves the takeover in server.json          3. saves the records that the new leader lacks, and cuts them off
//	4. opens each group as its only voter         4. begins an empty meta log, and clears Rejoining
//
// For both, the write of the takeover is the commit point. The later steps can be repeated, so the next
// start finishes them after a crash.
//
// A takeover covers only the partitions of which the member has a whole replica. A cluster with
// placed partitions may need several takeovers, so each also leaves out the partitions that have a leader.
// Those groups go on as they were.

var errTakeover = reason.New(reason.Stopping, "the server opens its logs again, after a forced promotion")

// PreviewTakeover returns what TakeOver may lose, and changes nothing.
func (g *Groups) PreviewTakeover() ([]*pb.Loss, error) {
	g.changing.Lock()
	defer g.changing.Unlock()
	_, losses, err := g.ends(g.uncovered())
	return losses, err
}

// TakeOver begins a new incarnation, and returns what may be lost. known is the last takeover at the time of the
// caller's decision. If a step fails, the member fails, and the reason is UnknownOutcome.
func (g *Groups) TakeOver(known *pb.Takeover) ([]*pb.Loss, error) {
	g.changing.Lock()
	defer g.changing.Unlock()
	if err := g.mayTakeOver(known); err != nil {
		return nil, err
	}
	losses, err := g.beginIncarnation()
	if err != nil {
		g.host.Fail(err)
		return nil, reason.New(reason.UnknownOutcome,
			"the server has failed during the promotion, and may finish it at its next start: %w", err)
	}
	return losses, nil
}

func (g *Groups) mayTakeOver(known *pb.Takeover) error {
	roster, _ := g.host.Peers.Roster()
	self := g.host.Peers.Self()
	shortage := g.Shortage()
	switch {
	case g.host.Life.Err() != nil:
		return storage.ErrStopping
	case shortage != nil: // the records of the closed replicas would count as lost
		return reason.New(reason.Conflict, "%s cannot be promoted by force while %w", self.Name, shortage)
	case g.host.Dir.Identity().Takeover != known || rosters.PeerByID(roster, self.Id) == nil:
		// This member may have rejoined, with an empty meta log.
		return reason.New(reason.Conflict, "%s has just learned of another forced promotion: see tidemark status", self.Name)
	}
	return nil
}

// beginIncarnation takes the four steps of the member that takes over. The caller holds changing.
func (g *Groups) beginIncarnation() ([]*pb.Loss, error) {
	uncovered := g.uncovered() // while the groups still know their leaders
	g.goOffline()
	if err := g.stopAndSync(); err != nil {
		return nil, err
	}
	forks, losses, err := g.ends(uncovered)
	if err != nil {
		return nil, err
	}
	id := *g.host.Dir.Identity()
	id.Takeover = &pb.Takeover{
		Incarnation: id.Takeover.GetIncarnation() + 1,
		By:          id.MemberID,
		PreviousBy:  id.Takeover.GetBy(),
		Forks:       forks,
	}
	for _, loss := range losses {
		if len(loss.DoubtfulTransactions) > 0 {
			g.host.Dir.Logger.Warn("forced promotion: transactions may be torn", "log", loss.Log, "partition", loss.Partition,
				"transactions", loss.DoubtfulTransactions)
		}
		if !loss.Uncovered {
			g.host.Dir.Logger.Warn("forced promotion: later records may be lost", "log", loss.Log, "partition", loss.Partition,
				"first_lost", loss.FirstLost, "first_doubtful", loss.FirstDoubtful)
		}
	}
	if err := g.rewindClosed(&id); err != nil { // or a new log would get their records
		return nil, err
	}
	if err := g.restart(id); err != nil {
		return nil, err
	}
	for s := range g.host.Catalog.View().Slots { // the meta log may have had commands that were not applied yet
		if takeovers.ForkOf(id.Takeover, s.Group()) == nil {
			losses = append(losses, &pb.Loss{Log: s.Log.Log, Partition: uint32(s.N)})
		}
	}
	return losses, nil
}

// stopAndSync fixes the ends of all logs, so that no crash can leave one shorter than its fork.
func (g *Groups) stopAndSync() error {
	all := []*raft.Group{g.host.Meta().Group}
	for _, p := range g.open.All() {
		all = append(all, p.Group)
	}
	for _, group := range all {
		group.Stop()
		err := group.Sync()
		if err != nil && g.host.Damages.Of(group.ID) == nil {
			return err
		}
	}
	return nil
}

// uncovered returns the partitions that a takeover would leave out, by group. The caller holds changing.
func (g *Groups) uncovered() map[uint64]logs.Slot {
	all := map[uint64]logs.Slot{}
	for s := range g.host.Catalog.View().Slots {
		if !g.wouldCover(s) {
			all[s.Group()] = s
		}
	}
	return all
}

func (g *Groups) wouldCover(s logs.Slot) bool {
	p := g.open.At(s)
	switch {
	case g.host.Damages.Of(s.Group()) != nil:
		return false
	case p == nil:
		return !s.IsPlaced()
	case p.Group.Joining():
		return false
	case g.host.Peers.Placed.Load() && p.Log.Leader().Peer != nil:
		return false
	case s.IsPlaced():
		return raft.Seat(p.Group.State().Seats, g.host.Peers.Self().Id) == pb.Peer_VOTER
	}
	return true
}

// ends returns where the logs of this member end, and what a takeover there may lose. The caller holds changing.
func (g *Groups) ends(uncovered map[uint64]logs.Slot) (forks []*pb.Fork, losses []*pb.Loss, err error) {
	meta := g.host.Meta()
	if meta == nil || g.host.Life.Err() != nil {
		return nil, nil, storage.ErrStopping
	}
	end, err := meta.Group.End()
	forks = append(forks, end.Fork)
	for _, p := range g.open.All() {
		if _, leftOut := uncovered[p.Group.ID]; leftOut {
			continue
		}
		fork, loss, endErr := p.End()
		forks = append(forks, fork)
		losses = append(losses, loss)
		err = cmp.Or(err, endErr)
	}
	for _, group := range slices.Sorted(maps.Keys(uncovered)) {
		s := uncovered[group]
		forks = append(forks, s.AbsentFork(g.host.Dir.Identity().Takeover))
		losses = append(losses, &pb.Loss{Log: s.Log.Log, Partition: uint32(s.N), Uncovered: true})
	}
	g.noteDoubtfulTransactions(losses)
	slices.SortFunc(forks, func(a, b *pb.Fork) int { return cmp.Compare(a.GetGroup(), b.GetGroup()) })
	return forks, losses, err
}

// noteDoubtfulTransactions lists for each loss the transactions that the catalog or the partition has as unfinished.
func (g *Groups) noteDoubtfulTransactions(losses []*pb.Loss) {
	byGroup := map[uint64][]string{}
	listed := map[uint64]*pb.Transactor{}
	for _, t := range g.host.Catalog.Transactors().Unfinished() {
		listed[t.Number] = t
		for _, group := range t.Partitions {
			byGroup[group] = append(byGroup[group], t.Name)
		}
	}
	for _, p := range g.open.All() {
		for _, open := range p.OpenTransactions() {
			if t := listed[open.Number]; !transactors.HasPartition(t, p.Group.ID) {
				byGroup[p.Group.ID] = append(byGroup[p.Group.ID], cmp.Or(t.GetName(), fmt.Sprint("producer ", open.Producer.ID)))
			}
		}
	}
	for _, loss := range losses {
		loss.DoubtfulTransactions = byGroup[logs.GroupID(g.host.Catalog.Find(loss.Log).GetLogId(), int(loss.Partition))]
	}
}
