//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/tidemark/tidemark/service/client"
)

const (
	dealsName       = "deals" // the log of the transactions
	dealsPartitions = 4
	dealTimeout     = 3 * time.Second // transaction.timeout.ms
	lastValue       = "end"           // follows all transactions in each partition
)

// Each transactional id commits offsets for a group of the same name.
var dealers = []string{"classic-1", "classic-2", "kip890-1", "kip890-2"}

// A deal is one transaction. Its values are "NUMBER.INDEX", and its offset has the number as metadata.
type deal struct {
	dealer    string
	records   int
	mayCommit bool          // its producer has asked for that
	ackedAt   time.Duration // of its commit; 0 if there was none
	abandoned bool
}

// A market is the transactional producers, and a consumer with read_committed.
type market struct {
	r                         *rig
	stopDealers, stopConsumer context.CancelFunc
	dealing, consuming        sync.WaitGroup

	mu     sync.Mutex
	deals  []deal         // by number
	seen   []string       // by the consumer
	epochs map[string]int // the deals that the consumer has seen, by dealer, producer id and epoch
}

// transactions runs transactional producers of both protocols under kills, partitions, a drain and backups. Each
// transaction must be whole or absent, with its offsets: for a consumer, on each member, and in two restored directories.
func transactions(r *rig) {
	r.crowd = 2
	r.begin(4)
	m := r.openMarket("--replication-factor", "3")
	store := filepath.Join(r.dir, "backup")
	var points []point
	for range r.scaled(40) {
		r.disturb()
		m.awaitCommits()
		points = append(points, r.backUp(store))
		r.killOne()
	}
	before := r.holdersOf(dealsName)
	r.awaitHealth()
	r.tidemark("members", "drain", r.pick(before[0]).name, "--no-wait")
	r.killOne()
	r.await("the moves to end", func() bool { return r.moving() == 0 })
	r.bar(!slices.Equal(before[0], r.holdersOf(dealsName)[0]), "partition 0 has moved from %v to %v", names(before[0]), names(r.holdersOf(dealsName)[0]))
	r.kill(r.members...)
	r.start(r.members...)
	m.awaitCommits()
	last := r.backUp(store)
	m.close()
	r.finish()

	middle := points[len(points)/2]
	m.checkRestore("the restore", last, store)
	m.checkRestore("the restore with --at", middle, store, "--at", middle.ended.Add(time.Second).Format(time.RFC3339Nano))
}

// A point is a run of "tidemark backup".
type point struct {
	began time.Duration
	ended time.Time
}

func (r *rig) backUp(store string) point {
	began := r.now()
	r.tidemark("backup", store)
	return point{began, time.Now()}
}

// openMarket creates the log with some flags, and returns once each dealer has committed.
func (r *rig) openMarket(flags ...string) *market {
	r.tidemark(append([]string{"logs", "create", dealsName, "--partitions", fmt.Sprint(dealsPartitions)}, flags...)...)
	m := &market{r: r, epochs: map[string]int{}}
	var dealing, consuming context.Context
	dealing, m.stopDealers = context.WithCancel(context.Background())
	consuming, m.stopConsumer = context.WithCancel(context.Background())
	for _, dealer := range dealers {
		m.dealing.Go(func() {
			for dealing.Err() == nil {
				m.produce(dealing, dealer)
			}
		})
	}
	k := r.kafkaClient(kgo.AlwaysRetryEOF(), kgo.ConsumeTopics(dealsName), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	m.consuming.Go(func() {
		defer k.Close()
		for consuming.Err() == nil {
			k.PollFetches(consuming).EachRecord(m.saw)
		}
	})
	m.awaitCommits()
	return m
}

// produce runs one producer until its first error. It may also abandon a transaction, and does so when ctx ends.
func (m *market) produce(ctx context.Context, dealer string) {
	options := []kgo.Opt{
		kgo.AlwaysRetryEOF(), kgo.TransactionalID(dealer), kgo.TransactionTimeout(dealTimeout), kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}
	if strings.HasPrefix(dealer, "classic") {
		options = append(options, kgo.MaxVersions(kversion.V3_7_0()))
	}
	k := m.r.kafkaClient(options...)
	defer k.Close()
	for ; ; time.Sleep(rand.N(50 * time.Millisecond)) {
		abandons := ctx.Err() != nil || rand.N(100) == 0
		if err := m.transact(k, dealer, abandons); err != nil {
			m.r.note("%s: %v", dealer, err)
			time.Sleep(100 * time.Millisecond)
			return
		} else if abandons {
			return
		}
	}
}

func (m *market) transact(k *kgo.Client, dealer string, abandons bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*dealTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, k.Close)() // a batch that was sent ignores its context
	records := make([]*kgo.Record, 2+rand.N(4))
	m.mu.Lock()
	number := len(m.deals)
	m.deals = append(m.deals, deal{dealer: dealer, records: len(records)})
	m.mu.Unlock()
	for i := range records {
		records[i] = &kgo.Record{Topic: dealsName, Partition: rand.Int32N(dealsPartitions), Value: fmt.Appendf(nil, "%d.%d", number, i)}
	}

	if err := k.BeginTransaction(); err != nil {
		return err
	}
	if err := k.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	if err := addOffset(ctx, k, dealer, number); err != nil {
		return err
	}
	if abandons {
		m.change(number, func(d *deal) { d.abandoned = true })
		return nil
	}
	if rand.N(4) == 0 {
		return k.EndTransaction(ctx, kgo.TryAbort)
	}
	m.change(number, func(d *deal) { d.mayCommit = true })
	if err := k.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	m.change(number, func(d *deal) { d.ackedAt = m.r.now() })
	return nil
}

