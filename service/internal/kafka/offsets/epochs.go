package offsets

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// ForLeaderEpoch tells a consumer where the epoch of its last batch has ended (KIP-320).
func (a *API) ForLeaderEpoch(ctx context.Context, req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	for _, topic := range req.Topics {
		results := kmsg.OffsetForLeaderEpochResponseTopic{Topic: topic.Topic}
		for _, asked := range topic.Partitions {
			result := kmsg.OffsetForLeaderEpochResponseTopicPartition{
				Partition:   asked.Partition,
				LeaderEpoch: wire.NoEpoch,
				EndOffset:   -1,
			}
			log, p, err := a.logs.Led(ctx, auth.Read, topic.Topic, asked.Partition)
			if err == nil {
				_, err = lookup.CheckEpoch(log, p.Leader(), asked.CurrentLeaderEpoch)
			}
			if err == nil {
				result.EndOffset, err = a.logs.EndOfEpoch(ctx, log, asked.Partition, asked.LeaderEpoch)
			}
			result.ErrorCode = a.caller.Code(err)
			if result.EndOffset >= 0 {
				result.LeaderEpoch = asked.LeaderEpoch
			}
			results.Partitions = append(results.Partitions, result)
		}
		resp.Topics = append(resp.Topics, results)
	}
	return resp
}
