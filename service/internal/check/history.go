// Package check decides whether the history of one partition is one that a correct log can have.
//
// Each append has a value of its own, and its answer has the offset. So the history itself says in
// which order the appends took effect, and no search is needed. [History.Check] looks at every
// operation in O(n log n) time. [History.CrossCheck] gives the same history to porcupine.
//
// Check builds one log from the acknowledgements, the readers and the members' files. An append
// without an answer may be in that log once, or not at all.
//
// The partition may be trimmed, but not compacted.
package check

import (
	"fmt"
	"slices"
	"time"
)

// Value identifies a record. No two appends have the same one.
type Value struct {
	Writer uint32
	N      uint32 // rises with each append of the writer
}

// String returns the writer and the number, such as "w3#17".
func (v Value) String() string { return fmt.Sprintf("w%d#%d", v.Writer, v.N) }

// Span has the times before a call and after its return. All spans are from one monotonic clock.
type Span struct{ Start, End time.Duration }

// Outcome is what a writer has learned about an append.
type Outcome uint8

// The outcomes.
const (
	Unknown Outcome = iota // the record may be in the log once, and may arrive at any later time
	Acked                  // the record is durable at its offset
	Refused                // the record is not in the log, and never will be
)

// Append is the append of one record.
type Append struct {
	Span
	Value   Value
	Outcome Outcome
	Offset  uint64 // if it is Acked
}

// Probe is a linearizable read of the high watermark that has succeeded.
type Probe struct {
	Span
	Member string
	Next   uint64
}

// Record is a value at an offset.
type Record struct {
	Offset uint64
	Value  Value
}

// Poll is one answer to a reader.
type Poll struct {
	End     time.Duration
	Start   uint64 // the reader may skip the offsets below it, because a trim has dropped them
	Records []Record
}

// Reader follows the log from offset 0. It may lag, but it sees only committed records.
type Reader struct {
	Name  string
	Polls []Poll
}

// Replica is the log of one member at the end of the history, after it has caught up.
type Replica struct {
	Name   string
	Start  uint64 // the offset of Values[0]
	Values []Value
}

func (r Replica) next() uint64 { return r.Start + uint64(len(r.Values)) }

// History is all that the clients have seen, and what the members have at the end.
type History struct {
	Appends  []Append
	Probes   []Probe
	Readers  []*Reader
	Replicas []Replica
}

// Lose declares that the log has lost all records from an offset on, as after a forced promotion.
// It returns the acknowledged ones by offset. From then on they count as refused, so they must not
// come back. Call Lose while no operation runs.
func (h *History) Lose(from uint64) (lost []Record) {
	for i, a := range h.Appends {
		if a.Outcome == Acked && a.Offset >= from {
			h.Appends[i].Outcome, lost = Refused, append(lost, Record{a.Offset, a.Value})
		}
	}
	h.Probes = slices.DeleteFunc(h.Probes, func(p Probe) bool { return p.Next > from })
	for _, reader := range h.Readers {
		for i, p := range reader.Polls {
			reader.Polls[i].Records = slices.DeleteFunc(p.Records, func(r Record) bool { return r.Offset >= from })
		}
	}
	slices.SortFunc(lost, byOffset)
	return lost
}
