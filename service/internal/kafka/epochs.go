package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/reason"
)

// A consumer remembers the leader epoch of its last batch. When the partition gets another epoch, it
// asks where that one has ended. If that is before its offset, a forced promotion or a restore has
// replaced records, and the consumer goes back (KIP-320).

const noEpoch = -1

type epochOf struct {
	topicPartition
	epoch int32
}

// checkEpoch returns the leader epoch of a partition. It refuses a client that knows another one.
func checkEpoch(log *engine.Log, leader engine.Leader, known int32) (int32, error) {
	epoch, code := log.LeaderEpoch(leader.Epoch), kerr.FencedLeaderEpoch
	if known == noEpoch || epoch == noEpoch || known == epoch {
		return epoch, nil
	} else if known > epoch {
		code = kerr.UnknownLeaderEpoch
	}
	return epoch, as(code, reason.New(reason.NotLeader, "log %s: the client knows the leader epoch %d, and this server %d", log.Name, known, epoch))
}

func (c *conn) offsetForLeaderEpoch(ctx context.Context, req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	for _, topic := range req.Topics {
		results := kmsg.OffsetForLeaderEpochResponseTopic{Topic: topic.Topic}
		for _, asked := range topic.Partitions {
			result := kmsg.OffsetForLeaderEpochResponseTopicPartition{Partition: asked.Partition, LeaderEpoch: noEpoch, EndOffset: -1}
			log, p, err := c.led(ctx, auth.Read, topic.Topic, asked.Partition)
			if err == nil {
				_, err = checkEpoch(log, p.Leader(), asked.CurrentLeaderEpoch)
			}
			if err == nil {
				result.EndOffset, err = c.endOfEpoch(ctx, log, asked.Partition, asked.LeaderEpoch)
			}
			if result.ErrorCode = c.code(err); result.EndOffset >= 0 {
				result.LeaderEpoch = asked.LeaderEpoch
			}
			results.Partitions = append(results.Partitions, result)
		}
		resp.Topics = append(resp.Topics, results)
	}
	return resp
}

// endOfEpoch returns where an epoch of partition n has ended, or -1 if the partition has not had that epoch yet.
func (c *conn) endOfEpoch(ctx context.Context, log *engine.Log, n, epoch int32) (int64, error) {
	p, _ := log.Partition(uint32(n))
	bounds, err := p.Bounds()
	switch present := log.LeaderEpoch(bounds.Epoch); {
	case err != nil || epoch == noEpoch:
		return -1, err
	case epoch > present: // a deposed leader must not answer that. It does know the ends of its own epochs
		if err := p.ReadBarrier(ctx); err != nil || present != noEpoch {
			return -1, cmp.Or(err, p.Leader().Err("log "+log.Name))
		}
	case epoch == present:
		return int64(bounds.HighWatermark), nil
	}
	at := epochOf{topicPartition{log.Name, n}, epoch}
	if end, known := c.waits.ends[at]; known {
		return end, nil
	} else if c.waits.ends == nil {
		c.waits.ends = map[epochOf]int64{}
	}
	if err := c.searching.Acquire(ctx, 1); err != nil {
		return -1, err
	}
	defer c.searching.Release(1)
	for {
		if end, err := log.EndOfEpoch(uint32(n), epoch); err == nil {
			c.waits.ends[at] = int64(end)
			return int64(end), nil
		} else if reason.Of(err) != reason.Trimmed { // otherwise a trim has overtaken the search
			return -1, err
		}
	}
}
