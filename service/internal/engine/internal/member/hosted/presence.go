package hosted

import (
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
)

// This file says which new replicas begin without files. An empty partition should take as little room on a
// later member as it does on the first ones, or the cluster would not fit on a disk of the same size.
//
// Raft does not depend on the choice, so members may choose differently, and so may two passes:
//
//   - A new replica has never voted or acknowledged an entry: see reconcile. It has nothing to forget.
//   - Its first state is durable before it runs, in a vote file or in its own files. So is each later vote
//     and entry, before the answer: see raft.Fileless. That holds for a learner as it does for a first voter.
//   - From then on it must exist. A replica with neither a state nor files is lost, and never empty.
//
// The replica of a move or a repair always gets files. It has a generation, and a vote file has no place for one.

// presencesOfNew returns the presence of each new replica, by its group.
func (g *Groups) presencesOfNew(slots []logs.Slot) (map[uint64]replica.Presence, error) {
	counts := map[uint64]int{}
	for _, s := range slots {
		counts[s.Log.LogId]++
	}
	presences := make(map[uint64]replica.Presence, len(slots))
	for _, s := range slots {
		presence := replica.MayCreate
		var err error
		switch {
		case raft.GenerationOf(g.assignedID(s)) != 0:
		case g.isInherited(s):
			presence, err = g.presenceOfInherited(s)
		case g.host.Dir.IsWorthFileless(counts[s.Log.LogId]):
			presence = replica.MayBeFileless
		}
		if err != nil {
			return nil, err
		}
		presences[s.Group()] = presence
	}
	return presences, nil
}

// isInherited reports whether this member is founding the cluster, and has had the partition as a single server.
func (g *Groups) isInherited(s logs.Slot) bool {
	id := g.host.Dir.Identity()
	return s.Founding().Version == 0 && id.MemberID == rosters.FounderID && id.Takeover == nil
}

// presenceOfInherited is for a replica that is new to raft, but may have records. If it has no files, only the
// single server's list proves that it is empty. That list is still true, since no replica has run yet.
func (g *Groups) presenceOfInherited(s logs.Slot) (replica.Presence, error) {
	dir := g.host.Dir
	at := dir.Locate(s.Log, s.N)
	if !dir.LacksFiles(at) {
		return replica.MayCreate, nil
	}
	isListed, err := dir.Fileless(s.Log.LogId).Has(s.N, at)
	if isListed {
		return replica.MayBeFileless, nil
	}
	if reason.Of(err) == reason.Corrupt { // a damaged list stops only this replica
		return replica.MustExist, nil
	}
	return replica.MustExist, err
}

// checkRoom returns an error if the new replicas would fill the disk.
func (g *Groups) checkRoom(presences map[uint64]replica.Presence) error {
	fileless := 0
	for _, presence := range presences {
		if presence == replica.MayBeFileless {
			fileless++
		}
	}
	return g.host.Dir.Space.MayCreate(len(presences)-fileless, fileless)
}
