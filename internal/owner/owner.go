// Package owner lets packages of this module write to the log of a set of streams or of a journal.
// wal.Open refuses that to all others, since one foreign record ruins such a log.
package owner

// Pass is embedded in wal.Options. So the option exists, and no user can set it.
type Pass struct{ granted bool }

func (p *Pass) pass() *Pass { return p }

// Options is *wal.Options.
type Options interface{ pass() *Pass }

// Grant lets wal.Open with these options write to any log.
func Grant(o Options) { o.pass().granted = true }

// IsGranted reports whether Grant was called for o.
func IsGranted(o Options) bool { return o.pass().granted }

// Lender is embedded in wal.Log, which is L.
type Lender[L comparable] func(refusal error) L

func (l Lender[L]) lend(refusal error) L { return l(refusal) }

// Lend returns another handle of a wal.Log. Its appends and truncations return refusal.
func Lend[L interface{ lend(error) L }](log L, refusal error) L { return log.lend(refusal) }
