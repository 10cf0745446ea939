package produce

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/kafka/replication"
	"github.com/tidemark/tidemark/service/internal/kafka/settings"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

func checkProduce(req *kmsg.ProduceRequest) error {
	if req.Version < oldestProduce {
		return reason.New(reason.Unsupported,
			"the client has sent Produce in version %d, want %d or later: it must use the protocol of Kafka 0.11 or later",
			req.Version, oldestProduce)
	}
	return nil
}

// checkBatch checks what req asks of partition n, before any record is read.
func (a *API) checkBatch(req *kmsg.ProduceRequest, log *engine.Log, n int32, batch []byte) error {
	minInSync := log.Config.KafkaConfigs[settings.MinInSync]
	switch {
	case req.Version < zstdProduce && entry.KafkaCompression(batch) == entry.Zstd:
		return wire.Invalid(kerr.UnsupportedCompressionType,
			"zstd needs version %d of Produce, and the client has sent %d", zstdProduce, req.Version)
	case req.Acks < -1 || req.Acks > 1:
		return wire.Invalid(kerr.InvalidRequiredAcks, "acks is %d, want 0, 1 or all", req.Acks)
	case req.Acks == -1 && settings.MayExceedMajority(minInSync):
		voters := replication.VotersOf(a.Engine, log.ReplicasOf(uint32(n)))
		return wire.As(kerr.NotEnoughReplicas, settings.CheckMinInSync(minInSync, voters))
	}
	return nil
}

// admitBatch checks the records of a batch. It borrows the memory to expand the batch, and to compress it again.
func (a *API) admitBatch(ctx context.Context, log *engine.Log, batch []byte) (b entry.Batch, producer entry.Producer, err error) {
	cost := entry.ExpansionCost(entry.Entry{Header: entry.Header{Codec: entry.Kafka}, Payload: batch})
	if log.Config.GetRecompress() {
		cost += entry.CompressionCost(max(cost, len(batch)))
	}
	memory := budget.Booking{Budget: a.Requests, Caller: a.caller.Account()}
	ended := memory.Borrow(ctx, cost, func() {
		b, producer, err = log.AdmitKafka(batch)
	})
	return b, producer, cmp.Or(ended, err)
}

// refusedBatch gives an error of AdmitKafka its code.
func refusedBatch(err error, batch []byte) error {
	switch {
	case isCut(batch): // Kafka finds no batch
		return wire.As(kerr.InvalidRecord, err)
	case errors.Is(err, entry.ErrChecksum):
		return wire.As(kerr.CorruptMessage, err)
	case errors.Is(err, engine.ErrTimestamp):
		return wire.As(kerr.InvalidTimestamp, err)
	case reason.Of(err) == reason.Invalid:
		return wire.As(kerr.InvalidRecord, err)
	case reason.Of(err) == reason.Unsupported:
		return wire.As(kerr.UnsupportedForMessageFormat, err)
	}
	return err
}

// isCut reports whether a batch is shorter than its header says. That length counts from the leader epoch on.
func isCut(batch []byte) bool {
	if len(batch) < wire.AtLeaderEpoch {
		return true
	}
	length := int32(binary.BigEndian.Uint32(batch[wire.AtLength:]))
	return len(batch)-wire.AtLeaderEpoch < int(length)
}
