package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/tidemark/tidemark/cmd/walctl/internal/stream"
	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/streamop"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// This file turns the pieces of the input into appends.

// fill makes the log of the input.
func (i *importer) fill(r *stream.Reader) error {
	p, err := r.Read()
	for ; err == nil; p, err = r.Read() {
		if err := cmp.Or(i.ctx.Err(), i.take(p)); err != nil {
			return err
		}
	}
	i.cut = errors.Is(err, stream.ErrCutOff)
	if i.cut && !i.partial {
		return fmt.Errorf("%w; if you want the records that it has, pass -partial", err)
	}
	if !i.cut && err != io.EOF {
		return err
	}
	if i.root != nil {
		if err := i.endSet(r.Next()); err != nil {
			return err
		}
	}
	if i.open && !i.renumber { // it is not complete
		i.dropBatch()
	}
	if err := i.begin(max(cmp.Or(i.end, r.Next()), i.from, 1)); err != nil {
		return err
	}
	return i.flush()
}

// begin creates the log if there is none yet. next is the LSN of its first record.
func (i *importer) begin(next segment.LSN) (err error) {
	if i.log != nil {
		return nil
	}
	o := wal.Options{FS: workshopFS{i.fsys, i.shop}, FirstLSN: next, SegmentSize: i.segmentSize, MaxRecordSize: segment.MaxData, Sync: wal.SyncNone,
		Codec: asStored}
	if i.log, err = wal.Open(i.shop.temp, &o); err != nil || i.early == nil {
		return err
	}
	var b wal.Batch
	b.SetMeta(i.early)
	_, err = i.log.AppendBatchAsync(&b)
	return err
}

func (i *importer) take(p recovery.Piece) error {
	if p.Kind == recovery.PieceMeta {
		return i.takeMeta(p)
	}
	switch {
	case p.LSN < i.next:
		return fmt.Errorf("LSN %d follows LSN %d, want LSNs that rise", p.LSN, i.next-1)
	case i.next == 0 && max(p.LSN, 1)-1 > i.to:
		return fmt.Errorf("-to %d is before the first LSN, %d", i.to, p.LSN)
	case i.next != 0 && p.LSN > i.next: // a filter has dropped these records
		if err := i.takeGap(recovery.Piece{LSN: i.next, Last: p.LSN - 1}); err != nil {
			return err
		}
	}
	if p.Kind == recovery.PieceGap {
		return i.takeGap(p)
	}
	i.read, i.next = i.read+1, p.LSN+1
	if i.hasEnded(p.LSN) || p.LSN < i.from {
		return nil
	}
	if err := i.begin(p.LSN); err != nil {
		return err
	}
	i.batch.Add(i.stored(p))
	return i.added(p)
}

// stored returns a record or a meta as the codec asStored takes it. The result is valid until the next
// call.
func (i *importer) stored(p recovery.Piece) []byte {
	i.codecs, i.key = i.codecs|p.Codec, cmp.Or(keyOf(p.Kind == recovery.PieceMeta, p.Codec, p.Data), i.key)
	if i.root != nil && p.Kind == recovery.PieceRecord && p.Codec == 0 {
		var o streamop.Op
		_ = o.Decode(p.Data) // an empty record is no op
		i.codecs |= o.Method
	}
	i.buf = append(append(i.buf[:0], byte(p.Codec)), p.Data...)
	return i.buf
}

// hasEnded reports whether the log ends before the record lsn.
func (i *importer) hasEnded(lsn segment.LSN) bool {
	if i.end == 0 && lsn > i.to {
		i.end = i.to + 1
	}
	return i.end != 0
}

// takeMeta takes a meta. It does not begin the log: a filter may have dropped the records after it.
func (i *importer) takeMeta(p recovery.Piece) error {
	if p.Codec == 0 && len(p.Data) > wal.MaxMetaSize { // the log allows for the bytes of encryption
		return fmt.Errorf("%w: a meta of %d bytes, want at most %d", wal.ErrTooLarge, len(p.Data), wal.MaxMetaSize)
	}
	if isRoot(p) {
		if err := i.takeRoot(codec.Visible(p.Codec, p.Data)); err != nil {
			return err
		}
	}
	if isLedger(p) {
		if err := i.takeLedger(); err != nil {
			return err
		}
	}
	i.isMachine = i.isMachine || isMachineRoot(p)
	if i.isMachine && i.renumber {
		return errors.New("this is a state machine, and -renumber would hide that its state lacks records. " + keepAdvice)
	}
	if i.hasEnded(max(p.LSN, 1) - 1) {
		return nil
	}
	i.oldMeta = false
	if i.log == nil && (!p.More || p.LSN < i.from) {
		i.early = bytes.Clone(i.stored(p))
		i.dropBatch()
		return nil
	}
	i.batch.SetMeta(i.stored(p))
	return i.added(p)
}

// added appends the batch if p has completed it.
func (i *importer) added(p recovery.Piece) error {
	if i.filled, i.open = true, p.More; i.open {
		return nil
	}
	return i.flush()
}

const keepAdvice = "To keep the machine's state before the first gap, pass -keep-to-gap"

// takeGap decides what happens at a gap.
func (i *importer) takeGap(p recovery.Piece) error {
	if i.root != nil {
		return i.fillGap(p)
	}
	if i.isQueue {
		return i.fillItems(p)
	}
	i.next = max(p.LSN, p.Last+1) // Unknown+1 is 0
	if i.end != 0 {
		return nil
	}
	isMissing := p.Last >= p.LSN && p.LSN <= i.to && p.Last >= i.from
	i.oldMeta = i.oldMeta || !isMissing || i.renumber
	switch {
	case !isMissing:
		return nil
	case i.renumber:
		i.open = false
		return i.flush()
	case i.keep:
		i.end = max(p.LSN, 1)
		return nil
	case i.isMachine:
		return fmt.Errorf("%s. %s", gapText(p), keepAdvice)
	}
	return fmt.Errorf("%s; pass -keep-to-gap, -from and -to, or -renumber: see \"walctl help import\"", gapText(p))
}

// flush appends the batch. Before the log begins, the batch has only a meta, and waits.
func (i *importer) flush() error {
	if !i.filled || i.log == nil {
		return nil
	}
	n := i.batch.Len()
	if _, err := i.log.AppendBatchAsync(&i.batch); err != nil {
		return err
	}
	i.written += n
	i.dropBatch()
	return nil
}

func (i *importer) dropBatch() {
	i.batch.Reset()
	i.filled, i.open = false, false
}
