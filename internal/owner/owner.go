// Package owner is what the packages of this repository can do with a wal.Log, and users cannot. The owner of a log is the
// package that writes it: streams, journal, machine, queue or an adapter. There are two mechanisms:
//
//   - A grant lets the owner open its log. wal.Open refuses that to all others, since one foreign record ruins such a log.
//   - A [Handle] leads from an open log to its inner.Log, and says whether the caller may write.
//
// Each is a struct that a public type embeds under a private name. So it has no part in the API.
package owner

// Kinds is a set of the kinds of log that have an owner.
type Kinds uint16

// The kinds.
const (
	Sets Kinds = 1 << iota
	Journals
	Machines
	Queues
	Etcdraft
	Hashiraft
	Pebblewal
	Otel

	// Tool is the grant of walctl. It admits to every kind, since walctl asks package kind what it may do.
	Tool
)

// Grants is embedded in wal.Options and in streams.Batch.
type Grants struct{ kinds Kinds }

func (g *Grants) granted() *Kinds { return &g.kinds }

// Options is *wal.Options or *streams.Batch.
type Options interface{ granted() *Kinds }

// Grant lets a call with o write to those kinds of log.
func Grant(o Options, kinds Kinds) { *o.granted() = kinds }

// Granted returns the kinds that Grant has set for o.
func Granted(o Options) Kinds { return *o.granted() }
