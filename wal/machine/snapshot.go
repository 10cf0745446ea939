package machine

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal"
)

// writeSnapshot stores the bytes of write as the snapshot that covers the records up to covered.
func (m *core) writeSnapshot(covered wal.LSN, write func(io.Writer) error) error {
	w := &chunkWriter{machine: m, root: machinefmt.Root{Kind: machinefmt.InLog, Covered: covered}}
	w.chunk = machinefmt.AppendChunkHeader(nil, covered, 0)
	err := isolated(func() error { return write(w) })
	if err == nil {
		w.flush()
	}
	w.await()
	err = cmp.Or(w.err, err) // write may have ignored an error
	w.err = errors.New("machine: write to a snapshot that has ended")
	var end wal.LSN
	if err == nil {
		end, err = m.log.setRoot(w.root, machinefmt.End()) // the commit point
		err = m.checked(err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.revokeCredit()
	if err != nil {
		m.mu.wasted += w.stored
		return err
	}
	m.mu.root = w.root
	m.confirmOwn(end, endSize)
	return nil
}

// chunkWriter appends a snapshot to the log. It fills a chunk while the one before is synced. So no sync has more than one
// chunk, and a chunk never follows one that was lost.
type chunkWriter struct {
	machine *core
	root    machinefmt.Root // of the chunks so far
	chunk   []byte
	stored  int64 // bytes that the durable chunks count as; belongs to syncing
	syncing *job  // of the last chunk; nil: none is under way
	err     error
}

func (w *chunkWriter) Write(p []byte) (n int, err error) {
	for w.err == nil && n < len(p) {
		room := w.machine.opts.ChunkSize - len(w.chunk)
		if room == 0 {
			w.flush()
			continue
		}
		size := min(room, len(p)-n)
		w.chunk = append(w.chunk, p[n:n+size]...)
		n += size
	}
	return n, w.err
}

// flush appends the chunk, and begins the next one.
func (w *chunkWriter) flush() {
	w.await()
	if w.err != nil {
		return
	}
	queued := make(chan wal.LSN, 1)
	syncing := newJob()
	w.syncing = syncing
	go func() { // later calls wait for the chunk, and must not wait for the user's next Write
		err := errExited
		defer func() {
			close(queued)
			syncing.finish(err)
		}()
		err = w.commit(queued)
	}()
	lsn, ok := <-queued
	if !ok {
		w.await()
		return
	}
	w.root.First = cmp.Or(w.root.First, lsn)
	w.root.Last = lsn
	w.root.Size += int64(len(w.chunk) - machinefmt.ChunkHeaderSize)
	w.chunk = machinefmt.AppendChunkHeader(w.chunk[:0], w.root.Covered, w.root.Size)
}

// commit makes the chunk durable. Once the log has copied the chunk, commit sends its LSN to queued, which has room for it.
// The goroutine that appends must also wait, since the log may stand still until it does.
func (w *chunkWriter) commit(queued chan<- wal.LSN) error {
	m, size := w.machine, countedSize(w.chunk)
	var p pending
	err := catching(func() error { // the user's compressor runs here
		return m.log.append(context.Background(), [][]byte{w.chunk}, &p)
	})
	if err == nil {
		queued <- p.first
		err = p.wait(context.Background())
	}
	if err != nil {
		return m.checked(err)
	}
	w.stored += size
	m.mu.Lock()
	defer m.mu.Unlock()
	m.confirmOwn(p.first, size)
	return nil
}

// await waits for the outcome of the last chunk.
func (w *chunkWriter) await() {
	if w.syncing != nil {
		w.err = w.syncing.wait(context.Background())
		w.syncing = nil
	}
}
