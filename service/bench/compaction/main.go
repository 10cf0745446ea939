// Compaction measures how much a running compaction slows appends. Run it in the directory service:
//
//	go run ./bench/compaction
//
// Each round fills a log with keyed records, three quarters of them dead. Then writers append to
// that log, one record at a time each. The round measures them before, during and after CompactLog.
// The writers call the engine directly, so no network hides a delay. The exit code is 1 if the
// median ratio of the 99th percentiles is above 1.5.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
)

const (
	valueSize = 1024 // bytes
	bar       = 1.5
)

var (
	parent  = flag.String("dir", "", "the directory for the data; the default is the temporary one")
	rounds  = flag.Int("rounds", 5, "the number of rounds")
	size    = flag.Int("mib", 128, "the size of the log before compaction, in MiB")
	writers = flag.Int("writers", 1, "the number of concurrent writers")
	quiet   = flag.Duration("quiet", time.Second, "the time without compaction, before and after it")
	share   = flag.Float64("share", 0, "Options.CompactionShare; 0 is the engine's default")
)

// result is one round. Latencies are sorted.
type result struct {
	without, with []time.Duration
	took          time.Duration
}

func quantile[T cmp.Ordered](sorted []T, q float64) T { return sorted[int(q*float64(len(sorted)-1))] }

func main() {
	flag.Parse()
	var ratios []float64
	var without, with []time.Duration
	fmt.Println("round   without: p50       p99     p99.9    with: p50       p99     p99.9   ratio   MiB/s compacted")
	for i := range *rounds {
		r, err := round()
		if err != nil {
			log.Fatal(err)
		}
		without, with = append(without, quantile(r.without, 0.99)), append(with, quantile(r.with, 0.99))
		ratios = append(ratios, float64(with[i])/float64(without[i]))
		fmt.Printf("%5d   %s %s   %5.2f   %5.0f\n", i+1, figures(r.without), figures(r.with), ratios[i], float64(*size)/r.took.Seconds())
	}
	slices.Sort(without)
	slices.Sort(with)
	slices.Sort(ratios)
	fmt.Printf("medians: p99 %d µs without, %d µs with; ratio %.2f, want at most %.1f\n",
		quantile(without, 0.5).Microseconds(), quantile(with, 0.5).Microseconds(), quantile(ratios, 0.5), bar)
	if quantile(ratios, 0.5) > bar {
		os.Exit(1)
	}
}

func figures(sorted []time.Duration) string {
	return fmt.Sprintf("%9d µs %6d µs %6d µs",
		quantile(sorted, 0.5).Microseconds(), quantile(sorted, 0.99).Microseconds(), quantile(sorted, 0.999).Microseconds())
}

func round() (r result, err error) {
	dir, err := os.MkdirTemp(*parent, "compaction")
	if err != nil {
		return r, err
	}
	defer os.RemoveAll(dir)
	e, err := engine.Open(engine.Options{Dir: dir, MaintainEvery: time.Hour, CompactionShare: *share})
	if err != nil {
		return r, err
	}
	defer e.Close()
	created, err := e.CreateLog("a", &pb.LogConfig{Compact: true})
	if err != nil {
		return r, err
	}
	p, _ := created.Partition(0)
	for range *size << 20 / valueSize / 64 {
		if err := put(p, batch(64)); err != nil {
			return r, err
		}
	}

	idle := func() error { time.Sleep(*quiet); return nil }
	var phases [4][]time.Duration // the first one warms up
	for i, during := range []func() error{idle, idle, func() error {
		defer func(began time.Time) { r.took = time.Since(began) }(time.Now())
		return e.CompactLog(context.Background(), "a")
	}, idle} {
		if phases[i], err = measure(p, during); err != nil {
			return r, err
		}
	}
	r.without, r.with = slices.Concat(phases[1], phases[3]), phases[2]
	slices.Sort(r.without)
	slices.Sort(r.with)
	return r, nil
}

func batch(n int) entry.Batch {
	records := make([]*pb.Record, n)
	for i := range records {
		records[i] = &pb.Record{Key: fmt.Append(nil, rand.IntN(*size<<20/valueSize/4)), Value: make([]byte, valueSize)}
	}
	b, _ := entry.Pack(records, entry.None) // it is small enough
	return b
}

func put(p engine.Partition, b entry.Batch) error {
	ticket, err := p.Append(b, engine.Conditions{})
	if err != nil {
		return err
	}
	return ticket.Wait(context.Background())
}

// measure returns the latencies of the appends while the function during runs.
func measure(p engine.Partition, during func() error) ([]time.Duration, error) {
	running, stop := context.WithCancel(context.Background())
	latencies := make([][]time.Duration, *writers)
	var all errgroup.Group
	for i := range latencies {
		all.Go(func() (err error) {
			for b := batch(1); err == nil && running.Err() == nil; {
				began := time.Now()
				err = put(p, b)
				latencies[i] = append(latencies[i], time.Since(began))
			}
			return err
		})
	}
	err := during()
	stop()
	err = cmp.Or(err, all.Wait())
	return slices.Concat(latencies...), err
}
