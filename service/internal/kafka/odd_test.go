package kafka_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The answers in this file are those of Kafka 4.4: see package apache/conformance.

func TestOddLayoutsOfTopicsAreRefused(t *testing.T) {
	w := simulate(t).dial()
	create := func(partitions int32, factor int16, assigned ...int32) int16 {
		topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: partitions, ReplicationFactor: factor}
		for _, n := range assigned {
			topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: n, Replicas: []int32{1}})
		}
		return w.ask(&kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{topic}}).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode
	}
	requireCode(t, kerr.InvalidReplicationFactor, create(0, 0))
	requireCode(t, kerr.InvalidRequest, create(1, -1, 0))
	requireCode(t, kerr.InvalidReplicaAssignment, create(-1, -1, 0, 0))
	requireCode(t, kerr.InvalidReplicaAssignment, create(-1, -1, 0, 2))
	requireCode(t, nil, create(-1, -1, 1, 0))
	grow := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 4, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{1}}}}}}
	requireCode(t, kerr.InvalidReplicaAssignment, w.ask(grow).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode)

	trial := w.ask(&kmsg.CreateTopicsRequest{Version: 7, ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "u", NumPartitions: 1, ReplicationFactor: 1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: new("delete, compact")}}}}}).(*kmsg.CreateTopicsResponse).Topics[0]
	require.NotZero(t, trial.TopicID)
	require.Equal(t, "delete, compact", *trial.Configs[0].Value)
	requireCode(t, kerr.UnknownTopicOrPartition, w.ask(&kmsg.DeleteTopicsRequest{Version: 1, TopicNames: []string{"a b"}}).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode)
}

func TestConfigsAreCheckedBeforeTheirTopic(t *testing.T) {
	w := simulate(t).dial()
	alter := func(topic string, value *string) int16 {
		return w.ask(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: value}}}}}).(*kmsg.AlterConfigsResponse).Resources[0].ErrorCode
	}
	requireCode(t, kerr.InvalidRequest, alter("a b", nil))
	requireCode(t, kerr.InvalidRequest, alter("", new("1")))
	requireCode(t, kerr.InvalidTopicException, alter("a b", new("tea")))
	requireCode(t, kerr.InvalidConfig, alter("missing", new("tea")))
	requireCode(t, kerr.UnknownTopicOrPartition, alter("missing", new("1")))
	change := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "default",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Op: kmsg.IncrementalAlterConfigOpAppend, Value: new("1")}, {Name: "segment.ms"}}}}}
	requireCode(t, kerr.InvalidRequest, w.ask(change).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
	describe := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "default"}, {ResourceType: 99}}}
	requireCode(t, kerr.InvalidRequest, w.ask(describe).(*kmsg.DescribeConfigsResponse).Resources[0].ErrorCode)
}

func TestMetadataTakesIDsOrNames(t *testing.T) {
	w := simulate(t).dial()
	ask := func(version int16) []kmsg.MetadataResponseTopic {
		return w.ask(&kmsg.MetadataRequest{Version: version, Topics: []kmsg.MetadataRequestTopic{{Topic: new("default")}, {TopicID: [16]byte{9}}}}).(*kmsg.MetadataResponse).Topics
	}
	requireCode(t, kerr.InvalidRequest, ask(11)[0].ErrorCode)
	require.Len(t, ask(12), 1)
	requireCode(t, kerr.UnknownTopicID, ask(12)[0].ErrorCode)
}

