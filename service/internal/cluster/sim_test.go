package cluster_test

// The simulation runs real engines on disks of package waltest, in a bubble of testing/synctest. A
// seed decides everything: the faults, the requests, and how long each packet and each sync takes.
//
//	go test ./internal/cluster -run Simulation -v -sim.seeds 1000
//	go test ./internal/cluster -run Simulation -sim.seed 17          replays one seed, with a trace
//	go test ./internal/cluster -run Simulation -v -sim.feature wide  gives each seed that feature
//
// A process uses one core. Above 5,000 seeds, add -timeout 0. Any change of the engine or of the
// simulation may give a seed another run. So a fix needs a test of its own, not only a seed.
//
// A run has 2 to 7 engines. The network drops, repeats, delays and reorders packets, and splits. Servers
// lose power, pause, lag and are killed. Disks fail syncs, fill up and are slow. Meanwhile clients append,
// read, trim and compact, and an operator changes members and leaders. simKinds lists these events.
//
// What must hold:
//
//   - An offset never has two values. An acknowledged batch is there once, and a refused one is not.
//   - Linearizable reads and refusals are fresh.
//   - A term has one leader. A vote or an acknowledgement is durable when it is sent.
//   - No member stops without a fault. A full disk is an excuse only while a member joins, with manual
//     elections, or if even a write in place fails.
//   - Without a rollback, no partition stops as diverged. Without damage, no replica is called damaged.
//   - The files of a replica go only after it has left its raft group. Its id then never votes or
//     acknowledges again.
//   - A forced promotion loses only the offsets that it printed. The dropped records are in *.diverged.
//   - No command and no repair makes a partition less available than the operator has asked for, or
//     takes the room for appends.
//   - After the faults, the cluster takes appends, and has the same bytes, logs and groups on all
//     members. All moves have ended, and no files of former replicas are left.
//   - The command that a notice or a warning names ends it.
//
// A rollback, in which a member returns on an older copy of its disk, breaks what raft relies on.
// simrollback_test.go has the weaker rules for such a run.
//
// What is not simulated:
//
//   - TCP, TLS, the servers' protocols and the clients' libraries
//   - clocks that jump
//   - damage in the meta log, the journal or the last segment of a partition
//   - a forced promotion of a member that has missed a move
//   - a rollback together with an upgrade, with compaction or with retention
//   - compaction and retention on disks that moves can fill
//   - members of an older release
//   - named producers, and the rebalances of consumer groups
//   - descriptors of sockets, and of files other than the logs
//   - races within one step, and a leader that gathers proposals
//
// In the root of the repository, this command shows that it notices broken rules:
//
//	go run ./fuzz/mutants -patches service/internal/cluster/testdata/mutants
//
// Only the check of the terms notices the mutant force-keeps-term. It loses no record, because the
// fence between incarnations also stops the old leader.
//
// The files:
//
//	simreplay_test.go    gives a seed the same course each time, with internal/sysmon
//	simloop_test.go      the clock, the events and the actors
//	simserver_test.go    processes and their disks; simnet_test.go has the network
//	simfaults_test.go    what a seed turns on, and the faults
//	simclients_test.go   producers and readers; simmeta_test.go has the clients of the meta log
//	simoperator_test.go  changes of members, and promotions; simend_test.go ends a run
//	simcheck_test.go     the invariants; simforce_test.go has those of a forced promotion
//	simvoters_test.go    the invariants of a change of voters; simstatus_test.go has those of the status
//	simadvice_test.go    the lines of the status, and an operator who obeys them
//	simfileless_test.go  the states of replicas without files
//	simtransact_test.go  transactions, which have runs of their own
//	simfeatures_test.go  the rare situations, which have files of their own

import (
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/internal/sysmon"
)

var (
	simSeeds = flag.Uint64("sim.seeds", 0, "how many seeds the simulation runs; the default depends on -scale")
	simFirst = flag.Uint64("sim.first", 1, "the first seed of the simulation")
	simSeed  = flag.Uint64("sim.seed", 0, "run only this seed, and print its trace")
	simFails = flag.Int("sim.fails", 1, "stop the simulation after this many seeds have failed")

	simFeature = flag.String("sim.feature", "", "give each seed this feature of simfeatures_test.go")
)

