package kafka_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (w *wire) endOfEpoch(known, epoch int32) kmsg.OffsetForLeaderEpochResponseTopicPartition {
	return w.ask(&kmsg.OffsetForLeaderEpochRequest{Version: 4, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
		{Topic: "orders", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: known, LeaderEpoch: epoch}}},
	}}).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
}

func TestANewLeaderHasAHigherEpochAndKnowsWhereTheOldOneEnded(t *testing.T) {
	c := startTrio(t, 1)
	w := c.at(c.gather()).dial()
	w.put("orders", batchOf("a", "b"))
	before := w.metadata("orders").Topics[0].Partitions[0].LeaderEpoch
	next := c.Members[1]
	require.NoError(t, next.Engine.TransferLeadership(c.ctx, next.Name()))
	c.Settle()
	requireCode(t, kerr.NotLeaderForPartition, w.endOfEpoch(before, before).ErrorCode)

	w = c.at(next).dial()
	requireCode(t, kerr.UnknownProducerID, produced(w.ask(producing("orders", from(7, 0, 1, batchOf("x"))))).ErrorCode, "sequence 0 may follow")
	w.put("orders", batchOf("c"))
	now := w.metadata("orders").Topics[0].Partitions[0].LeaderEpoch
	require.Greater(t, now, before)
	for epoch, end := range map[int32]int64{-1: -1, before: 2, now: 3, now + 1: -1} {
		require.Equal(t, end, w.endOfEpoch(now, epoch).EndOffset, epoch)
	}
	records := c.at(next).consume("orders", 3)
	require.Equal(t, []int32{before, now}, []int32{records[1].LeaderEpoch, records[2].LeaderEpoch})

	request := fetching("orders", 3)
	asked := &request.Topics[0].Partitions[0]
	for known, want := range map[int32]error{before: kerr.FencedLeaderEpoch, now: nil, now + 1: kerr.UnknownLeaderEpoch} {
		asked.CurrentLeaderEpoch = known
		requireCode(t, want, fetched(w.ask(request))[0].ErrorCode)
		requireCode(t, want, w.endOfEpoch(known, before).ErrorCode)
	}
	asked.CurrentLeaderEpoch, asked.LastFetchedEpoch = now, before
	require.EqualValues(t, 2, fetched(w.ask(request))[0].DivergingEpoch.EndOffset)
}

func TestAnIDNamesOneTopicForEver(t *testing.T) {
	r := withOldLog(t)
	describe := func(topic kmsg.MetadataRequestTopic) kmsg.MetadataResponseTopic {
		return r.dial().ask(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{topic}}).(*kmsg.MetadataResponse).Topics[0]
	}
	byID := kmsg.MetadataRequestTopic{TopicID: describe(kmsg.MetadataRequestTopic{Topic: new("default")}).TopicID}
	r.Restart()
	require.Equal(t, "default", *describe(byID).Topic)
	w, request := r.dial(), fetching("", 0)
	request.Version, request.SessionEpoch, request.Topics[0].TopicID = 18, 0, byID.TopicID
	answer := w.ask(request).(*kmsg.FetchResponse)
	require.Equal(t, oldValues, valuesIn(t, fetched(answer)[0]))
	require.Equal(t, byID.TopicID, answer.Topics[0].TopicID)

	r.recreate()
	request.SessionID, request.SessionEpoch, request.Topics = answer.SessionID, 1, nil
	requireCode(t, kerr.InconsistentTopicID, fetched(w.ask(request))[0].ErrorCode)
	request.SessionEpoch, request.Topics = 0, []kmsg.FetchRequestTopic{{TopicID: byID.TopicID, Partitions: fetching("", 0).Topics[0].Partitions}}
	requireCode(t, kerr.UnknownTopicID, fetched(w.ask(request))[0].ErrorCode)
	requireCode(t, kerr.UnknownTopicID, describe(byID).ErrorCode)
	remove := func(id [16]byte) int16 {
		return w.ask(&kmsg.DeleteTopicsRequest{Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}}).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode
	}
	requireCode(t, kerr.UnknownTopicID, remove(byID.TopicID))
	requireCode(t, nil, remove(r.Engine.Logs()[0].UUID))
	require.Empty(t, r.Engine.Logs())
}