func TestOddBatchesAndFetches(t *testing.T) {
	w := simulate(t).dial()
	w.put("default", batchOf("a"))
	cut, lost := producing("default", batchOf("a")), producing("missing", batchOf("a"))
	cut.Topics[0].Partitions[0].Records, lost.Acks = cut.Topics[0].Partitions[0].Records[:62], 2
	requireCode(t, kerr.InvalidRecord, produced(w.ask(cut)).ErrorCode, "a client would repeat it after CORRUPT_MESSAGE")
	requireCode(t, kerr.UnknownTopicOrPartition, produced(w.ask(lost)).ErrorCode)
	require.Zero(t, produced(w.ask(producing("default", from(7, -1, 0, batchOf("a"))))).LogStartOffset)
	requireCode(t, kerr.InvalidRequest, w.ask(&kmsg.InitProducerIDRequest{Version: 4, ProducerID: 7, ProducerEpoch: -1}).(*kmsg.InitProducerIDResponse).ErrorCode)

	requireCode(t, kerr.UnknownTopicOrPartition, fetched(w.ask(fetching("a b", 0)))[0].ErrorCode)
	full := fetching("default", 0, 5)
	full.MaxBytes, full.IsolationLevel, full.Topics[0].Partitions[0].CurrentLeaderEpoch, full.Topics[0].Partitions[1].Partition = 1, 1, -2, 0
	answers := fetched(w.ask(full))
	requireCode(t, nil, answers[0].ErrorCode)
	require.NotNil(t, answers[0].AbortedTransactions)
	requireCode(t, kerr.OffsetOutOfRange, answers[1].ErrorCode, "also in an answer that is full")

	list := func(version int16, asked ...kmsg.ListOffsetsRequestTopicPartition) int16 {
		answer := w.ask(&kmsg.ListOffsetsRequest{Version: version, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "default", Partitions: asked}}}).(*kmsg.ListOffsetsResponse)
		require.Len(t, answer.Topics[0].Partitions, 1)
		return answer.Topics[0].Partitions[0].ErrorCode
	}
	local := kmsg.ListOffsetsRequestTopicPartition{Timestamp: -4, CurrentLeaderEpoch: -1}
	requireCode(t, nil, list(8, local))
	requireCode(t, kerr.UnsupportedVersion, list(7, local))
	requireCode(t, kerr.InvalidRequest, list(8, local, local))
}

func TestOddRequestsOfConsoles(t *testing.T) {
	w := simulate(t).dial()
	quotas := func(filters ...kmsg.DescribeClientQuotasRequestComponent) int16 {
		return w.ask(&kmsg.DescribeClientQuotasRequest{Components: filters}).(*kmsg.DescribeClientQuotasResponse).ErrorCode
	}
	of := func(kind string) kmsg.DescribeClientQuotasRequestComponent {
		return kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, MatchType: kmsg.QuotasMatchTypeAny}
	}
	requireCode(t, kerr.UnsupportedVersion, quotas(of("tea")))
	requireCode(t, kerr.InvalidRequest, quotas(of("user"), of("user")))
	requireCode(t, kerr.InvalidRequest, quotas(of("user"), of("ip")))
	requireCode(t, kerr.InvalidRequest, quotas(kmsg.DescribeClientQuotasRequestComponent{EntityType: "user"}))
	requireCode(t, kerr.InvalidRequest, w.ask(&kmsg.ElectLeadersRequest{Version: 2, ElectionType: 9}).(*kmsg.ElectLeadersResponse).ErrorCode)
	requireCode(t, nil, w.ask(&kmsg.ElectLeadersRequest{Version: 2, ElectionType: 9, Topics: []kmsg.ElectLeadersRequestTopic{}}).(*kmsg.ElectLeadersResponse).ErrorCode)
	requireCode(t, kerr.UnsupportedEndpointType, w.ask(&kmsg.DescribeClusterRequest{Version: 1}).(*kmsg.DescribeClusterResponse).ErrorCode)
	require.Equal(t, []string{"tea"}, w.ask(&kmsg.ListTransactionsRequest{StateFilters: []string{"Ongoing", "tea"}}).(*kmsg.ListTransactionsResponse).UnknownStateFilters)
}

func TestTheBrokerDescribesItsListener(t *testing.T) {
	r := simulate(t)
	configs := r.dial().ask(&kmsg.DescribeConfigsRequest{Version: 4, IncludeDocumentation: true, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1", ConfigNames: []string{"advertised.listeners", "log.retention.ms"}},
	}}).(*kmsg.DescribeConfigsResponse).Resources[0].Configs
	require.Equal(t, "PLAINTEXT://"+r.KafkaAddr, *configs[0].Value)
	require.Equal(t, kmsg.ConfigSourceStaticBrokerConfig, configs[0].Source)
	require.NotEmpty(t, *configs[0].Documentation)
	require.Contains(t, *configs[1].Documentation, "from the append")
}

