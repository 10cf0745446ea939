package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/wal"
)

// Snapshot stores an engine's state after record lsn, which it reads from r. It returns once the
// archive has the snapshot and the log up to lsn. The snapshot is compressed and encrypted as the log's
// records are. Uploads of the log go on meanwhile, and other calls of Snapshot wait.
//
// After an error the archive may have the snapshot or not. The errors:
//   - [wal.ErrNotFound]: the log has no record lsn yet.
//   - [wal.ErrRewound]: TruncateBack or Reset has dropped record lsn during the call.
//   - [ErrGap], [ErrNoPoint]: the archive lacks record lsn+1, or has a newer snapshot. Make a new one.
//   - [wal.ErrReadOnly]: a read-only log cannot tell which records the snapshot has.
//   - [wal.ErrOwned]: the log is that of a state machine, and has its snapshots itself.
//   - An error of r, or of [Archiver.Sync].
func (a *Archiver) Snapshot(ctx context.Context, lsn wal.LSN, r io.Reader) error {
	if a.log.IsReadOnly() {
		return wal.ErrReadOnly
	}
	epoch := a.log.Epoch()
	return a.call(ctx, func(c *detach.Caller) error { return a.storeSnapshot(ctx, lsn, epoch, callersReader{c, r}) })
}

func (a *Archiver) storeSnapshot(ctx context.Context, lsn wal.LSN, epoch uint64, r io.Reader) error {
	ctx, cancel := a.whileRunning(ctx)
	defer cancel()
	if err := lock(ctx, a.snapshots); err != nil {
		return err
	}
	defer a.snapshots.Unlock()
	s, store := snapshot{Token: rand.Text(), LSN: lsn}, timed{}
	var term int
	defer a.storing.Store(nil)
	err := a.flush(ctx, func(ctx context.Context) error {
		s.At, store = a.writer.tip.N, a.writer.store
		term = a.writer.term
		begun := s
		a.storing.Store(&begun)
		return a.admit(ctx, s, epoch)
	})
	if err != nil {
		return err
	}
	s.Chunks, err = a.putChunks(ctx, store, s, r)
	if err != nil {
		_ = each(ctx, s.Chunks, deletesAtOnce, func(ctx context.Context, i uint64) error { return store.Delete(ctx, s.chunkName(i)) }) // or Prune does
		return err
	}
	return a.upload(ctx, false, func(ctx context.Context) error {
		if a.writer.tip.Snapshot.Token == s.Token { // the commit of an earlier try has arrived
			return nil
		}
		if a.writer.term != term {
			return fmt.Errorf("%w: another writer has had the archive during the snapshot, and may have deleted its chunks", ErrNoPoint)
		}
		if err := a.admit(ctx, s, epoch); err != nil {
			return err
		}
		p := a.writer.tip
		p.Snapshot, p.Snapshot.Earlier, p.N, p.Off = s, p.N, p.N+1, p.End.Length
		p.stamp(time.Now())
		err := a.writer.put(ctx, p, withRoom(nil))
		if err == nil {
			err = a.writer.commit(ctx, p)
		}
		if err == nil {
			a.progress.change(func() {
				a.progress.tip = p
				a.progress.audit.chunks = nil
			})
		}
		return err
	})
}

// admit returns nil if s and the records after it are the log at the tip. Requires writing.
func (a *Archiver) admit(ctx context.Context, s snapshot, epoch uint64) error {
	switch tip := a.writer.tip; {
	case tip.Machine != 0:
		return fmt.Errorf("archive: %w: a state machine has its snapshots in the log. Call Machine.Save", wal.ErrOwned)
	case a.log.Unchanged(epoch, s.LSN) < s.LSN:
		return fmt.Errorf("archive: snapshot of LSN %d: %w", s.LSN, wal.ErrRewound)
	case s.LSN == 0 || s.LSN > tip.End.Last:
		return fmt.Errorf("archive: snapshot of LSN %d, want 1 to %d: %w", s.LSN, tip.End.Last, wal.ErrNotFound)
	case s.LSN < tip.Snapshot.LSN:
		return fmt.Errorf("%w: snapshot of LSN %d, but the archive has one of LSN %d", ErrNoPoint, s.LSN, tip.Snapshot.LSN)
	}
	return a.writer.reachesBack(ctx, a.writer.tip.stretch(), a.writer.tip, s.LSN+1)
}

// putChunks stores all of r, and returns the number of stored chunks, also with an error.
func (a *Archiver) putChunks(ctx context.Context, store timed, s snapshot, r io.Reader) (n uint64, err error) {
	var plain bytes.Buffer
	for buf := []byte(nil); ; n++ {
		plain.Reset()
		if size, err := plain.ReadFrom(io.LimitReader(r, a.pieceSize)); err != nil || size == 0 {
			return n, err
		}
		name := s.chunkName(n)
		if buf, err = a.log.Codec.EncodeFile(withRoom(buf), []byte(name), plain.Bytes()); err != nil {
			return n, err
		}
		data, err := encode(chunk{name}, buf)
		if err != nil {
			return n, err
		}
		// Nobody else has the token. So after a conflict the store has repeated a put that had succeeded.
		if _, err = store.Put(ctx, name, data, ""); err != nil && !errors.Is(err, ErrConflict) {
			return n, err
		}
		a.progress.uploaded(len(buf) - lineRoom)
	}
}

// snapshotReader reads a snapshot. It returns no byte that has not verified.
type snapshotReader struct {
	ctx      context.Context
	catalog  catalog
	snapshot snapshot
	codec    *wal.Codec
	stored   bool // return the chunks as they are stored, which needs no codec
	got      func(size int)

	next uint64 // chunk
	buf  []byte
	left []byte // of the chunk before next
	err  error
}

func (r *snapshotReader) Read(p []byte) (int, error) {
	for len(r.left) == 0 && r.err == nil {
		r.left, r.err = r.readChunk()
	}
	if len(r.left) == 0 {
		return 0, r.err
	}
	n := copy(p, r.left)
	r.left = r.left[n:]
	return n, nil
}

func (r *snapshotReader) readChunk() (_ []byte, err error) {
	if r.next == r.snapshot.Chunks {
		return nil, io.EOF
	}
	name := r.snapshot.chunkName(r.next)
	if r.buf, err = r.catalog.get(r.ctx, name, 0, r.buf[:0]); err != nil {
		return nil, err
	}
	c, body, err := decode[chunk](name, r.buf)
	if err != nil || c.Name != name {
		return nil, cmp.Or(err, damaged(name, "has the content of another object"))
	}
	r.next++
	if r.got(len(body)); r.stored {
		return body, nil
	}
	if body, err = r.codec.DecodeFile([]byte(name), body); err != nil {
		return nil, fmt.Errorf("archive: %s: %w", name, err)
	}
	return body, nil
}
