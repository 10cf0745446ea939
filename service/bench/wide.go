package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/service/bench/internal/peer"
	"github.com/tidemark/tidemark/service/client"
)

func (p *plan) setPartitions(list string) error {
	for field := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(field)
		if err != nil || n < 1 {
			return fmt.Errorf("got %q, want a number above 0", field)
		}
		p.partitions = append(p.partitions, n)
	}
	slices.Sort(p.partitions)
	p.partitions = slices.Compact(p.partitions)
	return nil
}

func (p plan) partitionsOr(defaults ...int) []int {
	if len(p.partitions) == 0 {
		return defaults
	}
	return p.partitions
}

func (p plan) scaleTable() (table, error) {
	switch {
	case p.cluster:
		return nil, errors.New("-scale and -cluster are two tables: choose one")
	case p.scale == "rates":
		return p.ratesTable()
	case p.scale == "life":
		return p.lifeTable()
	case p.scale == "moves" && (p.rateMiB < 1 || len(p.partitions) > 1):
		return nil, errors.New("-scale moves wants a -rate above 0, and one number of -partitions")
	case p.scale == "moves":
		return p.movesTable, nil
	case p.scale == "join":
		return p.joinTable, nil
	case p.scale == "transactions":
		return p.transactionsTable, nil
	case p.scale == "elections":
		return func(ctx context.Context, w io.Writer, bin, root string) error {
			for _, n := range p.partitionsOr(1000) {
				if err := p.countElections(ctx, w, bin, root, n); err != nil {
					return err
				}
			}
			return nil
		}, nil
	}
	return nil, fmt.Errorf("-scale is %q, want rates, life, elections, moves, join or transactions", p.scale)
}

// startEmpty starts one server or three members in a new directory below root. They have no log.
func startEmpty(ctx context.Context, root string, servers int, serve ...string) (group peer.Group, err error) {
	dir, err := os.MkdirTemp(root, "servers-")
	if err != nil {
		return nil, err
	}
	if servers > 1 {
		group, err = startCluster(ctx, dir, serve)
	} else {
		group = make(peer.Group, 1)
		group[0], err = peer.ServeBy(dir, serve)
	}
	if err != nil {
		return nil, err
	}
	c, err := client.New(group[0].Address, nil)
	if err == nil {
		defer c.Close()
		err = c.DeleteLog(ctx, topic) // It would count towards the limit of partitions.
	}
	if err != nil {
		group.Kill()
		return nil, err
	}
	return group, nil
}

// wide is a topic with any number of partitions, at Tidemark or Apache Kafka.
type wide struct {
	kafkaConn  // for all but the load; a record names its partition
	group      peer.Group
	partitions int

	mu struct {
		sync.Mutex
		leaders []string  // their addresses, by partition
		asked   time.Time // for them
	}
}

// createWide returns once each partition has a leader.
func createWide(ctx context.Context, group peer.Group, name string, partitions int, settings map[string]*string) (*wide, error) {
	w, err := openWide(group, name, partitions)
	if err != nil {
		return nil, err
	}
	admin := kadm.NewClient(w.client)
	admin.SetTimeoutMillis(int32(widePatience.Milliseconds()))
	if _, err = admin.CreateTopic(ctx, int32(partitions), -1, settings, name); err == nil {
		_, err = w.leaders(ctx, time.Now())
	}
	if err != nil {
		w.close()
		return nil, fmt.Errorf("create %d partitions: %w", partitions, err)
	}
	return w, nil
}

func openWide(group peer.Group, name string, partitions int) (w *wide, err error) {
	w = &wide{kafkaConn: kafkaConn{topic: name}, group: group, partitions: partitions}
	w.client, err = w.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return w, err
}

// newClient returns a client that looks for a new leader at once. By default it would wait for 5 s.
func (w *wide) newClient(options ...kgo.Opt) (*kgo.Client, error) {
	var seeds []string
	for _, p := range w.group {
		seeds = append(seeds, p.Kafka)
	}
	return kgo.NewClient(append(options, kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic(w.topic),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.AlwaysRetryEOF(),
		kgo.RecordDeliveryTimeout(widePatience), kgo.MetadataMinAge(retryAfter),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryAfter }))...)
}

