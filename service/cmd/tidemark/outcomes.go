package main

import (
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/wal"
)

// A visitor gets the entries of a partition, as in engine.Dump.
type visitor = func(start uint64, lsn wal.LSN, e entry.Entry) error

// outcomes tells dump which batches lack a commit. A marker comes after its batches, so the first batch of
// a transaction costs a pass of its own over the partition.
type outcomes struct {
	pass func(visitor) error

	uncommitted map[uint64]bool // by the number of the transaction; nil before the pass
	end         uint64          // of the pass. A running server may have appended more since
}

// lacksCommit reports whether e is a batch of an open or aborted transaction.
func (o *outcomes) lacksCommit(e entry.Entry) (bool, error) {
	if !needsMarker(e) {
		return false, nil
	}
	if o.uncommitted == nil {
		o.uncommitted = map[uint64]bool{}
		if err := o.pass(o.note); err != nil {
			return false, err
		}
	}
	return o.uncommitted[e.Transaction] || e.Base >= o.end, nil
}

func (o *outcomes) note(_ uint64, _ wal.LSN, e entry.Entry) error {
	o.end = e.Next()
	if needsMarker(e) {
		o.uncommitted[e.Transaction] = true
	} else if e.Marker().Commit {
		delete(o.uncommitted, e.Transaction)
	}
	return nil
}

// needsMarker is false for a compacted batch, since compaction keeps only committed ones.
func needsMarker(e entry.Entry) bool {
	return e.Kind == entry.KindRecords && e.Transaction != 0 && !e.Compacted
}
