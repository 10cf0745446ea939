package offsets

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/expand"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// The timestamps that have a meaning of their own in ListOffsets.
const (
	latest       = -1
	earliest     = -2
	maxTimestamp = -3 // KIP-734

	// With tiered storage, these may differ from the ends of a partition.
	earliestLocal   = -4
	latestTiered    = -5
	earliestPending = -6
)

// timestampSince has the first version with each of those. Kafka wants 7 for maxTimestamp, and releases of Tidemark took any.
var timestampSince = map[int64]int16{
	latest:          0,
	earliest:        0,
	maxTimestamp:    0,
	earliestLocal:   8,
	latestTiered:    9,
	earliestPending: 11,
}

// List returns the ends of partitions, or the offsets of timestamps.
func (a *API) List(ctx context.Context, req *kmsg.ListOffsetsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	mentions := map[wire.TopicPartition]int{}
	for _, topic := range req.Topics {
		for _, asked := range topic.Partitions {
			mentions[wire.At(topic.Topic, asked.Partition)]++
		}
	}
	for _, topic := range req.Topics {
		results := kmsg.ListOffsetsResponseTopic{Topic: topic.Topic}
		for _, asked := range topic.Partitions {
			at := wire.At(topic.Topic, asked.Partition)
			if mentions[at] == 0 { // its first mention has got the error
				continue
			}
			found := nowhere
			epoch := int32(wire.NoEpoch)
			log, p, err := a.listable(ctx, req.ReplicaID, topic.Topic, asked.Partition)
			if mentions[at] > 1 {
				mentions[at] = 0
				err = wire.Invalid(kerr.InvalidRequest, "ListOffsets: the request names a partition twice")
			} else if !hasTimestamp(req.Version, asked.Timestamp) {
				err = reason.New(reason.Unsupported,
					"version %d of ListOffsets has no timestamp %d", req.Version, asked.Timestamp)
			}
			if err == nil { // the present epoch has all records, whichever leader has appended them
				epoch, err = lookup.CheckEpoch(log, p.Leader(), asked.CurrentLeaderEpoch)
			}
			if err == nil {
				found, err = a.locate(ctx, p, asked.Timestamp, req.IsolationLevel)
			}
			if found == nowhere {
				epoch = wire.NoEpoch
			}
			results.Partitions = append(results.Partitions, kmsg.ListOffsetsResponseTopicPartition{
				Partition:   asked.Partition,
				ErrorCode:   a.caller.Code(err),
				Offset:      found.offset,
				Timestamp:   found.time,
				LeaderEpoch: epoch,
			})
		}
		resp.Topics = append(resp.Topics, results)
	}
	return resp
}

// listable returns a partition if this server may list its offsets.
func (a *API) listable(ctx context.Context, replicaID int32, topic string, n int32) (*engine.Log, engine.Partition, error) {
	if replicaID == wire.DebuggingReplica {
		return a.logs.Servable(ctx, lookup.AllReplicas, topic, n)
	}
	return a.logs.Current(ctx, auth.Read, topic, n)
}

func hasTimestamp(version int16, ms int64) bool {
	oldest, known := timestampSince[ms]
	return ms >= 0 || known && version >= oldest
}

// locate returns the place of a timestamp. If a trim overtakes the search, it begins again.
//
// With read_committed, the partition ends at its last stable offset.
func (a *API) locate(ctx context.Context, p engine.Partition, ms int64, isolation int8) (place, error) {
	found, err := a.locateOnce(ctx, p, ms)
	for reason.Of(err) == reason.Trimmed {
		found, err = a.locateOnce(ctx, p, ms)
	}
	if err != nil || isolation != wire.ReadCommitted {
		return found, err
	}
	bounds, err := p.Bounds()
	stable := int64(bounds.Stable())
	switch {
	case err != nil:
		return nowhere, err
	case ms == latest:
		return place{stable, -1}, nil
	case found.offset >= stable && (ms >= 0 || ms == maxTimestamp):
		return nowhere, nil
	}
	return found, nil
}

func (a *API) locateOnce(ctx context.Context, p engine.Partition, ms int64) (place, error) {
	bounds, err := p.Bounds()
	switch {
	case err != nil:
		return nowhere, err
	case ms == latest:
		return place{int64(bounds.HighWatermark), -1}, nil
	case ms == earliest, ms == earliestLocal:
		return place{int64(bounds.Start), -1}, nil
	case ms == latestTiered, ms == earliestPending:
		return nowhere, nil
	}
	if err := a.searches.Acquire(ctx, 1); err != nil {
		return nowhere, err
	}
	defer a.searches.Release(1)
	ctx = expand.With(ctx, &a.caller.Answer)
	if ms == maxTimestamp {
		return newest(ctx, p, bounds)
	}
	return firstSince(ctx, p, ms)
}
