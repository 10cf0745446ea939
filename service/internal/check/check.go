package check

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"time"
)

// Kind names an anomaly. The names are those of Jepsen's tests, where Jepsen has one.
type Kind string

// The anomalies.
const (
	LostWrite           Kind = "lost-write"           // a replica lacks a known record
	Unseen              Kind = "unseen"               // acknowledged, trimmed and never read
	Duplicate           Kind = "duplicate"            // one value has two offsets
	InconsistentOffsets Kind = "inconsistent-offsets" // one offset has two values
	AbortedRead         Kind = "aborted-read"         // a refused append is in the log
	Unexpected          Kind = "unexpected"           // the log has a value that nobody has appended
	NonmonotonicSend    Kind = "nonmonotonic-send"    // the records of a writer are out of order
	NonmonotonicPoll    Kind = "nonmonotonic-poll"    // a reader went back
	PollSkip            Kind = "poll-skip"            // a reader skipped a record that was not trimmed
	StaleRead           Kind = "stale-read"           // a probe missed an earlier record
	Realtime            Kind = "realtime"             // an append got an offset already taken
)

// Anomaly is all cases of one kind.
type Anomaly struct {
	Kind    Kind
	Count   int
	Example string // the first case
}

// String returns one line.
func (a Anomaly) String() string { return fmt.Sprintf("%d %s, first: %s", a.Count, a.Kind, a.Example) }

// checker has the log as the acknowledgements, the readers and the replicas describe it together.
type checker struct {
	*History
	outcomes  map[Value]Outcome
	values    map[uint64]Value
	offsets   map[Value]uint64
	anomalies []Anomaly
}

// Check returns the anomalies of h. A correct log has none.
func (h *History) Check() []Anomaly {
	c := h.assemble()
	c.checkReplicas()
	c.checkWriters()
	c.checkReaders()
	c.checkRealTime()
	return c.anomalies
}

func (c *checker) report(kind Kind, format string, args ...any) {
	if i := slices.IndexFunc(c.anomalies, func(a Anomaly) bool { return a.Kind == kind }); i >= 0 {
		c.anomalies[i].Count++
		return
	}
	c.anomalies = append(c.anomalies, Anomaly{kind, 1, fmt.Sprintf(format, args...)})
}

func (h *History) assemble() *checker {
	n := len(h.Appends)
	c := &checker{History: h,
		outcomes: make(map[Value]Outcome, n), values: make(map[uint64]Value, n), offsets: make(map[Value]uint64, n)}
	for _, a := range h.Appends {
		if c.outcomes[a.Value] = a.Outcome; a.Outcome == Acked {
			c.place("its writer", Record{a.Offset, a.Value})
		}
	}
	for _, reader := range h.Readers {
		for _, p := range reader.Polls {
			for _, r := range p.Records {
				c.place(reader.Name, r)
			}
		}
	}
	for _, replica := range h.Replicas {
		for i, v := range replica.Values {
			c.place(replica.Name, Record{replica.Start + uint64(i), v})
		}
	}
	return c
}

// place adds a record that a witness has seen. The first witness of an offset or a value wins.
func (c *checker) place(witness string, r Record) {
	if v, ok := c.values[r.Offset]; !ok {
		c.values[r.Offset] = r.Value
	} else if v == r.Value {
		return
	} else {
		c.report(InconsistentOffsets, "offset %d has %v, but %v for %s", r.Offset, v, r.Value, witness)
	}
	if offset, ok := c.offsets[r.Value]; !ok {
		c.offsets[r.Value] = r.Offset
	} else if offset != r.Offset {
		c.report(Duplicate, "%v has offset %d, and %d for %s", r.Value, offset, r.Offset, witness)
	}
	if outcome, ok := c.outcomes[r.Value]; !ok {
		c.report(Unexpected, "%s has %v at offset %d", witness, r.Value, r.Offset)
	} else if outcome == Refused {
		c.report(AbortedRead, "%s has %v at offset %d", witness, r.Value, r.Offset)
	}
}

