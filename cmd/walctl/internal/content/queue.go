package content

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
)

// IsQueue reports whether the log is a queue. The log may be damaged, and plan may be nil.
func (l Log) IsQueue(ctx context.Context, plan *recovery.Plan) bool {
	return l.Kind(ctx, plan) == kind.Queue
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
