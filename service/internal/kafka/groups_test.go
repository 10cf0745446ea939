package kafka_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// groupSite is a server with the topics "orders" and "audit", of four partitions each.
type groupSite struct {
	*servertest.Server
	t      *testing.T
	ctx    context.Context // only a test that fails reaches its deadline
	client *kgo.Client
	admin  *kadm.Client

	// down makes clients wait with new connections. If the port refuses a heartbeat's connection,
	// franz-go gives up its partitions by itself.
	down sync.RWMutex
}

func (s *groupSite) dial(ctx context.Context, network, address string) (net.Conn, error) {
	s.down.RLock()
	defer s.down.RUnlock()
	return new(net.Dialer).DialContext(ctx, network, address)
}

func (s *groupSite) restart() {
	s.down.Lock()
	defer s.down.Unlock()
	s.Restart()
}

func startGroupSite(t *testing.T, options servertest.Options) *groupSite {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	s := &groupSite{Server: servertest.Start(t, options), t: t, ctx: ctx}
	for _, name := range []string{"orders", "audit"} {
		_, err := s.Engine.CreateLog(name, &pb.LogConfig{Partitions: 4})
		require.NoError(t, err)
	}
	s.client = s.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	s.admin = kadm.NewClient(s.client)
	return s
}

func (s *groupSite) connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(s.KafkaAddr), kgo.Dialer(s.dial), kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(10 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}, options...)...)
	require.NoError(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

// groupMember is a consumer of "orders" in the group "g".
type groupMember struct {
	*kgo.Client
	owned, revoked atomic.Int32 // partitions
}

func (s *groupSite) member(options ...kgo.Opt) *groupMember {
	m := new(groupMember)
	drop := func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
		m.owned.Add(-int32(len(topics["orders"])))
		m.revoked.Add(int32(len(topics["orders"])))
	}
	m.Client = s.connect(append([]kgo.Opt{
		kgo.ConsumerGroup("g"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.HeartbeatInterval(100 * time.Millisecond), kgo.FetchMaxWait(100 * time.Millisecond),
		kgo.OnPartitionsRevoked(drop), kgo.OnPartitionsLost(drop),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
			m.owned.Add(int32(len(topics["orders"])))
		}),
	}, options...)...)
	return m
}

// share waits until the members own equal shares of the partitions.
func (s *groupSite) share(members ...*groupMember) {
	s.t.Helper()
	require.Eventually(s.t, func() bool {
		return !slices.ContainsFunc(members, func(m *groupMember) bool { return int(m.owned.Load()) != 4/len(members) })
	}, time.Minute, 5*time.Millisecond)
}

// round writes one record to each partition of "orders". The members must read and commit exactly
// those records, which have the given offset.
func (s *groupSite) round(offset int64, members ...*groupMember) {
	s.t.Helper()
	for n := range int32(4) {
		require.NoError(s.t, s.client.ProduceSync(s.ctx, &kgo.Record{Topic: "orders", Partition: n}).FirstErr())
	}
	var partitions []int32
	for _, m := range members {
		for want := len(partitions) + 4/len(members); len(partitions) < want; {
			fetches := m.PollFetches(s.ctx)
			require.NoError(s.t, fetches.Err())
			for r := range fetches.RecordsAll() {
				require.Equal(s.t, offset, r.Offset)
				partitions = append(partitions, r.Partition)
			}
		}
		require.NoError(s.t, m.CommitUncommittedOffsets(s.ctx))
	}
	require.ElementsMatch(s.t, []int32{0, 1, 2, 3}, partitions)
}

func (s *groupSite) describe() kadm.DescribedGroup {
	s.t.Helper()
	groups, err := s.admin.DescribeGroups(s.ctx, "g")
	require.NoError(s.t, err)
	return groups["g"]
}

