package kafka_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// transactor is a transactional producer without a client library. Its partitions all have the number 0.
type transactor struct {
	*wire
	name      string
	isClassic bool // it does not know KIP-890
	id        int64
	epoch     int16
	sequences map[string]int32
}

// transactor starts a producer with KIP-890.
func (w *wire) transactor(name string) *transactor {
	w.t.Helper()
	p := &transactor{wire: w, name: name, sequences: map[string]int32{}}
	resp := w.ask(initializing(name, time.Minute)).(*kmsg.InitProducerIDResponse)
	requireCode(w.t, nil, resp.ErrorCode)
	p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
	return p
}

func (w *wire) classicTransactor(name string) *transactor {
	p := w.transactor(name)
	p.isClassic = true
	return p
}

// inBothProtocols runs a test with the classic requests, and with those of KIP-890.
func inBothProtocols(t *testing.T, test func(t *testing.T, r *rig, start func(name string) *transactor)) {
	t.Parallel()
	for name, start := range map[string]func(*wire, string) *transactor{"classic": (*wire).classicTransactor, "KIP-890": (*wire).transactor} {
		t.Run(name, func(t *testing.T) {
			r := simulate(t)
			r.create("other", nil)
			test(t, r, func(name string) *transactor { return start(r.dial(), name) })
		})
	}
}

func initializing(name string, timeout time.Duration) *kmsg.InitProducerIDRequest {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, &name, int32(timeout.Milliseconds())
	return req
}

func (p *transactor) adding(topics ...string) *kmsg.AddPartitionsToTxnRequest {
	req := &kmsg.AddPartitionsToTxnRequest{Version: 3, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: topic, Partitions: []int32{0}})
	}
	return req
}

func (p *transactor) add(topics ...string) (errs []error) {
	for _, topic := range p.ask(p.adding(topics...)).(*kmsg.AddPartitionsToTxnResponse).Topics {
		errs = append(errs, kerr.ErrorForCode(topic.Partitions[0].ErrorCode))
	}
	return errs
}

// writing returns the request for the producer's next batch.
func (p *transactor) writing(topic string, values ...string) *kmsg.ProduceRequest {
	return p.sending(topic, batchOf(values...))
}

func (p *transactor) sending(topic string, b kmsg.RecordBatch) *kmsg.ProduceRequest {
	const transactional = 1 << 4
	b = from(p.id, p.epoch, p.sequences[topic], b)
	b.Attributes |= transactional
	req := producing(topic, b)
	req.TransactionID = &p.name
	if !p.isClassic {
		req.Version = 12
	}
	return req
}

func (p *transactor) tryWrite(topic string, values ...string) error {
	if p.isClassic {
		if err := p.add(topic)[0]; err != nil {
			return err
		}
	}
	err := kerr.ErrorForCode(produced(p.ask(p.writing(topic, values...))).ErrorCode)
	if err == nil {
		p.sequences[topic] += int32(len(values))
	}
	return err
}

func (p *transactor) write(topic string, values ...string) {
	p.t.Helper()
	require.NoError(p.t, p.tryWrite(topic, values...))
}

func (p *transactor) ending(commit bool) *kmsg.EndTxnRequest {
	req := &kmsg.EndTxnRequest{Version: 5, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit}
	if p.isClassic {
		req.Version = 3
	}
	return req
}

func (p *transactor) end(req *kmsg.EndTxnRequest) error {
	resp := p.ask(req).(*kmsg.EndTxnResponse)
	if resp.ErrorCode == 0 && !p.isClassic {
		p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
		clear(p.sequences)
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (p *transactor) commit() {
	p.t.Helper()
	require.NoError(p.t, p.end(p.ending(true)))
}

func (p *transactor) abort() {
	p.t.Helper()
	require.NoError(p.t, p.end(p.ending(false)))
}

// offering returns the request that adds an offset of the group "g" in the log "default".
func (p *transactor) offering(offset int64) *kmsg.TxnOffsetCommitRequest {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.Version, req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = 5, p.name, "g", p.id, p.epoch
	partition := kmsg.TxnOffsetCommitRequestTopicPartition{Offset: offset, LeaderEpoch: -1}
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "default", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{partition}}}
	if p.isClassic {
		req.Version = 3
	}
	return req
}

