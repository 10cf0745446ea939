package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// Differences describes where the replicas are not as the operator has asked, with one line for each
// log and kind. A warning says that copies are missing, and that no move will bring them.
func (v View) Differences(r *pb.Roster) (warnings, notices []string) {
	takers := idsOf(r, takesReplicas)
	for _, c := range v.Logs {
		var found []difference
		counts := map[difference]int{}
		for n := range int(c.Config.GetPartitions()) {
			d := Slot{c, n}.difference(r, takers)
			if d.text != "" && counts[d] == 0 {
				found = append(found, d)
			}
			counts[d]++
		}
		for _, d := range found {
			line := fmt.Sprintf("log %s, %d of %d partitions: %s", c.Log, counts[d], c.Config.Partitions, d.text)
			if d.warns {
				warnings = append(warnings, line)
			} else {
				notices = append(notices, line)
			}
		}
	}
	return warnings, notices
}

type difference struct {
	text  string
	warns bool
}

func (s Slot) difference(r *pb.Roster, takers []uint64) difference {
	p, setting := s.Placement(), int(s.Log.Config.GetReplicationFactor())
	factor := s.factor()
	if factor == 0 {
		return difference{}
	}
	has, planned := len(s.Voters(r)), final(p)
	differs := func(factor int, next string) string {
		return fmt.Sprintf("the replication factor is %d, and the number of replicas is %d; %s", factor, has, next)
	}
	advice := "run tidemark rebalance, or change the factor"
	if factor > len(takers) {
		advice = "add a voter and run tidemark rebalance, or lower the factor"
	}
	switch {
	case len(planned) > 0 && len(planned) != factor:
		if len(planned) != has {
			advice = fmt.Sprintf("it will be %d after their moves; %s", len(planned), advice)
		}
		return difference{text: differs(factor, advice), warns: len(planned) < factor}
	case has != factor && len(planned) == 0:
		return difference{text: differs(factor, advice)}
	case has != factor:
		return difference{text: differs(factor, "their moves have not ended")}
	case has != setting && setting != 0:
		return difference{text: differs(setting, "an assignment has chosen that")}
	}
	if misplaced := slices.DeleteFunc(planned, func(id uint64) bool { return slices.Contains(takers, id) }); len(misplaced) > 0 {
		return difference{text: fmt.Sprintf("%s should have no replica; %s", namesOf(r, misplaced), advice)}
	}
	return difference{}
}

// maxNamedLogs is the number of logs that a line names.
const maxNamedLogs = 5

// RackRisks returns a line for each rack that holds half of the votes of a partition or of the meta log.
func (v View) RackRisks(r *pb.Roster) (notices []string) {
	if len(idsOf(r, func(m *pb.Peer) bool { return m.Rack != "" && m.Role != pb.Peer_REMOVED })) == 0 {
		return nil
	}
	stops := map[string][]string{}
	for _, rack := range criticalRacks(r, MetaVoters(r)) {
		stops[rack] = []string{"the meta log"}
	}
	ofAll := criticalRacks(r, idsOf(r, isVoter))
	for _, c := range v.Logs {
		counts := map[string]int{}
		for n := range int(c.Config.GetPartitions()) {
			racks := ofAll
			if s := (Slot{c, n}); s.IsPlaced() {
				racks = criticalRacks(r, s.Voters(r))
			}
			for _, rack := range racks {
				counts[rack]++
			}
		}
		for rack, n := range counts {
			stops[rack] = append(stops[rack], fmt.Sprintf("log %s (%d of %d partitions)", c.Log, n, c.Config.Partitions))
		}
	}
	for _, rack := range slices.Sorted(maps.Keys(stops)) {
		name, logs := "rack "+rack, stops[rack]
		if rack == "" {
			name = "the members without a rack"
		}
		if more := len(logs) - maxNamedLogs; more > 0 {
			logs = append(logs[:maxNamedLogs], fmt.Sprintf("and %d more", more))
		}
		notices = append(notices, fmt.Sprintf("the loss of %s would stop %s", name, strings.Join(logs, ", ")))
	}
	return notices
}

func votesByRack(r *pb.Roster, voters []uint64) map[string]int {
	votes := map[string]int{}
	for _, id := range voters {
		votes[PeerByID(r, id).GetRack()]++
	}
	return votes
}

// criticalRacks returns the racks without which the voters have no majority, in any order.
func criticalRacks(r *pb.Roster, voters []uint64) (racks []string) {
	for rack, n := range votesByRack(r, voters) {
		if blocks(n, len(voters)) {
			racks = append(racks, rack)
		}
	}
	return racks
}

// AfterMoves returns the logs with each partition on its final members. It is only good for descriptions.
func (v View) AfterMoves() View {
	v.Logs = slices.Clone(v.Logs)
	for i, c := range v.Logs {
		v.Logs[i] = withPlacements(c)
		for n, p := range c.Placements {
			v.Logs[i].Placements[n] = &pb.Placement{Replicas: final(p), Factor: p.Factor}
		}
	}
	return v
}
