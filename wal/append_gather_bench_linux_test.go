package wal

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
)

var (
	busyDir    = flag.String("busy-dir", "", "where BenchmarkBesideComputing has its logs; the default is the directory for temporary files")
	busyFor    = flag.Duration("busy-for", time.Second, "how long it runs each time, if nobody computes")
	busyRounds = flag.Int("busy-rounds", 3, "how many rounds it makes the median of")
)

// BenchmarkBesideComputing appends beside goroutines that compute, and says
// what gathering costs there: in each round one committer, several, and several without
// gathering take turns, with files that are used again. In a closed loop each committer
// appends as soon as its last append has returned. In an open one it first waits for a
// random time. It prints medians: appends a second, in relation to those of one committer
// (of-one), and in relation to those without gathering (of-off).
//
//	go test ./wal -run - -bench BesideComputing -benchtime 1x -timeout 1h
func BenchmarkBesideComputing(b *testing.B) {
	for _, procs := range []int{1, 2} {
		for _, computing := range []int{0, 1, 2, 8, 64} {
			for _, loop := range []string{"closed", "open"} {
				for _, committers := range []int{2, 8, 64} {
					b.Run(fmt.Sprintf("procs=%d/computing=%d/%s/committers=%d", procs, computing, loop, committers), func(b *testing.B) {
						besideComputing(b, busy{procs: procs, computing: computing, open: loop == "open"}, committers)
					})
				}
			}
		}
	}
}

func besideComputing(b *testing.B, work busy, committers int) {
	var rates, ofOne, ofOff []float64
	for b.Loop() {
		const one, several, off = 0, 1, 2
		rate, err := rounds.Measure(rounds.Plan{Contestants: 3, Rounds: *busyRounds}, func(i int) (float64, error) {
			n := committers
			if i == one {
				n = 1
			}
			return work.run(b, n, i == off), nil
		})
		if err != nil {
			b.Fatal(err)
		}
		rates = append(rates, rate[several]...)
		ofOne = append(ofOne, rounds.Ratios(rate[several], rate[one])...)
		ofOff = append(ofOff, rounds.Ratios(rate[several], rate[off])...)
	}
	for _, m := range []struct {
		name string
		of   []float64
	}{{"appends/s", rates}, {"of-one", ofOne}, {"of-off", ofOff}} {
		slices.Sort(m.of)
		b.ReportMetric(m.of[len(m.of)/2], m.name)
	}
	b.ReportMetric(0, "ns/op") // says nothing
}

// busy is how BenchmarkBesideComputing loads the processors.
type busy struct {
	procs, computing int
	open             bool
}

// openEvery is the mean time between two appends of all committers of an open loop.
const openEvery = 500 * time.Microsecond

// run returns how many appends a second return.
func (w busy) run(b *testing.B, committers int, off bool) float64 {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(w.procs))
	dir, err := os.MkdirTemp(cmp.Or(*busyDir, os.TempDir()), "busy")
	if err != nil {
		b.Fatal(err)
	}
	defer os.RemoveAll(dir)
	l, err := Open(filepath.Join(dir, "log"), &Options{gatherOff: off})
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	var stop atomic.Bool
	var computing, committing sync.WaitGroup
	compute(&computing, w.computing, &stop)
	// Each that computes runs for 10 ms at a time. The warm-up has room for the first waits
	// that come back late, and a run for many turns.
	turn := time.Duration(w.computing) * 10 * time.Millisecond / time.Duration(w.procs)
	warmUp, took := *busyFor/5+6*turn, *busyFor+12*turn
	var appended atomic.Int64
	data := make([]byte, 256)
	for range committers {
		committing.Go(func() {
			for {
				if w.open {
					time.Sleep(time.Duration(rand.ExpFloat64() * float64(openEvery) * float64(committers))) // real time: it is measured
				}
				if stop.Load() {
					return
				}
				if _, err := l.Append(data); err != nil {
					b.Error(err)
					return
				}
				appended.Add(1)
			}
		})
	}
	time.Sleep(warmUp) // real time: it is measured
	before, began := appended.Load(), time.Now()
	time.Sleep(took) // real time: it is measured
	n, passed := appended.Load()-before, time.Since(began)
	stop.Store(true)
	computing.Wait()
	committing.Wait()
	return float64(n) / passed.Seconds()
}

// compute has n goroutines compute until stop.
func compute(wg *sync.WaitGroup, n int, stop *atomic.Bool) {
	for range n {
		wg.Go(func() {
			for n := uint64(1); !stop.Load(); {
				for range 1000 {
					n = n*6364136223846793005 + 1
				}
			}
		})
	}
}

// BenchmarkWaysToWait waits in each way that a committer could, beside goroutines that
// compute, and says how long that took: for 100 µs, and until another goroutine wakes it,
// which it has woken before.
func BenchmarkWaysToWait(b *testing.B) {
	const bound = 100 * time.Microsecond
	ask, answer := make(chan struct{}), make(chan struct{})
	defer close(ask)
	go func() {
		for range ask {
			answer <- struct{}{}
		}
	}()
	for _, procs := range []int{1, 2} {
		for _, computing := range []int{0, 1, 8} {
			for name, wait := range map[string]func(){
				"yield": func() {
					for began := time.Now(); time.Since(began) < bound; {
						runtime.Gosched()
					}
				},
				"park": func() {
					select {
					case <-make(chan struct{}):
					case <-time.After(bound):
					}
				},
				"woken":   func() { ask <- struct{}{}; <-answer },
				"syscall": func() { ts := syscall.NsecToTimespec(int64(bound)); _ = syscall.Nanosleep(&ts, nil) },
			} {
				b.Run(fmt.Sprintf("procs=%d/computing=%d/%s", procs, computing, name), func(b *testing.B) {
					defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(procs))
					var stop atomic.Bool
					var wg sync.WaitGroup
					compute(&wg, computing, &stop)
					for b.Loop() {
						wait()
					}
					stop.Store(true)
					wg.Wait()
				})
			}
		}
	}
}

// BenchmarkParkAndWake is what Go takes to wake goroutines, each by a channel of its own, and
// to park them again: a log that many wait for can do no more appends than that lets it.
func BenchmarkParkAndWake(b *testing.B) {
	for _, n := range []int{8, 64, 256} {
		b.Run(fmt.Sprintf("%d goroutines", n), func(b *testing.B) {
			var parked atomic.Int64
			wake := make([]chan struct{}, n)
			for i := range wake {
				wake[i] = make(chan struct{}, 1)
				go func() {
					for range wake[i] {
						parked.Add(1)
					}
				}()
			}
			for b.Loop() {
				parked.Store(0)
				for _, c := range wake {
					c <- struct{}{}
				}
				for parked.Load() < int64(n) {
					runtime.Gosched()
				}
			}
			for _, c := range wake {
				close(c)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/goroutine")
		})
	}
}
