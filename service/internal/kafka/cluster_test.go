package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// trio is a cluster of at least three. startTrio gives it the log "orders".
type trio struct {
	*servertest.Cluster
	t   *testing.T
	ctx context.Context
}

func startTrio(t *testing.T, partitions uint32) trio {
	c := startMembers(t, 3, engine.Cluster{})
	_, err := c.Members[0].Engine.CreateLog("orders", &pb.LogConfig{Partitions: partitions})
	require.NoError(t, err)
	c.Settle()
	return c
}

// startMembers returns once n members can place partitions. Until then, a change of the roster could undo gather.
func startMembers(t *testing.T, n int, member engine.Cluster) trio {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), forever)
	t.Cleanup(cancel)
	options := servertest.Options{Engine: engine.Options{Cluster: &member}, Server: server.Config{AutoCreate: true}}
	c := trio{servertest.StartCluster(t, n, options), t, ctx}
	for _, s := range c.Members {
		c.await(func() bool { return engine.PlacementOf(s.Engine).Err() == nil })
	}
	return c
}

func (c trio) await(done func() bool) {
	c.t.Helper()
	for !done() {
		require.NoError(c.t, c.ctx.Err())
		time.Sleep(10 * time.Millisecond)
	}
}

func (c trio) at(s *servertest.Server) *rig { return &rig{Server: s, t: c.t, ctx: c.ctx} }

// franz returns a client that knows all members.
func (c trio) franz(options ...kgo.Opt) *kgo.Client {
	seeds := kgo.SeedBrokers(c.Members[0].KafkaAddr, c.Members[1].KafkaAddr, c.Members[2].KafkaAddr)
	return c.at(c.Members[0]).franz(append(options, seeds, kgo.Dialer(dialOrTimeOut))...)
}

// dialOrTimeOut reports a refused connection as a timeout, which franz-go retries. It gives up a group
// if two requests for the coordinator are refused in a row. One stopped member can do that, since it
// is a broker and a seed.
func dialOrTimeOut(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if errors.Is(err, syscall.ECONNREFUSED) {
		err = &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
	}
	return conn, err
}

// gather moves all leaders to one member, and returns it.
func (c trio) gather() *servertest.Server {
	s := c.Members[0]
	require.NoError(c.t, s.Engine.TransferLeadership(c.ctx, s.Name()))
	c.Settle()
	return s
}

func idOf(s *servertest.Server) int32 { return int32(s.Engine.Self().Id) }

func (w *wire) metadata(names ...string) *kmsg.MetadataResponse {
	return w.ask(describing(names...)).(*kmsg.MetadataResponse)
}

func (w *wire) findCoordinator() *kmsg.FindCoordinatorResponse {
	return w.ask(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "g"}).(*kmsg.FindCoordinatorResponse)
}

func askingForTheEnd() *kmsg.ListOffsetsRequest {
	return &kmsg.ListOffsetsRequest{Version: 7, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "orders", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1}}},
	}}
}

func endCode(response kmsg.Response) int16 {
	return response.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode
}

func askingForTheCommit() *kmsg.OffsetFetchRequest {
	request := offsetFetch("orders", 0)
	request.Version = 8
	return request
}

func TestEachMemberIsABroker(t *testing.T) {
	c := startTrio(t, 1)
	leader := c.gather()
	for _, s := range c.Members {
		w := c.at(s).dial()
		m := w.metadata("orders")
		require.Len(t, m.Brokers, 3)
		for i, b := range m.Brokers {
			require.Equal(t, c.Members[i].KafkaAddr, fmt.Sprint(b.Host, ":", b.Port))
		}
		p, all := m.Topics[0].Partitions[0], []int32{1, 2, 3}
		require.Equal(t, []any{leader.Engine.ClusterID(), idOf(leader), idOf(leader), all, p.Replicas}, []any{*m.ClusterID, m.ControllerID, p.Leader, slices.Sorted(slices.Values(p.Replicas)), p.ISR})
		require.Equal(t, idOf(leader), w.findCoordinator().NodeID)
		requireCode(t, kerr.UnknownTopicOrPartition, w.metadata("missing").Topics[0].ErrorCode)
	}

	w := c.at(c.Others(leader)[0]).dial()
	requireCode(t, kerr.NotLeaderForPartition, produced(w.ask(producing("orders", batchOf("a")))).ErrorCode)
	requireCode(t, kerr.NotLeaderForPartition, endCode(w.ask(askingForTheEnd())))
	requireCode(t, kerr.NotCoordinator, w.ask(&kmsg.HeartbeatRequest{Group: "g"}).(*kmsg.HeartbeatResponse).ErrorCode)
	creating := describing("new")
	creating.AllowAutoTopicCreation = true
	require.Positive(t, w.ask(creating).(*kmsg.MetadataResponse).Topics[0].Partitions[0].Leader)

	w = c.at(c.StartSpare()).dial()
	w.send(describing())
	w.requireClosed()
}

