package wal

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// countingDisk is a disk in memory that counts the syncs of segments. Each sync takes so long.
type countingDisk struct {
	FS
	syncs atomic.Int64
}

func newCountingDisk(sync time.Duration) *countingDisk {
	d := &countingDisk{}
	d.FS = intercept(memfs.NewMem(), func(c vfs.Call) error {
		if c.Op == vfs.Sync {
			if onSegments(vfs.Sync)(c) {
				d.syncs.Add(1)
			}
			pass(sync)
		}
		return nil
	})
	return d
}

// appendAndMayLeave is appendAndWait with a context that can end. Another goroutine leads
// for such a caller.
func appendAndMayLeave(l *Log, data []byte) (LSN, error) {
	p, err := l.AppendAsync(data)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	return p.First, p.Wait(ctx)
}

var waysToAppend = map[string]func(*Log, []byte) (LSN, error){
	"Append":                          (*Log).Append,
	"AppendAsync and Wait":            appendAndWait,
	"AppendAsync and Wait, may leave": appendAndMayLeave,
	"AppendAsync and Wait, 8 KiB": func(l *Log, data []byte) (LSN, error) { // 32 of them exceed handSize
		return appendAndWait(l, append(data, make([]byte, 8<<10)...))
	},
}

// commits returns how many syncs n appends by each of the goroutines take, when
// a sync takes 100 µs.
func commits(t *testing.T, goroutines, n int, gatherOff bool, do func(*Log, []byte) (LSN, error)) (syncs int) {
	synctest.Test(t, func(t *testing.T) {
		d := newCountingDisk(100 * time.Microsecond)
		l := open(t, Options{FS: d, SegmentSize: DefaultSegmentSize, gatherOff: gatherOff}).fill(1) // the segment is open
		before, was := l.Stats(), d.syncs.Load()
		appendBy(t, l.Log, goroutines, n, do)
		after := l.Stats()
		syncs = int(after.Syncs - before.Syncs)
		require.GreaterOrEqual(t, int(d.syncs.Load()-was), syncs, "Stats().Syncs") // seals sync, too
		require.EqualValues(t, goroutines*n, after.Records-before.Records, "Stats().Records")
	})
	return syncs
}

// TestCommittersShareSyncs: nearly all goroutines share each sync. Without gathering, half
// of them do.
func TestCommittersShareSyncs(t *testing.T) {
	const n = 100
	for _, goroutines := range []int{1, 2, 8, 64, 256}[:scale.Pick(t, 4, 5, 5, 5)] {
		without := commits(t, goroutines, n, true, (*Log).Append)
		t.Logf("%3d goroutines: %6.1f records a sync without gathering", goroutines, float64(goroutines*n)/float64(without))
		if 8 <= goroutines && goroutines <= 64 { // with more, chance lets them meet
			require.GreaterOrEqual(t, without, n*4/3, "%d goroutines without gathering", goroutines)
		}
		for name, do := range waysToAppend {
			with := commits(t, goroutines, n, false, do)
			t.Logf("%3d goroutines: %6.1f records a sync with %s", goroutines, float64(goroutines*n)/float64(with), name)
			require.LessOrEqual(t, with, n*5/4, "%d goroutines with %s", goroutines, name)
		}
	}
}

// TestLoneCommitterWaitsForNobody: one goroutine commits, in each way there is. Its
// commits take as long as their syncs.
func TestLoneCommitterWaitsForNobody(t *testing.T) {
	const n, took = 300, time.Millisecond
	for _, c := range []struct {
		name string
		do   func(l *Log) error
	}{
		{"Append", func(l *Log) error {
			return second(l.Append([]byte("alone")))
		}},
		{"AppendBatch", func(l *Log) error {
			var b Batch
			b.Add([]byte("alone"))
			return second(l.AppendBatch(&b))
		}},
		{"AppendAsync and Wait", func(l *Log) error {
			return second(appendAndWait(l, []byte("alone")))
		}},
		{"AppendAsync and a Wait that may end", func(l *Log) error {
			return second(appendAndMayLeave(l, []byte("alone")))
		}},
		{"AppendAsync and Sync", func(l *Log) error {
			if _, err := l.AppendAsync([]byte("alone")); err != nil {
				return err
			}
			return l.Sync()
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := openClocked(t, Options{})
				l.slow(took)
				before, began := l.Stats().Syncs, time.Now()
				for range n {
					require.NoError(t, c.do(l.Log))
				}
				require.Equal(t, time.Duration(l.Stats().Syncs-before)*took, time.Since(began))
			})
		})
	}
}

// longestWait is how long a committer waits for others at most.
const longestWait = 1500 * time.Microsecond

// expect makes the log expect n committers, since n commit together.
func (c *clocked) expect(t *testing.T, n int) {
	appendBy(t, c.Log, n, 20, (*Log).Append)
}

// TestCommitterLeftAloneWaitsShortly: one goroutine commits after the others have stopped.
// At most its first two commits wait.
func TestCommitterLeftAloneWaitsShortly(t *testing.T) {
	const took = time.Millisecond
	for name, do := range waysToAppend {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := openClocked(t, Options{})
				l.slow(took)
				l.expect(t, 4)
				for i := range 5 {
					began := time.Now()
					require.NoError(t, second(do(l.Log, []byte("alone"))))
					waited := time.Since(began) - took
					require.LessOrEqual(t, waited, longestWait, "commit %d", i)
					require.True(t, i > 0 || waited > 0, "it expects nobody")
					require.True(t, i < 2 || waited == 0, "commit %d", i)
				}
			})
		})
	}
}