func offered(resp kmsg.Response) error {
	return kerr.ErrorForCode(resp.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

func (p *transactor) offer(offset int64) {
	p.t.Helper()
	if p.isClassic {
		add := &kmsg.AddOffsetsToTxnRequest{Version: 3, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: "g"}
		requireCode(p.t, nil, p.ask(add).(*kmsg.AddOffsetsToTxnResponse).ErrorCode)
	}
	require.NoError(p.t, offered(p.ask(p.offering(offset))))
}

// stableOffset returns the offset of the group "g" in the log "default", for a consumer with read_committed.
func (w *wire) stableOffset() (int64, error) {
	topics := []kmsg.OffsetFetchRequestTopic{{Topic: "default", Partitions: []int32{0}}}
	resp := w.ask(&kmsg.OffsetFetchRequest{Version: 7, Group: "g", Topics: topics, RequireStable: true}).(*kmsg.OffsetFetchResponse)
	p := resp.Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}

func fetchingCommitted(topic string, offset int64) *kmsg.FetchRequest {
	req := fetching(topic, offset)
	req.IsolationLevel = 1
	return req
}

// committedIn returns the values that franz-go takes from an answer, and the offset at which it goes on.
func committedIn(t *testing.T, p kmsg.FetchResponseTopicPartition, offset int64) (values []string, next int64) {
	t.Helper()
	options := kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadCommitted()}
	decoded, next := kgo.ProcessFetchPartition(options, &p, kgo.DefaultDecompressor(), nil)
	require.NoError(t, decoded.Err)
	for _, record := range decoded.Records {
		values = append(values, string(record.Value))
	}
	require.Equal(t, values, committedForJava(t, p, offset))
	return values, next
}

// committedForJava returns the values that Java and sarama take. For them, a listed transaction begins with the
// first batch that ends in its range. franz-go looks at where a batch begins.
func committedForJava(t *testing.T, p kmsg.FetchResponseTopicPartition, offset int64) (values []string) {
	waiting, dropping := slices.Clone(p.AbortedTransactions), map[int64]bool{}
	for rest := p.RecordBatches; len(rest) > 0; {
		var b kmsg.RecordBatch
		require.NoError(t, b.ReadFrom(rest))
		one := kmsg.FetchResponseTopicPartition{RecordBatches: rest[:12+b.Length]}
		rest = rest[12+b.Length:]
		waiting = slices.DeleteFunc(waiting, func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			begins := a.FirstOffset <= b.FirstOffset+int64(b.LastOffsetDelta)
			dropping[a.ProducerID] = dropping[a.ProducerID] || begins
			return begins
		})
		options := kgo.ProcessFetchPartitionOpts{Offset: offset, KeepControlRecords: true}
		decoded, _ := kgo.ProcessFetchPartition(options, &one, kgo.DefaultDecompressor(), nil)
		for _, record := range decoded.Records {
			if record.Attrs.IsControl() && record.Key[3] == 0 { // an abort
				dropping[b.ProducerID] = false
			} else if !record.Attrs.IsControl() && !dropping[b.ProducerID] {
				values = append(values, string(record.Value))
			}
		}
	}
	return values
}

// writeKey writes a record whose key is its value.
func (p *transactor) writeKey(topic, key string) {
	p.t.Helper()
	record := kmsg.Record{Key: []byte(key), Value: []byte(key)}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	b := batchOf(key)
	b.Records = record.AppendTo(nil)
	requireCode(p.t, nil, produced(p.ask(p.sending(topic, b))).ErrorCode)
	p.sequences[topic]++
}

// committedWithin returns all that a consumer with read_committed gets now, in answers of up to maxBytes.
func (w *wire) committedWithin(topic string, maxBytes int32) (values []string) {
	w.t.Helper()
	for offset := int64(0); ; {
		req := fetchingCommitted(topic, offset)
		req.MaxBytes = maxBytes
		p := fetched(w.ask(req))[0]
		more, next := committedIn(w.t, p, offset)
		values = append(values, more...)
		if next == offset {
			require.Equal(w.t, p.LastStableOffset, offset, "the consumer must reach the end")
			return values
		}
		offset = next
	}
}

// committed returns all that a consumer with read_committed gets now. The size of the answers must not matter.
func (w *wire) committed(topic string) []string {
	w.t.Helper()
	values := w.committedWithin(topic, 1<<20)
	require.Equal(w.t, values, w.committedWithin(topic, 1))
	return values
}

func (w *wire) describeTransaction(name string) kmsg.DescribeTransactionsResponseTransactionState {
	return w.ask(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{name}}).(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
}