func TestAdminClientInACluster(t *testing.T) {
	c := startTrio(t, 1)
	admin := kadm.NewClient(c.franz())
	for _, factor := range []int16{-1, 1, 3} {
		created, err := admin.CreateTopic(c.ctx, 1, factor, map[string]*string{"min.insync.replicas": new("1")}, fmt.Sprint("t", factor))
		require.NoError(t, err)
		require.EqualValues(t, 3, created.ReplicationFactor)
		require.Equal(t, "1", *created.Configs["min.insync.replicas"].Value)
	}
	_, err := admin.CreateTopic(c.ctx, 1, 4, nil, "many")
	require.ErrorIs(t, err, kerr.InvalidReplicationFactor)
	_, err = admin.CreateTopic(c.ctx, 1, 3, map[string]*string{"min.insync.replicas": new("3")}, "all")
	require.ErrorIs(t, err, kerr.InvalidConfig)

	var offsets kadm.Offsets
	offsets.AddOffset("t3", 0, 1, -1)
	require.NoError(t, admin.CommitAllOffsets(c.ctx, "g", offsets))
	groups, err := admin.ListGroups(c.ctx)
	require.NoError(t, err)
	require.Equal(t, []string{"g"}, groups.Groups())

	require.NoError(t, c.franz().ProduceSync(c.ctx, &kgo.Record{Topic: "t3"}).FirstErr())
	deleted, err := admin.DeleteRecords(c.ctx, offsets)
	require.NoError(t, err)
	require.EqualValues(t, 1, deleted["t3"][0].LowWatermark)
	_, err = admin.DeleteTopic(c.ctx, "t3")
	require.NoError(t, err)
}

func TestTheFirstAnswerAfterACrashNamesNoDeadLeader(t *testing.T) {
	c := startTrio(t, 1)
	dead := c.gather()
	first, second, id := c.at(c.Others(dead)[0]).dial(), c.at(c.Others(dead)[1]).dial(), idOf(dead)
	dead.Stop()
	finding := &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "g"}
	second.send(finding)
	require.NotEqual(t, id, first.metadata("orders").Topics[0].Partitions[0].Leader)
	require.NotEqual(t, id, second.receive(finding).(*kmsg.FindCoordinatorResponse).NodeID)
}

func TestAnAnswerThatCannotWaitNamesNoDeadLeader(t *testing.T) {
	c := startTrio(t, 1)
	dead := c.gather()
	id, other := idOf(dead), c.Others(dead)[0]
	other.Isolate()
	require.NotEqual(t, id, kafka.LeaderWithoutWaiting(t, other.Engine, "orders"))
}

func TestABrokenLinkHidesNoLeader(t *testing.T) {
	c := startTrio(t, 1)
	leader := c.gather()
	other := c.Others(leader)[0]
	w := c.at(other).dial()
	requireCode(t, nil, w.create("far", -1, idOf(leader)).ErrorCode)
	c.await(func() bool { return w.first("far").Leader == idOf(leader) })
	leader.Deafen(other)
	other.Deafen(leader)
	c.await(func() bool { return len(other.Engine.Peers()) == 2 })
	c.await(func() bool {
		return w.first("far").Leader == idOf(leader) && w.first("orders").Leader > 0 && w.findCoordinator().NodeID > 0
	})
}

func TestADrainedBrokerGetsNoNewTopic(t *testing.T) {
	c := startMembers(t, 4, engine.Cluster{})
	s := c.Members[3]
	_, err := engine.PlacementOf(s.Engine).Rebalance(c.ctx, &pb.RebalanceRequest{Drain: s.Name()})
	require.NoError(t, err)
	requireCode(t, kerr.InvalidReplicaAssignment, c.at(s).dial().create("new", -1, idOf(s)).ErrorCode)
}