const (
	retryAfter   = 50 * time.Millisecond
	widePatience = 3 * time.Minute // for the start of a JVM, and for work on all partitions
)

// dialKeyed returns a client of franz-go that spreads its records by random keys.
func (w *wide) dialKeyed() (conn, error) {
	c, err := w.newClient()
	return kafkaConn{c, w.topic, true}, err
}

// leaders returns the address of each partition's leader, as of a time or later.
func (w *wide) leaders(ctx context.Context, since time.Time) ([]string, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.leaders != nil && w.mu.asked.After(since) {
		return w.mu.leaders, nil
	}
	leaders, asked := make([]string, w.partitions), time.Now()
	err := awaitFor(ctx, widePatience, func(ctx context.Context) error {
		m, err := kadm.NewClient(w.client).Metadata(ctx, w.topic)
		if err != nil {
			return err
		}
		brokers := map[int32]string{}
		for _, b := range m.Brokers {
			brokers[b.NodeID] = net.JoinHostPort(b.Host, fmt.Sprint(b.Port))
		}
		for i := range leaders {
			p, ok := m.Topics[w.topic].Partitions[int32(i)]
			if leaders[i] = brokers[p.Leader]; !ok || p.Err != nil || leaders[i] == "" {
				return fmt.Errorf("partition %d has no leader", i)
			}
		}
		return nil
	})
	if err == nil {
		w.mu.leaders, w.mu.asked = leaders, asked
	}
	return leaders, err
}

// epochs adds up the epochs of a cluster's partitions and of its coordinator. Each election raises
// the sum. It returns 0 for a single server, and for Apache Kafka.
func (w *wide) epochs(ctx context.Context) (sum uint64, err error) {
	if len(w.group) == 1 || w.group[0].Address == "" {
		return 0, nil
	}
	c, err := client.New(w.group[0].Address, nil)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	status, statusErr := c.Status(ctx)
	logs, err := c.ListLogs(ctx, w.topic)
	for _, log := range logs {
		for _, p := range log.Partitions {
			sum += p.Epoch
		}
	}
	return sum + status.GetEpoch(), errors.Join(statusErr, err)
}

// check returns an error unless the partitions together end at the number of acknowledged records.
func (w *wide) check(ctx context.Context, acknowledged int64) error {
	return awaitFor(ctx, widePatience, func(ctx context.Context) error { // A new leader may not know its end yet.
		end, err := total(kadm.NewClient(w.client).ListEndOffsets(ctx, w.topic))
		if err == nil && end != acknowledged {
			return fmt.Errorf("the server has taken %d records, and has acknowledged %d", end, acknowledged)
		}
		return err
	})
}

// traffic is a load on a wide topic.
type traffic struct {
	clients   int
	size      int // of a record with its key
	pipelined bool
}

var (
	closedLoops = traffic{clients: 64, size: recordSize}
	pipelines   = traffic{clients: 4, size: recordSize, pipelined: true}
)

// wideWindow is the batches that a pipelined client keeps unacknowledged: 10,240 records.
const wideWindow = 160

// connect returns a trial with the clients of the load. Call its disconnect even after an error.
func (l traffic) connect(ctx context.Context, w *wide) (*trial, error) {
	t := &trial{server: server{Group: w.group}}
	dial := w.dialKeyed
	if !l.pipelined {
		dial = func() (conn, error) { return w.dialProducer(ctx) }
	}
	for range l.clients {
		c, err := dial()
		if err != nil {
			return t, err
		}
		t.conns = append(t.conns, c)
	}
	return t, nil
}

// loop returns the work of one client. Only a closed loop calls took.
func (l traffic) loop(t *trial, took func(time.Duration)) loop {
	if l.pipelined {
		return func(ctx context.Context, c conn, more func() bool) error {
			return t.inBatches(ctx, c, wideWindow, more)
		}
	}
	return t.oneByOne(l.size, took)
}
