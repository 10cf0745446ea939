package store

import (
	"errors"

	"github.com/tidemark/tidemark/wal"
)

// revive replaces a log that has failed. The content of the store stays as it is.
func (s *Store) revive() error {
	if err := s.log.Err(); errors.Is(err, wal.ErrFailed) || errors.Is(err, wal.ErrClosed) {
		if err := s.reopen(); err != nil {
			return err
		}
	}
	return s.replay(func(error) bool { return false }, s.undo)
}

func (s *Store) reopen() error {
	_ = s.Close() // it repeats the failure
	opts := s.opts.forLog()
	opts.MustExist = true
	opts.ExpectLSN = s.index.end.lsn - 1
	if len(s.unsynced.byKey) > 0 {
		opts.ExpectLSN = s.log.DurableLSN()
	}
	log, err := wal.Open(s.dir, opts)
	if err != nil {
		return err
	}
	if log.LastLSN() < s.index.end.lsn-1 {
		return s.reload(log)
	}
	s.log = log
	s.reader = nil
	s.counted.syncs = 0
	s.counted.bytes = 0
	return nil
}

// reload goes on with a log that has lost records without a sync. Their changes become pending again.
func (s *Store) reload(log *wal.Log) error {
	var ops []Op
	for _, cs := range []changes{s.unsynced, s.pending} {
		for key, c := range cs.byKey {
			op := Op{Set, key, c.value}
			if c.value == nil {
				op.Verb = Delete
			}
			ops = append(ops, op)
		}
	}
	loaded, err := load(s.dir, s.opts, log)
	if err != nil {
		return err
	}
	if err := loaded.Stage(ops); err != nil {
		return errors.Join(err, log.Close())
	}
	*s = *loaded
	return nil
}

// undo handles a record that is in the log although its write has failed. It adds a change that restores the old value.
func (s *Store) undo(r record) error {
	if r.kind == snapshotRecord {
		s.index.apply(r)
		return nil
	}
	value, err := s.read(r.key)
	if err != nil {
		return err
	}
	s.index.apply(r)
	c := change{value: value, oldSize: s.index.entries[r.key].size, batch: s.batches}
	if r.kind == itemRecord {
		c.replaced = run{r.before(), r.after}
		c.oldSize = r.size()
	}
	s.pending.put(r.key, c)
	return nil
}
