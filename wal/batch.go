package wal

import "github.com/tidemark/tidemark/wal/internal/intake"

// Batch is a set of records that [Log.AppendBatch] appends in one step, with a meta and a
// truncation if the caller wants them. After a crash the log has all of it or nothing.
//
// In that step the log first truncates, then compares the LSN of SetFirst, then sets the meta and
// appends the records. If the LSNs differ, the batch changes nothing, and truncates nothing. The
// order of the calls that filled the batch does not matter.
//
// The zero value is an empty batch. A Batch is for one goroutine at a time. The log copies it, so
// the caller may change and append it again.
type Batch struct {
	batch intake.Batch
	first LSN // that SetFirst wants; 0: any
}

// Add adds a record. It copies data.
func (b *Batch) Add(data []byte) { b.batch.Add(data) }

// Extend adds a record of n zero bytes and returns them for the caller to fill. So a record can be
// encoded in place.
//
// The caller must fill them before it calls another method of b and before it appends b. A later
// change may or may not reach the log. After a Reset it may damage other records of b.
func (b *Batch) Extend(n int) []byte { return b.batch.Extend(n) }

// SetMeta makes the batch replace the log's meta with a copy of meta, which has at most
// [MaxMetaSize] bytes. A meta has no LSN.
func (b *Batch) SetMeta(meta []byte) { b.batch.SetMeta(meta) }

// SetFirst sets the LSN that the first record must get. If it would get another, the append
// fails with a [ConflictError] and writes nothing. 0 removes the condition.
func (b *Batch) SetFirst(lsn LSN) { b.first = lsn }

// TruncateBack makes the batch drop the log's records above last before it appends its own.
func (b *Batch) TruncateBack(last LSN) { b.batch.TruncateBack, b.batch.Back = true, last }

// TruncateAll makes the batch drop all records of the log, as [Log.Reset] does, before it appends
// its own. The next record, which may be the first one of the batch, gets the LSN next, from 1 to
// [MaxFirstLSN]. So a raft follower installs a snapshot in one step, with its term and vote in the
// meta. A TruncateBack of the same batch then has no effect.
func (b *Batch) TruncateAll(next LSN) { b.batch.Reset, b.batch.Restarts = next, true }

// UseKeptSpace lets the batch take the space of Options.KeepFree, although it has records. It is
// for records that help to free space, such as a note that other records are dead.
func (b *Batch) UseKeptSpace() { b.batch.UsesKeptSpace = true }

// Len returns the number of records in b.
func (b *Batch) Len() int { return b.batch.Records }

// Size returns the number of bytes in the records and in the meta of b.
func (b *Batch) Size() int { return b.batch.Size() }

// Reset empties the batch and keeps its memory.
func (b *Batch) Reset() {
	b.batch.Clear()
	b.first = 0
}

// changesLog is false for an empty batch, which only waits for earlier appends.
func (b *Batch) changesLog() bool {
	return b.batch.Records > 0 || b.batch.HasMeta || b.batch.TruncateBack || b.batch.Reset != 0
}
