package cluster_test

// On Linux, a seed takes the same course each time, also on a busy machine. On other systems, and
// with -race, it may take several. These commands compare the courses:
//
//	go test ./internal/cluster -run SeedReplays -scale ci
//	go test ./internal/cluster -run SeedReplays -sim.first 17 -sim.seeds 3000   tries a tenth of that number
//
// A runner fixes the order of the goroutines. But synctest fires the timers of one instant in a random
// order. So their goroutines stop before they use a file of a log, and go on in the order of the files.
//
// New code must follow two rules:
//
//   - Go still picks at random among the ready cases of a select, the keys of a map, and other timers
//     of one instant. Such a choice must not decide a write, a packet or a result. If it does,
//     TestSeedReplays prints the first line that differs.
//   - Print with logf, not with fmt.Println. A real system call wakes sysmon, Go's monitor thread.

import (
	"context"
	cryptorand "crypto/rand"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/internal/sysmon"
)

// A seed has the same trace each time, down to the lines of the engines' logs. A run without a
// trace has the same events, so the replay of a failed seed shows that failure.
func TestSeedReplays(t *testing.T) {
	if scale.Race {
		t.Skip("the race detector runs goroutines in a random order")
	}
	r := newRunner(t)
	if r.sysmon == nil {
		t.Skip("NOT TESTED: Go may preempt the goroutines of a run on this system")
	}
	n := max(*simSeeds/10, scale.Pick[uint64](t, 2, 20, 100, 1000))
	var previous []string
	for seed := *simFirst; seed < *simFirst+n; seed++ {
		trace, counts := r.traceOf(seed)
		again, _ := r.traceOf(seed)
		require.False(t, r.gaveUp, "each run of seed %d was disturbed: strace shows whether it makes a real system call", seed)
		for i := range min(len(trace), len(again)) {
			if trace[i] != again[i] {
				t.Fatalf("seed %d has two courses, from line %d of its trace:\n%s\n%s", seed, i+1, trace[i], again[i])
			}
		}
		require.Equal(t, len(trace), len(again), "the lines in the traces of seed %d", seed)
		require.Equal(t, counts, r.simulate(seed, nil).counts, "seed %d, with a trace and without one", seed)
		require.NotEqual(t, previous, trace, "seed %d has the trace of the seed before it", seed)
		previous = trace
	}
}

// traceOf returns the lines of a seed's trace, and its counts.
func (r *runner) traceOf(seed uint64) (lines []string, counts map[string]int) {
	var trace strings.Builder
	s := r.simulate(seed, &trace)
	runs := strings.Split(trace.String(), restartLine)
	return strings.Split(runs[len(runs)-1], "\n"), s.counts
}

// maxAttempts limits the runs of one seed while the runtime disturbs them.
const maxAttempts = 10

// A runner runs seeds so that Go's scheduler takes the goroutines in the same order each time. For
// that, the process has one processor, and nothing interrupts a goroutine: neither the garbage
// collector nor sysmon. The settings hold for the whole process, until the test ends.
type runner struct {
	t      *testing.T
	sysmon *sysmon.Monitor // nil: it cannot be kept asleep on this system
	gaveUp bool            // on a seed, after maxAttempts disturbed runs
}

func newRunner(t *testing.T) *runner {
	processors := runtime.GOMAXPROCS(1)
	percent := debug.SetGCPercent(distantGoal)
	limit := debug.SetMemoryLimit(4 << 30) // only a run that never ends reaches it
	t.Cleanup(func() {
		debug.SetMemoryLimit(limit)
		debug.SetGCPercent(percent)
		runtime.GOMAXPROCS(processors)
	})
	t.Cleanup(growStacks())
	_, _ = time.Now().Zone() // the first call reads a file
	m, err := sysmon.Find()
	if err != nil {
		t.Logf("a seed may take several courses, because Go may preempt goroutines here: %v", err)
		return &runner{t: t}
	}
	t.Cleanup(m.Close)
	return &runner{t: t, sysmon: m}
}

// simulate runs one seed. If the runtime has disturbed a run that passes, it repeats the run. The
// trace may be nil.
func (r *runner) simulate(seed uint64, trace io.Writer) *sim {
	for attempt := 1; ; attempt++ {
		s, disturbed := r.attempt(seed, trace)
		if !disturbed {
			return s
		}
		r.t.Logf("seed %d: the runtime has disturbed run %d, which may have taken another course", seed, attempt)
		if attempt == maxAttempts {
			r.gaveUp = true
		}
		if s.broken != "" || attempt == maxAttempts {
			return s
		}
		if trace != nil {
			fmt.Fprint(trace, restartLine)
		}
	}
}

// restartLine follows the trace of a run that is repeated.
const restartLine = "the runtime has disturbed this run, so it begins again\n"

func (r *runner) attempt(seed uint64, trace io.Writer) (s *sim, disturbed bool) {
	defer func(was io.Reader) { cryptorand.Reader = was }(cryptorand.Reader)
	cryptorand.Reader = &dice{timeouts: rand.NewPCG(seed, 1), ids: rand.NewPCG(seed, 2)}
	defer watchForHang(seed)()
	collectGarbage()
	asleep := r.sysmon != nil && r.sysmon.Lull() == nil

	// If a goroutine of an engine panics, its traceback has this label.
	pprof.Do(context.Background(), pprof.Labels("replay", replayOf(seed)), func(context.Context) {
		synctest.Test(r.t, func(*testing.T) {
			s = newSim(seed, trace)
			s.run()
			disturbed = r.sysmon != nil && !(asleep && r.sysmon.HasSlept())
		})
	})
	return s, disturbed
}

// distantGoal is a GOGC with which no run starts a collection.
const distantGoal = 100_000

// collectGarbage frees the memory of the last run. If the goal of the heap stayed the same, the runtime
// would return that memory to the system during the next run, with real timers. So the goal rises.
func collectGarbage() {
	debug.SetGCPercent(distantGoal / 100)
	runtime.GC()
	debug.SetGCPercent(distantGoal)
}

// watchForHang panics unless stop is called within two minutes. The clock of a bubble stands still
// while a goroutine waits for a mutex.
//
// It waits twice, so a suspended process does not look like a hang. It waits no more often, because
// each real timer wakes sysmon.
func watchForHang(seed uint64) (stop func()) {
	done := make(chan struct{})
	go func() {
		for range 2 {
			select {
			case <-done:
				return
			case <-time.After(time.Minute):
			}
		}
		debug.SetTraceback("all")
		panic("the simulation hangs; replay: " + replayOf(seed))
	}()
	return func() { close(done) }
}

// growStacks parks a goroutine with a large stack until stop is called. Go gives a new goroutine a stack of the
// average size. The engines start many short ones, and growing their stacks would take a tenth of the time.
func growStacks() (stop func()) {
	done := make(chan struct{})
	var descend func(depth int) byte
	descend = func(depth int) byte {
		var frame [32 << 10]byte
		if depth == 0 {
			<-done
			return 0
		}
		frame[depth] = descend(depth - 1)
		return frame[depth/2]
	}
	go descend(20)
	return func() { close(done) }
}

// dice replaces crypto/rand. Raft draws a timeout as one byte. Timeouts have their own source, so
// they do not depend on how many ids other goroutines have drawn.
type dice struct {
	mu            sync.Mutex
	timeouts, ids rand.Source
}

func (d *dice) Read(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	from := d.ids
	if len(p) == 1 {
		from = d.timeouts
	}
	for i := range p {
		p[i] = byte(from.Uint64())
	}
	return len(p), nil
}