// simKinds are the events that 1000 seeds must have. Otherwise the simulation proves too little.
var simKinds = []string{
	"acks", "acks of a repetition", "unknown outcomes", "refusals", "conflicts", "linearizable reads",
	"elections", "sleeps", "snapshots of the meta log", "snapshots of a partition",
	"acks of a repetition below the start", "trims", "compactions", "compacted records",
	"logs created", "logs deleted", "offsets committed",
	"packets dropped", "packets repeated", "splits", "one-way splits", "bridges",
	"power losses", "power losses of all", "kills", "stops", "pauses", "failed syncs", "full disks", "slow disks",
	"servers that became a cluster", "members added", "members demoted", "members promoted", "members removed",
	"members replaced", "transfers", "promotions", "forced promotions", "crashes in a takeover",
	"diverged records", "assignments", "cancellations", "rebalances", "drains", "factors set", "replicas removed", "balanced ends",
	"racks lost in a move", "bits flipped", "segments lost", "directories lost", "damage found", "damage undone", "uncovered partitions",
	"lags", "changes of voters", "vital racks named", "fileless replicas checked",
	"fileless replicas of later members checked", "fileless replicas of a single server checked",
	"demotions cancelled", "drains cancelled", "rebalances on advice", "factors set on advice", "voters added on advice",
}

func TestSimulation(t *testing.T) {
	n, totals := runSeeds(t, scale.Pick[uint64](t, 5, 50, 400, 100_000))
	requireKinds(t, totals, dueKinds(n))
}

// runSeeds runs the seeds that the flags ask for, or else the usual number. It returns their number and their events.
func runSeeds(t *testing.T, usual uint64) (n uint64, totals map[string]int) {
	first, n, trace := *simFirst, *simSeeds, io.Writer(nil)
	if *simSeed != 0 {
		first, n, trace = *simSeed, 1, sysmon.QuietStdout{}
	} else if n == 0 {
		n = usual
	}
	require.True(t, *simFeature == "" || featureOf(first).name != "", "there is no feature %q", *simFeature)
	t.Setenv("GODEBUG", os.Getenv("GODEBUG")+",tracebacklabels=1")
	r := newRunner(t)
	began, totals, failed := time.Now(), map[string]int{}, 0
	for seed := first; seed < first+n; seed++ {
		s := r.simulate(seed, trace)
		for kind, count := range s.counts {
			totals[kind] += count
		}
		if f := s.feature; f.name != "" && s.counts[f.kinds[0]] > 0 {
			totals["runs with the feature "+f.name]++
		}
		if s.broken != "" {
			t.Errorf("seed %d: %s\nreplay: %s", seed, s.broken, replayOf(seed))
			if failed++; failed == *simFails {
				t.FailNow()
			}
		}
	}
	var table strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(totals)) {
		fmt.Fprintf(&table, "\n%12d %s", totals[kind], kind)
	}
	t.Logf("seeds %d to %d, %d failed, %v%s", first, first+n-1, failed, time.Since(began).Round(time.Millisecond), &table)
	return n, totals
}

func requireKinds(t *testing.T, totals map[string]int, kinds []string) {
	for _, kind := range kinds {
		require.NotZero(t, totals[kind], "the seeds had no %s", kind)
	}
}

// dueKinds returns the events that n seeds must have.
func dueKinds(n uint64) (kinds []string) {
	if n >= 1000 && *simFeature == "" {
		kinds = slices.Clone(simKinds)
	}
	for _, f := range simFeatures {
		runs := n / 100 * f.percent
		if *simFeature == f.name {
			runs = n
		} else if *simFeature != "" {
			continue
		}
		if runs >= 10 {
			kinds = append(kinds, "runs with the feature "+f.name)
		}
		if runs >= 100 {
			kinds = append(kinds, f.kinds...)
		}
	}
	return kinds
}

func replayOf(seed uint64) string {
	command := fmt.Sprintf("go test ./internal/cluster -run Simulation -sim.seed %d", seed)
	if *simFeature != "" {
		command += " -sim.feature " + *simFeature
	}
	return command
}