func TestATransactionShowsItsRecordsAndOffsetsAllOrNothing(t *testing.T) {
	inBothProtocols(t, func(t *testing.T, r *rig, start func(string) *transactor) {
		p, reader := start("app"), r.dial()
		for round, commits := range []bool{true, false, true} {
			before := reader.committed("default")
			p.write("default", fmt.Sprint("a", round))
			p.write("other", fmt.Sprint("b", round))
			p.offer(int64(round + 10))
			require.Equal(t, before, reader.committed("default"))
			_, err := reader.stableOffset()
			require.Equal(t, kerr.UnstableOffsetCommit, err)

			require.NoError(t, p.end(p.ending(commits)))
			offset, err := reader.stableOffset()
			require.NoError(t, err)
			require.Equal(t, []int64{10, 10, 12}[round], offset)
		}
		for range 2 {
			require.Equal(t, []string{"a0", "a2"}, r.dial().committed("default"))
			require.Equal(t, []string{"b0", "b2"}, r.dial().committed("other"))
			require.Equal(t, []string{"a0", "a1", "a2"}, valuesIn(t, fetched(r.dial().ask(fetching("default", 0)))[0]))
			require.EqualValues(t, 6, r.stats("default").HighWatermark, "one marker for each transaction, also after a restart")
			r.Restart()
		}
	})
}

func TestANewProducerFencesTheOldOneAndAbortsItsTransaction(t *testing.T) {
	inBothProtocols(t, func(t *testing.T, r *rig, start func(string) *transactor) {
		zombie := start("app")
		zombie.write("default", "lost")
		zombie.offer(5)
		p := start("app")

		requireCode(t, kerr.InvalidProducerEpoch, produced(zombie.ask(zombie.writing("default", "late"))).ErrorCode)
		require.Equal(t, []error{kerr.ProducerFenced}, zombie.add("other"))
		require.Equal(t, kerr.InvalidProducerEpoch, offered(zombie.ask(zombie.offering(6))))
		require.Equal(t, kerr.ProducerFenced, zombie.end(zombie.ending(true)))

		p.write("default", "kept")
		again := initializing("app", time.Minute)
		again.ProducerID, again.ProducerEpoch = zombie.id, zombie.epoch
		requireCode(t, kerr.ProducerFenced, zombie.ask(again).(*kmsg.InitProducerIDResponse).ErrorCode)
		p.commit()
		require.Equal(t, []string{"kept"}, p.committed("default"))
		require.Nil(t, r.Engine.Group("g"))
	})
}

func TestAnOpenTransactionSurvivesARestart(t *testing.T) {
	inBothProtocols(t, func(t *testing.T, r *rig, start func(string) *transactor) {
		p := start("app")
		p.write("default", "before")
		p.offer(3)
		r.Restart()
		p.wire = r.dial()
		require.Empty(t, p.committed("default"))
		p.write("default", "after")
		p.commit()
		require.Equal(t, []string{"before", "after"}, p.committed("default"))
		require.EqualValues(t, 3, r.Engine.Group("g").Offsets[0].Offset)
	})
}

func TestATimeoutAbortsATransaction(t *testing.T) {
	r := simulate(t)
	p := r.dial().transactor("app")
	resp := p.ask(initializing("app", 200*time.Millisecond)).(*kmsg.InitProducerIDResponse)
	p.epoch = resp.ProducerEpoch
	require.Equal(t, []error{nil}, p.add("default"))
	p.tryWrite("default", "stuck") // the timeout may come first
	p.put("default", batchOf("plain"))

	var values []string
	for offset := int64(0); len(values) == 0; {
		values, offset = committedIn(t, fetched(p.ask(waiting(fetchingCommitted("default", offset))))[0], offset)
	}
	require.Equal(t, []string{"plain"}, values)
	for p.describeTransaction("app").State != "CompleteAbort" {
		require.NoError(t, r.ctx.Err())
	}
	require.Error(t, p.end(p.ending(true)))
	p.abort()
	p.write("default", "next")
}

func TestBadRequestsOfTransactionsChangeNothing(t *testing.T) {
	r := simulate(t)
	p := r.dial().classicTransactor("app")
	for want, req := range map[error]*kmsg.InitProducerIDRequest{
		kerr.InvalidTransactionTimeout: initializing("app", 16*time.Minute),
		kerr.InvalidRequest:            initializing("", time.Minute),
	} {
		requireCode(t, want, p.ask(req).(*kmsg.InitProducerIDResponse).ErrorCode)
	}
	require.Equal(t, []error{kerr.OperationNotAttempted, kerr.UnknownTopicOrPartition}, p.add("default", "missing"))
	requireCode(t, kerr.InvalidTxnState, produced(p.ask(p.writing("default", "not added"))).ErrorCode)
	require.Equal(t, kerr.InvalidTxnState, offered(p.ask(p.offering(1))))
	require.Equal(t, kerr.InvalidTxnState, p.end(p.ending(true)))

	nameless := p.writing("default", "no id")
	nameless.TransactionID = nil
	requireCode(t, kerr.TransactionalIDAuthorizationFailed, produced(p.ask(nameless)).ErrorCode)
	stranger := *p
	stranger.id++
	stranger.wire = r.dial()
	require.Equal(t, []error{kerr.InvalidProducerIDMapping}, stranger.add("default"))

	state := p.describeTransaction("app")
	require.Equal(t, []any{"Empty", p.epoch}, []any{state.State, state.ProducerEpoch})
	require.Zero(t, r.stats("default").Next)
}