func TestALeaderThatIsCutOffSendsItsClientsAway(t *testing.T) {
	c := startTrio(t, 1)
	old := c.gather()
	r := c.at(old)
	consumer, producer, lister, member, w := r.dial(), r.dial(), r.dial(), r.dial(), r.dial()
	fetch, produce := waiting(fetching("orders", 0)), producing("orders", batchOf("a"))
	consumer.send(fetch)
	old.Isolate()
	producer.send(produce)
	lister.send(askingForTheEnd())
	member.send(askingForTheCommit())

	m := w.metadata("orders", "unknown")
	require.Len(t, m.Brokers, 3, "the client must find the others")
	requireCode(t, kerr.LeaderNotAvailable, m.Topics[0].Partitions[0].ErrorCode)
	requireCode(t, kerr.LeaderNotAvailable, m.Topics[1].ErrorCode)
	requireCode(t, kerr.NotLeaderForPartition, fetched(consumer.receive(fetch))[0].ErrorCode)
	requireCode(t, kerr.NotLeaderForPartition, endCode(lister.receive(askingForTheEnd())))
	require.Contains(t, fmt.Sprint(fetchedOffsets(member.receive(askingForTheCommit()))), "NOT_COORDINATOR")
	require.True(t, kerr.IsRetriable(kerr.ErrorForCode(produced(producer.receive(produce)).ErrorCode)))
}

func TestKcatInACluster(t *testing.T) {
	need.Programs(t, "kcat")
	c := startTrio(t, 1)
	leader := c.gather()
	k := kcatClient{t, c.Others(leader)[0], []string{"fetch.wait.max.ms=10", "enable.idempotence=true", "auto.offset.reset=earliest"}}
	list := k.run("", "-L")
	require.Contains(t, list, "3 brokers:")
	require.Regexp(t, `partition 0, leader 1, replicas: \d,\d,\d, isrs: \d,\d,\d`, list)
	member := func() string { return k.run("", "-G", "billing", "-e", "-f", "%s ", "orders") }
	k.produce("k:a\nk:b\n")
	require.Equal(t, "a b ", member())
	leader.Stop()
	k.produce("k:c\n")
	require.Equal(t, "c ", member())
	require.Equal(t, "a b c ", k.consume("beginning", "%s "))
}

// Each round stops the coordinator, or the leader of a partition, while records are in flight.
func TestFailoverLosesAndRepeatsNothing(t *testing.T) {
	const partitions, perRound = 3, 600
	c := startTrio(t, partitions)
	quick := []kgo.Opt{kgo.MetadataMinAge(50 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond })}
	producer := c.franz(append(quick, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(512),
		kgo.StopProducerOnDataLossDetected())...)
	consumer := c.franz(append(quick, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(), kgo.HeartbeatInterval(100*time.Millisecond))...)

	var sent int
	var read [partitions]int
	produce := func(n int) {
		for range n {
			record := &kgo.Record{Topic: "orders", Partition: int32(sent % partitions), Value: []byte(strconv.Itoa(sent / partitions))}
			producer.Produce(c.ctx, record, nil)
			sent++
		}
	}
	consume := func() {
		for read[0]+read[1]+read[2] < sent {
			fetches := consumer.PollFetches(c.ctx)
			require.NoError(t, fetches.Err())
			for _, r := range fetches.Records() {
				require.Equal(t, strconv.Itoa(read[r.Partition]), string(r.Value))
				read[r.Partition]++
			}
		}
		require.NoError(t, consumer.CommitUncommittedOffsets(c.ctx))
	}
	produce(partitions)
	consume()
	member, generation := consumer.GroupMetadata()

	for round := range scale.Pick(t, 1, 2, 8, 100) {
		victim := c.Coordinator()
		if round%2 == 1 {
			victim = c.Leader("orders", uint32(round%partitions))
		}
		produce(perRound / 2)
		victim.Isolate()
		if produce(perRound / 2); round%4 < 2 {
			victim.Stop()
		}
		consume()
		if victim.Rejoin(); round%4 < 2 {
			victim.Restart()
		}
		c.Settle()
	}

	require.NoError(t, producer.Flush(c.ctx))
	for n := range uint32(partitions) {
		log, _ := c.Leader("orders", n).Engine.Log("orders")
		require.EqualValues(t, sent/partitions, log.Stats()[n].Next)
	}
	require.Equal(t, []string{fmt.Sprint("orders 0: ", sent/partitions, member)}, fetchedOffsets(c.at(c.Coordinator()).dial().ask(askingForTheCommit())))
	sameMember, sameGeneration := consumer.GroupMetadata()
	require.Equal(t, []any{member, generation}, []any{sameMember, sameGeneration}, "there was a rebalance")
}
