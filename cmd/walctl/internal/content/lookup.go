package content

import (
	"context"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// Lookup reads single records of a log, which may be damaged.
type Lookup struct {
	IsSet   bool // the records are ops; not known if Open refuses the log
	IsQueue bool // the records are items

	skips queuefmt.Skips
	log   Log
	open  *wal.Log // nil: Open refuses the log
}

// Lookup opens the log for reading. The caller closes the result.
func (l Log) Lookup(ctx context.Context) (*Lookup, error) {
	open, err := wal.Open(l.Path, &wal.Options{FS: l.FS, ReadOnly: true, Codec: l.Keys.Codec()})
	if err == nil {
		meta := open.Meta()
		ledger, _ := queuefmt.ParseLedger(meta) // other logs have no skips
		return &Lookup{IsSet: streamop.IsRoot(meta), IsQueue: queuefmt.IsLedger(meta), skips: ledger.Skips, log: l, open: open}, nil
	}
	if !errors.Is(err, segment.ErrCorrupt) {
		return nil, l.Explain(err)
	}
	if _, err := l.Survey(); err != nil {
		return nil, err
	}
	return &Lookup{IsQueue: l.IsQueue(ctx, nil), log: l}, nil
}

// LSNOf returns the LSN of the item with the ID n. In other logs than a queue, that is n.
func (l *Lookup) LSNOf(n segment.LSN) (segment.LSN, error) {
	lsn, ok := l.skips.LSN(n)
	if !ok {
		return 0, fmt.Errorf("%w: the queue has skipped that ID. If you mean the LSN, pass its ID, %d", wal.ErrNotFound, l.skips.ID(n))
	}
	return lsn, nil
}

// Close closes the log.
func (l *Lookup) Close() {
	if l.open != nil {
		_ = l.open.Close() // it was only read
	}
}

// Read returns the data of a record. Its errors are those of [wal.Log.Read].
func (l *Lookup) Read(ctx context.Context, lsn segment.LSN) ([]byte, error) {
	if l.open == nil {
		return l.rescue(ctx, lsn)
	}
	data, err := l.open.Read(lsn, []byte{})
	if errors.Is(err, segment.ErrCorrupt) { // the damage may be on the way to the record
		if found, err := l.rescue(ctx, lsn); err == nil {
			return found, nil
		}
	}
	return data, err
}

// rescue returns the data of a record of a damaged log.
func (l *Lookup) rescue(ctx context.Context, lsn segment.LSN) ([]byte, error) {
	for p, err := range l.log.Pieces(ctx, logdir.ReadOptions{From: lsn, Rescue: true}) {
		switch {
		case err != nil:
			return nil, err
		case p.Kind == logdir.Record && p.LSN == lsn:
			p, err = l.log.Keys.Decode(p)
			return append([]byte{}, p.Data...), err
		case p.Kind == logdir.Lost && p.LSN <= lsn && lsn <= p.Last:
			return nil, p.Why
		case p.Kind == logdir.Record && p.LSN > lsn:
			return nil, wal.ErrTruncated
		}
	}
	return nil, wal.ErrNotFound
}
