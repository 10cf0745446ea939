//go:build linux

package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/service/client"
)

// The values of Kafka's group.protocol.
const (
	classicProtocol  = "classic"
	consumerProtocol = "consumer" // KIP-848
)

// team is the Kafka consumers of one group.
type team struct {
	protocol string // also the name of the group

	mu        sync.Mutex
	seen      map[string]int        // by value
	committed map[uint32]uint64     // by partition: the highest commit that was acknowledged
	owners    map[int32]*kgo.Client // by partition
	overlaps  []string              // a partition had two owners, or a record came again after its commit
}

func newTeam(protocol string) *team {
	return &team{protocol: protocol, seen: map[string]int{}, committed: map[uint32]uint64{}, owners: map[int32]*kgo.Client{}}
}

// join starts a consumer. It commits after each poll, and before it lets the group rebalance.
func (t *team) join(r *rig, log string) (leave func()) {
	options := []kgo.Opt{
		kgo.AlwaysRetryEOF(), kgo.ConsumerGroup(t.protocol), kgo.ConsumeTopics(log), kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(), kgo.SessionTimeout(6 * time.Second), kgo.HeartbeatInterval(300 * time.Millisecond),
		kgo.FetchMaxWait(200 * time.Millisecond),
		kgo.OnPartitionsAssigned(t.take), kgo.OnPartitionsRevoked(t.release), kgo.OnPartitionsLost(t.release),
	}
	if t.protocol == consumerProtocol {
		options = append(options, kgo.ServerSideBalancer())
	}
	k := r.kafkaClient(options...)
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		defer k.CloseAllowingRebalance()
		for ctx.Err() == nil {
			records := k.PollFetches(ctx).Records()
			t.note(records, len(records) > 0 && k.CommitRecords(ctx, records...) == nil)
			k.AllowRebalance()
		}
	})
	return func() { stop(); running.Wait() }
}

func (t *team) take(_ context.Context, k *kgo.Client, logs map[string][]int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, partitions := range logs {
		for _, p := range partitions {
			if owner := t.owners[p]; owner != nil && owner != k {
				t.overlaps = append(t.overlaps, fmt.Sprintf("partition %d has two owners", p))
			}
			t.owners[p] = k
		}
	}
}

func (t *team) release(_ context.Context, k *kgo.Client, logs map[string][]int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, partitions := range logs {
		maps.DeleteFunc(t.owners, func(p int32, owner *kgo.Client) bool { return owner == k && slices.Contains(partitions, p) })
	}
}

func (t *team) note(records []*kgo.Record, committed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, record := range records {
		p, offset := uint32(record.Partition), uint64(record.Offset)
		t.seen[string(record.Value)]++
		if offset < t.committed[p] {
			t.overlaps = append(t.overlaps, fmt.Sprintf("partition %d went back to offset %d, after a commit of %d", p, offset, t.committed[p]))
		}
		if committed {
			t.committed[p] = max(t.committed[p], offset+1)
		}
	}
}

func (t *team) progress() (values, deliveries int, committed map[uint32]uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range t.seen {
		deliveries += n
	}
	return len(t.seen), deliveries, maps.Clone(t.committed)
}

// consumerGroups lets Kafka consumers share a log under kills and partitions, first with the classic protocol and
// then with the consumer protocol. Each group must get every record, and lose no acknowledged commit.
func consumerGroups(r *rig) {
	r.crowd = 4
	r.flags = append(r.flags, "--consumer-session", "15s") // it outlasts each fault, and shortens the heartbeats
	r.begin(3)
	r.share(newTeam(classicProtocol))

	t := newTeam(consumerProtocol)
	r.share(t)
	// A classic member may outlive its short session, so only this group is judged.
	r.bar(len(t.overlaps) == 0, "no partition had two owners, or went back: %q", t.overlaps[:min(len(t.overlaps), 5)])
	r.finish()
}

// share runs a team of three on a new log. After each fault, it replaces one consumer. All have left when it returns.
func (r *rig) share(t *team) {
	const records = 10
	name := "shared-" + t.protocol
	c := r.cluster()
	defer c.Close()
	r.tidemark("logs", "create", name, "--partitions", fmt.Sprint(width))
	consumers := []func(){t.join(r, name), t.join(r, name), t.join(r, name)}
	rounds := r.scaled(20)
	for round := range rounds {
		r.disturbed(func(ctx context.Context) error { return spread(ctx, c.Log(name), fmt.Sprint("round", round), records) })
		r.checkCommits(c, t)
		i := r.random.IntN(len(consumers))
		consumers[i]()
		consumers[i] = t.join(r, name)
	}
	want := rounds * width * records
	complete := r.within(patience, func() bool { got, _, committed := t.progress(); return got == want && len(committed) == width })
	r.checkProtocol(c, t)
	for _, leave := range consumers {
		leave()
	}
	r.kill(r.members...)
	r.start(r.members...)
	r.checkCommits(c, t)
	got, deliveries, committed := t.progress()
	r.bar(complete, "%s protocol, %d faults and rebalances: the group got %d of %d records, and no commit in %d partitions was lost",
		t.protocol, rounds, got, want, len(committed))
	r.figure("%d records came again, after a commit had failed", deliveries-got)
	r.settle()
}

// checkCommits ends the row if a stored offset is below an acknowledged commit.
func (r *rig) checkCommits(c *client.Client, t *team) {
	_, _, acknowledged := t.progress()
	offsets, err := c.FetchOffsets(context.Background(), t.protocol)
	r.must(err)
	stored := map[uint32]uint64{}
	for _, o := range offsets {
		stored[o.Partition] = o.Offset
	}
	for p, want := range acknowledged {
		if stored[p] < want {
			r.fatal("the group has offset %d in partition %d, after a commit of %d", stored[p], p, want)
		}
	}
}

// checkProtocol ends the row if the group has another protocol. After a refusal, franz-go silently uses the classic one.
func (r *rig) checkProtocol(c *client.Client, t *team) {
	g, err := c.DescribeGroup(context.Background(), t.protocol)
	r.must(err)
	if g.Type != t.protocol {
		r.fatal("the group has the protocol %q, want %q", g.Type, t.protocol)
	}
}

// servesConsumerProtocol waits until a consumer with that protocol has read and committed records of the load.
func (r *rig) servesConsumerProtocol() {
	c, t := r.cluster(), newTeam(consumerProtocol)
	defer c.Close()
	leave := t.join(r, logName)
	defer leave()
	commits := r.within(patience, func() bool { _, _, committed := t.progress(); return len(committed) > 0 })
	r.checkProtocol(c, t)
	r.checkCommits(c, t)
	r.bar(commits, "a consumer with the consumer protocol reads and commits")
}
