package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/service/bench/internal/peer"
)

// The servers of the table "rates", beside ours.
const (
	baseline     = "baseline"
	narrow       = "Tidemark with one partition" // beside a column that has its own heat
	ceiling      = "Tidemark in memory"
	minimal      = "the minimal broker"
	apache       = "Kafka, no sync"
	syncedApache = "Kafka, flush.messages=1"
)

// contest is a row of the table "rates": one load on each number of partitions.
type contest struct {
	name, title string
	servers     int
	traffic
	rivals bool // Apache Kafka takes part

	// The least ratios of the rates, by the number of partitions.
	toOne, toApache map[int]float64

	entrants []*entrant
	warmths  []warmth // of Apache Kafka, for each heat
}

func contests() []*contest {
	return []*contest{
		{name: "closed", title: "one server, 64 closed loops", servers: 1, traffic: closedLoops, rivals: true,
			toOne: map[int]float64{12: 0.85, 100: 0.7, 1000: 0.5}, toApache: map[int]float64{1: 1, 12: 1, 100: 1, 1000: 1}},
		{name: "pipelined", title: "one server, pipelined", servers: 1, traffic: pipelines, rivals: true,
			toApache: map[int]float64{1: 0.9, 12: 0.85, 100: 0.8, 1000: 0.8}},
		{name: "members-closed", title: "three members, 64 closed loops", servers: 3, traffic: closedLoops, rivals: true,
			toOne: map[int]float64{12: 0.7, 100: 0.5, 1000: 0.4}},
		{name: "members-pipelined", title: "three members, pipelined", servers: 3, traffic: pipelines, rivals: true},
		{name: largeRow, title: "one server, batches of 256 KiB", servers: 1, traffic: traffic{clients: 4, size: 256 << 10}},
		{name: "latency", title: "one server, one closed loop", servers: 1, traffic: traffic{clients: 1, size: recordSize}},
	}
}

const (
	largeRow    = "large"
	topicPrefix = "wide"
)

// entrant is a topic with its clients. It takes turns with the others of its contest.
type entrant struct {
	name      string
	column    int // the number of partitions, except for narrow
	topic     *wide
	clients   *trial
	before    counters // the warm-up
	turns     []turn
	written   float64 // for each byte of the records, from the warm-up on
	elections uint64  // from the warm-up on
}

// counters only rise while the servers run.
type counters struct {
	epochs  uint64
	written int64 // bytes
}

func (e *entrant) count(ctx context.Context) (counters, error) {
	epochs, epochsErr := e.topic.epochs(ctx)
	written, err := e.topic.group.Written()
	return counters{epochs, written}, errors.Join(epochsErr, err)
}

// turn is one measurement of an entrant.
type turn struct {
	span
	p50, p99 time.Duration // 0 for a pipelined load
	busy     float64       // the share of all processors, with that of the clients
}

func (p plan) ratesTable() (table, error) {
	selected, err := only(p.only, contests(), func(c *contest) string { return c.name })
	if err == nil && p.baseline != "" {
		p.baseline, err = exec.LookPath(p.baseline)
		if err == nil {
			p.baseline, err = filepath.Abs(p.baseline)
		}
	}
	p.partitions = p.partitionsOr(1, 12, 100, 1000)
	return func(ctx context.Context, w io.Writer, bin, root string) error {
		fmt.Fprintf(w, "Medians of %d rounds of %v. In brackets: the lowest and the highest round.\n", p.rounds, p.period)
		kafka := &brokers{dir: filepath.Join(root, "kafka")}
		defer kafka.remove()
		for _, c := range selected {
			if c.servers != len(kafka.group) {
				kafka.remove()
			}
			for _, columns := range c.heats(p.partitions) {
				heat := p
				heat.partitions = columns
				if err := heat.hold(ctx, c, kafka, bin, filepath.Join(root, c.name)); err != nil {
					return fmt.Errorf("%s: %w", c.name, err)
				}
			}
			c.print(w, p.partitions)
		}
		if p.svg == "" {
			return nil
		}
		return os.WriteFile(p.svg, chart(selected, p.partitions), 0o644)
	}, err
}

// heats divides the numbers of partitions into those that are measured together. A cluster has one at a time, since
// idle partitions slow down each fetch of Kafka's followers. It begins with one that lets each broker lead, and so warm up.
func (c *contest) heats(partitions []int) [][]int {
	if c.servers == 1 {
		return [][]int{partitions}
	}
	heats := slices.Collect(slices.Chunk(partitions, 1))
	if len(heats) > 1 && partitions[0] < c.servers {
		heats[0], heats[1] = heats[1], heats[0]
	}
	return heats
}

