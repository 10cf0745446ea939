package machine

import (
	"context"
	"fmt"
	"iter"
	"sync"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
	"github.com/tidemark/tidemark/wal/streams"
)

// backing is the log or the stream of a machine. The exported methods are those of wal.Log.
type backing interface {
	Bounds() (first, last wal.LSN)
	DurableLSN() wal.LSN
	Meta() []byte
	Read(lsn wal.LSN, dst []byte) ([]byte, error)
	Records(from wal.LSN) iter.Seq2[wal.Record, error]
	Follow(ctx context.Context, from wal.LSN) iter.Seq2[wal.Record, error]
	TruncateFront(first wal.LSN) error
	TruncateBack(last wal.LSN) error
	Rotate() error
	Reclaim(ctx context.Context) error
	Err() error
	Close() error

	// append appends the records as one batch, and fills in p. The caller must call p.wait at once, and take no lock before.
	append(ctx context.Context, records [][]byte, p *pending) error

	// setRoot sets the root and appends the records, as one batch. It returns their first LSN once that is durable.
	setRoot(root machinefmt.Root, records ...[]byte) (wal.LSN, error)

	// checkpoint copies the log that has the records to dir.
	checkpoint(dir string) error

	// files returns the log that has the records. It refuses changes.
	files() *wal.Log
}

// pending is an append to a backing. Only one of its last two fields is set.
type pending struct {
	first    wal.LSN
	inLog    inner.Begun
	inStream streams.Pending
}

func (p *pending) wait(ctx context.Context) error {
	if p.inLog.First() != 0 {
		return p.inLog.Wait(ctx)
	}
	return p.inStream.Wait(ctx)
}

func openBacking(name string, o Options) (backing, error) {
	switch {
	case o.Set == nil:
		o.Log.VisibleMeta = func(meta []byte) int { return len(meta) }
		owner.Grant(&o.Log, owner.Machines)
		log, err := wal.Open(name, &o.Log)
		if err != nil {
			return nil, err
		}
		return &ownLog{log, inner.Of(log)}, nil
	case o.Log.MustExist:
		st, err := o.Set.Stream(name)
		return stream{st, o.Set}, err
	default:
		if err := checkNotLost(o.Set, name); err != nil {
			return nil, err
		}
		st, err := o.Set.OpenOrCreate(name, o.Log.FirstLSN)
		return stream{st, o.Set}, err
	}
}

// ownLog is a log that has one machine.
type ownLog struct {
	*wal.Log
	inner *inner.Log
}

func (l *ownLog) append(ctx context.Context, records [][]byte, p *pending) error {
	err := l.inner.Begin(ctx, nil, records, &p.inLog)
	p.first = p.inLog.First()
	return err
}

func (l *ownLog) setRoot(root machinefmt.Root, records ...[]byte) (wal.LSN, error) {
	var b wal.Batch
	b.SetMeta(root.Append(nil))
	for _, r := range records {
		b.Add(r)
	}
	return l.AppendBatch(&b)
}

func (l *ownLog) checkpoint(dir string) error {
	_, err := l.Checkpoint(dir)
	return err
}

func (l *ownLog) files() *wal.Log {
	return owner.Lend(l.Log, fmt.Errorf("machine: %w: append with Do, and truncate with Save", wal.ErrOwned))
}

// stream is a stream that has a machine. It takes only batches that have a grant.
type stream struct {
	*streams.Stream
	set *streams.Set
}

var streamBatches = sync.Pool{New: func() any {
	b := new(streams.Batch)
	owner.Grant(b, owner.Machines)
	return b
}}

func (s stream) submit(ctx context.Context, fill func(*streams.Part)) (pending, error) {
	b := streamBatches.Get().(*streams.Batch)
	defer streamBatches.Put(b)
	defer b.Reset()
	part := b.Stream(s.Stream)
	fill(part)
	p, err := s.set.AppendBatchContext(ctx, b)
	return pending{first: part.First(), inStream: p}, err
}

func (s stream) append(ctx context.Context, records [][]byte, p *pending) (err error) {
	*p, err = s.submit(ctx, func(part *streams.Part) {
		for _, r := range records {
			part.Add(r)
		}
	})
	return err
}

func (s stream) setRoot(root machinefmt.Root, records ...[]byte) (wal.LSN, error) {
	p, err := s.submit(context.Background(), func(p *streams.Part) {
		p.SetMeta(root.Append(nil))
		for _, r := range records {
			p.Add(r)
		}
	})
	if err != nil {
		return 0, err
	}
	return p.first, p.wait(context.Background())
}

// TruncateFront calls AppendBatch, so that copies of the set succeed as soon as a save has replaced damaged records. In a
// relaxed set a crash may bring the records back, which does no harm.
func (s stream) TruncateFront(first wal.LSN) error {
	var b streams.Batch
	owner.Grant(&b, owner.Machines)
	b.Stream(s.Stream).TruncateFront(first)
	return s.set.AppendBatch(&b)
}

func (s stream) TruncateBack(last wal.LSN) error {
	p, err := s.submit(context.Background(), func(p *streams.Part) { p.TruncateBack(last) })
	if err != nil {
		return err
	}
	return p.wait(context.Background())
}

// Rotate does nothing, since the set moves live records out of old segments.
func (stream) Rotate() error { return nil }

// Reclaim does nothing, since the set drops its files by itself.
func (stream) Reclaim(context.Context) error { return nil }

func (s stream) Err() error { return s.set.Err() }

// Close leaves the set open.
func (stream) Close() error { return nil }

func (s stream) checkpoint(dir string) error { return s.set.Checkpoint(dir) }

func (s stream) files() *wal.Log { return owner.LendWithoutHolds(s.set.Log(), errHoldOnStream) }

var errHoldOnStream = fmt.Errorf("machine: %w: no hold keeps the records of a stream. Keep them in the state, or hold the set's segments with Set.Log", wal.ErrOwned)
