//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

const width = 50 // partitions

// disturbed runs f while a member is killed or cut off.
func (r *rig) disturbed(f func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- f(ctx) }()
	r.disturb()
	r.must(<-result)
}

// insist repeats a change until its outcome is known. A repetition may find it done.
func insist(done reason.Reason, change func() error) error {
	err := change()
	for reason.Of(err) == reason.UnknownOutcome {
		if err = change(); reason.Of(err) == done {
			return nil
		}
	}
	return err
}

// numbered returns the values of one partition. Their mark tells logs of the same name apart.
func numbered(mark string, partition, n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprintf("%s/%d/%d", mark, partition, i))
	}
	return values
}

// spread appends n numbered records to each partition of a wide log.
func spread(ctx context.Context, log *client.Log, mark string, n int) error {
	errs := make([]error, width)
	var appending sync.WaitGroup
	for p := range width {
		appending.Go(func() {
			for _, value := range numbered(mark, p, n) {
				if _, errs[p] = log.Partition(uint32(p)).Append(ctx, &client.Record{Value: []byte(value)}); errs[p] != nil {
					return
				}
			}
		})
	}
	appending.Wait()
	return errors.Join(errs...)
}

// values returns the first page of a partition.
func values(log *client.Log) (all []string, err error) {
	page, err := ask(func(ctx context.Context) (*client.Page, error) { return log.Read(ctx, 0, nil) })
	for _, record := range page.GetRecords() {
		all = append(all, string(record.Value))
	}
	return all, err
}

// wideLogs creates, fills and deletes logs of 50 partitions, and a kill or a partition hits each step.
// It uses three names in turn, and has two such logs at a time.
func wideLogs(r *rig) {
	const records = 10
	r.crowd = 4
	r.begin(3)
	c := r.cluster()
	defer c.Close()
	marks, rounds := map[string]string{}, r.scaled(12)+2
	for round := range rounds {
		name, old := fmt.Sprint("wide", round%3), fmt.Sprint("wide", (round+1)%3)
		marks[name] = fmt.Sprint("round", round)
		r.disturbed(func(ctx context.Context) error {
			return insist(reason.LogExists, func() error {
				_, err := c.CreateLog(ctx, name, &client.LogConfig{Partitions: width})
				return err
			})
		})
		r.disturbed(func(ctx context.Context) error {
			writer, err := client.New(addresses(r.members), &client.Options{RetryFor: patience})
			if err != nil {
				return err
			}
			defer writer.Close()
			return spread(ctx, writer.Log(name), marks[name], records)
		})
		if marks[old] != "" {
			delete(marks, old)
			r.disturbed(func(ctx context.Context) error {
				return insist(reason.NoSuchLog, func() error { return c.DeleteLog(ctx, old) })
			})
		}
		for _, m := range r.members {
			r.checkWide(m, marks, records)
		}
	}
	r.bar(true, "%d creates and %d deletes, each with a kill or a partition: each member has each record once, and no files of deleted logs",
		rounds, rounds-len(marks))
	r.finish()
}

func (r *rig) checkWide(m *member, marks map[string]string, records int) {
	for name, mark := range marks {
		for p := range width {
			var got []string
			r.await(m.name+" to read "+name, func() bool {
				var err error
				got, err = values(m.client.Log(name).Partition(uint32(p)).Linearizable())
				return err == nil
			})
			if want := numbered(mark, p, records); !slices.Equal(got, want) {
				r.fatal("%s has %v in %s/%d, want %v", m.name, got, name, p, want)
			}
		}
	}
	r.await(m.name+" to remove the deleted logs", func() bool {
		dirs, err := os.ReadDir(filepath.Join(m.data, "logs"))
		return err == nil && len(dirs) == len(marks)+2+min(len(r.mu.wide), 1) // with the default log and those of the load
	})
}

// team is the Kafka consumers of one group.
type team struct {
	mu        sync.Mutex
	seen      map[string]int    // by value
	committed map[uint32]uint64 // by partition: the highest commit that was acknowledged
}

const teamName = "team"

// join starts a consumer. It commits after each poll, and before it lets the group rebalance.
func (t *team) join(r *rig, log string) (leave func()) {
	k := r.kafkaClient(kgo.AlwaysRetryEOF(), kgo.ConsumerGroup(teamName), kgo.ConsumeTopics(log), kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(), kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(300*time.Millisecond),
		kgo.FetchMaxWait(200*time.Millisecond))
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

func (t *team) note(records []*kgo.Record, committed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, record := range records {
		if t.seen[string(record.Value)]++; committed {
			p := uint32(record.Partition)
			t.committed[p] = max(t.committed[p], uint64(record.Offset)+1)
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

// consumerGroups lets Kafka consumers share a log under kills and partitions. The group must get every
// record, and lose no acknowledged commit.
func consumerGroups(r *rig) {
	const name, records = "shared", 10
	r.crowd = 4
	r.begin(3)
	c := r.cluster()
	defer c.Close()
	r.tidemark("logs", "create", name, "--partitions", fmt.Sprint(width))
	t := &team{seen: map[string]int{}, committed: map[uint32]uint64{}}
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
	complete := r.within(patience, func() bool { got, _, _ := t.progress(); return got == want })
	for _, leave := range consumers {
		leave()
	}
	r.kill(r.members...)
	r.start(r.members...)
	r.checkCommits(c, t)
	got, deliveries, committed := t.progress()
	r.bar(complete && len(committed) == width, "%d faults and rebalances: the group got %d of %d records, and no commit in %d partitions was lost",
		rounds, got, want, len(committed))
	r.figure("%d records came again, after a commit had failed", deliveries-got)
	r.finish()
}

// checkCommits ends the row if a stored offset is below an acknowledged commit.
func (r *rig) checkCommits(c *client.Client, t *team) {
	_, _, acknowledged := t.progress()
	offsets, err := c.FetchOffsets(context.Background(), teamName)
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
