package content

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/queuefmt"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
)

// LostSaveNote is for a queue that may have lost its newest ledger.
const LostSaveNote = "Its newest save may be lost. Items may then come again, and consumers may be missing."

// IsLedger reports whether a meta is that of a queue.
func IsLedger(meta recovery.Piece) bool {
	return queuefmt.IsLedger(codec.Visible(meta.Codec, meta.Data))
}

// IsQueue reports whether the log is a queue. The log may be damaged, and plan may be nil.
func (l Log) IsQueue(ctx context.Context, plan *recovery.Plan) bool {
	return queuefmt.IsLedger(tellingMeta(ctx, l.Dir, plan))
}

// CheckLedger returns an error unless a queue opens with that meta and that last record.
func CheckLedger(meta []byte, last segment.LSN) error {
	ledger, err := queuefmt.ParseLedger(meta)
	if err != nil {
		return err
	}
	if ledger.Reach() > last {
		return fmt.Errorf("a consumer has got item %d, but the queue ends at %d", ledger.Reach(), last)
	}
	return nil
}

// ItemOf splits a record of a queue.
func ItemOf(record []byte) (put time.Time, data []byte, err error) {
	put, data, ok := queuefmt.ParseItem(record)
	if !ok {
		return put, nil, fmt.Errorf("%w: the record is too short for an item", segment.ErrCorrupt)
	}
	return put.UTC(), data, nil
}

// InspectQueue is [queue.Inspect], and needs keys only for the times. After an error, First is 0 if nothing is known.
func (l Log) InspectQueue() (queue.Stats, error) {
	s, err := queue.Inspect(l.Path, &wal.Options{FS: l.FS, Codec: l.Keys.Codec()})
	if s.First == 0 && l.Keys.CannotDecode(err) {
		s, err = queue.Inspect(l.Path, &wal.Options{FS: l.FS, Codec: keyring.AsStored})
	}
	if errors.Is(err, wal.ErrOwned) {
		return s, fmt.Errorf("the log in %s is no queue", l.Path)
	}
	return s, l.Explain(err)
}
