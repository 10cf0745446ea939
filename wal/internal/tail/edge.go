package tail

import (
	"sync"

	"github.com/tidemark/tidemark/wal/internal/chain"
)

// Edge is the end of the written ops, for readers of records that are not visible yet. Any goroutine may
// read it under its lock.
//
// The leader overwrites the data of an op in Work.Buf only after the Edge has passed that op. So the
// holder of the lock may read the data of all later ops there.
type Edge struct {
	sync.Mutex
	Seq     uint64         // position of the last op in a written group
	Segment *chain.Segment // has that group; the records of all earlier segments are visible. nil: none is written
	End     int64          // of that group in Segment
}

// Edge returns the Edge. Any goroutine may call Edge.
func (t *Tail) Edge() *Edge { return &t.edge }

// moveEdge notes that a group with ops was written.
func (t *Tail) moveEdge() {
	t.edge.Lock()
	defer t.edge.Unlock()
	t.edge.Seq = t.written.seq
	t.edge.Segment = t.newest()
	t.edge.End = t.active.Off()
}
