package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strconv"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// ledger has all that the clients have seen.
type ledger struct {
	batches []*batch // by number
	eras    []*era
	moves   []move
	groups  []*simGroup
	votes   map[ballot]uint64
	trims   map[stream]uint64    // the highest offset that a client has asked for
	seats   map[stream]*pb.Seats // the newest ones, if replicas come and go

	quorums map[uint64]*quorum // by raft group
	racks   map[uint64]string  // by the id of a member
	absent  map[uint64]bool    // the same; see noteAbsent
	wishes  wishes

	transactionalIDs []*transactionalID
	transactions     []*transaction // by number, from 1 on
	vault            vault

	forced     bool // see forceAlone
	rolledBack bool // a member has started on an older copy of its disk
}

func newLedger() ledger {
	return ledger{
		eras: []*era{{histories: map[stream]*history{}}}, votes: map[ballot]uint64{}, trims: map[stream]uint64{}, seats: map[stream]*pb.Seats{},
		quorums: map[uint64]*quorum{}, racks: map[uint64]string{}, absent: map[uint64]bool{}, wishes: wishes{voters: math.MaxInt},
	}
}

// stream names a partition. No name of a log is used twice.
type stream struct {
	log       string
	partition uint32
}

func (s stream) String() string { return fmt.Sprintf("%s-%d", s.log, s.partition) }

// history is the one true content of a partition in one era. The first member that shows an offset
// adds it. All others must agree, for ever.
type history struct {
	records   []fact                    // by offset
	places    map[*batch]uint64         // the offset of its first record
	sequences map[entry.Producer]uint32 // the next one of each id and epoch
	outcomes  map[uint64]bool           // by the number in a marker: whether it commits
	merged    map[uint64]bool           // the commits whose batches are compacted, and whose marker a forced promotion has lost
	leaders   map[uint64]string         // by epoch
	epoch     uint64                    // the highest in which a member has shown new records
	start     uint64                    // the highest that a member has shown
	trimmed   uint64                    // the highest start that a trim has returned
}

func (h *history) end() uint64 { return uint64(len(h.records)) }

// fact is a committed record.
type fact struct {
	batch *batch
	index int
	term  uint64
	time  int64

	transaction uint64 // the number in its entry, or 0
}

func (f fact) record() *pb.Record { return f.batch.records[f.index] }
func (f fact) String() string {
	return fmt.Sprintf("%d.%d of term %d", f.batch.number, f.index, f.term)
}

// view is a partition as one process has it.
type view struct {
	engine.Partition
	stream
	*history
	era     *era
	process *process
	bounds  engine.Bounds // at the last look
	leads   bool
	away    bool // the replica has left, or is damaged
	unsaved bool // its records may be lost in a rejoin

	// The first era that the member has joined without any files of the partition. It has dropped
	// the records that this era has too, and need not save those.
	emptiedFor *era
}

func (v *view) String() string { return fmt.Sprintf("%v on %v", v.stream, v.process) }

func (v *view) wal() *wal.Log { return v.Partition.(interface{ WAL() *wal.Log }).WAL() }

func (v *view) dir() string {
	return filepath.Dir(v.Partition.(interface{ RunsDir() string }).RunsDir())
}

// observe checks a process after each step.
func (p *process) observe() {
	p.noteRejoin()
	p.observeViews()
	p.tickets = slices.DeleteFunc(p.tickets, (*attempt).poll)
}

func (p *process) observeViews() {
	var partitions uint32
	if p.sim.plan.shifts {
		p.id = p.engine.Self().Id
		p.sim.ledger.racks[p.id] = p.rack
	}
	for _, log := range p.engine.Logs() {
		if partitions += log.Config.Partitions; partitions >= 50 && !p.wide {
			p.wide = true
			p.sim.note("members with 50 partitions", p)
		}
		for n := range log.Config.Partitions {
			partition, err := log.Partition(n)
			if err != nil {
				continue
			}
			if bounds, err := partition.Bounds(); err == nil {
				p.viewOf(stream{log.Name, n}, partition, bounds).update(bounds)
			} else if p.checkNotDiverged(err); p.sim.plan.shifts && p.view(stream{log.Name, n}) != nil {
				p.view(stream{log.Name, n}).away = true
			}
		}
	}
}

func (p *process) checkNotDiverged(err error) {
	p.sim.check(p.sim.ledger.rolledBack || !errors.Is(err, engine.ErrDiverged), "false alarm: %v says without a rollback: %v", p, err)
}