func TestConsumersHandPartitionsOverWithTheirOffsets(t *testing.T) {
	for _, balancer := range []kgo.GroupBalancer{kgo.RangeBalancer(), kgo.CooperativeStickyBalancer()} {
		t.Run(balancer.ProtocolName(), func(t *testing.T) {
			s := startGroupSite(t, servertest.Options{})
			a := s.member(kgo.Balancers(balancer), kgo.ClientID("first"))
			s.round(0, a)
			b := s.member(kgo.Balancers(balancer))
			s.share(a, b)
			s.round(1, a, b)
			b.Close()
			s.share(a)
			s.round(2, a)

			g := s.describe()
			require.Equal(t, []string{"Stable", "consumer", balancer.ProtocolName(), "first", "127.0.0.1"},
				[]string{g.State, g.ProtocolType, g.Protocol, g.Members[0].ClientID, g.Members[0].ClientHost})
			require.Len(t, g.AssignedPartitions()["orders"], 4)
			require.Equal(t, []string{"orders"}, g.JoinTopics())
		})
	}
}

func TestAStaticConsumerRestartsWithoutARebalance(t *testing.T) {
	s := startGroupSite(t, servertest.Options{})
	static := func(instance string) *groupMember {
		return s.member(kgo.InstanceID(instance), kgo.Balancers(kgo.RangeBalancer()))
	}
	leader := static("a")
	s.share(leader)
	follower := static("b")
	s.share(leader, follower)
	s.round(0, leader, follower)
	_, generation := leader.GroupMetadata()

	leader.Close()
	follower.Close()
	leader, follower = static("a"), static("b")
	s.round(1, leader, follower)
	_, now := follower.GroupMetadata()
	require.Equal(t, generation, now)

	follower.Close()
	left, err := s.admin.LeaveGroup(s.ctx, kadm.LeaveGroup("g").InstanceIDs("b", "c"))
	require.NoError(t, err)
	require.NoError(t, left["b"].Err)
	require.ErrorIs(t, left["c"].Err, kerr.UnknownMemberID)
	s.share(leader)
	s.round(2, leader)

	static("a")
	require.ErrorIs(t, leader.PollFetches(s.ctx).Err(), kerr.FencedInstanceID)
}

func TestConsumersOutliveARestartOfTheServer(t *testing.T) {
	s := startGroupSite(t, servertest.Options{})
	a, b := s.member(kgo.Balancers(kgo.RangeBalancer())), s.member(kgo.Balancers(kgo.RangeBalancer()))
	s.share(a, b)
	s.round(0, a, b)
	id, generation := a.GroupMetadata()
	revoked := a.revoked.Load() + b.revoked.Load()

	s.restart()
	offsets, err := kadm.NewClient(s.connect()).FetchOffsets(s.ctx, "g") // kadm would not retry on a dead connection
	require.NoError(t, err)
	require.Len(t, offsets["orders"], 4)
	offsets.Each(func(o kadm.OffsetResponse) { assert.EqualValues(t, 1, o.At) })
	s.round(1, a, b)
	idNow, generationNow := a.GroupMetadata()
	require.Equal(t, []any{id, generation, revoked}, []any{idNow, generationNow, a.revoked.Load() + b.revoked.Load()})

	b.Close()
	s.share(a)
	s.round(2, a)
}

func TestGroupsAreListedAndDeleted(t *testing.T) {
	s := startGroupSite(t, servertest.Options{})
	s.commit("idle", kadm.Offset{Topic: "audit", At: 1})
	m := s.member()
	s.round(0, m)
	listed, err := s.admin.ListGroups(s.ctx)
	require.NoError(t, err)
	require.Equal(t, []string{"g", "idle"}, listed.Groups())
	listed, err = s.admin.ListGroups(s.ctx, "EMPTY", "Dead")
	require.NoError(t, err)
	require.Equal(t, []string{"idle"}, listed.Groups())

	deleted, err := s.admin.DeleteGroups(s.ctx, "g", "idle", "none", "\x00")
	require.NoError(t, err)
	require.Equal(t, []error{kerr.NonEmptyGroup, nil, kerr.GroupIDNotFound, kerr.InvalidGroupID},
		[]error{deleted["g"].Err, deleted["idle"].Err, deleted["none"].Err, deleted["\x00"].Err})
	m.Close()
	require.Equal(t, "Empty", s.describe().State)
	_, err = s.admin.DeleteGroup(s.ctx, "g")
	require.NoError(t, err)
	require.Equal(t, "Dead", s.describe().State)
}

