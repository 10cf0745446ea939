package transfer

import (
	"fmt"

	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file says what an import does where the input lacks records. For most kinds of log, the options decide.
// Some owners know their records by their LSNs, so these must stay. Their gaps get empty records, which they take
// for damaged ones.

const keepAdvice = "To keep the state before the first gap, pass -keep-to-gap. \"walctl repair\" on the damaged log says if an import with -from keeps more"

// takeGap decides what happens at a gap.
func (i *importer) takeGap(p recovery.Piece) error {
	i.hadGap = i.hadGap || p.Last >= max(p.LSN, i.opts.From)
	if i.root != nil {
		return i.fillSetGap(p)
	}
	if i.kind.KeepsLSNs() {
		return i.fillQueueGap(p)
	}
	i.next = max(p.LSN, p.Last+1) // Unknown+1 is 0
	if i.end != 0 {
		return nil
	}
	isMissing := p.Last >= p.LSN && p.LSN <= i.opts.To && p.Last >= i.opts.From
	i.oldMeta = i.oldMeta || !isMissing || i.opts.Renumber
	switch {
	case !isMissing:
		return nil
	case i.opts.Renumber:
		return i.out.flush()
	case i.opts.KeepToGap:
		i.end = max(p.LSN, 1)
		return nil
	case !i.kind.Renumbers:
		return fmt.Errorf("%s. %s", words.Gap(p), keepAdvice)
	}
	return fmt.Errorf("%s; pass -keep-to-gap, -from and -to, or -renumber: see \"walctl help import\"", words.Gap(p))
}

// fillSetGap appends an empty record for each one in the gap p.
func (i *importer) fillSetGap(p recovery.Piece) error {
	if p.Last == recovery.Unknown { // at least one, so that the set notices, and after the recap that the root names
		p.Last = max(p.LSN, i.root.Recap+1)
	}
	i.next = max(p.LSN, p.Last+1)
	return i.appendEmpty(p, 0)
}

// endSet fills the gap at the end of a set, if there is one. next is the LSN after the input.
func (i *importer) endSet(next segment.LSN) error {
	switch {
	case i.next == 0:
		return nil
	case i.cut || i.out.inBatch || i.root.Recap >= max(i.next, next):
		return i.fillSetGap(recovery.Piece{LSN: i.next, Last: recovery.Unknown})
	}
	return i.fillSetGap(recovery.Piece{LSN: i.next, Last: max(i.next, next) - 1})
}

// fillQueueGap appends an empty record for each item in the gap p.
func (i *importer) fillQueueGap(p recovery.Piece) error {
	if p.Last == recovery.Unknown { // one, so that the consumers report a loss
		p.Last = p.LSN
	}
	i.next = max(p.LSN, p.Last+1)
	i.reach(p.LSN)
	if i.end != 0 {
		return nil
	}
	i.oldMeta = true
	p.Last = min(p.Last, i.opts.To)
	return i.appendEmpty(p, i.out.codecs&segment.CodecEncrypted) // a plain record would stop a consumer that has keys
}

// mostFilled is more records than a gap of some GiB has.
const mostFilled = 1 << 28

// appendEmpty appends the records of the gap p, without data and with that codec.
func (i *importer) appendEmpty(p recovery.Piece, form segment.Codec) error {
	if p.Last >= p.LSN && p.Last-p.LSN >= mostFilled {
		return fmt.Errorf("%s: want at most %d records in a gap of a set of streams or a queue", words.Gap(p), mostFilled)
	}
	err := i.out.begin(p.LSN)
	for lsn := p.LSN; lsn <= p.Last && err == nil; lsn++ {
		i.read++
		i.empty++
		err = i.addRecord(recovery.Piece{Codec: form, More: lsn < p.Last && lsn%256 != 0})
		if err == nil {
			err = i.ctx.Err()
		}
	}
	return err
}
