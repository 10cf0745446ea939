package kafka

import (
	"context"
	"iter"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/expand"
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
var timestampSince = map[int64]int16{latest: 0, earliest: 0, maxTimestamp: 0, earliestLocal: 8, latestTiered: 9, earliestPending: 11}

// place is an offset, and the timestamp of its record. Either is -1 if there is none.
type place struct{ offset, time int64 }

var nowhere = place{-1, -1}

func (c *conn) listOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	times := map[topicPartition]int{}
	for _, topic := range req.Topics {
		for _, asked := range topic.Partitions {
			times[topicPartition{topic.Topic, asked.Partition}]++
		}
	}
	for _, topic := range req.Topics {
		results := kmsg.ListOffsetsResponseTopic{Topic: topic.Topic}
		for _, asked := range topic.Partitions {
			found, epoch, at := nowhere, int32(noEpoch), topicPartition{topic.Topic, asked.Partition}
			if times[at] == 0 {
				continue
			}
			log, p, err := c.listable(ctx, req, topic.Topic, asked.Partition)
			if times[at] > 1 {
				times[at], err = 0, invalid(kerr.InvalidRequest, "ListOffsets: the request names a partition twice")
			} else if oldest, known := timestampSince[asked.Timestamp]; asked.Timestamp < 0 && (!known || req.Version < oldest) {
				err = reason.New(reason.Unsupported, "version %d of ListOffsets has no timestamp %d", req.Version, asked.Timestamp)
			}
			if err == nil { // the present epoch has all records, whichever leader has appended them
				epoch, err = checkEpoch(log, p.Leader(), asked.CurrentLeaderEpoch)
			}
			for again := err == nil; again; again = reason.Of(err) == reason.Trimmed { // a trim has overtaken the search
				found, err = c.locate(ctx, p, asked.Timestamp)
			}
			if found == nowhere {
				epoch = noEpoch
			}
			results.Partitions = append(results.Partitions, kmsg.ListOffsetsResponseTopicPartition{
				Partition: asked.Partition, ErrorCode: c.code(err), Offset: found.offset, Timestamp: found.time, LeaderEpoch: epoch,
			})
		}
		resp.Topics = append(resp.Topics, results)
	}
	return resp
}

// listable returns a partition if this server may list its offsets.
func (c *conn) listable(ctx context.Context, req *kmsg.ListOffsetsRequest, topic string, n int32) (*engine.Log, engine.Partition, error) {
	if req.ReplicaID == debuggingReplica {
		return c.servable(ctx, allReplicas, topic, n)
	}
	return c.current(ctx, auth.Read, topic, n)
}

// current is like led, but also makes sure that no newer leader has a higher end.
func (c *conn) current(ctx context.Context, action auth.Action, topic string, n int32) (*engine.Log, engine.Partition, error) {
	log, p, err := c.led(ctx, action, topic, n)
	if err != nil {
		return nil, nil, err
	}
	return log, p, p.ReadBarrier(ctx)
}

func (c *conn) locate(ctx context.Context, p engine.Partition, ms int64) (place, error) {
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
	if err := c.searching.Acquire(ctx, 1); err != nil {
		return nowhere, err
	}
	defer c.searching.Release(1)
	ctx = expand.With(ctx, &c.out)
	if ms == maxTimestamp {
		return newest(ctx, p, bounds)
	}
	return firstSince(ctx, p, ms)
}

// firstSince finds the first record with a timestamp of ms or later.
func firstSince(ctx context.Context, p engine.Partition, ms int64) (place, error) {
	offset, err := p.FindTime(ctx, ms)
	if err != nil {
		return nowhere, err
	}
	for r, err := range records(ctx, p, offset) {
		if err != nil {
			return nowhere, err
		} else if r.TimestampMs >= ms {
			return place{int64(r.Offset), r.TimestampMs}, nil
		}
	}
	return nowhere, nil
}

// newest finds the first record with the highest timestamp.
func newest(ctx context.Context, p engine.Partition, bounds engine.Bounds) (found place, err error) {
	if found = nowhere; bounds.Start == bounds.HighWatermark {
		return found, nil
	}
	cursor, err := p.Cursor(bounds.HighWatermark - 1)
	if err != nil {
		return found, err
	}
	defer cursor.Close()
	for last, err := range cursor.Entries() {
		if err == nil {
			found, err = firstSince(ctx, p, last.MaxTime)
		}
		if err != nil || found != nowhere {
			return found, err
		}
	}
	// A trim or compaction has dropped the record with the timestamp MaxTime.
	for r, err := range records(ctx, p, bounds.Start) {
		if err != nil {
			return nowhere, err
		} else if found == nowhere || r.TimestampMs > found.time {
			found = place{int64(r.Offset), r.TimestampMs}
		}
	}
	return found, nil
}

// records returns an iterator over the records from an offset up to the high watermark.
func records(ctx context.Context, p engine.Partition, from uint64) iter.Seq2[*pb.Record, error] {
	return func(yield func(*pb.Record, error) bool) {
		cursor, err := p.Cursor(from)
		if err != nil {
			yield(nil, err)
			return
		}
		defer cursor.Close()
		for e, err := range cursor.Entries() {
			if err == nil {
				err = ctx.Err()
			}
			if err != nil {
				yield(nil, err)
				return
			}
			for r, err := range expand.Records(expand.LenderOf(ctx), e, from) {
				if err != nil {
					err = reason.New(reason.Corrupt, "the batch at offset %d: %w", e.Base, err)
				}
				if !yield(r, err) || err != nil {
					return
				}
			}
			cursor.Advance(e.Next())
		}
	}
}

func (c *conn) deleteRecords(ctx context.Context, req *kmsg.DeleteRecordsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DeleteRecordsResponse)
	for _, topic := range req.Topics {
		results := kmsg.DeleteRecordsResponseTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			start, err := c.trim(ctx, topic.Topic, p)
			results.Partitions = append(results.Partitions, kmsg.DeleteRecordsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: c.code(err), LowWatermark: start,
			})
		}
		resp.Topics = append(resp.Topics, results)
	}
	return resp
}

func (c *conn) trim(ctx context.Context, topic string, req kmsg.DeleteRecordsRequestTopicPartition) (int64, error) {
	log, p, err := c.current(ctx, auth.Trim, topic, req.Partition)
	if err != nil {
		return -1, err
	} else if log.Config.Compact && !log.Config.Delete {
		return -1, invalid(kerr.PolicyViolation, "log %s is a table: add delete to its cleanup.policy, or use tidemark trim", topic)
	}
	before := uint64(req.Offset)
	if req.Offset == latest {
		bounds, _ := p.Bounds() // Trim returns the error
		before = bounds.HighWatermark
	} else if req.Offset < 0 {
		return -1, invalid(kerr.OffsetOutOfRange, "DeleteRecords: the offset is %d, want -1 or more", req.Offset)
	}
	start, err := p.Trim(ctx, before)
	if err != nil {
		return -1, err
	}
	c.logger().Info("trimmed", "log", topic, "partition", req.Partition, "start_offset", start)
	return int64(start), nil
}
