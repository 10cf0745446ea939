package cluster_test

// The simulation runs real engines on disks of package waltest, in a bubble of testing/synctest. A
// seed decides everything: the faults, the requests, and how long each packet and each sync takes.
//
//	go test ./cluster -run Simulation -v -sim.seeds 1000
//	go test ./cluster -run Simulation -sim.seed 17          replays one seed, with a trace
//	go test ./cluster -run Simulation -v -sim.feature wide  gives each seed that feature
//
// In the root of the repository, this command shows that it notices broken rules:
//
//	go run ./fuzz/mutants -patches service/cluster/testdata/mutants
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

	"github.com/tidemark/tidemark/internal/scale"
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
	"lags", "changes of voters", "vital racks named",
}

func TestSimulation(t *testing.T) {
	first, n, trace := *simFirst, *simSeeds, io.Writer(nil)
	if *simSeed != 0 {
		first, n, trace = *simSeed, 1, sysmon.QuietStdout{}
	} else if n == 0 {
		n = scale.Pick[uint64](t, 5, 50, 400, 100_000)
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
				return
			}
		}
	}
	var table strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(totals)) {
		fmt.Fprintf(&table, "\n%12d %s", totals[kind], kind)
	}
	t.Logf("seeds %d to %d, %d failed, %v%s", first, first+n-1, failed, time.Since(began).Round(time.Millisecond), &table)
	for _, kind := range dueKinds(n) {
		require.NotZero(t, totals[kind], "%d seeds had no %s", n, kind)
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
	command := fmt.Sprintf("go test ./cluster -run Simulation -sim.seed %d", seed)
	if *simFeature != "" {
		command += " -sim.feature " + *simFeature
	}
	return command
}
