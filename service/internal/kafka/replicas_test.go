package kafka_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
)

// create creates a topic with a factor, or with the replicas of its only partition.
func (w *wire) create(name string, factor int16, replicas ...int32) kmsg.CreateTopicsResponseTopic {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: factor}
	if replicas != nil {
		topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
	}
	return w.ask(&kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{topic}}).(*kmsg.CreateTopicsResponse).Topics[0]
}

func reassigning(topic string, replicas ...int32) *kmsg.AlterPartitionAssignmentsRequest {
	return &kmsg.AlterPartitionAssignmentsRequest{Version: 1, AllowReplicationFactorChange: true, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}},
	}}
}

func reassigned(response kmsg.Response) int16 {
	return response.(*kmsg.AlterPartitionAssignmentsResponse).Topics[0].Partitions[0].ErrorCode
}

// reassign moves partition 0. Without replicas, it cancels the move.
func (w *wire) reassign(topic string, replicas ...int32) int16 {
	return reassigned(w.ask(reassigning(topic, replicas...)))
}

func (w *wire) moves() []kmsg.ListPartitionReassignmentsResponseTopic {
	response := w.ask(&kmsg.ListPartitionReassignmentsRequest{}).(*kmsg.ListPartitionReassignmentsResponse)
	requireCode(w.t, nil, response.ErrorCode)
	return response.Topics
}

func (w *wire) elect(topic string) int16 {
	request := &kmsg.ElectLeadersRequest{Version: 2, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{0}}}}
	return w.ask(request).(*kmsg.ElectLeadersResponse).Topics[0].Partitions[0].ErrorCode
}

func (w *wire) first(topic string) kmsg.MetadataResponseTopicPartition {
	return w.metadata(topic).Topics[0].Partitions[0]
}

func TestATopicGetsTheReplicasThatItsAnswerReports(t *testing.T) {
	c := startMembers(t, 5, engine.Cluster{ReplicationFactor: 2, Rack: "r1"})
	w, admin := c.at(c.Members[0]).dial(), kadm.NewClient(c.franz())
	check := func(name string, want, asked int16, replicas ...int32) {
		created := w.create(name, asked, replicas...)
		requireCode(t, nil, created.ErrorCode, name)
		require.Equal(t, []int{int(want), int(want)}, []int{int(created.ReplicationFactor), len(w.first(name).Replicas)}, name)
	}
	for asked, want := range map[int16]int16{-1: 2, 1: 3, 3: 3, 5: 5} {
		check(fmt.Sprint("t", asked), want, asked)
	}
	check("chosen", 1, -1, 4)
	grown := w.ask(&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{
		{Topic: "chosen", Count: 2, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{5, 2}}}},
	}})
	requireCode(t, nil, grown.(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode)
	m := w.metadata("chosen")
	require.Equal(t, [][]int32{{4}, {5, 2}}, [][]int32{m.Topics[0].Partitions[0].Replicas, m.Topics[0].Partitions[1].Replicas})
	require.Equal(t, new("r1"), m.Brokers[4].Rack)
	broker, err := admin.DescribeBrokerConfigs(c.ctx, 1)
	require.NoError(t, err)
	values := map[string]string{}
	for _, config := range broker[0].Configs {
		values[config.Key] = config.MaybeValue()
	}
	require.Subset(t, values, map[string]string{"broker.rack": "r1", "default.replication.factor": "2", "min.insync.replicas": "2"})

	for topic, want := range map[string]error{"t3": kerr.InvalidConfig, "t5": nil} {
		altered, err := admin.AlterTopicConfigsState(c.ctx, []kadm.AlterConfig{{Name: "min.insync.replicas", Value: new("3")}}, topic)
		require.NoError(t, err)
		require.Equal(t, want, altered[0].Err, topic)
	}
	log, _ := c.Leader("t5", 0).Engine.Log("t5")
	require.EqualValues(t, 5, log.Config.GetReplicationFactor())
	requireCode(t, nil, w.reassign("t5", 1, 2, 3))
	c.await(func() bool { return w.moves() == nil })
	c.await(func() bool {
		return produced(c.at(c.Leader("t5", 0)).dial().ask(producing("t5", batchOf("a")))).ErrorCode == kerr.NotEnoughReplicas.Code
	})

	require.NoError(t, c.Members[0].Engine.SetRole(c.ctx, "e", pb.Peer_LEARNER))
	check("above-the-voters", 5, 5)
	check("on-a-learner", 5, -1, 1, 5)
}

