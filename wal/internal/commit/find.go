package commit

import (
	"sort"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file finds the records that readers cannot see yet.

// Found says where a record is. The zero value says that readers see it.
type Found struct {
	Copied bool          // it is not written, and Find has copied it
	Codec  segment.Codec // of the copy

	Segment *chain.Segment // not nil: it is written there, and not visible
	End     int64          // of the written groups in Segment
}

// Find finds the record that will have that LSN if all appends in the queue succeed. If the record is
// not written yet, Find appends its stored form to dst.
func (l *Line) Find(lsn LSN, dst []byte) ([]byte, Found, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.accepted(lsn); err != nil || l.mu.failed != nil {
		return dst, Found{}, err
	}
	l.awaitRiders()
	l.edge.Lock()
	defer l.edge.Unlock()
	for _, q := range []queue{l.mu.queue, {buf: l.mu.turnBuf, ops: l.mu.turn}} {
		at := l.opWith(lsn, q.ops)
		if at >= 0 && q.ops[at].Seq > l.edge.Seq {
			draft := q.draft(at, lsn)
			return append(dst, segment.DraftData(draft)...), Found{Copied: true, Codec: segment.DraftCodec(draft)}, nil
		}
	}
	if l.isVisible(lsn) {
		return dst, Found{}, nil
	}
	return dst, Found{Segment: l.edge.Segment, End: l.edge.End}, nil
}

// accepted returns an error unless the log has record lsn, or is going to. Requires mu.
func (l *Line) accepted(lsn LSN) error {
	first := l.front().accepted
	switch {
	case l.mu.closed:
		return ErrClosed
	case l.mu.failed != nil && (lsn > l.chain.Last.Load() || l.mu.rewound > l.mu.synced):
		return l.mu.failed
	case lsn < first:
		return chain.Below(lsn, first)
	case lsn >= l.mu.next:
		return chain.Above(lsn, l.mu.next-1)
	}
	return nil
}

// opWith returns the index of the newest op that begins at or below lsn, or -1. Requires mu.
func (l *Line) opWith(lsn LSN, ops []tail.Op) int {
	if len(ops) == 0 || l.mu.rewound <= ops[0].Seq { // their LSNs rise
		return sort.Search(len(ops), func(i int) bool { return ops[i].First > lsn }) - 1
	}
	at := len(ops) - 1
	for at >= 0 && ops[at].First > lsn {
		at--
	}
	return at
}

// draft returns the buffer from the draft of record lsn on. The op at that index has the record.
func (q *queue) draft(at int, lsn LSN) []byte {
	off := segment.GroupHeaderSize
	if at > 0 {
		off = q.ops[at-1].End
	}
	before := lsn - q.ops[at].First
	if q.ops[at].Meta != nil {
		before++
	}
	for range before {
		off += segment.FrameSize(len(segment.DraftData(q.buf[off:])))
	}
	return q.buf[off:]
}

// isVisible reports whether readers see the written record lsn. Until they see the segment that a
// truncation has begun, they may see an older record with that LSN. Requires the lock of the edge.
func (l *Line) isVisible(lsn LSN) bool {
	s := l.edge.Segment
	if s == nil || lsn < s.Base() {
		return true
	}
	list := *l.chain.List()
	return list.From(s.ID) < len(list) && lsn <= l.chain.Last.Load()
}