func (p *process) viewOf(id stream, partition engine.Partition, bounds engine.Bounds) *view {
	old := p.views[id]
	if old != nil && old.Partition == partition {
		old.away = false
		return old
	}
	v := &view{Partition: partition, stream: id, process: p}
	p.sim.place(v, old, bounds)
	p.views[id] = v
	return v
}

// view returns nil if the process does not have the partition.
func (p *process) view(id stream) *view {
	if v := p.views[id]; v != nil && v.process == p && !v.away {
		return v
	}
	return nil
}

func (v *view) update(b engine.Bounds) {
	s, was := v.process.sim, v.bounds
	v.bounds, v.start = b, max(v.start, b.Start)
	if b != was {
		s.logf("%v has %+v", v, b)
		s.check(b.Start <= b.HighWatermark && b.HighWatermark <= b.Next, "bounds out of order: %v has %+v", v, b)
		s.check(b.Start >= was.Start && b.HighWatermark >= was.HighWatermark, "bounds go back: %v had %+v, and has %+v", v, was, b)
		s.check(b.Start <= s.ledger.trims[v.stream] || s.plan.retains, "lost records: %v starts at %d without a trim", v, b.Start)
	}
	if s.ledger.rolledBack {
		v.leads = v.Leader().Here
		return
	} else if b.HighWatermark > v.end() {
		s.check(b.Start <= v.end(), "lost records: %v starts at %d, and no member has shown offset %d", v, b.Start, v.end())
		v.epoch = max(v.epoch, b.Epoch)
		v.read(v.end(), b.HighWatermark)
	}
	leader := v.Leader()
	if leader.Here && !v.leads {
		v.checkFilelessLeader(leader.Epoch)
	}
	if v.leads = leader.Here; !v.leads {
		return
	} else if s.plan.shifts {
		v.noteSeats()
	}
	if other, ok := v.leaders[leader.Epoch]; !ok {
		v.leaders[leader.Epoch] = v.process.name
		s.note("elections", v, leader.Epoch)
	} else if other != v.process.name {
		s.check(false, "two leaders: %v and %s in epoch %d", v, other, leader.Epoch)
	}
	if leader.Epoch >= v.epoch && b.Next < v.end() {
		s.check(false, "lost records: %v leads with %+v, and %d records were committed", v, b, v.end())
	}
}

// read checks the records from an offset on. It reports whether it has got to the end.
func (v *view) read(from, end uint64) bool {
	s := v.process.sim
	cursor, err := v.Cursor(from)
	if err == nil {
		defer cursor.Close()
		for e, failed := range cursor.Entries() {
			if err = failed; err != nil || cursor.Offset() >= end {
				break
			}
			s.check(e.Base <= cursor.Offset() && cursor.Offset() < e.Next(),
				"wrong offsets: %v has an entry for %d to %d at offset %d", v, e.Base, e.Next(), cursor.Offset())
			v.checkEntry(e, cursor.Offset())
			cursor.Advance(e.Next())
		}
	}
	if err != nil {
		v.excuse(from, err)
		return false
	}
	s.check(cursor.Offset() >= end, "read ends early: %v at offset %d, want %d", v, cursor.Offset(), end)
	return true
}

// excuse checks that a read had a cause to fail.
func (v *view) excuse(from uint64, err error) {
	_, closed := v.Bounds()
	v.process.sim.check(closed != nil || v.process.doomed || v.process.disk.Killed(), "read fails: %v from offset %d: %v", v, from, err)
}

func (v *view) checkEntry(e entry.Entry, from uint64) {
	if e.Kind == entry.KindMarker {
		v.checkMarker(e)
		return
	}
	s := v.process.sim
	for r, err := range entry.RecordsFrom(e, from) {
		s.check(err == nil, "read fails: %v at offset %d: %v", v, from, err)
		v.checkCompacted(from, r.Offset)
		from = r.Offset + 1
		got := fact{s.batchOf(r), int(r.Offset - e.Base), e.Term, e.Time, e.Transaction}
		if r.Offset == v.end() {
			v.add(got)
		}
		if want := v.records[r.Offset]; got != want || !bytes.Equal(r.Value, want.record().Value) {
			s.check(false, "two values: %v has %v at offset %d, and it was %v", v, got, r.Offset, want)
		}
		s.counts["records read"]++
	}
	v.checkCompacted(from, e.Next())
}

func (s *sim) batchOf(r *pb.Record) *batch {
	digits, _, _ := bytes.Cut(r.Value, []byte("."))
	number, err := strconv.Atoi(string(digits))
	s.check(err == nil && number < len(s.ledger.batches), "unknown record: %v", r)
	return s.ledger.batches[number]
}

