package logs

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
)

// Differences describes where the replicas are not as the operator has asked, with one line for each
// log and kind. A warning says that copies are missing, and that no move will bring them.
func (v View) Differences(r *pb.Roster) (warnings, notices []string) {
	eligible := rosters.Eligible(r)
	for _, c := range v.Logs {
		var found []difference
		counts := map[difference]int{}
		for n := range partitionsOf(c) {
			d := Slot{Log: c, N: n}.difference(r, eligible)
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

func (s Slot) difference(r *pb.Roster, eligible []uint64) difference {
	goal := GoalOf(s.Log, s.Placement(), eligible)
	if goal.Factor == 0 {
		return difference{}
	}
	setting := int(s.Log.Config.GetReplicationFactor())
	has := len(s.Voters(r))
	planned := len(goal.Kept) + len(goal.Misplaced)
	differs := func(factor int, next string) string {
		return fmt.Sprintf("the replication factor is %d, and the number of replicas is %d; %s", factor, has, next)
	}
	advice := goal.advice(setting, len(eligible))
	switch {
	case planned > 0 && planned != goal.Factor:
		if planned != has {
			advice = fmt.Sprintf("it will be %d after their moves; %s", planned, advice)
		}
		return difference{text: differs(goal.Factor, advice), warns: planned < goal.Factor}
	case planned == 0 && has != goal.Factor:
		return difference{text: differs(goal.Factor, advice)}
	case len(goal.Misplaced) > 0:
		return difference{text: fmt.Sprintf("%s should have no replica; %s", rosters.Names(r, goal.Misplaced), advice)}
	case has != goal.Factor:
		return difference{text: differs(goal.Factor, "their moves have not ended")}
	case has != setting && setting != 0:
		return difference{text: differs(setting, "an assignment has chosen that")}
	}
	return difference{}
}

// advice says how the operator gets a partition to its goal. setting is the replication factor of its log.
func (g Goal) advice(setting, eligible int) string {
	if g.VotersLacking == 0 {
		return "run tidemark rebalance, or change the factor"
	}
	voters := "a voter"
	if g.VotersLacking > 1 {
		voters = fmt.Sprint(g.VotersLacking, " voters")
	}
	fewer := "lower the factor"
	if setting <= eligible { // the setting is low enough, and to repeat it overrules no assignment
		fewer = "assign fewer replicas"
	}
	return fmt.Sprintf("add %s and run tidemark rebalance, or %s", voters, fewer)
}

// maxNamedLogs is the number of logs that a line names.
const maxNamedLogs = 5

// RackRisks returns a line for each rack that holds half of the votes of a partition or of the meta log.
func (v View) RackRisks(r *pb.Roster) (notices []string) {
	if len(rosters.IDs(r, func(m *pb.Peer) bool { return m.Rack != "" && m.Role != pb.Peer_REMOVED })) == 0 {
		return nil
	}
	stops := map[string][]string{}
	for _, rack := range rosters.CriticalRacks(r, rosters.MetaVoters(r)) {
		stops[rack] = []string{"the meta log"}
	}
	ofAll := rosters.CriticalRacks(r, rosters.Voters(r))
	for _, c := range v.Logs {
		counts := map[string]int{}
		for n := range partitionsOf(c) {
			racks := ofAll
			if s := (Slot{Log: c, N: n}); s.IsPlaced() {
				racks = rosters.CriticalRacks(r, s.Voters(r))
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
		name := "rack " + rack
		if rack == "" {
			name = "the members without a rack"
		}
		logs := stops[rack]
		if more := len(logs) - maxNamedLogs; more > 0 {
			logs = append(logs[:maxNamedLogs], fmt.Sprintf("and %d more", more))
		}
		notices = append(notices, fmt.Sprintf("the loss of %s would stop %s", name, strings.Join(logs, ", ")))
	}
	return notices
}
