package etcdraft

import (
	"iter"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// home has the records and the meta of a storage. It is an [ownLog] or a [stream].
type home interface {
	// These work like the methods of wal.Log.
	Bounds() (first, last wal.LSN)
	Meta() []byte
	Records(from wal.LSN) iter.Seq2[wal.Record, error]
	Close() error

	part(enc *encoder, of *step) part // the part of the batch of enc for that step
	appendBatch(enc *encoder) error   // makes that batch durable

	// These free space.
	dropBelow(first wal.LSN) error
	dropOldMetas()
	retire(on snapshots, index uint64) // the snapshot file that an earlier meta has named
}

// part has the common methods of wal.Batch and streams.Part.
type part interface {
	Add(data []byte)
	SetFirst(lsn wal.LSN)
	SetMeta(meta []byte)
	TruncateBack(last wal.LSN)
	TruncateAll(next wal.LSN)
}

// ownLog is a log that has one storage and nothing else.
type ownLog struct{ *wal.Log }

func (l ownLog) part(enc *encoder, _ *step) part { return &enc.ofLog }

func (l ownLog) appendBatch(enc *encoder) error {
	_, err := l.AppendBatch(&enc.ofLog)
	return err
}

func (l ownLog) dropBelow(first wal.LSN) error { return l.TruncateFront(first) }

// dropOldMetas frees the segments that terms and votes have filled in a log without records. Such a
// node has nothing to compact. It costs one sync for each segment.
func (l ownLog) dropOldMetas() {
	if first, last := l.Bounds(); first > last && l.Stats().Segments > 1 {
		_ = l.TruncateFront(first) // the next write tries again, or reports a failed log
	}
}

func (l ownLog) retire(on snapshots, index uint64) { on.remove(index) }

// stream is the home of one group among others.
type stream struct {
	*streams.Stream
	groups *Groups
}

func (st *stream) Close() error {
	st.groups.mu.Lock()
	defer st.groups.mu.Unlock()
	delete(st.groups.mu.open, st.Stream)
	return nil
}

func (st *stream) part(enc *encoder, of *step) part {
	p := enc.ofSet.Stream(st.Stream)
	if p.TruncateFront(wal.LSN(of.after.compacted + 1)); of.frees {
		p.UseKeptSpace()
	}
	return p
}

func (st *stream) appendBatch(enc *encoder) error { return st.groups.set.AppendBatch(&enc.ofSet) }

// dropBelow does nothing: a stream drops entries in the batch that has their meta.
func (st *stream) dropBelow(wal.LSN) error { return nil }

// dropOldMetas does nothing, since the set reclaims their space.
func (st *stream) dropOldMetas() {}

func (st *stream) retire(on snapshots, index uint64) {
	if index != 0 && !st.groups.keeps(on.path(index)) {
		on.remove(index)
	}
}
