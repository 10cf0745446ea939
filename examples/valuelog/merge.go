package main

import (
	"context"

	"github.com/tidemark/tidemark/wal"
)

// Sizes returns the bytes of the records that Get needs, and of all records. Merge once total is twice as much as live.
// All merges together then copy no more bytes than the callers have written.
func (s *Store) Sizes() (live, total int64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.live, s.total
}

// Merge drops the records that were replaced or deleted before the call. It appends the live ones again, oldest first, and
// truncates the log after each step bytes that it has read. Reads and writes go on meanwhile. A crash or an error loses nothing.
func (s *Store) Merge(ctx context.Context, step int64) error {
	s.merging.Lock()
	defer s.merging.Unlock()
	var through wal.LSN
	var passed int64
	for r, err := range s.log.Records(s.log.FirstLSN()) { // ends before the copies
		if err != nil {
			return err
		}
		if passed >= step {
			if err := s.dropThrough(ctx, through, passed); err != nil {
				return err
			}
			passed = 0
		}
		if err := s.copyIfLive(ctx, r); err != nil {
			return err
		}
		through = r.LSN
		passed += int64(len(r.Data))
	}
	return s.dropThrough(ctx, through, passed)
}

// copyIfLive copies no deletion, since the truncation that drops it also drops all older values of its key.
func (s *Store) copyIfLive(ctx context.Context, r wal.Record) error {
	e, err := decode(r.LSN, r.Data)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock() // no Put comes between the test and the copy
	if s.index[e.key].lsn == r.LSN {
		_, err = s.append(ctx, e)
	}
	return err
}

// dropThrough drops the records up to lsn, which have size bytes.
func (s *Store) dropThrough(ctx context.Context, lsn wal.LSN, size int64) error {
	if size == 0 {
		return nil
	}
	s.mu.RLock()
	last := s.last
	s.mu.RUnlock()
	if err := s.log.WaitDurable(ctx, last); err != nil { // the copies, and the writes that have replaced the others
		return err
	}
	if err := s.log.TruncateFront(lsn + 1); err != nil {
		return err
	}
	s.mu.Lock()
	s.total -= size
	s.mu.Unlock()
	return nil
}
