package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/service/bench/internal/peer"
)

// partitionsEach is the share of each consumer in the table "join", once the last one has joined.
const partitionsEach = 5

// joinRow is a server and a protocol.
type joinRow struct {
	name     string
	start    func(ctx context.Context, dir string) (peer.Group, error)
	protocol []kgo.Opt
}

func (p plan) joinTable(ctx context.Context, w io.Writer, bin, root string) error {
	tidemark := func(ctx context.Context, dir string) (peer.Group, error) {
		return startEmpty(ctx, dir, 1, filepath.Join(bin, "tidemark"), "serve")
	}
	kafka := func(ctx context.Context, dir string) (peer.Group, error) { return startApache(ctx, dir, 1) }
	modern := []kgo.Opt{kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer())}
	rows := []joinRow{
		{"Tidemark, consumer", tidemark, modern},
		{"Tidemark, classic with range", tidemark, []kgo.Opt{kgo.Balancers(kgo.RangeBalancer())}},
	}
	if p.apache {
		rows = append(rows, joinRow{"Kafka, consumer", kafka, modern})
	}
	members := p.partitionsOr(1005)[0]/partitionsEach - 1
	if members < 1 {
		return fmt.Errorf("-scale join wants at least %d partitions", 2*partitionsEach)
	}
	fmt.Fprintf(w, "A consumer joins %d others. Medians of %d rounds. In brackets: the lowest and the highest round.\n\n", members, p.rounds)
	fmt.Fprintln(w, "| server, group.protocol | partitions that move | that stay, and pause | longest pause | until all have their share |")
	fmt.Fprintln(w, "|---|---|---|---|---|")
	for _, row := range rows {
		joins, err := row.measure(ctx, root, members, p.rounds)
		if err != nil {
			return fmt.Errorf("%s: %w", row.name, err)
		}
		cell := func(unit string, figure func(joinCost) float64) string {
			return spread(rounds.Figures(joins, figure), unit)
		}
		fmt.Fprintf(w, "| %s | %s | %s | %s | %s |\n", row.name,
			cell("", func(j joinCost) float64 { return float64(j.moved) }),
			cell("", func(j joinCost) float64 { return float64(j.paused) }),
			cell(" s", func(j joinCost) float64 { return j.longestPause.Seconds() }),
			cell(" s", func(j joinCost) float64 { return j.took.Seconds() }))
	}
	return nil
}

// joinCost is what one new member has cost its group.
type joinCost struct {
	moved, paused      int
	longestPause, took time.Duration
}

func (row joinRow) measure(ctx context.Context, root string, members, rounds int) (joins []joinCost, _ error) {
	dir, err := os.MkdirTemp(root, "join-")
	if err != nil {
		return nil, err
	}
	servers, err := row.start(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer servers.Kill()
	topic, err := createWide(ctx, servers, topicPrefix, (members+1)*partitionsEach, nil)
	if err != nil {
		return nil, err
	}
	defer topic.close()

	g := &consumers{topic: topic, protocol: row.protocol, partitions: make([]ownership, topic.partitions)}
	defer g.resize(ctx, 0)
	for range rounds {
		if err := g.resize(ctx, members); err != nil {
			return nil, err
		}
		g.takeTally()
		began := time.Now()
		if err := g.resize(ctx, members+1); err != nil {
			return nil, err
		}
		j := g.takeTally()
		j.took = time.Since(began)
		joins = append(joins, j)
	}
	return joins, nil
}

// consumers is a group. Its members say when they begin and stop to read a partition.
type consumers struct {
	topic    *wide
	protocol []kgo.Opt
	clients  []*kgo.Client

	mu         sync.Mutex
	partitions []ownership
	tally      joinCost
	conflict   error
}

type ownership struct {
	reader, last *kgo.Client
	stopped      time.Time
}

// resize returns once that many members have even shares.
func (g *consumers) resize(ctx context.Context, members int) error {
	var closing sync.WaitGroup // one by one, each would wait for the rebalance after the last
	for len(g.clients) > members {
		closing.Go(g.clients[len(g.clients)-1].Close)
		g.clients = g.clients[:len(g.clients)-1]
	}
	closing.Wait()
	for len(g.clients) < members {
		c, err := g.topic.newClient(append([]kgo.Opt{
			kgo.ConsumerGroup("g"), kgo.ConsumeTopics(g.topic.topic),
			kgo.OnPartitionsAssigned(g.begin), kgo.OnPartitionsRevoked(g.stop), kgo.OnPartitionsLost(g.stop),
		}, g.protocol...)...)
		if err != nil {
			return err
		}
		g.clients = append(g.clients, c)
	}
	if members == 0 {
		return nil
	}
	return awaitFor(ctx, widePatience, func(context.Context) error { return g.checkShares() })
}

func (g *consumers) begin(_ context.Context, c *kgo.Client, topics map[string][]int32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, n := range topics[g.topic.topic] {
		p := &g.partitions[n]
		if p.reader != nil && p.reader != c {
			g.conflict = fmt.Errorf("partition %d has had two readers", n)
		}
		if p.last == c {
			g.tally.paused++
		} else {
			g.tally.moved++
		}
		g.tally.longestPause = max(g.tally.longestPause, time.Since(p.stopped))
		p.reader = c
	}
}

func (g *consumers) stop(_ context.Context, c *kgo.Client, topics map[string][]int32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, n := range topics[g.topic.topic] {
		if g.partitions[n].reader == c {
			g.partitions[n] = ownership{last: c, stopped: time.Now()}
		}
	}
}

// takeTally returns the tally, and begins another.
func (g *consumers) takeTally() joinCost {
	g.mu.Lock()
	defer g.mu.Unlock()
	tally := g.tally
	g.tally = joinCost{}
	return tally
}

func (g *consumers) checkShares() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	shares := map[*kgo.Client]int{}
	for _, p := range g.partitions {
		shares[p.reader]++
	}
	if shares[nil] > 0 {
		return fmt.Errorf("%d partitions have no reader", shares[nil])
	}
	least := len(g.partitions) / len(g.clients)
	for _, c := range g.clients {
		if shares[c] < least || shares[c] > least+1 {
			return fmt.Errorf("a member has %d partitions, want %d or one more", shares[c], least)
		}
	}
	return g.conflict
}
