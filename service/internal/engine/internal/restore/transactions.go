package restore

import (
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/outcome"
	"github.com/tidemark/tidemark/wal"
)

// settling gives each transaction in one partition the outcome that the catalog of the point has for it.
//
// A run of the backup copies the catalog first. So each partition has all records of the transactions that this
// catalog has decided, and the groups have their offsets. Any other transaction may lack records in a partition that was copied earlier.
// So it is aborted everywhere, even where its marker says commit. The groups also lack its offsets, so a pipeline would repeat it.
type settling struct {
	point       transactors.Point
	isWhole     bool   // the run has copied the partition to its end
	wholeBelow  uint64 // that end
	mergedBelow uint64 // see BackupPosition.merged

	state         committed.Transactions // after the settled entries
	lastBatch     map[uint64]uint64      // by producer: the offset of the last batch of its open transaction
	lastCompacted uint64                 // the offset of the last compacted entry below wholeBelow

	highest  uint64 // of all numbers in the entries
	undone   []undone
	isTorn   bool     // compaction has merged one of those
	unmarked []uint64 // the first offsets of the decided transactions that it aborts, since the backup lacks their markers
}

// undone is a transaction that only the restore aborts.
type undone struct {
	number uint64
	first  uint64 // the offset of its first record in the partition
}

func newSettling(point transactors.Point, at *pb.BackupPosition) settling {
	return settling{
		point:       point,
		isWhole:     at.GetState() == pb.BackupPosition_WHOLE,
		wholeBelow:  at.GetNext(),
		mergedBelow: at.GetMerged(),
	}
}

// settle returns an entry of the backup as the restored partition has it at an LSN.
func (s *settling) settle(lsn wal.LSN, e entry.Entry) entry.Entry {
	if e.Compacted && e.Base < s.wholeBelow {
		s.lastCompacted = e.Base
	}
	if e.Transaction == 0 {
		return e
	}
	isDecided := s.point.HasDecided(e.Transaction)
	// A later transaction of the producer shows that compaction has dropped the marker of a commit.
	if open := s.state.OpenOf(e.Producer.ID); open.Number != 0 && open.Number != e.Transaction && !s.point.HasDecided(open.Number) {
		s.isTorn = true
	}
	if e.Kind == entry.KindRecords {
		s.isTorn = s.isTorn || e.Compacted && !isDecided
		s.noteBatch(e.Header)
	} else {
		m := e.Marker()
		if m.Commit && !isDecided {
			s.undo(e.Transaction, &m, e.Base)
		}
		e = s.withLinks(e, m)
	}
	s.note(lsn, e)
	return e
}

func (s *settling) noteBatch(h entry.Header) {
	if s.lastBatch == nil {
		s.lastBatch = map[uint64]uint64{}
	}
	s.lastBatch[h.Producer.ID] = h.Base
}

// undo turns the marker of a transaction, at an offset, into an abort.
func (s *settling) undo(number uint64, m *entry.Marker, offset uint64) {
	m.Commit = false
	if m.First < offset {
		s.undone = append(s.undone, undone{number: number, first: m.First})
		s.isTorn = s.isTorn || m.First < s.mergedBelow
	}
}

// withLinks returns the marker e with the payload m. Its children are those of the restored partition, which has other LSNs.
func (s *settling) withLinks(e entry.Entry, m entry.Marker) entry.Entry {
	m.Children = nil
	if _, isAbort := outcome.AbortOf(e.Header, m); isAbort {
		m.Children = s.state.Aborts.Due()
	}
	e.Payload = entry.Mark(e.Producer, e.Transaction, m).Payload
	return e
}

func (s *settling) note(lsn wal.LSN, e entry.Entry) {
	s.state.Apply(lsn, e)
	s.highest = max(s.highest, e.Transaction, s.state.LastDecision)
	if s.state.OpenOf(e.Producer.ID).Number == 0 {
		delete(s.lastBatch, e.Producer.ID)
	}
}

// end returns the marker, at an LSN and an offset, for a transaction that is open after the last entry.
func (s *settling) end(lsn wal.LSN, offset uint64, open outcome.Open) entry.Entry {
	m := entry.Marker{Commit: true, First: open.First, Decision: open.Number}
	commit, isEnding := s.point.Outcome(open.Number)
	switch {
	case isEnding:
		m.Commit = commit
	case !s.point.HasDecided(open.Number):
		s.undo(open.Number, &m, offset)
	default: // it had its marker. Compaction drops that of a commit, and the backup may have missed any
		m.Commit = s.isWhole && s.lastCompacted > s.lastBatch[open.Producer.ID]
		if !m.Commit {
			s.unmarked = append(s.unmarked, open.First)
		}
	}
	e := entry.Mark(open.Producer, open.Number, m)
	e.Base = offset
	e = s.withLinks(e, m)
	s.note(lsn, e)
	return e
}
