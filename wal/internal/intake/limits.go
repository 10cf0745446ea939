package intake

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/segment"
)

// ErrTooLarge is wal.ErrTooLarge.
var ErrTooLarge = errors.New("wal: too large")

// maxBatchFrames is the most bytes that the frames of a batch may take: half of what a segment can
// hold.
const maxBatchFrames = 16 << 30

// Limits has the largest sizes in bytes that a log accepts.
type Limits struct {
	MaxRecord, MaxMeta, MaxBatch int64
	Overhead                     int64 // that the codec adds to a record

	MaxFirstLSN segment.LSN // that a batch may restart the log with
}

// Record returns ErrTooLarge if a record may not have that size.
func (m Limits) Record(size int) error {
	if int64(size) > m.MaxRecord {
		return fmt.Errorf("%w: a record of %d bytes, want at most %d", ErrTooLarge, size, m.MaxRecord)
	}
	return nil
}

// Batch returns an error if b exceeds a limit.
func (m Limits) Batch(b *Batch) error {
	if err := m.Record(b.largest); err != nil {
		return err
	}
	if next := b.Reset; b.Restarts && (next == 0 || next > m.MaxFirstLSN) {
		return fmt.Errorf("wal: TruncateAll to LSN %d, want 1 to %d", next, m.MaxFirstLSN)
	}
	switch frames := int64(len(b.Drafts)) + m.Overhead*int64(b.Records); {
	case int64(len(b.Meta)) > m.MaxMeta:
		return fmt.Errorf("%w: a meta of %d bytes, want at most %d", ErrTooLarge, len(b.Meta), m.MaxMeta)
	case int64(b.Size()) > m.MaxBatch:
		return fmt.Errorf("%w: a batch of %d bytes, want at most %d", ErrTooLarge, b.Size(), m.MaxBatch)
	case frames > maxBatchFrames:
		return fmt.Errorf("%w: a batch of %d records that take %d bytes in the file, want at most %d", ErrTooLarge, b.Records, frames, int64(maxBatchFrames))
	}
	return nil
}