// TestAWorkerOfAnotherProtocolTypeWorksInEveryVersion goes through the life of a group, with each
// request in version n, or in the nearest one that its API has.
func TestAWorkerOfAnotherProtocolTypeWorksInEveryVersion(t *testing.T) {
	for n := range int16(10) {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			s := startGroupSite(t, servertest.Options{Engine: engine.Options{Memory: 64 << 20}})
			send := s.inVersion(n)
			join := &kmsg.JoinGroupRequest{
				Group: "g", SessionTimeoutMillis: 60_000, ProtocolType: "connect", Reason: new("a test"),
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "sessioned", Metadata: []byte("metadata")}},
			}
			joined := send(join).(*kmsg.JoinGroupResponse)
			if n >= 4 {
				require.Equal(t, kerr.MemberIDRequired.Code, joined.ErrorCode)
				join.MemberID = joined.MemberID
				joined = send(join).(*kmsg.JoinGroupResponse)
			}
			id := joined.MemberID
			require.Equal(t, n, joined.Version)
			require.Equal(t, []any{int16(0), "sessioned", id}, []any{joined.ErrorCode, *joined.Protocol, joined.LeaderID})

			synced := send(&kmsg.SyncGroupRequest{Group: "g", Generation: 1, MemberID: id,
				GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: id, MemberAssignment: []byte("tasks")}}}).(*kmsg.SyncGroupResponse)
			require.Equal(t, "tasks", string(synced.MemberAssignment))
			require.Zero(t, send(&kmsg.HeartbeatRequest{Group: "g", Generation: 1, MemberID: id}).(*kmsg.HeartbeatResponse).ErrorCode)
			send(&kmsg.OffsetCommitRequest{Group: "g", Generation: 1, MemberID: id, Topics: []kmsg.OffsetCommitRequestTopic{
				{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 1, Offset: 7}}}}})
			require.Equal(t, []string{"orders 1: 7", "orders 2: -1"}, fetchedOffsets(send(offsetFetch("orders", 1, 2))))

			described := send(&kmsg.DescribeGroupsRequest{Groups: []string{"g"}}).(*kmsg.DescribeGroupsResponse).Groups[0].Members[0]
			require.Equal(t, "metadata tasks", fmt.Sprintf("%s %s", described.ProtocolMetadata, described.MemberAssignment))
			require.Equal(t, "connect", send(new(kmsg.ListGroupsRequest)).(*kmsg.ListGroupsResponse).Groups[0].ProtocolType)
			require.Equal(t, kerr.NonEmptyGroup.Code, send(&kmsg.OffsetDeleteRequest{Group: "g"}).(*kmsg.OffsetDeleteResponse).ErrorCode)
			send(&kmsg.LeaveGroupRequest{Group: "g", MemberID: id, Members: []kmsg.LeaveGroupRequestMember{{MemberID: id}}})
			require.Zero(t, send(&kmsg.DeleteGroupsRequest{Groups: []string{"g"}}).(*kmsg.DeleteGroupsResponse).Groups[0].ErrorCode)
		})
	}
}

// inVersion returns a function that sends a request as it is, without retries, in version n or
// in the nearest one that its API has.
func (s *groupSite) inVersion(n int16) func(kmsg.Request) kmsg.Response {
	versions := kversion.Stable()
	for key, oldest := range map[kmsg.Key]int16{
		kmsg.JoinGroup: 0, kmsg.SyncGroup: 0, kmsg.Heartbeat: 0, kmsg.LeaveGroup: 0, kmsg.OffsetCommit: 2, kmsg.OffsetFetch: 1,
		kmsg.DescribeGroups: 0, kmsg.ListGroups: 0, kmsg.DeleteGroups: 0,
	} {
		versions.SetMaxKeyVersion(key.Int16(), max(n, oldest))
	}
	broker := s.connect(kgo.MaxVersions(versions)).SeedBrokers()[0]
	return func(req kmsg.Request) kmsg.Response {
		s.t.Helper()
		resp, err := broker.Request(s.ctx, req)
		require.NoError(s.t, err)
		return resp
	}
}