// addOffset sends the requests itself, since franz-go commits only the offsets that it has consumed.
func addOffset(ctx context.Context, k *kgo.Client, dealer string, number int) error {
	id, epoch, err := k.ProducerID(ctx)
	if err != nil {
		return err
	}
	added, err := (&kmsg.AddOffsetsToTxnRequest{TransactionalID: dealer, ProducerID: id, ProducerEpoch: epoch, Group: dealer}).RequestWith(ctx, k)
	if err != nil {
		return err
	} else if added.ErrorCode != 0 {
		return kerr.ErrorForCode(added.ErrorCode)
	}
	offset := kmsg.TxnOffsetCommitRequestTopicPartition{LeaderEpoch: -1, Metadata: new(fmt.Sprint(number))}
	stored, err := (&kmsg.TxnOffsetCommitRequest{
		TransactionalID: dealer, ProducerID: id, ProducerEpoch: epoch, Group: dealer, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: dealsName, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{offset}}},
	}).RequestWith(ctx, k)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(stored.Topics[0].Partitions[0].ErrorCode)
}

func (m *market) change(number int, f func(*deal)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f(&m.deals[number])
}

func (m *market) saw(record *kgo.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.seen = append(m.seen, string(record.Value))
	if number, isFirst := strings.CutSuffix(string(record.Value), ".0"); isFirst {
		n, _ := strconv.Atoi(number)
		m.epochs[fmt.Sprint(m.deals[n].dealer, " ", record.ProducerID, " ", record.ProducerEpoch)]++
	}
}

// count returns the number of deals that pass a test.
func (m *market) count(test func(deal) bool) (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.deals {
		if test(d) {
			n++
		}
	}
	return n
}

// awaitCommits waits for some new commits of each dealer.
func (m *market) awaitCommits() {
	start := m.r.now()
	for _, dealer := range dealers {
		m.r.await("commits of "+dealer, func() bool { return m.count(func(d deal) bool { return d.dealer == dealer && d.ackedAt > start }) >= 3 })
	}
}

// close lets each dealer abandon a transaction. After their timeouts, the consumer and all members must have the same whole ones.
func (m *market) close() {
	r, c := m.r, m.r.cluster()
	defer c.Close()
	m.stopDealers()
	m.dealing.Wait()
	for p := range uint32(dealsPartitions) {
		_, err := c.Log(dealsName).Partition(p).Append(context.Background(), &client.Record{Value: []byte(lastValue)})
		r.must(err)
	}
	r.await("the consumer to pass the open transactions", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return len(slices.DeleteFunc(slices.Clone(m.seen), func(v string) bool { return v != lastValue })) >= dealsPartitions
	})
	m.stopConsumer()
	m.consuming.Wait()
	m.judge("the consumer", m.seen, c, r.now())

	var stored []string
	for p, holders := range r.holdersOf(dealsName) {
		var first []string
		for _, member := range holders {
			var got []string
			r.await(fmt.Sprintf("the last stable offset of partition %d on %s", p, member.name), func() bool {
				got, _ = allValues(member.client.Log(dealsName).Partition(uint32(p)).Linearizable())
				return slices.Contains(got, lastValue)
			})
			if first == nil {
				first = got
			} else if !slices.Equal(first, got) {
				r.fatal("partition %d has other committed records on %s than on %s", p, member.name, holders[0].name)
			}
		}
		stored = append(stored, first...)
	}
	r.bar(slices.Equal(slices.Sorted(slices.Values(stored)), slices.Sorted(slices.Values(m.seen))),
		"over gRPC, each replica has the same committed records as the consumer")
	m.judgeLoad()
}

// judgeLoad checks that the dealers have done all that they should. With KIP-890, each transaction has its own epoch.
func (m *market) judgeLoad() {
	most := map[bool]int{}
	for key, n := range m.epochs {
		isClassic := strings.HasPrefix(key, "classic")
		most[isClassic] = max(most[isClassic], n)
	}
	m.r.bar(most[true] > 1 && most[false] == 1, "one epoch has up to %d classic commits, and %d with KIP-890", most[true], most[false])
	abandoned := m.count(func(d deal) bool { return d.abandoned })
	aborted := m.count(func(d deal) bool { return !d.mayCommit }) - abandoned
	m.r.bar(abandoned > 0 && aborted > 0, "%d transactions were aborted or failed, %d were abandoned, and %d commits had no answer",
		aborted, abandoned, m.count(func(d deal) bool { return d.mayCommit && d.ackedAt == 0 }))
}