// TestSyncIsNotHeldUpByGathering calls Sync while a committer waits for others that do not
// come: once with a free lead, and once while another one leads.
func TestSyncIsNotHeldUpByGathering(t *testing.T) {
	const took = 10 * time.Millisecond
	for _, free := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := openClocked(t, Options{})
			l.slow(took)
			l.expect(t, 4)
			before, began := l.Stats().Syncs, time.Now()
			var wg sync.WaitGroup
			if !free {
				for range 4 { // and one of them leads
					wg.Go(func() { require.NoError(t, second(l.Append([]byte("together")))) })
				}
				synctest.Wait()
			}
			wg.Go(func() { require.NoError(t, second(l.Append([]byte("waits")))) })
			synctest.Wait()
			require.Equal(t, before, l.Stats().Syncs, "it waits")
			wg.Go(func() { require.NoError(t, l.Sync()) })
			wg.Wait()
			require.Equal(t, time.Duration(l.Stats().Syncs-before)*took, time.Since(began))
		})
	}
}

// TestGatheringCostsLittleWhereNobodyComesBack starts a new goroutine for each append, at
// random times, as a server does. The log's first waits cost up to 100 ms in all, until it pauses
// gathering. So a run needs that many appends at each scale: the mean is then 3% higher.
func TestGatheringCostsLittleWhereNobodyComesBack(t *testing.T) {
	t.Parallel()
	const n, took = 20_000, 100 * time.Microsecond
	for _, every := range sample(t, 3, []time.Duration{took / 4, took, 4 * took}) {
		latency := func(gatherOff bool) (mean time.Duration) {
			synctest.Test(t, func(t *testing.T) {
				l := openClocked(t, Options{gatherOff: gatherOff})
				l.slow(took)
				random := rand.New(rand.NewPCG(1, 2))
				var sum atomic.Int64
				var wg sync.WaitGroup
				for range n {
					pass(time.Duration(random.ExpFloat64() * float64(every)))
					wg.Go(func() {
						began := time.Now()
						if _, err := l.Append([]byte("x")); err != nil {
							t.Error(err)
						}
						sum.Add(int64(time.Since(began)))
					})
				}
				wg.Wait()
				mean = time.Duration(sum.Load() / n)
			})
			return mean
		}
		with, without := latency(false), latency(true)
		t.Logf("one every %v: %v with gathering, %v without", every, with, without)
		require.LessOrEqual(t, with, without*11/10)
	}
}

// TestGatheringPaysUnlessCommittersThinkForLong: each committer pauses for a random time
// between two appends.
func TestGatheringPaysUnlessCommittersThinkForLong(t *testing.T) {
	t.Parallel()
	const took = 100 * time.Microsecond
	for _, committers := range []int{2, 8, 64}[:scale.Pick(t, 2, 3, 3, 3)] {
		for _, c := range sample(t, 2, []struct {
			thinks time.Duration // mean
			least  float64
		}{{took / 10, 1.2}, {took / 3, 0.9}, {took, 0.9}, {3 * took, 0.9}}) {
			gain := gatheringGains(t, took, slices.Repeat([]time.Duration{c.thinks}, committers), committers)
			t.Logf("%2d committers that think for %v: %.2f of the throughput without gathering", committers, c.thinks, gain)
			require.Greater(t, gain, c.least)
		}
	}
}

// TestGatheringPaysBesideWhoComesNowAndThen adds a committer that appends at random times.
func TestGatheringPaysBesideWhoComesNowAndThen(t *testing.T) {
	t.Parallel()
	const took = 100 * time.Microsecond
	for _, committers := range []int{2, 8, 64}[:scale.Pick(t, 2, 3, 3, 3)] {
		for _, every := range sample(t, 3, []time.Duration{10 * took, 50 * took, 500 * took}) {
			think := append(slices.Repeat([]time.Duration{took / 50}, committers), every)
			gain := gatheringGains(t, took, think, committers)
			t.Logf("%2d committers beside one every %v: %.2f of the throughput without gathering", committers, every, gain)
			require.Greater(t, gain, 1.5)
		}
	}
}

// gatheringGains returns the throughput of the first n committers, relative to their
// throughput without gathering. Between two appends, each committer pauses for a random time
// with the given mean.
func gatheringGains(t *testing.T, took time.Duration, think []time.Duration, n int) float64 {
	appends := func(gatherOff bool) float64 {
		var done atomic.Int64
		synctest.Test(t, func(t *testing.T) {
			l := openClocked(t, Options{gatherOff: gatherOff})
			l.slow(took)
			var stop atomic.Bool
			var wg sync.WaitGroup
			for i, think := range think {
				random := rand.New(rand.NewPCG(1, uint64(i)))
				wg.Go(func() {
					for !stop.Load() {
						pass(time.Duration(random.ExpFloat64() * float64(think)))
						if _, err := l.Append([]byte("x")); err != nil {
							t.Error(err)
							return
						}
						if i < n {
							done.Add(1)
						}
					}
				})
			}
			pass(2000 * took)
			stop.Store(true)
			wg.Wait()
		})
		return float64(done.Load())
	}
	return appends(false) / appends(true)
}
