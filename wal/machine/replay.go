package machine

import (
	"fmt"
	"iter"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal"
)

// replay applies the durable records from p.next on to s, which nobody else sees yet.
func (m *Machine[S, R]) replay(s S, p progress) (progress, error) {
	err := m.applyStored(s, &p, m.durableLSN(), m.log.Records(p.next))
	return p, err
}

// applyStored applies records of the log to s, up to the batch that has the LSN last, and moves p past them.
func (m *Machine[S, R]) applyStored(s S, p *progress, last wal.LSN, records iter.Seq2[wal.Record, error]) error {
	inBatch := false
	var readErr error
	applyErr := catching(func() error {
		for r, err := range records {
			if err != nil || r.LSN > last && !inBatch {
				readErr = err
				break
			}
			inBatch = r.More
			data := r.Data
			if machinefmt.HasMagic(data) {
				var parsed machinefmt.Record
				parsed, readErr = machinefmt.ParseRecord(data)
				if readErr != nil {
					break
				}
				if parsed.IsEnd {
					p.passOwn(endSize)
					continue
				}
				if parsed.IsChunk {
					p.skipChunk(countedSize(data))
					continue
				}
				data = parsed.Data
			}
			if _, err := m.apply(s, r.LSN, data); err != nil {
				return err
			}
			p.passRecords(1, countedSize(data))
		}
		return nil
	})
	switch {
	case applyErr != nil:
		return notApplied(p.next, applyErr)
	case readErr != nil:
		return fmt.Errorf("replay LSN %d: %w", p.next, readErr)
	case inBatch:
		return m.cutBatch(p.next - 1)
	}
	return nil
}

// cutBatch returns the error of a replay that has ended at lsn, within a batch. A replay fixes its end when it begins. Since
// then, a follower's writer may have replaced the chunks there with a longer batch.
func (m *core) cutBatch(lsn wal.LSN) error {
	if _, last := m.log.Bounds(); last > lsn {
		return wal.ErrRewound
	}
	return gapf("the log ends within a batch, at LSN %d", lsn)
}
