package inner

import (
	"cmp"
	"context"
	"sync"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/commit"
	"github.com/tidemark/tidemark/wal/internal/intake"
)

// This file has the appends of a log's owner. All require a writable log, and return the errors of wal.Log.Append.

// Begun is an append that has its LSNs, and may not be written yet.
type Begun struct{ begun commit.Begun }

// First returns the LSN of the first record.
func (b *Begun) First() segment.LSN { return b.begun.First }

// Wait returns once the append is durable. If it returns the error of ctx, the append goes on. The caller must then call
// Wait again to learn the outcome.
func (b *Begun) Wait(ctx context.Context) error { return b.begun.Wait(ctx) }

// Begin appends one record or more in one step, fills in begun, and returns before they are written. It copies them, and puts
// prefix before each. ctx works as in wal.Log.AppendContext, except that a single record heeds it only if it has to wait.
//
// The caller must call Wait at once, with the same ctx. Until then the log may stand still, with its lock held. So the caller
// must not block in between, nor call the log.
func (l *Log) Begin(ctx context.Context, prefix []byte, records [][]byte, begun *Begun) error {
	if len(records) > 1 {
		return l.beginBatch(ctx, prefix, records, begun)
	}
	e := commit.Entry{Parts: [][]byte{prefix, records[0]}}
	if err := l.limits.Record(e.Len()); err != nil {
		return err
	}
	return l.begin(ctx, &e, begun)
}

// batches has the memory in which Begin builds a batch. The log copies it.
var batches = sync.Pool{New: func() any { return new(intake.Batch) }}

func (l *Log) beginBatch(ctx context.Context, prefix []byte, records [][]byte, begun *Begun) error {
	b := batches.Get().(*intake.Batch)
	defer batches.Put(b)
	defer b.Clear()
	for _, data := range records {
		b.AddParts(prefix, data)
	}
	if err := cmp.Or(l.limits.Batch(b), ctx.Err()); err != nil {
		return err
	}
	return l.begin(ctx, &commit.Entry{Batch: &b.Batch}, begun)
}

func (l *Log) begin(ctx context.Context, e *commit.Entry, b *Begun) error {
	if l.Codec != nil {
		return l.beginEncoded(ctx, e, b)
	}
	return l.line.Begin(ctx, e, &b.begun)
}

func (l *Log) beginEncoded(ctx context.Context, e *commit.Entry, b *Begun) error {
	drafts := codec.Borrow()
	defer drafts.Return()
	encoded := intake.Encode(l.Codec, *e, drafts)
	return l.line.Begin(ctx, &commit.Entry{Batch: &encoded}, &b.begun)
}

// AppendPlain is wal.Log.Append for a record of two parts, in a log without a codec. The record may exceed MaxRecordSize.
func (l *Log) AppendPlain(prefix, data []byte) (segment.LSN, error) {
	if l.Codec != nil {
		panic("inner: AppendPlain would bypass the codec")
	}
	place, err := l.line.Append(commit.Entry{Parts: [][]byte{prefix, data}})
	return place.First, err
}

// SetMeta returns once the log has that meta durably. It is for a caller that does so only now and then: unlike after
// wal.Log.AppendBatch, the next sync does not wait for that caller to append again.
func (l *Log) SetMeta(meta []byte) error {
	var b intake.Batch
	b.SetMeta(meta)
	if err := l.limits.Batch(&b); err != nil {
		return err
	}
	if l.Codec != nil {
		drafts := codec.Borrow()
		defer drafts.Return()
		b.Batch = intake.Encode(l.Codec, commit.Entry{Batch: &b.Batch}, drafts)
	}
	_, err := l.line.AppendAside(commit.Entry{Batch: &b.Batch})
	return err
}

// Attend is owner.Attend.
func (l *Log) Attend() { l.line.Attend() }