func TestAZombieOfAGroupCommitsNoOffsets(t *testing.T) {
	r := simulate(t)
	p := r.dial().transactor("app")
	epoch := p.beat(joining("ann", "default")).MemberEpoch
	as := func(member string, epoch int32) error {
		req := p.offering(1)
		req.MemberID, req.Generation = member, epoch
		return offered(p.ask(req))
	}
	require.Equal(t, kerr.UnknownMemberID, as("bob", epoch))
	require.Equal(t, kerr.IllegalGeneration, as("ann", epoch+1))
	require.Equal(t, "Empty", p.describeTransaction("app").State)
	require.NoError(t, as("ann", epoch))
}

func TestARefusedOffsetCreatesNoGroup(t *testing.T) {
	p := simulate(t).dial().classicTransactor("app")
	require.Error(t, offered(p.ask(p.offering(1))))
	require.Empty(t, p.ask(new(kmsg.ListGroupsRequest)).(*kmsg.ListGroupsResponse).Groups)
}

func TestATransactionThatLacksItsFirstBatchDoesNotGoOn(t *testing.T) {
	p := simulate(t).dial().transactor("app")
	p.sequences["default"] = 1
	require.Equal(t, kerr.OutOfOrderSequenceNumber, p.tryWrite("default", "second"))
}

func TestFranzLearnsOfKIP890FromItsFirstConnection(t *testing.T) {
	r := simulate(t)
	k := r.franz(kgo.TransactionalID("app"))
	require.NoError(t, k.Ping(r.ctx))
	require.NoError(t, k.BeginTransaction())
	require.NoError(t, k.ProduceSync(r.ctx, &kgo.Record{Topic: "default"}).FirstErr())
	require.NoError(t, k.EndTransaction(r.ctx, kgo.TryCommit))
	require.EqualValues(t, 1, r.dial().describeTransaction("app").ProducerEpoch, "the commit raises the epoch")
}

func TestFranzCopiesExactlyOnceWhileMembersRestart(t *testing.T) {
	const records = 300
	c := startTrio(t, 3)
	_, err := c.Members[0].Engine.CreateLog("copies", &pb.LogConfig{Partitions: 3})
	require.NoError(t, err)
	var want []string
	input := c.franz(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	for i := range records {
		want = append(want, fmt.Sprint(i))
		input.Produce(c.ctx, &kgo.Record{Topic: "orders", Value: []byte(want[i])}, nil)
	}
	require.NoError(t, input.Flush(c.ctx))

	session, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(c.Members[0].KafkaAddr, c.Members[1].KafkaAddr, c.Members[2].KafkaAddr), kgo.Dialer(dialOrTimeOut),
		kgo.TransactionalID("copier"), kgo.ConsumerGroup("copiers"), kgo.ConsumeTopics("orders"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond), kgo.HeartbeatInterval(100*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), kgo.RequestRetries(1000))
	require.NoError(t, err)
	defer session.Close()
	for round, copied := 0, 0; copied < records; round++ {
		batch := session.PollRecords(c.ctx, 30).Records()
		require.NoError(t, c.ctx.Err())
		require.NoError(t, session.Begin())
		for _, r := range batch {
			session.Produce(c.ctx, &kgo.Record{Topic: "copies", Value: r.Value}, nil)
		}
		require.NoError(t, session.Client().Flush(c.ctx))
		switch round {
		case 2:
			c.Coordinator().Restart()
		case 4:
			c.Leader("copies", 0).Restart()
		}
		committed, err := session.End(c.ctx, round%3 != 1)
		require.NoError(t, err)
		if committed {
			copied += len(batch)
		}
	}

	var got []string
	for output := c.franz(kgo.ConsumeTopics("copies"), kgo.FetchIsolationLevel(kgo.ReadCommitted())); len(got) < records; {
		for _, r := range output.PollFetches(c.ctx).Records() {
			got = append(got, string(r.Value))
		}
		require.NoError(t, c.ctx.Err())
	}
	slices.Sort(got)
	slices.Sort(want)
	require.Equal(t, want, got)
}
