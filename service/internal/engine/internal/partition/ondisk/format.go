package ondisk

import (
	"fmt"
	"iter"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// entryFormat is the [compact.Format] of a partition. A position is an offset.
type entryFormat struct{}

func (entryFormat) Span(r wal.Record) (first, end uint64, err error) {
	e, err := entry.Decode(r.Data)
	if err != nil {
		return 0, 0, fmt.Errorf("LSN %d: %w", r.LSN, err)
	}
	return e.Base, e.Next(), nil
}

func (entryFormat) Items(r compact.Record) iter.Seq2[compact.Item, error] {
	return func(yield func(compact.Item, error) bool) {
		e, err := DecodeKept(r)
		if err != nil {
			yield(compact.Item{}, err)
			return
		}
		if e.Kind == entry.KindMarker {
			yield(compact.Item{Position: e.Base, Transient: true}, nil)
			return
		}
		for k, err := range entry.Keys(e) {
			if err != nil {
				err = fmt.Errorf("the entry at offset %d: %w", e.Base, err)
			}
			if !yield(compact.Item{Position: k.Offset, Key: k.Key, Tombstone: k.Tombstone}, err) {
				return
			}
		}
	}
}

func (entryFormat) Keep(r compact.Record, keep func(offset uint64) bool) ([]byte, error) {
	e, err := DecodeKept(r)
	if err == nil {
		e, err = entry.Keep(e, keep)
	}
	if err != nil {
		return nil, err
	}
	return e.Append(make([]byte, 0, e.Size())), nil
}

// DecodeKept decodes the entry in r, and checks that it has the offsets that r claims.
func DecodeKept(r compact.Record) (entry.Entry, error) {
	e, err := entry.Decode(r.Data)
	if err == nil && (e.Base != r.First || e.Next() != r.End) {
		err = fmt.Errorf("%w: it has %d offsets from %d on, want %d", entry.ErrMalformed, e.Count, e.Base, r.End-r.First)
	}
	if err != nil {
		return e, fmt.Errorf("the entry at offset %d: %w", r.First, err)
	}
	return e, nil
}

// Stretched returns the entry in a record of a run. A batch also covers the offsets of the dropped entries after it.
// An entry of a transaction counts as compacted, since its outcome is settled.
func Stretched(r compact.Record) (entry.Entry, error) {
	e, err := DecodeKept(r)
	e.Compacted = e.Compacted || e.Transaction != 0
	if r.Next > r.End && e.Kind == entry.KindRecords {
		e.Count = uint32(min(r.Next-r.First, entry.MaxCount))
		e.Compacted = true
	}
	return e, err
}
