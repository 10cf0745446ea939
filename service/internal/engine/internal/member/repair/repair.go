package repair

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/decide"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/hosted"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/probe"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

const (
	attemptTicks   = 10              // between two attempts
	attemptTimeout = 5 * time.Second // for the barriers and the commit
)

// Repairer takes steps 3 and 4 in the comment of the package. Its methods are safe for concurrent use.
type Repairer struct {
	host    *replica.Host
	groups  *hosted.Groups
	prober  *probe.Prober
	decider *decide.Decider

	attempting atomic.Bool // the goroutine runs
}

// candidate is a damaged replica that has its turn, room for its copy, and a leader to copy from.
type candidate struct {
	*replica.Damage
	leader uint64 // the id of a member
}

func New(host *replica.Host, groups *hosted.Groups, prober *probe.Prober, decider *decide.Decider) *Repairer {
	return &Repairer{host: host, groups: groups, prober: prober, decider: decider}
}

// Tick starts a goroutine if an attempt is due.
func (r *Repairer) Tick(now int) {
	if now%attemptTicks == 0 && len(r.host.Damages.All()) > 0 {
		r.host.GoIfIdle(&r.attempting, r.attempt)
	}
}

// attempt renews the damaged replicas that are ready for it. It leaves all others, and each failure, to the next attempt.
func (r *Repairer) attempt() {
	turns := moves.MaxCopies - r.countCopying()
	view := r.host.Catalog.View()
	isDamaged := func(s logs.Slot) bool { return r.host.Damages.Of(s.Group()) != nil }
	census := r.prober.Census(r.host.Life, view, isDamaged)
	candidates := r.choose(view, census, turns)

	ctx, cancel := context.WithTimeout(r.host.Life, attemptTimeout)
	defer cancel()
	confirmed := r.confirm(ctx, candidates)
	if len(confirmed) > 0 {
		r.renew(ctx, census, confirmed)
	}
}

// choose returns up to limit candidates whose copies fit together. It notes in a Damage if the room is lacking.
func (r *Repairer) choose(view logs.View, census moves.Census, limit int) (chosen []candidate) {
	self := r.host.Peers.Self().Id
	room := census.Room(view)
	for _, d := range r.host.Damages.All() {
		if len(chosen) >= limit {
			break
		}
		s, found := view.Slot(d.Group())
		if !found || slices.Contains(s.Placement().Leaving, d.Replica) { // the replica goes anyway
			continue
		}
		leader := r.host.AnnouncedLeader(s).Leader
		if _, measured := census.Partitions[d.Group()].Held[leader]; !measured {
			continue
		}
		size := census.CopySize(s, self)
		lacking := room.Lacks(self, size)
		d.LackingSpace.Store(lacking)
		if lacking == 0 {
			room.Take(self, size)
			chosen = append(chosen, candidate{d, leader})
		}
	}
	return chosen
}

// confirm returns the candidates whose leaders pass a barrier without them.
func (r *Repairer) confirm(ctx context.Context, candidates []candidate) (confirmed []candidate) {
	asked := probe.GroupsByMember{}
	for _, c := range candidates {
		asked.Add(c.leader, c.Group())
	}
	reports := r.prober.Probe(ctx, asked.Members(), func(leader uint64) *peerpb.Probe {
		return &peerpb.Probe{Groups: asked[leader], Barrier: true}
	})
	passed := reports.ByReplica()
	for _, c := range candidates {
		if passed[probe.ReplicaKey{Member: c.leader, Group: c.Group()}] != nil {
			confirmed = append(confirmed, c)
		}
	}
	return confirmed
}

// renew gives the damaged replicas up, and asks for new ones.
func (r *Repairer) renew(ctx context.Context, census moves.Census, confirmed []candidate) {
	command, _ := r.decider.Commit(ctx, func(all *catalog.Catalog) (*pb.Command, error) {
		e := r.decider.Editor(all, census)
		for _, c := range confirmed {
			if r.host.Damages.Of(c.Group()) == c.Damage { // after a takeover, the barrier proves nothing
				e.Renew(c.Group(), c.Replica)
			}
		}
		return e.Command(), nil
	})
	if n := len(command.GetSetPlacements().GetChanges()); n > 0 {
		r.host.Dir.Logger.Warn("copying damaged partitions again from their leaders", "partitions", n)
	}
}

// InProgress reports whether a partition lacks this member's vote, and will get it back without the operator.
func (r *Repairer) InProgress() bool {
	if r.countCopying() > 0 {
		return true
	}
	return slices.ContainsFunc(r.host.Damages.All(), r.willBeRenewed)
}

func (r *Repairer) willBeRenewed(d *replica.Damage) bool {
	return d.LackingSpace.Load() == 0 &&
		r.host.AnnouncedLeader(d.Slot).Leader != 0 &&
		!slices.Contains(d.Placement().Leaving, d.Replica)
}

// countCopying counts the repairs of this member that have a leader to copy from. A joining replica
// belongs to a repair if this member had the partition before, and otherwise to a move.
func (r *Repairer) countCopying() (n int) {
	for _, p := range r.groups.Replicas() {
		if !p.Group.Joining() || p.Leader().Peer == nil {
			continue
		}
		before := logs.MembersBeforeMove(p.Slot().Placement()) // nil: all members
		if before == nil || slices.Contains(before, r.host.Peers.Self().Id) {
			n++
		}
	}
	return n
}
