package machine

import (
	"bufio"
	"fmt"
	"io"
	"iter"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal"
)

// restore passes the saved state to fill, if there is one. It returns where the replay begins.
func (m *core) restore(fill func(io.Reader) error) (p progress, err error) {
	if m.adopts() {
		p.root, err = m.adopt(fill)
	} else {
		p.root, err = m.readRoot(machinefmt.InLog)
	}
	if err != nil {
		return p, err
	}
	p.applied = p.root.Covered
	p.next = p.root.Covered + 1
	if first, last := m.log.Bounds(); first > p.next || last < p.lastNeeded() {
		return p, gapf("the log has LSN %d to %d, want a first one of at most %d, and a last one of at least %d",
			first, last, p.next, p.lastNeeded())
	}
	if p.root.First != 0 {
		p.next, err = m.readSnapshot(p.root, fill)
	}
	return p, err
}

// adopts reports whether the log is still that of an earlier engine.
func (m *core) adopts() bool {
	if m.opts.Adopt == nil {
		return false
	}
	meta := m.log.Meta()
	root, err := machinefmt.ParseRoot(meta)
	return len(meta) == 0 || err == nil && root.Kind == machinefmt.InStore
}

// adopt passes the state of an earlier engine to fill, and returns a root that stands for it.
func (m *core) adopt(fill func(io.Reader) error) (machinefmt.Root, error) {
	snapshot, lsn, err := m.opts.Adopt()
	if err == nil && snapshot != nil {
		err = fill(bufio.NewReader(snapshot))
	}
	return machinefmt.Root{Kind: machinefmt.InLog, Covered: lsn}, err
}

// readSnapshot passes the snapshot of root to restore. It returns the LSN at which the replay begins.
func (m *core) readSnapshot(root machinefmt.Root, restore func(io.Reader) error) (wal.LSN, error) {
	next, stop := iter.Pull2(m.log.Records(root.First))
	defer stop()
	r := &chunkReader{root: root, next: next, replayFrom: root.Covered + 1}
	err := catching(func() error { return restore(r) })
	unread := root.Size - r.off + int64(len(r.data))
	for err == nil && r.err == nil { // the unread chunks must be sound too
		r.err = r.advance()
	}
	if r.err != nil && r.err != io.EOF { // restore may have taken it for the end
		err = r.err
	}
	if err != nil {
		return 0, fmt.Errorf("restore the snapshot in LSN %d to %d: %w", root.First, root.Last, err)
	}
	if unread > 0 { // no refusal, since a correct decoder may leave a trailer
		m.opts.logger().Warn("machine: Restore has not read the whole snapshot; make sure that it restores the whole state",
			"machine", m.name, "unread", unread, "size", root.Size)
	}
	return r.replayFrom, nil
}

func gapf(format string, args ...any) error {
	return fmt.Errorf("%w: %s. Restore a backup or an archive", ErrGap, fmt.Sprintf(format, args...))
}

// chunkReader reads a snapshot from the log.
type chunkReader struct {
	root       machinefmt.Root
	next       func() (wal.Record, error, bool)
	lsn        wal.LSN // of the last record that was read
	off        int64   // in the snapshot, of the next chunk
	data       []byte  // the unread bytes of the last chunk
	replayFrom wal.LSN // the records between root.Covered and this one are all chunks
	err        error
}

func (r *chunkReader) Read(p []byte) (int, error) {
	if err := r.fill(); err != nil {
		return 0, err
	}
	n := copy(p, r.data)
	r.data = r.data[n:]
	return n, nil
}

func (r *chunkReader) ReadByte() (byte, error) {
	if err := r.fill(); err != nil {
		return 0, err
	}
	b := r.data[0]
	r.data = r.data[1:]
	return b, nil
}

func (r *chunkReader) fill() error {
	for len(r.data) == 0 && r.err == nil {
		r.err = r.advance()
	}
	return r.err
}

// advance reads the next record. It returns io.EOF only after the whole snapshot.
func (r *chunkReader) advance() error {
	if r.lsn == r.root.Last {
		if r.off != r.root.Size {
			return gapf("the snapshot has %d bytes, want %d", r.off, r.root.Size)
		}
		return io.EOF
	}
	stored, err, ok := r.next()
	if !ok {
		return gapf("the log ends at LSN %d", r.lsn)
	}
	if err != nil {
		return err
	}
	r.lsn = stored.LSN
	record, err := machinefmt.ParseRecord(stored.Data)
	switch {
	case err != nil:
		return err
	case !record.IsChunk && r.lsn != r.root.First && r.lsn != r.root.Last:
		return nil
	case !record.IsChunk || record.Covered != r.root.Covered || record.Offset != r.off:
		return gapf("LSN %d is not the chunk at byte %d of the snapshot", r.lsn, r.off)
	}
	r.data = record.Data
	r.off += int64(len(record.Data))
	if r.replayFrom == r.lsn {
		r.replayFrom++
	}
	return nil
}
