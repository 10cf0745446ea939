package judge

import (
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/wal"
)

// Model is the judge. It knows from the reported calls which contents a log may have. It is for one
// goroutine.
//
// It holds a durable state, the base, and the operations since. A barrier that becomes durable moves
// the base: the model applies all operations up to the barrier, and forgets them. So its memory
// depends on the length of the log and on the distance between barriers, not on the length of the run.
// [Model.Check] moves the base too, to the log that it has accepted.
type Model struct {
	Counts

	base    State
	settled ID       // the barrier that made base, or 0. Lower IDs belong to operations before it
	ops     []*entry // called after base, in order
	byID    map[ID]*entry
	line    int // of the report
}

// Counts are numbers of records, in all reports so far.
type Counts struct {
	Records int // acknowledged as durable
	Copied  int // acknowledged as written to the operating system
	Lost    int // not acknowledged as durable, and not in the log
	Found   int // not acknowledged as durable, but in the log
	Late    int // acknowledged as durable while the power was being cut
	Gone    int // of these, not in the log
}

// Acknowledged returns the number of records that must survive the end of their process.
func (c Counts) Acknowledged() int { return c.Records + c.Copied }

// entry is an operation that was called.
type entry struct {
	Op
	fate  fate
	first wal.LSN // LSN of its first record; 0: not reported yet

	called, placed int // lines of the report with the call, and with its LSN; 0: not yet
}

// lacksLSN reports whether the operation may have records in the log, at an unknown place.
func (e *entry) lacksLSN() bool { return e.N > 0 && e.first == 0 && e.fate != refused }

// fate is the reported outcome of an operation. It only rises, and never from durable to refused.
type fate uint8

const (
	underWay fate = iota // no outcome yet, or ErrUnknownOutcome
	late                 // it succeeded while the power was being cut, and may be lost
	handed               // it survives the end of the process
	durable              // it survives a power loss
	refused              // it is certainly not in the log
)

func (f fate) String() string {
	return [...]string{"no outcome", "late", "written", "durable", "refused"}[f]
}

// NewModel returns the model of a new log with that first LSN.
func NewModel(first wal.LSN) *Model {
	m := new(Model)
	m.Begin(State{first: first})
	return m
}

// Begin makes s the durable state of the log, and forgets all operations.
func (m *Model) Begin(s State) {
	m.base = s
	m.settled = 0
	m.ops = nil
	m.byID = map[ID]*entry{}
}

// Expected returns the contents of the log. Each operation must have its outcome.
func (m *Model) Expected() (State, error) { return m.base.afterConcurrent(m.ops) }

// Called notes that an operation is about to be called.
func (m *Model) Called(op Op) {
	m.line++
	e := &entry{Op: op, called: m.line}
	m.ops = append(m.ops, e)
	m.byID[op.ID] = e
}

// LastCalled returns the newest operation. ok is false if none was called since the base.
func (m *Model) LastCalled() (op Op, ok bool) {
	if len(m.ops) == 0 {
		return Op{}, false
	}
	return m.ops[len(m.ops)-1].Op, true
}

// Durable notes that an operation returned, and is durable.
func (m *Model) Durable(id ID, first wal.LSN) error { return m.returned(id, first, durable) }

func (m *Model) returned(id ID, first wal.LSN, f fate) error {
	m.line++
	e := m.byID[id]
	switch {
	case id <= m.settled && f == refused:
		return fmt.Errorf("operation %x was durable, and is refused", uint64(id))
	case id <= m.settled:
		return nil
	case e == nil:
		return fmt.Errorf("operation %x returned without being called", uint64(id))
	case e.first != 0 && first != 0 && e.first != first:
		return fmt.Errorf("%v was ordered at LSN %d, but returned LSN %d", e, e.first, first)
	case e.fate == durable && f == refused:
		return fmt.Errorf("%v was durable, and is refused", e)
	}
	if first != 0 && e.first == 0 {
		e.first = first
		e.placed = m.line
	}
	switch {
	case e.fate != underWay:
	case f == durable:
		m.Records += e.N
	case f == handed:
		m.Copied += e.N
	case f == late:
		m.Late += e.N
	}
	e.fate = max(e.fate, f)
	if f != durable {
		return nil
	}
	if e.Kind == Sync || e.Kind.IsBarrier() {
		for _, other := range m.ops {
			if other.placed != 0 && other.placed < e.called && other.fate < durable {
				other.fate = durable
			}
		}
	}
	if e.Kind.IsBarrier() {
		return m.settle(e)
	}
	return nil
}

// settle makes the state after a durable barrier the new base.
func (m *Model) settle(barrier *entry) error {
	earlier := m.ops[:slices.Index(m.ops, barrier)]
	if i := slices.IndexFunc(earlier, (*entry).lacksLSN); i >= 0 {
		return fmt.Errorf("%v returned: %v had no LSN", barrier, earlier[i])
	}
	s, err := m.base.after(earlier, barrier)
	if err != nil {
		return fmt.Errorf("%v returned: %w", barrier, err)
	}
	m.Begin(s)
	m.settled = barrier.ID
	return nil
}
