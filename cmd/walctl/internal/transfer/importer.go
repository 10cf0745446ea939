package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/tidemark/tidemark/cmd/walctl/internal/stream"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// importer decides which pieces of the input the new log gets. It reads the input to its end, even if the log ends
// earlier: only the end shows that nothing is cut off, and the snapshot comes last.
type importer struct {
	ctx  context.Context
	opts ImportOptions
	out  builder

	// What the metas so far say that the log holds.
	kind *kind.Kind
	root *streamop.Root // the last one; nil: it is no set of streams

	next    segment.LSN // of the input; 0: no record was read
	end     segment.LSN // the LSN before which a gap or To has ended the log; 0: none has
	read    int         // records, with the empty ones
	empty   int         // records that fill gaps
	oldMeta bool        // there was a gap after the last meta
	hadGap  bool        // the input lacks records that the options have asked for
	wasLoss bool        // the saved log had lost records
	cut     bool        // the input was cut off
}

// fill makes the log of the input.
func (i *importer) fill(r *stream.Reader) error {
	p, err := r.Read()
	for err == nil {
		takeErr := i.take(p)
		if err := cmp.Or(i.ctx.Err(), takeErr); err != nil {
			return err
		}
		p, err = r.Read()
	}
	i.cut = errors.Is(err, stream.ErrCutOff)
	if i.cut && !i.opts.Partial {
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
	if i.out.inBatch && !i.opts.Renumber { // it is not complete
		i.out.dropBatch()
	}
	if err := i.out.begin(max(cmp.Or(i.end, r.Next()), i.opts.From, 1)); err != nil {
		return err
	}
	return i.out.flush()
}

func (i *importer) take(p recovery.Piece) error {
	if p.Kind == recovery.PieceMeta {
		return i.takeMeta(p)
	}
	if isOrigin(p, wasRestored) || isOrigin(p, wasBackup) {
		i.wasLoss = isOrigin(p, wasRestored)
		return nil
	}
	switch {
	case p.LSN < i.next:
		return fmt.Errorf("LSN %d follows LSN %d, want LSNs that rise", p.LSN, i.next-1)
	case i.next == 0 && max(p.LSN, 1)-1 > i.opts.To:
		return fmt.Errorf("-to %d is before the first LSN, %d", i.opts.To, p.LSN)
	case i.next != 0 && p.LSN > i.next: // a filter has dropped these records
		if err := i.takeGap(recovery.Piece{LSN: i.next, Last: p.LSN - 1}); err != nil {
			return err
		}
	}
	if p.Kind == recovery.PieceGap {
		return i.takeGap(p)
	}
	i.read++
	i.next = p.LSN + 1
	i.reach(p.LSN)
	if i.end != 0 || p.LSN < i.opts.From {
		return nil
	}
	if err := i.out.begin(p.LSN); err != nil {
		return err
	}
	return i.addRecord(p)
}

// An export of release 1a442383 may end with an empty gap that has one of these reasons. It is no lost meta.
const (
	wasRestored = "the log was restored, and may lack newer records"
	wasBackup   = "the log is a backup, and may lack newer records"
)

func isOrigin(p recovery.Piece, reason string) bool {
	return p.Why != nil && p.Why.Error() == reason && p.Last < p.LSN
}

func (i *importer) addRecord(p recovery.Piece) error {
	if i.root != nil && p.Codec == 0 { // a set compresses inside its ops
		var o streamop.Op
		_ = o.Decode(p.Data) // an empty record is no op
		i.out.codecs |= o.Method
	}
	return i.out.add(p)
}

// reach ends the log if the record lsn is after the last one to keep.
func (i *importer) reach(lsn segment.LSN) {
	if i.end == 0 && lsn > i.opts.To {
		i.end = i.opts.To + 1
	}
}

// takeMeta takes a meta. It does not begin the log: a filter may have dropped the records after it.
func (i *importer) takeMeta(p recovery.Piece) error {
	if p.Codec == 0 && len(p.Data) > wal.MaxMetaSize { // the log allows for the bytes of encryption
		return fmt.Errorf("%w: a meta of %d bytes, want at most %d", wal.ErrTooLarge, len(p.Data), wal.MaxMetaSize)
	}
	if err := i.takeKind(p); err != nil {
		return err
	}
	i.reach(max(p.LSN, 1) - 1)
	if i.end != 0 {
		return nil
	}
	i.oldMeta = false
	if i.out.log == nil && (!p.More || p.LSN < i.opts.From) {
		i.out.setFirstMeta(p)
		return nil
	}
	return i.out.add(p)
}

// takeKind notes the kind of a meta. It refuses the options that would ruin such a log.
func (i *importer) takeKind(meta recovery.Piece) error {
	if k := kind.OfPiece(meta); k != kind.Plain {
		i.kind = k
	}
	movesRecords := i.opts.KeepToGap || i.opts.Renumber || i.opts.From != 0
	switch k := i.kind; {
	case k.HasStreams && (movesRecords || i.opts.To != NoEnd):
		return fmt.Errorf("this is %s, which needs all its LSNs: -keep-to-gap, -renumber, -from and -to would undo truncations "+
			"or lose records in any stream. %s", k.Name, leaveOutAdvice)
	case k.KeepsLSNs() && movesRecords:
		return fmt.Errorf("this is %s: with -keep-to-gap, -renumber or -from, it would lose sound items. %s", k.Name, leaveOutAdvice)
	case !k.Renumbers && i.opts.Renumber:
		return fmt.Errorf("this is %s, and -renumber would hide that it lacks records. %s", k.Name, keepAdvice)
	case kind.OfPiece(meta).HasStreams:
		root, err := streamop.DecodeRoot(codec.Visible(meta.Codec, meta.Data))
		i.root = &root
		return err
	}
	return nil
}

const leaveOutAdvice = "Leave them out: import then keeps all that can be read"
