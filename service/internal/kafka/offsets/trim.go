package offsets

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// DeleteRecords trims partitions, and returns their new start offsets.
func (a *API) DeleteRecords(ctx context.Context, req *kmsg.DeleteRecordsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DeleteRecordsResponse)
	for _, topic := range req.Topics {
		results := kmsg.DeleteRecordsResponseTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			start, err := a.trim(ctx, topic.Topic, p)
			results.Partitions = append(results.Partitions, kmsg.DeleteRecordsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: a.caller.Code(err), LowWatermark: start,
			})
		}
		resp.Topics = append(resp.Topics, results)
	}
	return resp
}

func (a *API) trim(ctx context.Context, topic string, req kmsg.DeleteRecordsRequestTopicPartition) (int64, error) {
	log, p, err := a.logs.Current(ctx, auth.Trim, topic, req.Partition)
	if err != nil {
		return -1, err
	} else if log.Config.Compact && !log.Config.Delete {
		return -1, wire.Invalid(kerr.PolicyViolation,
			"log %s is a table: add delete to its cleanup.policy, or use tidemark trim", topic)
	}
	before := uint64(req.Offset)
	if req.Offset == latest {
		bounds, _ := p.Bounds() // Trim returns the error
		before = bounds.HighWatermark
	} else if req.Offset < 0 {
		return -1, wire.Invalid(kerr.OffsetOutOfRange, "DeleteRecords: the offset is %d, want -1 or more", req.Offset)
	}
	start, err := p.Trim(ctx, before)
	if err != nil {
		return -1, err
	}
	a.caller.Logger().Info("trimmed", "log", topic, "partition", req.Partition, "start_offset", start)
	return int64(start), nil
}
