package cluster_test

import (
	"slices"
	"time"
)

// A feature is a rare situation that some seeds add to their plan. A run has at most one.
// The test fails if 10 runs with a feature never reach its situation, or if 100 runs miss one of its kinds.
type feature struct {
	name    string
	percent uint64     // of the seeds
	adjust  func(*sim) // changes the plan
	scene   func(*actor)
	kinds   []string // the events that its runs must have. A run counts only if it has the first
}

var simFeatures = []feature{
	{"groups", 4, planGroups, nil, []string{
		"groups checked", "memberships stored", "offsets deleted", "groups deleted", "offsets deleted with their log",
		"unknown outcomes in groups",
	}},
	{"wide", 1, planWide, useWideLogs, []string{"members with 50 partitions", "logs widened", "logs deleted"}},
	{"shrink", 3, planShrink, shrink, []string{
		"removals before a power loss", "removals from 2 voters", "removals from 3 voters", "removals from 4 voters",
		"removals with a voter down", "hidden commits",
	}},
	{"rollback", 4, planRollback, rollBack, []string{
		"rollbacks", "partitions stopped after a rollback", "members stopped after a rollback", "records saved after a rollback",
	}},
	{"full", 2, planFull, fillAllDisks, []string{"appends resumed", "disks filled by appends", "disks filled by other files", "starts on full disks"}},
	{"descriptors", 1, planDescriptors, lackDescriptors, []string{"crowded members served"}},
	{"swap", 2, planMove, swapAddresses, []string{"swaps of all addresses"}},
	{"move", 2, planMove, renewAddresses, []string{"addresses told"}},
	{"placed", 10, planPlaced, movePartitions, []string{
		"replicas removed", "assignments", "cancellations", "rebalances", "drains", "factors set", "power losses of a target", "balanced ends",
		"members added", "members demoted", "members removed", "members replaced",
		"demotions cancelled", "drains cancelled", "rebalances on advice", "factors set on advice",
	}},
	{"keys", 3, planKeys, useKeys, []string{"clusters encrypted", "reloads of keys", "lost keys named", "strangers refused"}},
	{"crowd", 1, planCrowd, crowd, []string{"crowds moved", "members with the most copies"}},
	{"rack", 3, planRack, loseRack, []string{"racks lost", "racks lost in a move", "members of a rack replaced", "cancellations"}},
	{"repair", 7, planRepair, repair, []string{
		"damage found", "bits flipped", "segments lost", "directories lost", "damage while down", "damage undone", "forced promotions after damage",
	}},
	{"uncovered", 4, planUncovered, forceInAMove, []string{"forced promotions with moves or repairs", "uncovered partitions"}},
	{"lag", 3, planLag, changeWhileLagging, []string{
		"changes while a member lags", "changes beside a voter that lags", "factors repeated", "wrong factors named",
	}},
	{"tight", 3, planTight, moveOnTightDisks, []string{
		"changes on tight disks", "repairs on tight disks", "moves that wait for room", "members kept for lack of room", "new members that wait for room",
	}},
	{"slow", 2, planSlow, catchUpSlowly, []string{"slow catch-ups"}},
	{"spread", 2, planSpread, movePartitions, []string{"changes that keep the racks", "rebalances", "members removed"}},
	{"relief", 1, planRelief, relieve, []string{"full members relieved"}},
	{"transactions", 0, planTransactions, nil, []string{"classic commits", "commits of KIP-890", "aborts"}},
}

// featureOf returns the feature of a seed, or one without a name. Any 100 seeds in a row have each
// feature as often as it says.
func featureOf(seed uint64) feature {
	slot := seed * 37 % 100
	for _, f := range simFeatures {
		if *simFeature == f.name || *simFeature == "" && slot < f.percent {
			return f
		}
		slot -= f.percent
	}
	return feature{}
}

// planScene leaves a cluster with elections, and without chores.
func (s *sim) planScene() {
	p := &s.plan
	p.manual, p.early, p.inPlace, p.chores, p.length = false, false, false, nil, min(p.length, 2*time.Second)
}

// dropFaults takes faults out of the plan.
func (s *sim) dropFaults(names ...string) {
	s.plan.faults = slices.DeleteFunc(s.plan.faults, func(name string) bool { return slices.Contains(names, name) })
	if len(s.plan.faults) == 0 {
		s.plan.faults = []string{"split"}
	}
}

// endFaultsSoon lets a scene wait for the cluster. The clients go on, and packets still get lost.
func (s *sim) endFaultsSoon() {
	s.after(s.about(time.Second), func() { s.lull = s.now() + time.Hour })
}

// takeAppends waits until each partition of the main log has acknowledged a new append.
func (a *actor) takeAppends(when string) {
	for n := range a.plan.partitions {
		a.eventually("take appends "+when, func() error { return a.appendOnce(stream{mainLog, n}) })
	}
}