func (c *checker) checkReplicas() {
	known := make([]Record, 0, len(c.offsets))
	for v, offset := range c.offsets {
		known = append(known, Record{offset, v})
	}
	slices.SortFunc(known, byOffset)
	for _, r := range known {
		for _, replica := range c.Replicas {
			if r.Offset >= replica.next() || r.Offset >= replica.Start && replica.Values[r.Offset-replica.Start] != r.Value {
				c.report(LostWrite, "%s lacks %v at offset %d", replica.Name, r.Value, r.Offset)
				break
			}
		}
	}
	for _, p := range c.Probes {
		if i := slices.IndexFunc(c.Replicas, func(r Replica) bool { return r.next() < p.Next }); i >= 0 {
			c.report(LostWrite, "%s ends at offset %d, and a probe of %s saw %d",
				c.Replicas[i].Name, c.Replicas[i].next(), p.Member, p.Next)
		}
	}
}

// checkWriters leaves out appends with an unknown outcome, because they may arrive late.
func (c *checker) checkWriters() {
	acked := slices.DeleteFunc(slices.Clone(c.Appends), func(a Append) bool { return a.Outcome != Acked })
	slices.SortFunc(acked, func(a, b Append) int { return cmp.Compare(a.Offset, b.Offset) })
	last := map[uint32]Value{}
	for _, a := range acked {
		if before, ok := last[a.Value.Writer]; ok && before.N > a.Value.N {
			c.report(NonmonotonicSend, "%v has offset %d, after %v", a.Value, a.Offset, before)
		}
		last[a.Value.Writer] = a.Value
	}
}

func (c *checker) checkReaders() {
	read := map[uint64]bool{}
	for _, reader := range c.Readers {
		var next uint64
		for _, p := range reader.Polls {
			next = max(next, p.Start)
			for _, r := range p.Records {
				if r.Offset < next {
					c.report(NonmonotonicPoll, "%s got offset %d at %v, want %d", reader.Name, r.Offset, p.End, next)
				} else if r.Offset > next {
					c.report(PollSkip, "%s got offset %d at %v, want %d", reader.Name, r.Offset, p.End, next)
				}
				read[r.Offset], next = true, r.Offset+1
			}
		}
	}
	for _, a := range c.Appends {
		kept := slices.ContainsFunc(c.Replicas, func(r Replica) bool { return r.Start <= a.Offset })
		if a.Outcome == Acked && !kept && !read[a.Offset] {
			c.report(Unseen, "%v at offset %d", a.Value, a.Offset)
		}
	}
}

// checkRealTime compares each call with the longest log that any client knew of before the call.
// This also finds a read of a record whose append had not begun.
func (c *checker) checkRealTime() {
	known := c.knowledge()
	for _, a := range c.Appends {
		if offset, ok := c.offsets[a.Value]; ok && offset < known.before(a.Start).next {
			k := known.before(a.Start)
			c.report(Realtime, "%v began at %v and has offset %d, but the log had %d records at %v",
				a.Value, a.Start, offset, k.next, k.at)
		}
	}
	for _, p := range c.Probes {
		if k := known.before(p.Start); p.Next < k.next {
			c.report(StaleRead, "a probe of %s began at %v and saw %d records, but the log had %d at %v",
				p.Member, p.Start, p.Next, k.next, k.at)
		}
	}
}

// fact says that all offsets below next were committed at a time.
type fact struct {
	at   time.Duration
	next uint64
}

// timeline has facts in which both fields rise.
type timeline []fact

func (h *History) knowledge() (t timeline) {
	var facts []fact
	for _, a := range h.Appends {
		if a.Outcome == Acked {
			facts = append(facts, fact{a.End, a.Offset + 1})
		}
	}
	for _, p := range h.Probes {
		facts = append(facts, fact{p.End, p.Next})
	}
	for _, reader := range h.Readers {
		for _, p := range reader.Polls {
			if n := len(p.Records); n > 0 {
				facts = append(facts, fact{p.End, p.Records[n-1].Offset + 1})
			}
		}
	}
	slices.SortFunc(facts, func(a, b fact) int { return cmp.Compare(a.at, b.at) })
	for _, f := range facts {
		if len(t) == 0 || f.next > t[len(t)-1].next {
			t = append(t, f)
		}
	}
	return t
}

func (t timeline) before(at time.Duration) fact {
	if i := sort.Search(len(t), func(i int) bool { return t[i].at >= at }); i > 0 {
		return t[i-1]
	}
	return fact{}
}

func byOffset(a, b Record) int { return cmp.Compare(a.Offset, b.Offset) }
