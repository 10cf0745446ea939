package streams

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// This file tracks the live records that the set cannot move now, because of a bad sector or a missing key.

// stuck has the records that the last move had to leave. They may be readable later, so their segments stay.
//
// The log drops only its oldest segments. So while one of these records is live, the set begins no further
// move from later segments: each try would only add copies to the log.
type stuck struct {
	records []located // by position; some may be live no more
	err     error     // names their streams and the remedies; nil: there are none
	began   time.Time
	tried   time.Time // when the cleaner has last read one
}

// The cleaner looks so often whether the streams have dropped the records, and at least so often whether it can
// read them. A bad sector may take seconds to fail.
const (
	lookWhenStuck = time.Second
	readWhenStuck = 10 * time.Second
)

// errStuck is the error of a move that has left records.
var errStuck = errors.New("records cannot be moved now")

// mayHeal reports whether a later read may return a record that has failed with err.
func mayHeal(err error) bool {
	return errors.Is(err, wal.ErrUnreadable) || errors.Is(err, wal.ErrKey) || errors.Is(err, wal.ErrCodec)
}

// noteStuck replaces the stuck records. They are in the order of their streams and LSNs. cause is the error of one.
func (s *Set) noteStuck(records []located, cause error) {
	remedy := "open the set with the key and the codec that have written them"
	if errors.Is(cause, wal.ErrUnreadable) {
		remedy = "open the set with Options.AcceptLoss and call Reclaim"
	}
	err := fmt.Errorf("streams: no space comes back while %d records cannot be read: call Save if a machine has them, "+
		"or truncate or delete %s, or %s: %w",
		len(records), nameEnds(records), remedy, cause)
	slices.SortFunc(records, func(a, b located) int { return cmp.Compare(a.pos, b.pos) })
	s.mu.Lock()
	was := s.mu.stuck.err
	s.mu.stuck = stuck{records: records, err: err, began: time.Now(), tried: time.Now()}
	s.mu.Unlock()
	if was == nil {
		s.logger.Error("streams: the set keeps records that it cannot read, and its log grows", "err", err)
	}
}

// nameEnds names the last record of each stream in the list.
func nameEnds(records []located) string {
	const most = 16
	var names []string
	for i, r := range records {
		if i+1 == len(records) || records[i+1].stream != r.stream {
			names = append(names, fmt.Sprintf("stream %q (up to LSN %d)", r.stream.name, r.lsn))
		}
	}
	if len(names) > most {
		names = append(names[:most], fmt.Sprintf("%d more streams", len(names)-most))
	}
	return strings.Join(names, " and ")
}

// oldestStuck returns the live stuck record with the lowest position, and the error that names it. The error is nil
// if there is none.
func (s *Set) oldestStuck() (located, error) {
	s.lock()
	defer s.mu.Unlock()
	k := &s.mu.stuck
	k.records = fromFirstLive(k.records)
	if len(k.records) == 0 {
		return located{}, nil
	}
	return k.records[0], k.err
}

// retryStuck forgets the stuck records once they are dropped, or the oldest one can be read or given up. The pause between two
// reads of that record doubles, up to most. Requires cleaner.working.
func (s *Set) retryStuck(most time.Duration) {
	s.mu.Lock()
	k := s.mu.stuck
	s.mu.Unlock()
	if k.err == nil {
		return
	}
	r, stays := s.oldestStuck()
	if stays != nil && time.Since(k.tried) < min(most, k.tried.Sub(k.began)) {
		return
	}
	if stays != nil {
		if _, err := s.log.Read(r.pos, nil); !mayHeal(err) || s.takesForLost(err) {
			stays = nil
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.stuck.tried = time.Now()
	if stays == nil {
		s.mu.stuck = stuck{}
		s.cleaner.census = -1
	}
}

// belowStuck returns how many segments of c, up to n, come before the oldest stuck record.
func (s *Set) belowStuck(c *census, n int) int {
	if r, err := s.oldestStuck(); err != nil && n > 0 {
		return min(n, c.find(r.pos, 0))
	}
	return n
}

// lookEvery returns when the cleaner must work although nothing has changed; 0: never. Requires cleaner.working.
func (s *Set) lookEvery() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.stuck.err != nil {
		return lookWhenStuck
	}
	return s.cleaner.held.lookEvery
}
