package probe

import (
	"fmt"
	"maps"
	"slices"

	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// GroupsByMember has the ids of some groups, for each member that is to be asked about them.
type GroupsByMember map[uint64][]uint64

func (g GroupsByMember) Add(member, group uint64) { g[member] = append(g[member], group) }

// Members returns the ids of the members, in order.
func (g GroupsByMember) Members() []uint64 { return slices.Sorted(maps.Keys(g)) }

// Reports has a report for each member that has answered, by its id.
type Reports map[uint64]*peerpb.Report

// ReplicaKey names the replica of a group on a member.
type ReplicaKey struct{ Member, Group uint64 }

// ByReplica returns what the reports say about groups.
func (r Reports) ByReplica() map[ReplicaKey]*peerpb.GroupReport {
	all := map[ReplicaKey]*peerpb.GroupReport{}
	for member, report := range r {
		for _, g := range report.Groups {
			all[ReplicaKey{member, g.Group}] = g
		}
	}
	return all
}

const maxWarnings = 5 // of one kind

// Abridge shortens the warnings of one kind for a report or a status. A last line has the number of the others, and then rest.
func Abridge(warnings []string, rest string) []string {
	if len(warnings) <= maxWarnings {
		return warnings
	}
	return append(warnings[:maxWarnings], fmt.Sprint(len(warnings)-maxWarnings, " ", rest))
}
