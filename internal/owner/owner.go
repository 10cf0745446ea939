// Package owner lets packages of this module write to the log of a set of streams, a journal, a machine or a queue.
// wal.Open refuses that to all others, since one foreign record ruins such a log.
package owner

// Kinds is a set of the kinds of log that have an owner.
type Kinds uint8

// The kinds.
const (
	Sets Kinds = 1 << iota
	Journals
	Machines
	Queues

	// Tool is the grant of walctl. It admits to every kind, since walctl asks package kind what it may do.
	Tool
)

// Pass is embedded in wal.Options. So the option exists, and no user can set it.
type Pass struct{ granted Kinds }

func (p *Pass) pass() *Pass { return p }

// Options is *wal.Options.
type Options interface{ pass() *Pass }

// Grant lets wal.Open with these options write to those kinds of log.
func Grant(o Options, kinds Kinds) { o.pass().granted = kinds }

// Granted returns the kinds that Grant has set for o.
func Granted(o Options) Kinds { return o.pass().granted }

// Lender is embedded in wal.Log, which is L.
type Lender[L comparable] func(refusal error) L

func (l Lender[L]) lend(refusal error) L { return l(refusal) }

// Lend returns another handle of a wal.Log. Its appends and truncations return refusal.
func Lend[L interface{ lend(error) L }](log L, refusal error) L { return log.lend(refusal) }
