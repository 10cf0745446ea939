package wal

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/wal/internal/commit"
	"github.com/tidemark/tidemark/wal/internal/intake"
)

// Append appends a record and returns its LSN. Under SyncAlways it returns once the record is
// durable. Under the other policies it returns once the operating system has the record.
// Concurrent appends share one write, and one sync if they wait for it. The caller must not change data before
// Append returns. The log does not keep it.
//
// The errors:
//   - [ErrUnknownOutcome]: the record may or may not be in the log. After any other error it is
//     certainly not.
//   - [ErrNoSpace], [ErrNotReady]: the log goes on. Try again later.
//   - [ErrFailed]: the log takes no more appends. Close it and open it again.
//   - [ErrTooLarge], [ErrClosed], [ErrReadOnly].
func (l *Log) Append(data []byte) (LSN, error) {
	if err := l.mayAppend(len(data)); err != nil {
		return 0, err
	}
	if l.codec != nil {
		return firstOf(l.put(context.Background(), commit.Entry{Data: data}, waiting))
	}
	lsn, err := l.line.AppendRecord(data)
	if err != nil {
		return 0, publicly(err)
	}
	return lsn, nil
}

// manner says whether an append waits for its write.
type manner uint8

const (
	waiting manner = iota
	async
)

// put encodes e, and puts it into the queue. Only an async append heeds ctx.
func (l *Log) put(ctx context.Context, e commit.Entry, by manner) (commit.Place, error) {
	var encoded commit.Batch
	if l.codec != nil {
		drafts := codec.Borrow()
		defer drafts.Return()
		encoded = intake.Encode(l.codec, e, drafts)
		e = commit.Entry{Batch: &encoded, First: e.First}
	}
	if by == async {
		return l.line.AppendAsync(ctx, e)
	}
	return l.line.Append(e)
}

func firstOf(p commit.Place, err error) (LSN, error) {
	if err != nil {
		return 0, publicly(err)
	}
	return p.First, nil
}

// AppendAsync gives the record its place after all earlier appends, and returns before it is
// written. [Pending.Wait] waits until it is durable, and [Pending.WaitWritten] until it is written.
// AppendAsync itself waits only while the log's buffer is full, with 4 MiB or with 16,384 appends.
// [Log.AppendContext] can end that wait. It copies data.
//
// If nobody waits, the log writes the record within about 1 ms. The next sync covers it, and starts
// within Options.SyncEvery. Under SyncNone the log starts one only after a segment is full.
//
// The errors are those of [Log.Append], except for ErrUnknownOutcome, which Wait returns. If the log
// loses the record, for example on a full disk, it refuses appends until a Wait or a Sync has returned that error.
func (l *Log) AppendAsync(data []byte) (Pending, error) {
	return l.AppendContext(context.Background(), 0, data)
}

func (l *Log) mayAppend(size int) error {
	if err := l.refusal(); err != nil {
		return err
	}
	return l.limits.Record(size)
}

// AppendAt is [Log.AppendAsync] for a record that must get that LSN. If it would get another one,
// the error is a [ConflictError], and the log is as it was.
//
// So an engine that applies a record before it is durable cannot go on after a loss. Say the log
// has lost records 8 to 10, and the engine has applied them. The engine asks for LSN 11, and the
// log would give it LSN 8. Every AppendAt fails until the engine has built its state anew.
func (l *Log) AppendAt(lsn LSN, data []byte) (Pending, error) {
	if lsn == 0 {
		return Pending{}, errors.New("wal: AppendAt LSN 0, want 1 or higher")
	}
	return l.AppendContext(context.Background(), lsn, data)
}

// AppendContext is [Log.AppendAt] with a context. If lsn is 0, the record may get any LSN. The record is
// the concatenation of parts, so a header needs no copy of the data that follows it.
//
// If ctx has ended, or ends while the append waits for room in the buffer or for space on the disk,
// AppendContext returns the error of ctx. The record is then certainly not in the log. Once
// AppendContext has returned nil, ctx has no effect on the append.
func (l *Log) AppendContext(ctx context.Context, lsn LSN, parts ...[]byte) (Pending, error) {
	e := commit.Entry{Parts: parts, First: lsn}
	if err := cmp.Or(l.mayAppend(e.Len()), ctx.Err()); err != nil {
		return Pending{}, err
	}
	return l.pending(l.put(ctx, e, async))
}

// AppendBatch appends the batch in one step and returns the LSN of its first record. For a
// batch without records that is the LSN of the next record. Readers see all of the batch or
// nothing, also after a crash. AppendBatch returns when [Log.Append] would.
//
// The errors are those of Append, and a [ConflictError] if [Batch.SetFirst] asked for another LSN.
// A batch that truncates may also return the errors of [Log.TruncateBack].
func (l *Log) AppendBatch(b *Batch) (first LSN, err error) {
	if err := l.mayAppendBatch(b); err != nil {
		return 0, err
	}
	return firstOf(l.put(context.Background(), commit.Entry{Batch: &b.batch.Batch, First: b.first}, waiting))
}

