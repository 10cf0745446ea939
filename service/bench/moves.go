package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/service/bench/internal/peer"
	"github.com/tidemark/tidemark/service/client"
)

// growth takes six members through a rebalance, a restart and a drain.
type growth struct {
	plan
	w         io.Writer
	bin, root string
	peers     []string // the addresses of the members for each other
	group     peer.Group
	admin     *client.Client
	writers   []*client.Client
	phases    []phase

	mu    sync.Mutex
	acked [][]uint64 // the offsets, by partition
}

// phase is the appends of all writers during one step.
type phase struct {
	title string
	limit float64 // of the p99, relative to the usual one; 0: none
	took  time.Duration
	times []time.Duration // sorted
}

func (p phase) quantile(q float64) float64 {
	return 1000 * p.times[int(q*float64(len(p.times)-1))].Seconds()
}

const grown, factor = "grown", 3 // the log, and its replicas

func (p plan) movesTable(ctx context.Context, w io.Writer, bin, root string) (err error) {
	const founders, writers = 6, 64
	g := &growth{plan: p, w: w, bin: bin, root: root, acked: make([][]uint64, p.partitionsOr(42)[0])}
	if g.peers, err = freeAddresses(founders + 1); err != nil {
		return err
	}
	defer func() {
		for _, c := range append(g.writers, g.admin) {
			if c != nil {
				c.Close()
			}
		}
		err = g.group.Explain(err)
		g.group.Kill()
	}()
	for range founders {
		if err := g.add(ctx); err != nil {
			return err
		}
	}
	for range writers {
		c, err := client.New(g.group[0].Address, nil)
		if err != nil {
			return err
		}
		g.writers = append(g.writers, c)
	}

	var before map[string]int64
	usual := func() error { sleep(ctx, p.period); return nil }
	move := func(drain string, receivers uint64) func() error { // they share this machine, and so the rate
		return func() error {
			_, err := g.admin.Rebalance(ctx, &client.RebalanceRequest{Drain: drain, BytesPerSecond: uint64(p.rateMiB) << 20 / receivers})
			if err != nil {
				return err
			}
			return g.awaitEven(ctx)
		}
	}
	for _, step := range []func() error{
		func() error { return g.admin.DeleteLog(ctx, topic) },
		func() error { return g.awaitEven(ctx) },
		func() error {
			_, err := g.admin.CreateLog(ctx, grown, &client.LogConfig{Partitions: uint32(len(g.acked)), ReplicationFactor: new(uint32(factor))})
			return err
		},
		func() error { return g.fill(ctx) },
		func() error { return g.awaitEven(ctx) },
		func() (err error) { before, err = g.printShares(ctx, nil); return err },
		func() error { return g.warmUp(ctx) },
		func() error { return g.measure(ctx, "usual, before", 0, usual) },
		func() error { return g.add(ctx) },
		func() error { return g.awaitStatus(ctx, func(*client.Status) bool { return true }) },
		func() error { return g.measure(ctx, "a rebalance to a seventh member", 2, move("", 1)) },
		func() error { _, err := g.printShares(ctx, before); return err },
		func() error { return g.group[1].Stop() },
		func() error { return g.measure(ctx, "a member is down", 0, usual) },
		func() error {
			return g.measure(ctx, "it starts, and its leaders return", 2, func() error { return errors.Join(g.start(1), g.awaitEven(ctx)) })
		},
		func() error { return g.measure(ctx, "a drain", 2, move("m2", founders)) },
		func() error { return g.measure(ctx, "usual, after", 0, usual) },
		func() error { return g.check(ctx) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	g.printPhases()
	return nil
}

// start starts member i, which may be the next new one.
func (g *growth) start(i int) error {
	name := fmt.Sprint("m", i)
	command := []string{filepath.Join(g.bin, "tidemark"), "serve", "--name", name, "--peer-listen", g.peers[i]}
	if i == 0 {
		command = append(command, "--bootstrap")
	}
	if err := os.MkdirAll(filepath.Join(g.root, name), 0o700); err != nil {
		return err
	}
	p, err := peer.ServeBy(filepath.Join(g.root, name), command)
	if err == nil {
		g.group = slices.Replace(g.group, i, min(i+1, len(g.group)), p)
	}
	return err
}

func (g *growth) add(ctx context.Context) (err error) {
	i := len(g.group)
	if err = g.start(i); err == nil && i == 0 {
		g.admin, err = client.New(g.group[0].Address, nil)
	} else if err == nil {
		_, err = g.admin.AddMember(ctx, &client.AddMemberRequest{Id: fmt.Sprint("m", i), PeerAddress: g.peers[i]})
	}
	return err
}

// awaitStatus waits until all members are well, nothing moves, and the status matches.
func (g *growth) awaitStatus(ctx context.Context, match func(*client.Status) bool) error {
	return awaitFor(ctx, widePatience, func(ctx context.Context) error {
		sleep(ctx, 200*time.Millisecond) // A status is work for each member.
		s, err := g.admin.Status(ctx)
		if err == nil && (s.Moves+s.Leaderless > 0 || slices.ContainsFunc(s.Members, func(m *client.Member) bool { return !m.Live || !m.Settled || m.Behind }) || !match(s)) {
			return fmt.Errorf("the cluster has not settled: %v", s)
		}
		return err
	})
}

func (g *growth) awaitEven(ctx context.Context) error {
	return g.awaitStatus(ctx, func(s *client.Status) bool {
		var leads []uint32
		for _, m := range s.Members {
			if !m.Draining {
				leads = append(leads, m.Leads)
			}
		}
		return slices.Max(leads)-slices.Min(leads) <= 1
	})
}

func (g *growth) append(ctx context.Context, c *client.Client, partition int, value []byte) error {
	offset, err := c.Log(grown).Partition(uint32(partition)).Append(ctx, &client.Record{Value: value})
	if err == nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.acked[partition] = append(g.acked[partition], offset)
	}
	return err
}

// fill appends -disk MiB, in turn to each partition.
func (g *growth) fill(ctx context.Context) error {
	source, value := noise(), make([]byte, 64<<10)
	for i := range max(g.diskMiB<<20/len(value), len(g.acked)) {
		source.Read(value)
		if err := g.append(ctx, g.admin, i%len(g.acked), value); err != nil {
			return err
		}
	}
	return nil
}

// warmUp lets each writer find the leader of each partition.
func (g *growth) warmUp(ctx context.Context) error {
	var loops errgroup.Group
	for _, c := range g.writers {
		loops.Go(func() (err error) {
			for partition := 0; partition < len(g.acked) && err == nil; partition++ {
				err = g.append(ctx, c, partition, nil)
			}
			return err
		})
	}
	return loops.Wait()
}

// measure runs a closed loop on each writer while step runs. Each append goes to a random partition.
func (g *growth) measure(ctx context.Context, title string, limit float64, step func() error) error {
	var loops errgroup.Group
	times, began := make([][]time.Duration, len(g.writers)), time.Now()
	running, stop := context.WithCancel(ctx)
	for i, c := range g.writers {
		loops.Go(func() error {
			for source, value := noise(), make([]byte, recordSize); times[i] == nil || running.Err() == nil; {
				source.Read(value)
				began := time.Now()
				if err := g.append(ctx, c, rand.N(len(g.acked)), value); err != nil {
					return err
				}
				times[i] = append(times[i], time.Since(began))
			}
			return nil
		})
	}
	err := step()
	stop()
	if err := errors.Join(err, loops.Wait()); err != nil {
		return fmt.Errorf("%s: %w", title, err)
	}
	g.phases = append(g.phases, phase{title, limit, time.Since(began), slices.Sorted(slices.Values(slices.Concat(times...)))})
	return nil
}

// check requires that each offset was acknowledged once. A lost record would free its offset for another
// one, and a repeated record would take an offset without an acknowledgement.
func (g *growth) check(ctx context.Context) error {
	for partition, acked := range g.acked {
		offsets, err := g.admin.Log(grown).Partition(uint32(partition)).Linearizable().Offsets(ctx)
		if err != nil {
			return err
		}
		end, n := offsets.HighWatermark, len(acked)
		if slices.Sort(acked); len(slices.Compact(acked)) != n || uint64(n) != end || acked[n-1] != end-1 {
			return fmt.Errorf("partition %d has %d records, and has not acknowledged each of them once: %d acknowledgements", partition, end, n)
		}
	}
	return nil
}

// printShares measures the directories of all replicas, and returns their sizes. It compares them with
// earlier ones, unless those are nil.
func (g *growth) printShares(ctx context.Context, earlier map[string]int64) (map[string]int64, error) {
	status, err := g.admin.Status(ctx)
	if err != nil {
		return nil, err
	}
	sizes, held, partitions := map[string]int64{}, make([]int64, len(g.group)), map[string][]float64{}
	var all, moved int64
	for i, p := range g.group {
		dirs, _ := filepath.Glob(filepath.Join(p.Data, "logs", "*", "*"))
		for _, dir := range dirs {
			segments, _ := filepath.Glob(filepath.Join(dir, "wal", "*.seg"))
			for _, path := range segments {
				data, _ := os.ReadFile(path) // A former replica may go meanwhile.
				sizes[dir] += int64(len(bytes.TrimRight(data, "\x00")))
			}
			n, _, _ := strings.Cut(filepath.Base(dir), ".")
			partitions[n], held[i], all = append(partitions[n], float64(sizes[dir])), held[i]+sizes[dir], all+sizes[dir]
			if _, found := earlier[dir]; !found {
				moved += sizes[dir]
			}
		}
	}
	var data float64
	for _, copies := range partitions {
		data += rounds.Median(copies)
	}
	fmt.Fprintf(g.w, "\n| %d partitions, %.0f MiB | share of the data | off even, %% | leaders |\n|---|---|---|---|\n", len(partitions), data/(1<<20))
	for i, m := range status.Members {
		share := float64(held[i]) / data
		off := 100 * math.Abs(share*float64(len(g.group))/factor-1)
		fmt.Fprintf(g.w, "| %s | %.3f | %.1f%s | %d |\n", m.Id, share, off, bar{"<=", 10}.verdict(off), m.Leads)
	}
	if ratio := float64(moved) / (float64(all) / float64(len(g.group))); earlier != nil {
		fmt.Fprintf(g.w, "\nThe new replicas have %d MiB: %.2f times the least possible%s.\n", moved>>20, ratio, bar{"<=", 1.2}.verdict(ratio))
	}
	return sizes, nil
}

func (g *growth) printPhases() {
	usual := (g.phases[0].quantile(0.99) + g.phases[len(g.phases)-1].quantile(0.99)) / 2
	fmt.Fprintf(g.w, "\n| %d writers, moves at %d MiB/s in all | s | records/s | p50, ms | p99, ms | slowest, ms | p99 to the usual one |\n|---|---|---|---|---|---|---|\n", len(g.writers), g.rateMiB)
	for _, p := range g.phases {
		ratio := p.quantile(0.99) / usual
		fmt.Fprintf(g.w, "| %s | %.1f | %.0f | %.1f | %.1f | %.0f | %.2f%s |\n", p.title, p.took.Seconds(), float64(len(p.times))/p.took.Seconds(),
			p.quantile(0.5), p.quantile(0.99), p.quantile(1), ratio, bar{"<=", p.limit}.verdict(ratio))
	}
	fmt.Fprintln(g.w, "\nNo writer got an error, and no record was lost or repeated.")
}