// checkCompacted checks offsets without a record. Each needs a later record with the same key.
func (v *view) checkCompacted(from, end uint64) {
	s := v.process.sim
	for offset := from; offset < end; offset++ {
		s.check(s.plan.compacts && offset < v.end(), "lost records: %v has none at offset %d", v, offset)
		if v.mayDrop(v.records[offset]) {
			continue
		}
		key := v.records[offset].record().Key
		replaced := slices.ContainsFunc(v.records[offset+1:], func(f fact) bool { return v.isCommitted(f) && bytes.Equal(f.record().Key, key) })
		replaced = replaced || v.thinnedByForce(offset)
		s.check(replaced, "lost records: compaction of %v has removed offset %d, the last of its key", v, offset)
		s.counts["compacted records"]++
	}
}

// add makes a record the next one of the history.
func (v *view) add(f fact) {
	s, b, offset := v.process.sim, f.batch, v.end()
	v.records = append(v.records, f)
	if f.isMarker() {
		v.addMarker(f)
	}
	if f.isMarker() || f.index > 0 {
		return
	}
	_, ended := v.outcomes[f.transaction]
	s.check(!ended, "hanging transaction: %v has batch %d at offset %d, after its marker", v, b.number, offset)
	first, twice := v.places[b]
	s.check(!twice, "duplicate: %v has batch %d at offsets %d and %d", v, b.number, first, offset)
	s.check(b.stream == v.stream, "unknown record: %v has batch %d of %v", v, b.number, b.stream)
	s.check(b.Expect == nil || *b.Expect == offset, "wrong offsets: %v has batch %d at %d, not where it was expected", v, b.number, offset)
	v.places[b] = offset
	v.checkRefused(b)
	if p := b.Producer; p.ID != 0 {
		key := entry.Producer{ID: p.ID, Epoch: p.Epoch}
		s.check(p.Sequence == v.sequences[key], "out of order: %v has sequence %d at offset %d, want %d", v, p.Sequence, offset, v.sequences[key])
		v.sequences[key] += uint32(len(b.records))
	}
}

// checkRefused checks that a batch is not in the log if all its attempts were refused. A forced
// promotion may commit a batch that an earlier era has dropped.
func (v *view) checkRefused(b *batch) {
	offset, there := v.places[b]
	mayBe := slices.ContainsFunc(b.attempts, func(t *attempt) bool { return !t.refused || t.era != v.era })
	v.process.sim.check(!there || mayBe, "refused but stored: %v has batch %d at offset %d", v, b.number, offset)
}

// attempt is one Append of a batch.
type attempt struct {
	*view
	batch  *batch
	ticket engine.Ticket
	wake   func() // may be nil

	done    bool
	err     error
	refused bool // this attempt has certainly added nothing
}

// poll ends the attempt if its ticket has an outcome.
func (t *attempt) poll() bool {
	if t.ticket.Done() {
		t.finish(t.ticket.Wait(t.process.ctx))
	}
	return t.done
}

func (t *attempt) finish(err error) {
	s, b := t.process.sim, t.batch
	t.done, t.err = true, err
	switch {
	case err == nil:
		t.acknowledge()
	case err == errNoAnswer || reason.Of(err) == reason.UnknownOutcome:
		s.note("unknown outcomes", t.view, b.number, err)
	default:
		s.note("refusals", t.view, b.number, err)
		t.refused = true
		t.checkRefused(b)
	}
	if t.wake != nil {
		t.wake()
	}
}

func (t *attempt) acknowledge() {
	s, b, result := t.process.sim, t.batch, t.ticket.Result()
	s.note("acks", t.view, b.number, result)
	if result.Duplicate {
		s.counts["acks of a repetition"]++
	}
	if result.Duplicate && result.Base < t.bounds.Start {
		s.counts["acks of a repetition below the start"]++
	}
	bounds, closed := t.Bounds()
	if closed == nil { // a deleted log closes its partitions one by one, and observe does not find them
		t.update(bounds)
	}
	if !s.ledger.rolledBack && (closed == nil || result.Base < t.end()) {
		offset, there := t.places[b]
		s.check(there, "acknowledged but not committed: %v has no batch %d at offset %d", t.view, b.number, result.Base)
		s.check(offset == result.Base && t.records[offset].time == result.Time,
			"wrong offsets: %v acknowledges batch %d with %+v, and has it at offset %d", t.view, b.number, result, offset)
	}
	b.acked = true
	if s.onAck != nil {
		s.onAck(t.process)
	}
}
