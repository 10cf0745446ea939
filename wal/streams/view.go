package streams

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// This file lets a read-only set follow the writer.

// view is how far a read-only set has followed.
type view struct {
	reader  *wal.Reader // it reads position applied+1 next, or has ended
	retryAt time.Time   // after an error the table stays as it is until then
}

const (
	loadTries = 100 // how often a load begins again because the writer has changed the log
	failedFor = 10  // after a refresh has failed in a time t, the next one waits for failedFor*t
)

// refresh applies the ops that the writer has added. If it cannot read them all, it loads the set
// again: the writer may have dropped them, or a recap may repeat a damaged one.
func (s *Set) refresh() {
	s.order.Lock()
	defer s.order.Unlock()
	v, began := &s.order.view, time.Now()
	if s.closed.Load() || began.Before(v.retryAt) {
		return
	}
	err := s.readOn()
	if errors.Is(err, wal.ErrUnreadable) && s.mu.applied == s.log.LastLSN() { // it may hide the end, so no load finds more
		_ = v.reader.Seek(s.mu.applied + 1) // the next refresh reads here again
	} else if err != nil {
		replaced := errors.Is(err, wal.ErrRewound)
		if !replaced { // ErrRewound must stay until a load succeeds
			_ = v.reader.Seek(s.mu.applied + 1) // if the load fails, the next refresh reads here again
		}
		if err = s.reload(replaced); err != nil {
			v.retryAt = time.Now().Add(failedFor * time.Since(began))
		}
	}
	s.mu.Lock()
	s.mu.viewErr = err
	s.mu.Unlock()
}

// readOn applies the new ops, a whole batch at a time. Requires order.
func (s *Set) readOn() error {
	var o op
	var batch journal
	r := s.order.reader
	for last := s.log.LastLSN(); r.Next(); {
		record := r.Record()
		if err := o.Decode(record.Data); err != nil {
			return err
		}
		if batch.add(o); record.More {
			continue
		}
		s.mu.Lock()
		err := batch.apply(&s.mu.table, math.MaxUint64)
		s.mu.Unlock()
		if batch.discard(batch.applied, 0); err != nil || record.LSN >= last {
			return err
		}
	}
	return r.Err()
}

// reload replaces the table. replaced says that the log lacks ops that the table has, as after a
// restore. Requires order, except in Open.
func (s *Set) reload(replaced bool) (err error) {
	for range loadTries {
		var l *loader
		var r *wal.Reader
		if l, r, err = s.loadBeside(); err == nil {
			s.order.reader = r
			s.mu.Lock()
			s.adopt(&l.table, replaced)
			s.mu.Unlock()
			return nil
		}
		if !isOvertaken(err) {
			return err
		}
		replaced = replaced || errors.Is(err, wal.ErrRewound)
	}
	// The cause is about a position. If it were wrapped, callers would take it for one of a stream.
	return fmt.Errorf("the writer changes the set faster than it can be read: %v", err)
}

// loadBeside is load beside a writer. It also returns a reader of the later ops.
func (s *Set) loadBeside() (l *loader, r *wal.Reader, err error) {
	witness, err := s.log.NewReader(s.log.LastLSN() + 1)
	if err != nil {
		return nil, nil, err
	}
	if l, err = s.load(); err == nil {
		r, err = s.log.NewReader(l.applied + 1)
	}
	if witness.Next(); errors.Is(witness.Err(), wal.ErrRewound) { // l may have ops of two logs
		err = witness.Err()
	}
	return l, r, err
}

// isOvertaken reports whether err says that the log has changed since a position was chosen.
func isOvertaken(err error) bool {
	return errors.Is(err, wal.ErrTruncated) || errors.Is(err, wal.ErrNotFound) || errors.Is(err, wal.ErrRewound)
}

// adopt makes t the table of s. The streams that callers have get their states from t. The set has
// not seen where a stream was truncated at the back, so all loops over such a stream end. Requires
// mu.
func (s *Set) adopt(t *table, replaced bool) {
	if replaced {
		s.losses.Add(1)
	}
	for i, fresh := range t.all {
		st := s.mu.byID[fresh.id]
		if fresh.deleted || st == nil || st.name != fresh.name {
			continue
		}
		if replaced || st.rewinds != fresh.rewinds || fresh.first < st.first || fresh.next() < st.next() {
			st.rewind(min(st.first, fresh.first), true)
		} else {
			fresh.proof.durable = st.proof.durable
		}
		st.state = fresh.state
		t.all[i], t.byID[st.id], t.byName[st.name] = st, st, st
		st.wake()
	}
	for _, st := range s.mu.byID {
		if t.byID[st.id] != st {
			s.mu.delete(st)
		}
	}
	s.mu.table = *t
}
