package main

import (
	"errors"

	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file is import for a queue. Its ledger names items by their LSNs, so these must stay. A consumer counts an empty
// record as a damaged item.

func (i *importer) takeLedger() error {
	if i.keep || i.renumber || i.from != 0 {
		return errors.New("this is a queue: with -keep-to-gap, -renumber or -from, its consumers would miss sound items. " +
			"Leave them out: import then keeps all that can be read")
	}
	i.isQueue = true
	return nil
}

// fillItems appends an empty record for each item in the gap p.
func (i *importer) fillItems(p recovery.Piece) error {
	if p.Last == recovery.Unknown { // one, so that the consumers report a loss
		p.Last = p.LSN
	}
	i.next = max(p.LSN, p.Last+1)
	if i.hasEnded(p.LSN) {
		return nil
	}
	i.oldMeta = true
	p.Last = min(p.Last, i.to)
	return i.appendEmpty(p, i.codecs&segment.CodecEncrypted) // a plain record would stop a consumer that has keys
}
