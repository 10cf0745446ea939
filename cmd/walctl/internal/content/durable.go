package content

import (
	"math"

	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// DurableEnd follows the durable end of a log, which may be damaged. It needs no key.
type DurableEnd struct {
	log  Log
	open *wal.Log // nil: Open has refused the log so far
}

// DurableEnd returns the durable end of the log. The caller closes it.
func (l Log) DurableEnd() *DurableEnd { return &DurableEnd{log: l} }

// LSN returns the last record that the files prove durable. For a log that cannot be read it returns the highest LSN. No proof
// would ever come, and the caller must get to the damage to report it.
func (d *DurableEnd) LSN() segment.LSN {
	if d.open == nil {
		d.open, _ = wal.Open(d.log.Path, &wal.Options{FS: d.log.FS, ReadOnly: true, Codec: keyring.AsStored})
	}
	if d.open == nil || d.open.Err() != nil {
		return math.MaxUint64
	}
	return d.open.DurableLSN()
}

// Close closes the log.
func (d *DurableEnd) Close() {
	if d.open != nil {
		_ = d.open.Close() // it was only read
	}
}
