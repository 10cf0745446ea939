package killtest

import (
	"fmt"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/wal"
)

// oracle computes what the map must be after all rounds. It uses the acknowledgements of the
// child, not what the store says about itself.
type oracle struct {
	last wal.LSN // of the last put of the last round
	puts uint64  // that the store had applied by then
	m    map[string]engine.Entry
}

// loaded is what the parent knows about a round.
type loaded struct {
	work
	acks []ack
}

type verdict struct {
	recovered int // puts of this round
	unacked   int // those of them that were in flight
}

// violation is a rule that the store broke.
type violation struct {
	rule      string
	key       string
	lsn       wal.LSN
	want, got string
}

func (v *violation) Error() string {
	return fmt.Sprintf("violation: %s: key %q, LSN %d: expected %s, got %s", v.rule, v.key, v.lsn, v.want, v.got)
}

// slot names the put that has an LSN.
type slot struct {
	writer, seq int32
	known       bool
}

// check compares a store with the oracle after one round.
type check struct {
	*oracle
	loaded
	store   engine.Store
	entries []engine.Entry // of the store
	applied int            // puts that the store has applied in this round
	slots   []slot         // slots[i] is for LSN last+1+i

	next     []int          // for each writer, the first put that was not acknowledged
	newest   []wal.LSN      // for each writer, its last acknowledged LSN
	inFlight map[string]int // the writer of each put that may have been in flight, by its record
}

// check returns a violation if s is not as it must be after the round.
//
// Every LSN of the round must belong to a snapshot or to one put. That is an acknowledged put,
// or the one put that its writer had in flight. So the order of all puts is known,
// and from it every key, value and LSN in the map. If a snapshot has dropped a record from
// the log, check takes the put from the map instead.
func (o *oracle) check(s engine.Store, r loaded) (verdict, error) {
	c := &check{oracle: o, loaded: r, store: s, inFlight: map[string]int{}}
	summary, err := s.Summary()
	if err != nil {
		return verdict{}, err
	}
	c.entries, err = s.Scan("")
	if err != nil {
		return verdict{}, err
	}
	c.applied = int(summary.Changes - o.puts)
	end := summary.Last
	if end < o.last {
		return verdict{}, &violation{"the log lost records of an earlier round",
			"", o.last, "a record", fmt.Sprintf("an end at %d", end)}
	}
	c.slots = make([]slot, end-o.last)
	for _, step := range []func() error{c.placeAcks, c.listInFlight, c.checkLog, c.placeFromMap, c.fold, c.checkMap} {
		if err := step(); err != nil {
			return verdict{}, err
		}
	}
	o.last = end
	o.puts = summary.Changes
	return verdict{recovered: c.applied, unacked: c.applied - len(r.acks)}, nil
}

// placeAcks fills the slots of the acknowledged puts.
func (c *check) placeAcks() error {
	c.next, c.newest = make([]int, c.writers), make([]wal.LSN, c.writers)
	for w := range c.newest {
		c.newest[w] = c.last
	}
	for _, a := range c.acks {
		o, ok, err := c.op(a.writer, a.seq)
		if err != nil {
			return err
		}
		switch {
		case !ok || a.seq != c.next[a.writer]:
			return fmt.Errorf("writer %d acknowledged put %d, want %d", a.writer, a.seq, c.next[a.writer])
		case a.lsn <= c.newest[a.writer]:
			return &violation{"the LSN of a put is not above the LSNs before it", o.Key, a.lsn,
				fmt.Sprintf("above %d", c.newest[a.writer]), fmt.Sprint(a.lsn)}
		case a.lsn > c.last+wal.LSN(len(c.slots)):
			return &violation{"an acknowledged put is lost", o.Key, a.lsn,
				fmt.Sprintf("%q", o.Value), fmt.Sprintf("a log that ends at LSN %d", c.last+wal.LSN(len(c.slots)))}
		}
		at := &c.slots[a.lsn-c.last-1]
		if at.known {
			return &violation{"two puts were acknowledged with the same LSN", o.Key, a.lsn,
				fmt.Sprintf("put %d of writer %d", at.seq, at.writer), fmt.Sprintf("put %d of writer %d", a.seq, a.writer)}
		}
		*at = slot{writer: int32(a.writer), seq: int32(a.seq), known: true}
		c.next[a.writer], c.newest[a.writer] = a.seq+1, a.lsn
	}
	return nil
}

// listInFlight collects the put that each writer may have had in flight.
func (c *check) listInFlight() error {
	for w, seq := range c.next {
		o, ok, err := c.op(w, seq)
		if err != nil {
			return err
		}
		if ok {
			c.inFlight[string(o.Record())] = w
		}
	}
	return nil
}

