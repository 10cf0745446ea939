package fetch

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/recreated"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// source is a partition that a request has looked at.
type source struct {
	*interest
	nextOffset int64 // after the batches in result
	result     kmsg.FetchResponseTopicPartition
	atEnd      bool // there is nothing for the consumer until the partition changes

	compactedBelow uint64            // the end of the last compacted entry in result
	listedFrom     map[uint64]uint64 // by producer: the first offset of its last transaction in result.AbortedTransactions
}

// resetResult gives s a result without batches and bounds.
func (s *source) resetResult() {
	s.result = kmsg.NewFetchResponseTopicPartition()
	s.result.Partition = s.Partition
	s.result.HighWatermark = -1
	s.result.RecordBatches = []byte{} // librdkafka refuses an answer in which the batches are null
}

// fill brings the result of s up to date: its bounds, and the batches that fit.
func (r *request) fill(ctx context.Context, s *source) error {
	s.atEnd = false
	// An error must not carry the bounds of an earlier round. If the end is the consumer's offset,
	// librdkafka reports the end of the partition, and drops the error.
	if len(s.result.RecordBatches) == 0 {
		s.resetResult()
	}
	log, p, err := r.resolve(ctx, s)
	if err != nil {
		return err
	}
	s.watch(p)
	leader := p.Leader()
	deposed := s.wasLeader && !leader.Here // one error makes the consumer follow the leader
	s.wasLeader = leader.Here
	if deposed || !r.logs.MayServe(r.servedBy, p, leader) { // it may have changed just now, and the watch will not tell
		return leader.Err("log " + log.Name)
	} else if _, err := lookup.CheckEpoch(log, leader, s.leaderEpoch); err != nil {
		return err
	}
	bounds, err := r.logs.BoundsFor(ctx, p, leader, s.nextOffset)
	if err == nil {
		err = r.checkRecreated(s, log)
	}
	if err == nil && s.lastFetchedEpoch != wire.NoEpoch {
		err = r.checkLastEpoch(ctx, s, log)
	}
	if err != nil {
		return err
	}
	diverged := s.result.DivergingEpoch.EndOffset >= 0
	readable := bounds.HighWatermark
	if r.onlyCommitted {
		readable = bounds.Stable()
	}
	switch at := uint64(s.nextOffset); {
	case readable <= at && at <= bounds.HighWatermark || r.starved || diverged:
	case r.size > 0 && r.left(s) <= 0 && at >= bounds.Start && at < bounds.HighWatermark: // otherwise read reports the error
		r.answerNow = true
	default:
		err = r.read(ctx, s, log, p)
	}
	if !leader.Here && reason.Of(err) == reason.Corrupt { // the leader may have the batch
		return wire.As(kerr.NotLeaderForPartition, err)
	}
	if s.nextOffset > max(s.fetchOffset, int64(readable)) { // the cursor has seen later appends
		if later, closed := p.Bounds(); closed == nil {
			bounds = later
		}
	}
	end, stable := int64(bounds.HighWatermark), int64(bounds.Stable())
	if err == nil && !r.starved && !diverged {
		if r.onlyCommitted && s.result.AbortedTransactions == nil {
			s.result.AbortedTransactions = []abortedTransaction{}
		}
		r.Reached.Raise(wire.At(log.Name, s.Partition), log, s.nextOffset)
		isBehind := s.nextOffset > s.fetchOffset || s.fetchOffset < int64(readable)
		s.atEnd = !isBehind && leader.Here // nothing tells a session that a follower has fallen behind
	}
	s.result.HighWatermark = end
	s.result.LastStableOffset = stable
	s.result.LogStartOffset = int64(bounds.Start)
	return err
}

// resolve returns the partition of s, if this server may serve it.
func (r *request) resolve(ctx context.Context, s *source) (*engine.Log, engine.Partition, error) {
	if !r.byID {
		return r.logs.Servable(ctx, r.servedBy, s.Topic, s.Partition)
	}
	if s.nameOfID == "" {
		var err error
		s.nameOfID, err = r.logs.NameOf(s.topicID)
		if err != nil {
			return nil, nil, err
		}
	}
	log, p, err := r.logs.Servable(ctx, r.servedBy, s.nameOfID, s.Partition)
	if err == nil && log.UUID != s.topicID { // another log has taken the name
		err = wire.As(kerr.InconsistentTopicID, reason.New(reason.NoSuchLog,
			"log %s has been deleted and created again", s.nameOfID))
	}
	return log, p, err
}

// checkRecreated refuses the first fetch from a log that has replaced another. The consumer then resets
// its offset.
func (r *request) checkRecreated(s *source, log *engine.Log) error {
	at := wire.At(log.Name, s.Partition)
	replaced := r.fetchedLogs.Replaced(at, log)
	if len(s.result.RecordBatches) == 0 { // otherwise the answer has the old batches, and no error
		r.fetchedLogs.Note(at, log)
	}
	if replaced && s.nextOffset != 0 {
		return recreated.Refusal(kerr.OffsetOutOfRange, at, s.nextOffset)
	}
	return nil
}

// checkLastEpoch tells a client if records before its offset have been replaced.
func (r *request) checkLastEpoch(ctx context.Context, s *source, log *engine.Log) error {
	end, err := r.logs.EndOfEpoch(ctx, log, s.Partition, s.lastFetchedEpoch)
	if err == nil && end < 0 {
		return wire.Invalid(kerr.OffsetOutOfRange,
			"log %s, partition %d has not had the leader epoch %d", log.Name, s.Partition, s.lastFetchedEpoch)
	} else if err == nil && end < s.fetchOffset {
		s.result.DivergingEpoch.Epoch = s.lastFetchedEpoch
		s.result.DivergingEpoch.EndOffset = end
		r.answerNow = true
	}
	return err
}
