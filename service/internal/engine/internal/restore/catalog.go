package restore

import (
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/backup"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
)

// epochsPerRestore fences the named producers of the lost server, also those that the backup does not know.
const epochsPerRestore = 100_000

// settleCatalog makes the catalog that of a new single server.
func (r *restoring) settleCatalog() {
	s, ids := r.catalog, map[string]uint64{}
	s.Roster = nil
	s.Version = 0
	for _, c := range s.Logs {
		ends := make([]uint64, c.Config.Partitions)
		for n := range ends {
			ends[n] = r.targets[backup.Partition{Log: c.LogId, N: uint32(n)}].restoredEnd
		}
		logs.NoteRestore(c, r.point.ClusterId, r.point.Incarnation, ends, time.Now())
		if c.Foundings, c.Placements = nil, nil; r.NoRetention {
			c.Config.RetentionMs = 0
		}
		if r.NoSizeLimit {
			c.Config.RetentionBytes = 0
		}
		ids[c.Log] = c.LogId
	}
	for _, p := range s.Producers {
		p.Epoch = max(p.Epoch, p.Epoch+epochsPerRestore)
	}
	r.settleTransactors()
	s.Groups = slices.DeleteFunc(s.Groups, func(g *pb.GroupState) bool {
		g.Membership, g.UsedMs = nil, time.Now().UnixMilli() // the group must not expire before its consumers are back
		g.Offsets = slices.DeleteFunc(g.Offsets, func(o *pb.GroupOffset) bool {
			t := r.targets[backup.Partition{Log: ids[o.Log], N: o.Partition}]
			if t == nil || t.at == nil { // the offset is of a deleted log
				return true
			}
			if o.Offset > t.next {
				o.Offset, o.LeaderEpoch = t.next, nil
			}
			return false
		})
		return len(g.Offsets) == 0
	})
}

// settleTransactors drops all transactional ids, which fences their producers. New transactions get numbers that no partition has.
func (r *restoring) settleTransactors() {
	var highest uint64
	for _, t := range r.targets {
		highest = max(highest, t.transactions.highest)
	}
	r.catalog.Transactors = nil
	if highest > 0 {
		r.catalog.Transactors = &pb.Transactors{Counter: highest}
	}
}
