package owner

import "cmp"

// Handle is embedded in wal.Log. The handles of one log differ only in their refusals.
type Handle struct {
	inner   Inner
	refusal error // of appends and truncations; nil: the handle takes them
	noHolds error // the refusal of Hold; nil: the handle makes holds
}

// Inner is *inner.Log. The server imports this package, and may not import that one.
type Inner interface {
	Attend()
	CopiesRest(dir string) (end func())
}

// NewHandle returns the first handle of a log.
func NewHandle(inner Inner, refusal error) Handle { return Handle{inner: inner, refusal: refusal} }

func (h *Handle) own() *Handle { return h }

// Log is *wal.Log.
type Log interface{ own() *Handle }

// InnerOf is for inner.Of.
func InnerOf(log Log) Inner { return log.own().inner }

// Refusal returns why h takes no appends and truncations, or nil.
func Refusal(h *Handle) error { return h.refusal }

// Lend returns another handle of a wal.Log, for the users of its owner. Its appends and truncations return refusal.
func Lend[T any, L interface {
	*T
	Log
}](log L, refusal error) L {
	lent := L(new(T))
	*lent = *log
	lent.own().refusal = cmp.Or(log.own().refusal, refusal)
	return lent
}

// LendWithoutHolds is [Lend] for an owner whose records no hold on the log protects. Hold also returns refusal.
func LendWithoutHolds[T any, L interface {
	*T
	Log
}](log L, refusal error) L {
	lent := Lend(log, refusal)
	lent.own().noHolds = refusal
	return lent
}

// HoldRefusal returns why h makes no holds, or nil.
func HoldRefusal(h *Handle) error { return h.noHolds }

// Attend promises a writable wal.Log that the caller soon asks for the sync of each asynchronous append. The log then
// leaves the write to that sync, which saves a timer and two goroutines. If the caller does not ask, the log writes late.
func Attend(log Log) { InnerOf(log).Attend() }

// CopiesRest promises a wal.Log that the caller copies the state outside of it, such as a machine's store. Without that promise,
// a checkpoint of such a log fails. It holds for a checkpoint in dir, until the call of end. That call also ends such a
// checkpoint with wal.ErrClosed, if it still runs.
func CopiesRest(log Log, dir string) (end func()) { return InnerOf(log).CopiesRest(dir) }
