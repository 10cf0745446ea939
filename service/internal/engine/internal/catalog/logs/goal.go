package logs

import (
	"cmp"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// A Goal is what the operator's settings ask of a partition. The status names each difference from it, and
// a plan removes each. Neither has a rule of its own, so the advice of the status works.
type Goal struct {
	Factor int // the number of replicas; 0: one on each member

	// The final members of a placed partition.
	Kept      []uint64
	Misplaced []uint64 // they are drained, demoted or removed

	// VotersLacking is the number of further eligible members that Factor needs. Unless it is 0, a plan leaves the
	// partition alone: a misplaced replica is better than none.
	VotersLacking int
}

// GoalOf returns the goal of a partition with the placement p. eligible is from rosters.Eligible.
func GoalOf(log *pb.LogCommand, p *pb.Placement, eligible []uint64) Goal {
	goal := Goal{Factor: FactorOf(log, p)}
	goal.VotersLacking = max(0, goal.Factor-len(eligible))
	for _, member := range FinalMembers(p) {
		if slices.Contains(eligible, member) {
			goal.Kept = append(goal.Kept, member)
		} else {
			goal.Misplaced = append(goal.Misplaced, member)
		}
	}
	return goal
}

// FactorOf returns [Goal.Factor]. An assignment overrules the setting of the log. With neither, a partition keeps its number.
func FactorOf(log *pb.LogCommand, p *pb.Placement) int {
	return cmp.Or(int(p.Factor), int(log.Config.GetReplicationFactor()), len(p.Next), len(p.Replicas))
}