func TestAMemberWithoutAReplicaNamesALiveLeader(t *testing.T) {
	c := startMembers(t, 4, engine.Cluster{})
	w := c.at(c.Members[0]).dial()
	requireCode(t, nil, w.create("orders", -1, 4, 3, 2).ErrorCode)
	requireCode(t, nil, w.create("lone", -1, 4).ErrorCode)
	c.await(func() bool { p := w.first("orders"); return p.Leader == 4 && len(p.ISR) == 3 })

	requireCode(t, kerr.NotLeaderForPartition, produced(w.ask(producing("orders", batchOf("a")))).ErrorCode)
	requireCode(t, kerr.NotLeaderForPartition, fetched(w.ask(waiting(fetching("orders", 0))))[0].ErrorCode)
	requireCode(t, kerr.NotLeaderForPartition, endCode(w.ask(askingForTheEnd())))
	producers := w.ask(&kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "orders", Partitions: []int32{0}}}})
	requireCode(t, kerr.NotLeaderForPartition, producers.(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ErrorCode)
	for _, topic := range w.ask(&kmsg.DescribeLogDirsRequest{Version: 4}).(*kmsg.DescribeLogDirsResponse).Dirs[0].Topics {
		require.NotContains(t, []string{"orders", "lone"}, topic.Topic)
	}

	c.Members[3].Stop()
	require.NotEqualValues(t, 4, w.first("orders").Leader)
	c.await(func() bool { return w.first("lone").ErrorCode == kerr.LeaderNotAvailable.Code })
	p := w.first("orders")
	require.Equal(t, [][]int32{{4, 3, 2}, {3, 2}, {4}}, [][]int32{p.Replicas, p.ISR, p.OfflineReplicas})
	requireCode(t, kerr.PreferredLeaderNotAvailable, w.elect("orders"))
}

func TestElectLeadersUndoesATransfer(t *testing.T) {
	c := startMembers(t, 3, engine.Cluster{})
	w := c.at(c.Members[0]).dial()
	requireCode(t, nil, w.create("orders", -1, 2, 3, 1).ErrorCode)
	c.gather()
	requireCode(t, nil, w.elect("orders"))
	require.EqualValues(t, 2, w.first("orders").Leader)
	requireCode(t, kerr.ElectionNotNeeded, w.elect("orders"))
}

func TestTheCoordinatorTakesACommitForARecreatedLogThatItLacks(t *testing.T) {
	c := startMembers(t, 3, engine.Cluster{})
	coordinator := c.Coordinator()
	w, holder := c.at(coordinator).dial(), c.Others(coordinator)[0]
	requireCode(t, nil, w.create("orders", -1, idOf(holder)).ErrorCode)
	w.ask(askingForTheCommit())
	require.NoError(t, coordinator.Engine.DeleteLog("orders"))
	requireCode(t, nil, w.create("orders", -1, idOf(holder)).ErrorCode)
	require.NoError(t, c.franz().ProduceSync(c.ctx, &kgo.Record{Topic: "orders"}).FirstErr())
	member := c.franz(kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("g"), kgo.DisableAutoCommit())
	require.NoError(t, member.PollFetches(c.ctx).Err())
	id, generation := member.GroupMetadata()
	commit := func(offset int64) int16 {
		return w.ask(&kmsg.OffsetCommitRequest{Version: 8, Group: "g", MemberID: id, Generation: generation, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}},
		}}).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	}
	requireCode(t, kerr.UnknownTopicOrPartition, commit(2))
	requireCode(t, nil, commit(1))
}

