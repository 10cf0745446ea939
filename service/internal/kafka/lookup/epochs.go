package lookup

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// A consumer remembers the leader epoch of its last batch. When the partition gets another epoch, it
// asks where that one has ended. If that is before its offset, a forced promotion or a restore has
// replaced records, and the consumer goes back (KIP-320).

type epochOf struct {
	wire.TopicPartition
	epoch int32
}

// CheckEpoch returns the leader epoch of a partition. It refuses a client that knows another one.
func CheckEpoch(log *engine.Log, leader engine.Leader, known int32) (int32, error) {
	epoch := log.LeaderEpoch(leader.Epoch)
	if known == wire.NoEpoch || known == epoch {
		return epoch, nil
	}
	code := kerr.FencedLeaderEpoch
	if known > epoch {
		code = kerr.UnknownLeaderEpoch
	}
	err := reason.New(reason.NotLeader,
		"log %s: the client knows the leader epoch %d, and this server %d", log.Name, known, epoch)
	return epoch, wire.As(code, err)
}

// EndOfEpoch returns where an epoch of partition n has ended, or -1 if the partition has not had that epoch yet.
func (l *Logs) EndOfEpoch(ctx context.Context, log *engine.Log, n, epoch int32) (int64, error) {
	p, _ := log.Partition(uint32(n))
	bounds, err := p.Bounds()
	switch present := log.LeaderEpoch(bounds.Epoch); {
	case err != nil || epoch == wire.NoEpoch:
		return -1, err
	case epoch > present: // a deposed leader must not answer that. It does know the ends of its own epochs
		return -1, cmp.Or(p.ReadBarrier(ctx), p.Leader().Err("log "+log.Name))
	case epoch == present:
		return int64(bounds.HighWatermark), nil
	}
	at := epochOf{wire.At(log.Name, n), epoch}
	if end, known := l.request.epochEnds[at]; known {
		return end, nil
	} else if l.request.epochEnds == nil {
		l.request.epochEnds = map[epochOf]int64{}
	}
	if err := l.searches.Acquire(ctx, 1); err != nil {
		return -1, err
	}
	defer l.searches.Release(1)
	for {
		end, err := log.EndOfEpoch(uint32(n), epoch)
		if err == nil {
			l.request.epochEnds[at] = int64(end)
			return int64(end), nil
		} else if reason.Of(err) != reason.Trimmed { // otherwise a trim has overtaken the search
			return -1, err
		}
	}
}