// hold starts the servers of a heat in dir, measures them, and removes them.
func (p plan) hold(ctx context.Context, c *contest, kafka *brokers, bin, dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	var running peer.Group
	var memory string
	earlier := len(c.entrants)
	defer func() {
		for _, e := range c.entrants[earlier:] {
			e.clients.disconnect()
			e.topic.close()
		}
		running.Kill()
		os.RemoveAll(dir)
		os.RemoveAll(memory)
	}()
	// Each number of partitions gets its own Tidemark, since the topics of a server share its journal.
	start := func(name, program, dir string) error {
		for _, n := range p.partitions {
			group, err := startEmpty(ctx, dir, c.servers, program, "serve")
			if err != nil {
				return err
			}
			running = append(running, group...)
			if err := c.enter(ctx, name, group, n, nil); err != nil {
				return err
			}
		}
		return nil
	}
	enterAll := func(name string, group peer.Group, settings map[string]*string) error {
		for _, n := range p.partitions {
			if err := c.enter(ctx, name, group, n, settings); err != nil {
				return err
			}
		}
		return nil
	}
	program := filepath.Join(bin, "tidemark")
	if err := start(ours, program, dir); err != nil {
		return err
	}
	if c.servers > 1 && c.toOne[p.partitions[0]] > 0 {
		if err := start(narrow, program, dir); err != nil {
			return err
		}
	}
	if p.ceiling != "" && len(c.toOne)+len(c.toApache) > 0 {
		var err error
		memory, err = os.MkdirTemp(p.ceiling, "bench")
		if err != nil {
			return err
		}
		if err := start(ceiling, program, memory); err != nil {
			return err
		}
	}
	if p.baseline != "" {
		if err := start(baseline, p.baseline, dir); err != nil {
			return err
		}
	}
	if p.minimal && c.servers == 1 {
		home := filepath.Join(dir, "minimal")
		if err := os.Mkdir(home, 0o700); err != nil {
			return err
		}
		broker, err := peer.Start(home, filepath.Join(bin, "minimal"), fmt.Sprint("-checks=", p.checks))
		if err != nil {
			return err
		}
		broker.Kafka = broker.Address
		running = append(running, broker)
		if err := enterAll(minimal, peer.Group{broker}, nil); err != nil {
			return err
		}
	}
	if p.apache && c.rivals {
		group, err := kafka.start(ctx, c.servers)
		if err != nil {
			return err
		}
		if err := enterAll(apache, group, nil); err != nil {
			return err
		}
		if p.flush && c.servers == 1 {
			if err := enterAll(syncedApache, group, map[string]*string{"flush.messages": new("1")}); err != nil {
				return err
			}
		}
		if err := p.warmApache(ctx, c, dir); err != nil {
			return err
		}
		for _, n := range p.partitions {
			if err := c.find(apache, n).renewLargeTopic(ctx, c.traffic); err != nil {
				return err
			}
		}
	}
	if err := p.takeTurns(ctx, c, c.entrants[earlier:]); err != nil {
		return err
	}
	return kafka.clear(ctx)
}

func (c *contest) enter(ctx context.Context, name string, group peer.Group, column int, settings map[string]*string) error {
	partitions := column
	if name == narrow {
		partitions = 1
	}
	w, err := createWide(ctx, group, fmt.Sprint(topicPrefix, len(c.entrants)), partitions, settings)
	if err == nil {
		e := &entrant{name: name, column: column, topic: w}
		e.clients, err = c.connect(ctx, w)
		c.entrants = append(c.entrants, e)
	}
	if err == nil {
		err = w.check(ctx, 0) // Kafka names the leaders long before it has made their files.
	}
	return group.Explain(err)
}

// turnOf makes f a turn for package rounds. Its error names the entrant.
func turnOf(entrants []*entrant, f func(*entrant) error) func(int) error {
	return func(i int) error {
		e := entrants[i]
		if err := f(e); err != nil {
			return fmt.Errorf("%s, %d partitions: %w", e.name, e.topic.partitions, e.topic.group.Explain(err))
		}
		return nil
	}
}

