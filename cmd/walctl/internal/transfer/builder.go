package transfer

import (
	"bytes"
	"cmp"
	"errors"
	"path/filepath"

	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// builder appends records and metas to a new log, as they were stored and in their batches. The log exists only
// after begin, since its first LSN is not known before the first record.
type builder struct {
	dir         logdir.Dir
	segmentSize int64

	log       *wal.Log // nil before begin
	firstMeta []byte   // in force before the first record; nil: none
	written   int      // records

	batch   wal.Batch
	filled  bool // the batch has something
	inBatch bool // the batch goes on

	codecs segment.Codec // the bits of all records and metas
	key    segment.KeyID // of the last encrypted one
	buf    []byte        // for stored
}

// begin creates the log if there is none yet. next is the LSN of its first record.
func (b *builder) begin(next segment.LSN) (err error) {
	if b.log != nil {
		return nil
	}
	o := wal.Options{FS: b.dir.FS, FirstLSN: next, SegmentSize: b.segmentSize,
		MaxRecordSize: segment.MaxData, Sync: wal.SyncNone, Codec: keyring.AsStored}
	b.log, err = wal.Open(b.dir.Path, &o)
	if err != nil || b.firstMeta == nil {
		return err
	}
	var batch wal.Batch
	batch.SetMeta(b.firstMeta)
	_, err = b.log.AppendBatchAsync(&batch)
	return err
}

// setFirstMeta replaces all metas so far. The log has not begun.
func (b *builder) setFirstMeta(p recovery.Piece) {
	b.firstMeta = bytes.Clone(b.stored(p))
	b.dropBatch()
}

// add adds a record or a meta to the batch, and appends the batch if p completes it.
func (b *builder) add(p recovery.Piece) error {
	if p.Kind == recovery.PieceMeta {
		b.batch.SetMeta(b.stored(p))
	} else {
		b.batch.Add(b.stored(p))
	}
	b.filled = true
	if p.More {
		b.inBatch = true
		return nil
	}
	return b.flush()
}

// stored returns a record or a meta as [keyring.AsStored] takes it. The result is valid until the next
// call.
func (b *builder) stored(p recovery.Piece) []byte {
	b.codecs |= p.Codec
	b.key = cmp.Or(keyring.KeyOf(p), b.key)
	b.buf = append(append(b.buf[:0], byte(p.Codec)), p.Data...)
	return b.buf
}

// flush ends the batch, and appends it. Before the log begins, the batch has only a meta, and waits.
func (b *builder) flush() error {
	b.inBatch = false
	if !b.filled || b.log == nil {
		return nil
	}
	n := b.batch.Len()
	if _, err := b.log.AppendBatchAsync(&b.batch); err != nil {
		return err
	}
	b.written += n
	b.dropBatch()
	return nil
}

func (b *builder) dropBatch() {
	b.batch.Reset()
	b.filled = false
	b.inBatch = false
}

// finish closes the log. If err is nil, it then notes in FRONT how the records are stored. Otherwise it returns err.
func (b *builder) finish(err error) error {
	if b.log != nil {
		err = errors.Join(err, b.log.Close())
	}
	if err != nil || b.codecs == 0 {
		return err
	}
	return b.declare()
}

// declare notes in FRONT of the closed log how its records are stored.
func (b *builder) declare() error {
	path := filepath.Join(b.dir.Path, segment.FrontName)
	file, err := b.dir.FS.Open(path, vfs.ReadWrite)
	if err != nil {
		return err
	}
	front, _, err := frontfile.Read(file, path)
	if to := front; err == nil {
		to.Codecs = b.codecs
		to.Key = b.key
		err = front.Update(file, to)
	}
	return errors.Join(err, file.Sync(), file.Close())
}
