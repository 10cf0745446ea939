package store

import "github.com/tidemark/tidemark/wal"

// load builds the index from the newest snapshot and the records after it.
func (s *Store) load() error {
	first, last := s.log.Bounds()
	s.index = newIndex(mark{lsn: first})
	if err := s.loadSnapshot(first, last+1); err != nil {
		return err
	}
	err := s.replay(func(r record) error {
		s.index.apply(r)
		return nil
	})
	if err != nil {
		return err
	}
	if s.log.Recovery().EndUnknown {
		s.opts.Counters.Damaged.Add(1)
		s.opts.Logger.Error("the end of the log is damaged, and any number of the newest values may be lost", "directory", s.dir)
	}
	return s.clip(first)
}

func (s *Store) loadSnapshot(first, end wal.LSN) error {
	lsn, err := decodeMeta(s.log.Meta())
	if err != nil || lsn < first || lsn >= end {
		return err
	}
	r, ok, err := s.firstSound(lsn, lsn+1)
	if !ok || r.kind != snapshotRecord {
		return err
	}
	s.untilSnapshot = s.snapshotInterval(r)
	s.index, err = decodeIndex(r)
	return err
}

// replay passes the sound records that the index lacks to apply.
func (s *Store) replay(apply func(record) error) error {
	end := s.log.LastLSN() + 1
	for s.index.end.lsn < end {
		from := s.index.end.lsn
		r, ok, err := s.firstSound(from, end)
		if err != nil {
			return err
		}
		if !ok {
			s.reportLoss(uint64(end-from), from, end)
			s.index.end.lsn = end
			s.index.end.total++ // no run may span records whose stamps are unknown
			return nil
		}
		if to := r.before().lsn; to > from {
			s.reportLoss(uint64(to-from), from, to)
		}
		if err := apply(r); err != nil {
			return err
		}
		s.untilSnapshot -= int64(r.size()) + recordOverhead
	}
	return nil
}

// clip drops the records before first from the index. It may still have them, because a store on a full disk truncates
// the log without writing the deletions. clip reads the oldest record, so Open fails if its encryption key is missing.
func (s *Store) clip(first wal.LSN) error {
	r, ok, err := s.firstSound(first, s.index.end.lsn)
	if err != nil {
		return err
	}
	front := s.index.end
	if ok {
		front = r.before()
	}
	if len(s.index.runs) > 0 && s.index.runs[0].from.lsn < first {
		s.index.cut(run{to: front})
		if front.lsn > first {
			s.reportLoss(uint64(front.lsn-first), first, front.lsn)
		}
	}
	if len(s.index.runs) > 0 && s.index.runs[0].from.lsn < first { // it began with records other than items
		s.index.runs[0].from = front
	}
	for key, e := range s.index.entries {
		if e.lsn < first {
			s.index.dropEntry(key)
		}
	}
	return nil
}