func (p plan) takeTurns(ctx context.Context, c *contest, entrants []*entrant) error {
	warmUp := func(e *entrant) (err error) {
		e.before, err = e.count(ctx)
		if err != nil {
			return err
		}
		return p.warm(ctx, c, e)
	}
	play := func(e *entrant) error {
		t, err := e.play(ctx, c.traffic, p.period)
		e.turns = append(e.turns, t)
		return err
	}
	finish := func(e *entrant) error {
		now, err := e.count(ctx)
		e.elections = now.epochs - e.before.epochs
		e.written = float64(now.written-e.before.written) / float64(e.clients.bytes.Load())
		if err == nil && p.profile != "" && e.name == ours {
			err = p.record(ctx, c, e)
		}
		return errors.Join(err, e.topic.check(ctx, e.clients.records.Load()))
	}
	schedule := rounds.Plan{Contestants: len(entrants), Rounds: p.rounds, WarmUp: turnOf(entrants, warmUp)}
	if err := schedule.Run(turnOf(entrants, play)); err != nil {
		return err
	}
	return schedule.Each(turnOf(entrants, finish))
}

// play runs the load for d. It then keeps the next turn from paying for the work that this one has
// put off.
func (e *entrant) play(ctx context.Context, l traffic, d time.Duration) (t turn, err error) {
	if err := checkSpace(filepath.Dir(e.topic.group[0].Data), d); err != nil {
		return t, err
	}
	var mu sync.Mutex
	var times []time.Duration
	before, beforeErr := peer.ReadMachineTime()
	t.span, err = e.clients.runFor(ctx, l.loop(e.clients, func(took time.Duration) {
		mu.Lock()
		defer mu.Unlock()
		times = append(times, took)
	}), d)
	after, afterErr := peer.ReadMachineTime()
	err = errors.Join(err, beforeErr, afterErr)
	if err != nil {
		return t, err
	}
	t.busy = after.BusySince(before)
	slices.Sort(times)
	if len(times) > 0 {
		t.p50, t.p99 = times[len(times)/2], times[len(times)*99/100]
	}
	err = awaitQuiet(ctx, e.topic.group, d)
	if e.name == minimal && l.pipelined { // Nothing reads its file, which would fill the disk.
		err = errors.Join(err, os.Truncate(e.topic.group[0].Data, 0))
	}
	peer.SyncDisks()
	runtime.GC()
	return t, err
}

// checkSpace keeps a turn from meeting a full disk, where its clients would try again for minutes.
func checkSpace(dir string, turn time.Duration) error {
	least := min(turn.Milliseconds()*(2<<20), 1<<30)
	space, err := vfs.SpaceOf(vfs.OS(), dir)
	if err == nil && space.Free < least {
		return fmt.Errorf("%s has %d MiB free, want %d: lower -for or -rounds", dir, space.Free>>20, least>>20)
	}
	return err
}

// awaitQuiet waits until the servers take less than a fifth of a core, and at most for limit.
func awaitQuiet(ctx context.Context, group peer.Group, limit time.Duration) error {
	const look = 25 * time.Millisecond
	for began := time.Now(); time.Since(began) < limit; {
		if share, err := shareOfCore(ctx, group, look); err != nil || share < 0.2 {
			return err
		}
	}
	return nil
}

// shareOfCore returns the CPU time that the servers take during the next d, relative to d.
func shareOfCore(ctx context.Context, group peer.Group, d time.Duration) (float64, error) {
	before, beforeErr := group.CPU()
	began := time.Now()
	sleep(ctx, d)
	after, err := group.CPU()
	return float64(after-before) / float64(time.Since(began)), errors.Join(beforeErr, err, ctx.Err())
}

// record lets perf sample the servers during one more turn, which does not count.
func (p plan) record(ctx context.Context, c *contest, e *entrant) error {
	var pids []string
	for _, server := range e.topic.group {
		pids = append(pids, fmt.Sprint(server.PID()))
	}
	if err := os.MkdirAll(p.profile, 0o755); err != nil {
		return err
	}
	recording, stop := context.WithCancel(ctx)
	var loadErr error
	var loading sync.WaitGroup
	loading.Go(func() {
		_, loadErr = e.clients.run(ctx, c.loop(e.clients, ignore), func() bool { return recording.Err() == nil })
	})
	err := execute(ctx, p.profile, "perf", "record", "-g", "-o", fmt.Sprintf("%s-%d.perf", c.name, e.topic.partitions),
		"-p", strings.Join(pids, ","), "--", "sleep", fmt.Sprintf("%f", p.period.Seconds()))
	stop()
	loading.Wait()
	return errors.Join(err, loadErr)
}
