package payload

import (
	"iter"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type place struct {
	topic     string
	partition uint32
}

func collect(partitions iter.Seq2[string, uint32]) (all []place) {
	for topic, n := range partitions {
		all = append(all, place{topic, n})
	}
	return all
}

func placesOf(topic string, partitions []int32) (all []place) {
	for _, n := range partitions {
		all = append(all, place{topic, uint32(n)})
	}
	return all
}

// FuzzConsumerProtocol compares the readers with those of kmsg.
func FuzzConsumerProtocol(f *testing.F) {
	owned := []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "a", Partitions: []int32{1, 2}}}
	for version := range int16(4) {
		m := kmsg.ConsumerMemberMetadata{Version: version, Topics: []string{"a", "b"}, UserData: []byte("data"), OwnedPartitions: owned, Rack: new("r")}
		f.Add(m.AppendTo(nil))
	}
	assigned := []kmsg.ConsumerMemberAssignmentTopic{{Topic: "a", Partitions: []int32{0, 7}}}
	f.Add((&kmsg.ConsumerMemberAssignment{Topics: assigned}).AppendTo(nil))
	f.Add((&kmsg.ConsumerMemberAssignment{Topics: assigned, UserData: []byte("data")}).AppendTo(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		checkSubscription(t, data)
		checkAssignment(t, data)
	})
}

func checkSubscription(t *testing.T, data []byte) {
	topics := map[string]bool{}
	added := AddTopics(topics, data)
	got, ok := ReadSubscription(data)
	require.LessOrEqual(t, len(collect(got.Owned)), len(data)/4)

	m := new(kmsg.ConsumerMemberMetadata)
	if m.ReadFrom(data) != nil || len(m.Topics) > maxTopics {
		return
	}
	wantTopics := map[string]bool{}
	for _, topic := range m.Topics {
		wantTopics[topic] = true
	}
	var wantOwned []place
	for _, o := range m.OwnedPartitions {
		wantOwned = append(wantOwned, placesOf(o.Topic, o.Partitions)...)
	}
	require.True(t, added)
	require.True(t, ok)
	require.Equal(t, wantTopics, topics)
	require.Equal(t, wantTopics, got.Topics)
	require.Equal(t, wantOwned, collect(got.Owned))
	if m.Rack != nil {
		require.Equal(t, *m.Rack, got.Rack)
	}
}

func checkAssignment(t *testing.T, data []byte) {
	got, plain := collect(Assigned(data)), HasOnlyPartitions(data)
	require.LessOrEqual(t, len(got), len(data)/4)

	a := new(kmsg.ConsumerMemberAssignment)
	if a.ReadFrom(data) != nil {
		return
	}
	var want []place
	for _, topic := range a.Topics {
		want = append(want, placesOf(topic.Topic, topic.Partitions)...)
	}
	require.Equal(t, want, got)
	require.Equal(t, len(a.UserData) == 0, plain)
}
