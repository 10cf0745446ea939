package kafka_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAnIDOrAListingShowsNothingOfATopicWithoutARight(t *testing.T) {
	f := fortify(t)
	id := f.Engine.Logs()[0].UUID
	fetch := fetching("", 0)
	fetch.Version, fetch.Topics[0].TopicID = 13, id
	for _, request := range []kmsg.Request{
		fetch,
		&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: id}}},
		&kmsg.DescribeLogDirsRequest{Version: 4},
		&kmsg.ElectLeadersRequest{Version: 2},
		&kmsg.DeleteTopicsRequest{Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}},
	} {
		require.NotContains(t, string(f.as("monitor").ask(request).AppendTo(nil)), "default", kmsg.NameForKey(request.Key()))
	}
	w := f.as("append")
	requireCode(t, kerr.TopicAuthorizationFailed, fetched(w.ask(fetch))[0].ErrorCode)
	described := w.ask(&kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "default", Partitions: []int32{0}}}})
	requireCode(t, kerr.TopicAuthorizationFailed, described.(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ErrorCode)
	altered := w.ask(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "default"}}})
	requireCode(t, kerr.TopicAuthorizationFailed, altered.(*kmsg.AlterConfigsResponse).Resources[0].ErrorCode)
	require.Len(t, f.Engine.Logs(), 1)
}

func TestOnlyTheActionClusterMovesPartitions(t *testing.T) {
	f := fortify(t)
	for name, want := range map[string]error{"admin": kerr.ClusterAuthorizationFailed, "cluster": nil} {
		requireCode(t, want, f.as(name).reassign("default", 1), name)
		requireCode(t, kerr.ElectionNotNeeded, f.as(name).elect("default"), name)
	}
	requireCode(t, kerr.TopicAuthorizationFailed, f.as("read").elect("default"))
}