// checkLog checks the records of this round that are still in the log.
func (c *check) checkLog() error {
	next := max(c.store.Log().FirstLSN(), c.last+1)
	end := c.last + wal.LSN(len(c.slots))
	for r, err := range c.store.Log().Records(next) {
		if err != nil {
			return fmt.Errorf("reading LSN %d: %w", next, err)
		}
		if r.LSN != next {
			return &violation{"the log is not dense", "", r.LSN, fmt.Sprintf("LSN %d", next), fmt.Sprint(r.LSN)}
		}
		next++
		if r.LSN > end || !c.slots[r.LSN-c.last-1].known {
			if err := c.placeInFlight(string(r.Data), r.LSN); err != nil {
				return err
			}
			continue
		}
		at := c.slots[r.LSN-c.last-1]
		o, _, err := c.op(int(at.writer), int(at.seq))
		if err != nil {
			return err
		}
		if want := o.Record(); string(want) != string(r.Data) {
			return &violation{"the record is not the acknowledged put", o.Key, r.LSN, fmt.Sprintf("%q", want), fmt.Sprintf("%q", r.Data)}
		}
	}
	if next <= end {
		return &violation{"a scan ends before the log does", "", end, "a record", fmt.Sprintf("an end before LSN %d", next)}
	}
	return nil
}

// placeInFlight fills the slot of a record that was not acknowledged. A put must have been in
// flight. Other records belong to snapshots, or the store would not have opened.
func (c *check) placeInFlight(record string, lsn wal.LSN) error {
	o, err := engine.ParseOp([]byte(record))
	if err != nil {
		return nil
	}
	key := o.Key
	w, ok := c.inFlight[record]
	if !ok {
		return &violation{"a record was neither acknowledged nor in flight",
			key, lsn, "one of the puts in flight", fmt.Sprintf("%q", record)}
	}
	if lsn > c.last+wal.LSN(len(c.slots)) {
		return &violation{"a put in the log was not applied", key, lsn, "its change", "none"}
	}
	if lsn <= c.newest[w] {
		return &violation{"the LSN of a put is not above the last one of its writer",
			key, lsn, fmt.Sprintf("above %d", c.newest[w]), fmt.Sprint(lsn)}
	}
	delete(c.inFlight, record)
	c.slots[lsn-c.last-1] = slot{writer: int32(w), seq: int32(c.next[w]), known: true}
	return nil
}

// placeFromMap fills the slots of puts in flight whose records a snapshot has dropped, if the
// map still has them. If it does not, a later put of the same key has replaced them.
func (c *check) placeFromMap() error {
	unknown := c.applied
	for _, at := range c.slots {
		if at.known {
			unknown--
		}
	}
	if unknown < 0 {
		return fmt.Errorf("violation: the store has applied %d puts, want at least %d", c.applied, c.applied-unknown)
	}
	if unknown > len(c.inFlight) {
		return fmt.Errorf("violation: %d records before LSN %d were not acknowledged, but only %d puts were in flight",
			unknown, c.store.Log().FirstLSN(), len(c.inFlight))
	}
	if unknown == 0 {
		return nil
	}
	for _, e := range c.entries {
		lsn := e.LSN
		if lsn <= c.last || lsn > c.last+wal.LSN(len(c.slots)) || c.slots[lsn-c.last-1].known {
			continue
		}
		if err := c.placeInFlight(string(engine.Op{Kind: engine.Put, Key: e.Key, Value: e.Value}.Record()), lsn); err != nil {
			return err
		}
	}
	return nil
}

// fold applies the puts of the round to the map of the oracle, in the order of their LSNs.
func (c *check) fold() error {
	for i, at := range c.slots {
		if !at.known {
			continue
		}
		o, _, err := c.op(int(at.writer), int(at.seq))
		if err != nil {
			return err
		}
		c.m[o.Key] = engine.Entry{Key: o.Key, Value: o.Value, LSN: c.last + 1 + wal.LSN(i)}
	}
	return nil
}

// checkMap compares the map of the store with that of the oracle.
func (c *check) checkMap() error {
	n := 0
	for _, got := range c.entries {
		if want, ok := c.m[got.Key]; !ok || got != want {
			return wrongEntry(got.Key, want, got)
		}
		n++
	}
	if n == len(c.m) {
		return nil
	}
	for key, want := range c.m {
		if _, ok, err := c.store.Get(key); !ok || err != nil {
			return wrongEntry(key, want, engine.Entry{})
		}
	}
	return fmt.Errorf("violation: a scan returns %d keys, want %d", n, len(c.m))
}

// wrongEntry returns the violation for a key with a wrong entry. An entry with LSN 0 means that
// there is none.
func wrongEntry(key string, want, got engine.Entry) error {
	describe := func(e engine.Entry) string {
		if e.LSN == 0 {
			return "no such key"
		}
		return fmt.Sprintf("%q of LSN %d", e.Value, e.LSN)
	}
	return &violation{"the map does not match the log", key, max(want.LSN, got.LSN), describe(want), describe(got)}
}
