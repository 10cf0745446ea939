package store

import (
	"errors"

	"github.com/tidemark/tidemark/wal"
)

// load returns the store in log. After an error it closes log.
func load(dir string, opts Options, log *wal.Log) (*Store, error) {
	s := &Store{dir: dir, opts: opts, log: log, found: map[uint64]run{}}
	if err := s.loadIndex(); err != nil {
		return nil, errors.Join(err, log.Close())
	}
	return s, nil
}

// loadIndex builds the index from the newest snapshot and the records after it.
func (s *Store) loadIndex() error {
	first, last := s.log.Bounds()
	s.index = newIndex(mark{lsn: first})
	if err := s.loadSnapshot(first, last+1); err != nil {
		return err
	}
	err := s.replay(isBadSector, func(r record) error {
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
	p, err := s.firstSound(lsn, lsn+1, isBadSector)
	if !p.found || p.kind != snapshotRecord {
		return err
	}
	s.untilSnapshot = s.snapshotInterval(p.record)
	s.index, err = decodeIndex(p.record)
	return err
}

// replay passes the sound records that the index lacks to apply. It hides those whose errors passes accepts.
func (s *Store) replay(passes func(error) bool, apply func(record) error) error {
	end := s.log.LastLSN() + 1
	for s.index.end.lsn < end {
		from := s.index.end.lsn
		p, err := s.firstSound(from, end, passes)
		r := p.record
		switch {
		case err != nil:
			return err
		case !p.found && p.passed.err != nil: // new records need the stamp of the last one
			return p.passed.err
		case !p.found:
			s.reportLoss(uint64(end-from), from, end)
			s.index.end.lsn = end
			s.index.end.total++ // no run may span records whose stamps are unknown
			return nil
		case p.passed.err != nil:
			s.hide(run{s.index.end, r.before()}, p.passed)
		case r.before().lsn > from:
			s.reportLoss(uint64(r.before().lsn-from), from, r.before().lsn)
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
	p, err := s.oldestFrom(first)
	if err != nil {
		return err
	}
	front := s.index.end
	if p.found {
		front = p.before()
	}
	if len(s.index.runs) > 0 && s.index.runs[0].from.lsn < first {
		lost := run{s.index.runs[0].from, front}
		lost.from.lsn = first
		s.index.cut(run{to: front})
		switch {
		case p.passed.err != nil:
			s.hide(lost, p.passed)
		case front.lsn > first:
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

// oldestFrom reads the record that Open checks if the log begins at first.
func (s *Store) oldestFrom(first wal.LSN) (probe, error) {
	return s.firstSound(first, s.index.end.lsn, isBadSector)
}
