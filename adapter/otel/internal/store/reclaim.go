package store

import (
	"errors"
	"slices"
	"sort"

	"github.com/tidemark/tidemark/wal"
)

// reclaim drops the dead segments at the front. If a few old values keep many dead bytes, it first writes them again.
func (s *Store) reclaim() error {
	segments := s.log.Segments()
	dead, worthwhile := s.chooseFronts(segments)
	if hidden := s.firstHidden(); hidden != nil { // it may have newer values, which copies of the old ones would replace
		if front := min(dead, hidden.place.from.lsn); front < worthwhile {
			return errors.Join(hidden, s.truncate(segments, front))
		}
	}
	if err := s.truncate(segments, dead); err != nil || worthwhile == dead || len(s.pending.byKey) > 0 {
		return err
	}
	if err := s.rewriteBefore(worthwhile); err != nil {
		return err
	}
	return s.truncate(segments, worthwhile)
}

// truncate drops the segments that end at front or earlier. Open refuses a log whose oldest record needs a missing key.
// So an older segment stays before such a record.
func (s *Store) truncate(segments []wal.SegmentInfo, front wal.LSN) error {
	for _, segment := range slices.Backward(segments) {
		if segment.First > front || segment.First <= s.log.FirstLSN() {
			continue
		}
		if _, err := s.oldestFrom(segment.First); !lacksKey(err) {
			return s.log.TruncateFront(segment.First)
		}
	}
	return nil
}

// smallSegments is the number of small segments that count as a full one. Each short run leaves one, which makes each start slower.
const smallSegments = 100

// chooseFronts returns the first LSNs of two segments. Nothing is live before dead. The live values before worthwhile
// are worth copying: that frees twice the cost of the copy, and at least one more segment.
func (s *Store) chooseFronts(segments []wal.SegmentInfo) (dead, worthwhile wal.LSN) {
	for i := 1; i < len(segments); i++ { // First is 0 if a segment cannot be read, and the search needs an order
		segments[i].First = max(segments[i].First, segments[i-1].First)
	}
	costBefore := make([]int64, len(segments)+1) // at i: of the values that begin in segment i-1
	charge := func(lsn wal.LSN, cost uint64) {
		costBefore[sort.Search(len(segments), func(i int) bool { return segments[i].First > lsn })] += int64(cost)
	}
	for _, e := range s.index.entries {
		charge(e.lsn, e.size+recordOverhead)
	}
	// An item that is written again needs an entry. The surcharge keeps a backlog of small items in its run.
	surcharge := uint64(s.opts.SegmentSize / 512)
	for _, r := range s.index.runs {
		charge(r.from.lsn, r.size()+r.maxItems()*surcharge)
	}

	var cost, freed int64
	best := s.opts.SegmentSize
	least := s.opts.SegmentSize / smallSegments
	if s.err != nil { // a small disk may have no room for that much, and only bytes count there
		best /= 64
		least = 0
	}
	for i := 1; i < len(segments); i++ {
		cost += costBefore[i]
		if cost == 0 {
			dead = segments[i].First
			continue
		}
		freed += max(segments[i-1].Size, least)
		if gain := freed - 2*cost; gain > best {
			best = gain
			worthwhile = segments[i].First
		}
	}
	return dead, max(dead, worthwhile)
}

func (s *Store) rewriteBefore(front wal.LSN) error {
	var cs changes
	rewrite := func(key string, value []byte) error {
		c, err := s.newChange(key)
		if err != nil {
			return err
		}
		c.value = value
		cs.put(key, c)
		if int64(cs.size) >= s.opts.SegmentSize/8 {
			err = s.write(cs, keptSpace, atOnce)
			cs = changes{}
		}
		return err
	}
	var keys []string
	for key, e := range s.index.entries {
		if e.lsn < front {
			keys = append(keys, key)
		}
	}
	sort.Slice(keys, func(i, j int) bool { return s.index.entries[keys[i]].lsn < s.index.entries[keys[j]].lsn })
	if err := s.walkKeys(keys, rewrite); err != nil {
		return err
	}
	if err := s.walkRuns(front, rewrite); err != nil {
		return err
	}
	return s.write(cs, keptSpace, atOnce)
}

// dropDeletedItems applies the pending deletions of numbered keys to the index, although the log cannot take them.
// So they free space on a full disk. A deletion that is older than a pending item must wait: that item may be a
// copy of the deleted one, and a crash would lose both.
func (s *Store) dropDeletedItems() {
	var lastSet uint64
	for key, c := range s.pending.byKey {
		if c.value != nil && isNumbered(key) {
			lastSet = max(lastSet, c.batch)
		}
	}
	for key, c := range s.pending.byKey {
		if c.batch > lastSet && isNumbered(key) {
			s.index.cut(c.replaced)
			s.index.dropEntry(key)
			s.pending.drop(key)
			s.untilReclaim -= int64(c.oldSize)
			s.indexIsAhead = true
		}
	}
}