func TestAMoveAndItsCancelLoseAndRepeatNothing(t *testing.T) {
	c := startMembers(t, 4, engine.Cluster{})
	w := c.at(c.Members[2]).dial()
	requireCode(t, nil, w.create("orders", -1, 1, 2, 3).ErrorCode)
	quick := []kgo.Opt{kgo.MetadataMinAge(20 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond })}
	producer := c.franz(append(quick, kgo.ProducerLinger(0), kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchMaxBytes(512), kgo.StopProducerOnDataLossDetected())...)
	consumer := c.franz(append(quick, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(), kgo.ConsumeResetOffset(kgo.NoResetOffset().AtStart()))...)
	var sent, read int
	// flowUntil has records in flight whenever it calls done.
	flowUntil := func(done func() bool) {
		for last := false; !last; {
			var promise kgo.FirstErrPromise
			for range 100 {
				producer.Produce(c.ctx, kgo.KeyStringRecord("", strconv.Itoa(sent)), promise.Promise())
				sent++
			}
			last = done()
			require.NoError(t, promise.Err())
			for read < sent {
				fetches := consumer.PollFetches(c.ctx)
				require.NoError(t, fetches.Err())
				for _, r := range fetches.Records() {
					require.Equal(t, fmt.Sprint(read, read), fmt.Sprint(r.Offset, " ", string(r.Value)))
					read++
				}
			}
			require.NoError(t, consumer.CommitUncommittedOffsets(c.ctx))
		}
	}
	move := func(to ...int32) {
		flowUntil(func() bool { requireCode(t, nil, w.reassign("orders", to...)); return true })
	}
	arrive := func(at ...int32) {
		flowUntil(func() bool { return w.moves() == nil && slices.Equal(w.first("orders").ISR, at) })
		require.Equal(t, at, w.first("orders").Replicas)
	}

	requireCode(t, kerr.NoReassignmentInProgress, w.reassign("orders"))
	requireCode(t, kerr.InvalidReplicaAssignment, w.reassign("orders", 1, 2, 9))
	requireCode(t, kerr.UnknownTopicOrPartition, w.reassign("missing", 1))
	fixed := reassigning("orders", 1, 2)
	fixed.AllowReplicationFactorChange = false
	requireCode(t, kerr.InvalidReplicationFactor, reassigned(w.ask(fixed)))

	arrive(1, 2, 3)
	c.Members[3].Isolate() // so the copy cannot end
	move(4, 2, 3)
	listed := w.moves()[0].Partitions[0]
	require.Equal(t, [][]int32{{4, 2, 3, 1}, {4}, {1}}, [][]int32{listed.Replicas, listed.AddingReplicas, listed.RemovingReplicas})
	p := w.first("orders")
	require.Equal(t, [][]int32{{4, 2, 3, 1}, {2, 3, 1}}, [][]int32{p.Replicas, p.ISR})
	move()
	c.Members[3].Rejoin()
	arrive(1, 2, 3)

	for _, to := range [][]int32{{4}, {1, 2, 3}} { // all replicas leave, and come back
		move(to...)
		arrive(to...)
	}
}

func TestAConsumerReadsPastDamageInTheLeader(t *testing.T) {
	c := startMembers(t, 3, engine.Cluster{ScrubRate: -1})
	w := c.at(c.Members[0]).dial()
	requireCode(t, nil, w.create("orders", 3).ErrorCode)
	leader, value := c.gather(), strings.Repeat("tea", 100)
	w.put("orders", batchOf(value), batchOf("next"))
	leader.Restart() // so that the batch is in its segment, and in no cache
	c.Settle()
	c.gather()
	require.NoError(t, filepath.WalkDir(filepath.Join(leader.Options.Engine.Dir, "logs"), func(path string, _ fs.DirEntry, err error) error {
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(value)) {
			return os.WriteFile(path, bytes.Replace(data, []byte("teatea"), []byte("coffee"), 1), 0)
		}
		return err
	}))
	w = c.at(leader).dial()
	requireCode(t, kerr.NotLeaderForPartition, fetched(w.ask(fetching("orders", 0)))[0].ErrorCode)
	require.Equal(t, value, string(c.at(leader).consume("orders", 2)[0].Value))
	c.await(func() bool {
		return w.moves() == nil && len(w.first("orders").ISR) == 3 && !c.at(leader).stats("orders").Remote
	})
	c.gather()
	require.Equal(t, []string{value, "next"}, valuesIn(t, fetched(w.ask(fetching("orders", 0)))[0]))
}

func TestAClientMayDeleteTheThrottleOfABrokerButNotSetIt(t *testing.T) {
	r := simulate(t)
	for op, want := range map[kadm.IncrementalOp]error{kadm.DeleteConfig: nil, kadm.SetConfig: kerr.InvalidRequest} {
		altered, err := kadm.NewClient(r.franz()).AlterBrokerConfigs(r.ctx, []kadm.AlterConfig{{Op: op, Name: "leader.replication.throttled.rate", Value: new("1")}}, 1)
		require.NoError(t, err)
		require.Equal(t, want, altered[0].Err)
	}
}
