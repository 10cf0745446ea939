package hashiraft

import (
	"fmt"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
)

// storage has the records and the meta of a store. It is an [ownLog] or a [stream].
type storage interface {
	// These work like the methods of wal.Log.
	Bounds() (first, last wal.LSN)
	Meta() []byte
	Read(lsn wal.LSN, dst []byte) ([]byte, error)
	TruncateFront(first wal.LSN) error
	TruncateBack(last wal.LSN) error
	Err() error
	Close() error

	walLog() *wal.Log

	// These require Store.write.
	nextBatch() batch   // returns the same batch until appendBatch
	appendBatch() error // makes that batch durable
	dropAll() error     // drops all records
	dropOldMetas()      // frees their space, if nothing else will
}

// batch has the common methods of wal.Batch and streams.Part.
type batch interface {
	Extend(n int) []byte
	SetFirst(lsn wal.LSN)
	SetMeta(meta []byte)
	TruncateBack(last wal.LSN)
	TruncateAll(next wal.LSN)
}

// keptBatch is the size in bytes up to which a storage keeps the memory of a batch.
const keptBatch = 1 << 20

// ownLog is a log that has one store and nothing else.
type ownLog struct {
	*wal.Log
	lent  *wal.Log // for the users of the store
	batch wal.Batch
}

func newOwnLog(log *wal.Log) *ownLog {
	return &ownLog{Log: log, lent: owner.Lend(log, fmt.Errorf("hashiraft: %w: append with StoreLogs, and truncate with DeleteRange", wal.ErrOwned))}
}

func (l *ownLog) walLog() *wal.Log { return l.lent }
func (l *ownLog) nextBatch() batch { return &l.batch }

func (l *ownLog) appendBatch() error {
	_, err := l.AppendBatch(&l.batch)
	if l.batch.Size() > keptBatch {
		l.batch = wal.Batch{}
	}
	l.batch.Reset()
	return err
}

// dropAll prefers TruncateFront to Reset, which needs space for a segment.
func (l *ownLog) dropAll() (err error) {
	next := l.LastLSN() + 1
	if len(l.Holds()) == 0 {
		err = l.TruncateFront(next)
	}
	if err == nil && l.FirstLSN() < next { // a hold must not keep entries that conflict with a snapshot
		err = l.Reset(next)
	}
	return err
}

// dropOldMetas frees the segments that earlier Sets and Opens have left in a store without entries.
// Raft never calls DeleteRange on such a store. It costs one sync for each segment, and works on a
// full disk.
func (l *ownLog) dropOldMetas() {
	if first, last := l.Bounds(); last < first && l.Stats().Segments > 1 {
		_ = l.TruncateFront(first) // the next Set tries again, or reports a failed log
	}
}