func TestAGroupOutlivesItsMembersAndOffsets(t *testing.T) {
	w := simulate(t).dial()
	commit := func(version int16, generation int32) int16 {
		return w.ask(&kmsg.OffsetCommitRequest{Version: version, Group: "g", Generation: generation, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "default", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}}).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	}
	describe := func() kmsg.DescribeGroupsResponseGroup {
		return w.ask(&kmsg.DescribeGroupsRequest{Groups: []string{"g"}}).(*kmsg.DescribeGroupsResponse).Groups[0]
	}
	join := func(id string) *kmsg.JoinGroupResponse {
		return w.ask(&kmsg.JoinGroupRequest{Group: "g", MemberID: id, SessionTimeoutMillis: 60_000, ProtocolType: "p", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "n"}}}).(*kmsg.JoinGroupResponse)
	}
	requireCode(t, kerr.IllegalGeneration, commit(8, 1))
	requireCode(t, kerr.GroupIDNotFound, commit(9, 1))
	requireCode(t, nil, commit(9, -1))
	w.ask(&kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: "default", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}}})
	require.Equal(t, "Empty", describe().State)
	requireCode(t, kerr.UnknownMemberID, commit(9, 1))

	id := join("").MemberID
	sync := &kmsg.SyncGroupRequest{Version: 5, Group: "g", Generation: 1, MemberID: id, GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: id, MemberAssignment: []byte("x")}}}
	requireCode(t, nil, w.ask(sync).(*kmsg.SyncGroupResponse).ErrorCode)
	join(id)
	require.Equal(t, "x", string(describe().Members[0].MemberAssignment), "it holds until the next one")
	w.ask(&kmsg.LeaveGroupRequest{Group: "g", MemberID: id})
	require.EqualValues(t, 4, join("").Generation)
}

func TestOddRequestsOfMembers(t *testing.T) {
	w := simulate(t).dial()
	join := func(version int16, id, kind string) *kmsg.JoinGroupResponse {
		return w.ask(&kmsg.JoinGroupRequest{Version: version, Group: "g", MemberID: id, SessionTimeoutMillis: 60_000, ProtocolType: kind,
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "n"}}}).(*kmsg.JoinGroupResponse)
	}
	commit := func(id string, p kmsg.OffsetCommitRequestTopicPartition) int16 {
		return w.ask(&kmsg.OffsetCommitRequest{Version: 8, Group: "g", MemberID: id, Generation: 1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "default", Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}}).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	}
	requireCode(t, kerr.UnknownMemberID, join(0, "stranger", "").ErrorCode)
	id := join(0, "", "p").MemberID
	requireCode(t, kerr.InconsistentGroupProtocol, join(0, "stranger", "other").ErrorCode)
	w.ask(&kmsg.SyncGroupRequest{Group: "g", Generation: 1, MemberID: id})

	large := kmsg.OffsetCommitRequestTopicPartition{Metadata: new(strings.Repeat("m", 5000))}
	requireCode(t, kerr.UnknownMemberID, commit("stranger", large))
	requireCode(t, kerr.OffsetMetadataTooLarge, commit(id, large))
	requireCode(t, nil, commit(id, kmsg.OffsetCommitRequestTopicPartition{LeaderEpoch: -2}))
	require.EqualValues(t, -2, w.ask(&kmsg.OffsetFetchRequest{Version: 7, Group: "g"}).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].LeaderEpoch)

	w.ask(&kmsg.LeaveGroupRequest{Group: "g", MemberID: join(4, "", "p").MemberID}) // it has only got its id
	requireCode(t, kerr.RebalanceInProgress, w.ask(&kmsg.HeartbeatRequest{Group: "g", Generation: 1, MemberID: id}).(*kmsg.HeartbeatResponse).ErrorCode)
}

func TestAFetchThatEmptiesItsSessionIsServed(t *testing.T) {
	w, request := simulate(t).dial(), fetching("default", 0)
	w.put("default", batchOf("a"))
	request.SessionEpoch = 0
	request.SessionID = w.ask(request).(*kmsg.FetchResponse).SessionID
	request.SessionEpoch = 1
	request.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "default", Partitions: []int32{0}}}
	require.Equal(t, []string{"a"}, valuesIn(t, fetched(w.ask(request))[0]))
}