// judge checks the values that a committed reader has got, and the groups of the same server. The commits
// that were acknowledged before due must be among them. The dealers must have stopped.
func (m *market) judge(reader string, got []string, c *client.Client, due time.Duration) {
	times := map[string]int{}
	for _, value := range got {
		times[value]++
	}
	var anomalies []string
	whole, newest := 0, map[string]string{}
	for number, d := range m.deals {
		var counts []int
		for i := range d.records {
			counts = append(counts, times[fmt.Sprintf("%d.%d", number, i)])
		}
		switch least, most := slices.Min(counts), slices.Max(counts); {
		case least != most || most > 1:
			anomalies = append(anomalies, fmt.Sprintf("transaction %d has its records %v times", number, counts))
		case most == 1 && !d.mayCommit:
			anomalies = append(anomalies, fmt.Sprintf("transaction %d is aborted, and was read", number))
		case most == 0 && d.ackedAt != 0 && d.ackedAt < due:
			anomalies = append(anomalies, fmt.Sprintf("transaction %d is acknowledged, and lost", number))
		case most == 1:
			whole++
			newest[d.dealer] = fmt.Sprint(number)
		}
	}
	stored := map[string]string{}
	for _, dealer := range dealers {
		offsets, err := c.FetchOffsets(context.Background(), dealer)
		m.r.must(err)
		for _, o := range offsets {
			stored[dealer] = o.Metadata
		}
	}
	if !maps.Equal(stored, newest) {
		anomalies = append(anomalies, fmt.Sprintf("the groups have the offsets of the transactions %v, want %v", stored, newest))
	}
	m.r.bar(len(anomalies) == 0 && whole > 0, "%s has %d whole transactions of %d, with their offsets: %d anomalies",
		reader, whole, len(m.deals), len(anomalies))
	for _, anomaly := range anomalies[:min(len(anomalies), 10)] {
		m.r.figure("%s", anomaly)
	}
}

// checkRestore restores a backup in the place of a member that has stopped, and judges that server.
func (m *market) checkRestore(name string, p point, args ...string) {
	r, server := m.r, m.r.members[0]
	server.data = filepath.Join(r.dir, fmt.Sprint("restored-", p.began.Milliseconds()))
	output, err := execute(patience, r.program, append([]string{"restore", "--data", server.data}, args...)...)
	if !slices.Contains(args, "--at") || !abortsOnlyLaterCommits(output, err) {
		r.must(err)
	}
	r.note("%s", output)
	r.launch(server)
	r.awaitAnswer(server)
	var got []string
	for n := range uint32(dealsPartitions) {
		log := server.client.Log(dealsName).Partition(n)
		_, appending := log.Append(context.Background(), &client.Record{Value: []byte(lastValue)})
		some, reading := allValues(log)
		r.must(errors.Join(appending, reading))
		if !slices.Contains(some, lastValue) {
			r.fatal("after %s, partition %d has an open transaction", name, n)
		}
		got = append(got, some...)
	}
	m.judge(name, got, server.client, p.began)
	committed := slices.Sorted(slices.Values(m.seen))
	isNew := func(value string) bool { _, found := slices.BinarySearch(committed, value); return !found }
	r.bar(!slices.ContainsFunc(got, isNew), "%s has only records that the cluster has committed", name)
	r.stop(server)
	_, err = execute(patience, r.program, "verify", server.data)
	r.must(err)
}

var (
	shortPartition = regexp.MustCompile(`(?m)^  Log .*$`)
	undoneCommits  = regexp.MustCompile(`before offset \d+: from offset \d+ on, transactions that were committed before that time are aborted[^;]*$`)
)

// abortsOnlyLaterCommits reports whether a restore has exited with 3 for one reason: the commits between the last run and --at.
func abortsOnlyLaterCommits(output []byte, err error) bool {
	exit, hasRun := errors.AsType[*exec.ExitError](err)
	if !hasRun || exit.ExitCode() != 3 {
		return false
	}
	listed := shortPartition.FindAll(output, -1)
	hasOtherReason := func(line []byte) bool { return !undoneCommits.Match(line) }
	return len(listed) > 0 && !slices.ContainsFunc(listed, hasOtherReason)
}

// allValues returns the committed records of a partition.
func allValues(log *client.Log) (all []string, err error) {
	for offset := uint64(0); ; {
		page, err := ask(func(ctx context.Context) (*client.Page, error) { return log.Read(ctx, offset, nil) })
		if err != nil || page.NextOffset == offset {
			return all, err
		}
		for _, record := range page.Records {
			all = append(all, string(record.Value))
		}
		offset = page.NextOffset
	}
}

// servesTransactions runs the dealers beside the load, and kills the leader meanwhile. It leaves no log.
func (r *rig) servesTransactions() {
	m := r.openMarket()
	r.killLeader(time.Second)
	m.awaitCommits()
	m.close()
	c := r.cluster()
	defer c.Close()
	r.must(c.DeleteLog(context.Background(), dealsName))
}