// AppendBatchAsync is [Log.AppendAsync] for a batch. An empty batch is a barrier: its Pending is
// done when all earlier appends are done.
//
// For a batch that truncates, AppendBatchAsync must first read the record at which the log will
// end. If that record is not visible yet, it waits until the record is durable. If another
// truncation is about to drop that record, it waits until that one has succeeded or failed.
func (l *Log) AppendBatchAsync(b *Batch) (Pending, error) {
	return l.AppendBatchContext(context.Background(), b)
}

// AppendBatchContext is [Log.AppendBatchAsync] with a context, which works as in [Log.AppendContext].
// It also ends the waits of a truncation: for earlier appends, and for its read of a file.
func (l *Log) AppendBatchContext(ctx context.Context, b *Batch) (Pending, error) {
	if err := cmp.Or(l.mayAppendBatch(b), ctx.Err()); err != nil {
		return Pending{}, err
	}
	return l.pending(l.put(ctx, commit.Entry{Batch: &b.batch.Batch, First: b.first}, async))
}

func (l *Log) mayAppendBatch(b *Batch) error {
	if l.line == nil {
		return ErrReadOnly
	}
	if err := l.refusal(); err != nil && b.changesLog() {
		return err
	}
	if l.chain.PassDamage && (b.batch.TruncateBack || b.batch.Restarts) {
		return errPassesDamage
	}
	return l.limits.Batch(&b.batch)
}

// Pending is an append that has its place in the log and may not be durable yet. The caller may
// copy it, keep it, or ignore it.
//
// If the append fails, other records get its LSNs. Wait still reports the outcome of this append.
type Pending struct {
	First, Last LSN // of its records; Last is First-1 if it has none

	seq  uint64
	line *commit.Line
}

func (l *Log) pending(p commit.Place, err error) (Pending, error) {
	if err != nil {
		return Pending{}, publicly(err)
	}
	return Pending{First: p.First, Last: p.Last, seq: p.Seq, line: l.line}, nil
}

// Wait returns nil once the append is durable, under any policy. It also returns nil if a later
// truncation has dropped the records since. Concurrent callers share one write and one sync.
//
// If ctx ends first, Wait returns its error, and the append goes on. The other errors are those
// of [Log.Append]. The log remembers the last 64 times that it lost appends. For one that it lost earlier,
// Wait may return [ErrUnknownOutcome] instead of the cause.
func (p Pending) Wait(ctx context.Context) error {
	if err := p.mayWait(ctx); err != nil {
		return err
	}
	return p.line.Wait(ctx, p.seq)
}

// WaitWritten returns when [Log.Append] would. Under SyncInterval and SyncNone, that is once the operating system has the
// append: it then survives a crash of the process, and readers see it. WaitWritten starts no sync there, and waits for none.
// Under SyncAlways it is [Pending.Wait]. The errors are those of Wait.
func (p Pending) WaitWritten(ctx context.Context) error {
	if err := p.mayWait(ctx); err != nil {
		return err
	}
	return p.line.WaitWritten(ctx, p.seq)
}

func (p Pending) mayWait(ctx context.Context) error {
	if p.line == nil {
		return fmt.Errorf("wal: Wait of a Pending that no append returned: %w", ErrNotFound)
	}
	return ctx.Err()
}

// Done returns a channel that is closed once the append is durable or has failed. [Pending.Wait]
// then returns at once, and says which. Done asks for a sync as Wait does, under any policy, and
// starts no goroutine. Appends that are written together may share a channel, which is closed when
// all of them are done. For the zero Pending the channel is closed.
//
// Done reports no error. If the log has lost the append, it refuses others until Wait or Sync has reported that.
func (p Pending) Done() <-chan struct{} {
	if p.line == nil {
		return commit.Over
	}
	return p.line.Done(p.seq)
}

// WaitDurable returns once the record that has that LSN now is durable, under any policy. Appends
// that were ordered after it may still be under way. If the log has dropped the record, WaitDurable
// returns nil. An engine calls it before it sends a message about the record. To save its state it
// need not wait: see Options.CoveredLSN.
//
// If no append has that LSN, the error is [ErrNotFound]: the record was not appended, or was lost.
// The other errors are those of [Pending.Wait].
func (l *Log) WaitDurable(ctx context.Context, lsn LSN) error {
	if l.line == nil {
		return ErrReadOnly
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return l.line.WaitLSN(ctx, lsn)
}

// Sync returns once all earlier appends are durable, also those of AppendAsync.
//
// If one of them failed with [ErrNoSpace] or [ErrNotReady], and no Wait has returned that error,
// Sync returns it once. If the log has failed since, the error is [ErrFailed] too. The other errors
// are those of [Log.Append].
func (l *Log) Sync() error {
	if l.line == nil {
		return ErrReadOnly
	}
	return l.line.Sync()
}

// Rotate ends the newest segment and begins another. It returns once all earlier appends are
// durable. The log seals the old segment in the background.
//
// Rotate begins no segment if the newest one has no record, and has got no meta since Open. But it
// always begins one if the meta is encrypted with an old key: see [Codec.Reload]. The errors are
// those of [Log.Append].
func (l *Log) Rotate() error {
	if l.line == nil {
		return ErrReadOnly
	}
	return l.line.Upkeep().Rotate()
}
