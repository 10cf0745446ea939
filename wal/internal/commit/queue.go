package commit

import (
	"time"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

const (
	// QueueSize is how many bytes the queue may have. An append that would exceed it waits until a
	// leader has taken the queue. One append may be larger.
	QueueSize = 4 << 20

	// QueueOps is how many appends the queue may have. It limits the memory for small appends: each
	// takes 72 bytes in addition to its data.
	QueueOps = 16 << 10

	// WriteSize is how many bytes of the queue make the flusher write at once, instead of after
	// WriteAfter. The OS then copies them while more appends are queued.
	WriteSize = 256 << 10
)

// queue has the appends that the next leader writes. It does not know segments and offsets: the
// leader decides where the records go. So a failed write leaves nothing to undo in the queue.
type queue struct {
	buf    []byte // room for a group's header, then the drafts of all ops
	ops    []tail.Op
	since  time.Time // when the oldest op without a waiting caller was queued; zero: there is none
	waited time.Time // when the first caller began to wait for an op; zero: none waits
}

// clear empties the queue. It keeps the memory, unless a large append made it grow.
func (q *queue) clear() {
	if cap(q.buf) > 2*QueueSize {
		q.buf = nil
	}
	if q.buf == nil {
		q.buf = make([]byte, segment.GroupHeaderSize, 512)
	}
	clear(q.ops)
	*q = queue{buf: q.buf[:segment.GroupHeaderSize], ops: q.ops[:0]}
}

// isFull reports whether an append of size bytes must wait for the next queue.
func (q *queue) isFull(size int) bool {
	return len(q.ops) > 0 && (len(q.buf)+size > QueueSize || len(q.ops) >= QueueOps)
}

// hasCapacity reports whether an append of size bytes fits into the memory that the queue has.
func (q *queue) hasCapacity(size int) bool {
	return size <= cap(q.buf)-len(q.buf) && len(q.ops) < cap(q.ops)
}

// extend adds an op and size bytes to the queue, for the caller to fill in. It returns the op, and the
// buffer up to those bytes. The queue must have the capacity.
func (q *queue) extend(size int) (*tail.Op, []byte) {
	before := q.buf
	q.buf = q.buf[:len(q.buf)+size]
	q.ops = q.ops[:len(q.ops)+1]
	return &q.ops[len(q.ops)-1], before
}
