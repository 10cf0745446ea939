package main

import (
	"maps"
	"slices"
	"time"
)

// logRecord is a record as a reader gets it.
type logRecord struct {
	Offset uint64 `json:"offset"`
	Key    string `json:"key"`
	Value  string `json:"value"`
}

type fate int

const (
	undecided fate = iota
	committed
	aborted
)

func (f fate) String() string { return [...]string{"undecided", "committed", "aborted"}[f] }

// A transactionID is the model's number of a transaction. The server has other numbers.
type transactionID int

const noTransaction transactionID = 0

type decision struct {
	fate fate
	at   time.Time
}

// slot is what an offset was given to.
type slot struct {
	logRecord
	isMarker    bool
	commits     bool // as a marker
	wasMerged   bool // compaction has taken the record for a committed one, and a restore has said so
	transaction transactionID
	at          time.Time
}

// logModel is all that the clients know of the log. It forgets no record, and shares no code with the server.
type logModel struct {
	partitions  []partitionModel
	decisions   map[transactionID]decision
	groupOffset int64 // in partition 0; -1 if the group has none
}

type partitionModel struct {
	slots      []slot // by offset
	start      uint64
	cleanBelow uint64    // compaction may have covered the offsets below
	rewritten  time.Time // of the last trim, compaction or forced promotion
}

func (p *partitionModel) end() uint64 { return uint64(len(p.slots)) }

func newLogModel(partitions int) logModel {
	return logModel{partitions: make([]partitionModel, partitions), decisions: map[transactionID]decision{}, groupOffset: -1}
}

func (m *logModel) clone() logModel {
	c := logModel{partitions: slices.Clone(m.partitions), decisions: maps.Clone(m.decisions), groupOffset: m.groupOffset}
	for n, p := range c.partitions {
		c.partitions[n].slots = slices.Clone(p.slots)
	}
	return c
}

func (m *logModel) append(n int, id transactionID, records ...logRecord) {
	p := &m.partitions[n]
	for _, r := range records {
		r.Offset = p.end()
		p.slots = append(p.slots, slot{logRecord: r, transaction: id, at: time.Now()})
	}
}

func (m *logModel) appendMarker(n int, id transactionID, at time.Time) {
	p := &m.partitions[n]
	commits := m.decisions[id].fate == committed
	p.slots = append(p.slots, slot{logRecord: logRecord{Offset: p.end()}, isMarker: true, commits: commits, transaction: id, at: at})
}

// decide ends a transaction, with a marker in each of its partitions.
func (m *logModel) decide(id transactionID, f fate) {
	m.decisions[id] = decision{f, time.Now()}
	for n, p := range m.partitions {
		if slices.ContainsFunc(p.slots, func(s slot) bool { return s.transaction == id }) {
			m.appendMarker(n, id, time.Now())
		}
	}
}

// open returns the transactions that have records, and no outcome.
func (m *logModel) open() (ids []transactionID) {
	for _, p := range m.partitions {
		for _, s := range p.slots {
			if m.fateOf(s) == undecided && !slices.Contains(ids, s.transaction) {
				ids = append(ids, s.transaction)
			}
		}
	}
	return ids
}

func (m *logModel) trim(n int, before uint64) {
	if p := &m.partitions[n]; before > p.start {
		p.start = before
		p.rewritten = time.Now()
	}
}

func (m *logModel) compact() {
	for n := range m.partitions {
		p := &m.partitions[n]
		p.cleanBelow = m.stable(n)
		p.rewritten = time.Now()
	}
}

func (m *logModel) fateOf(s slot) fate {
	if s.transaction == noTransaction {
		return committed
	}
	return m.decisions[s.transaction].fate
}

// stable returns the offset at which the readers of a server wait for an open transaction.
func (m *logModel) stable(n int) uint64 {
	p := &m.partitions[n]
	for _, s := range p.slots {
		if m.fateOf(s) == undecided {
			return max(s.Offset, p.start)
		}
	}
	return p.end()
}

// records returns the records with a fate among the offsets from first up to end.
func (m *logModel) records(n int, f fate, first, end uint64) (list []logRecord) {
	for _, s := range m.partitions[n].slots {
		if first <= s.Offset && s.Offset < end && !s.isMarker && m.fateOf(s) == f {
			list = append(list, s.logRecord)
		}
	}
	return list
}

// mayLack reports whether a trim has passed a record, or a compaction has met a newer committed value of its key.
func (m *logModel) mayLack(n int, r logRecord) bool {
	p := &m.partitions[n]
	return r.Offset < p.start || slices.ContainsFunc(p.slots[r.Offset+1:], func(s slot) bool {
		return s.Key == r.Key && s.Offset < p.cleanBelow && (m.fateOf(s) == committed || s.wasMerged)
	})
}

// due returns the records of all, except for those that got lacks and may lack. So got is right if it equals the result.
func (m *logModel) due(n int, all, got []logRecord) (list []logRecord) {
	for _, r := range all {
		if slices.Contains(got, r) || !m.mayLack(n, r) {
			list = append(list, r)
		}
	}
	return list
}
