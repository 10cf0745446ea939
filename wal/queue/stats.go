package queue

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/wal"
)

// Stats describes a queue at one moment.
type Stats struct {
	Backlog        // of the slowest consumer; without consumers, all items
	Last    ID     // of the newest item; First-1 if the queue is empty
	Items   uint64 // from First to Last. There are fewer than IDs if those have skipped ahead
	Dropped uint64 // items that the limits have dropped before all consumers had acknowledged them. It survives a restart

	// These are 0 in the result of [Inspect].
	MaxBytes int64  // Options.MaxBytes
	Refused  uint64 // calls of Put since Open that have returned ErrFull
	Blocked  int    // calls of Put that wait for room now

	Consumers []ConsumerStats // in the order of the names
}

// Backlog describes the part of the log that the queue keeps for a consumer.
type Backlog struct {
	First  ID        // the oldest item that is needed; if there is none, the ID of the next Put
	Oldest time.Time // when that item was put; zero: there is none, or it cannot be read
	Bytes  int64     // from that item to the end of the log, as Options.MaxBytes counts them
}

// ConsumerStats describes a consumer. Dropped and Damaged survive a restart.
type ConsumerStats struct {
	Name string
	Backlog
	Lag     uint64 // items that it has not acknowledged
	Pending int    // of those, the ones that it has got, or cannot read
	Delayed int    // of those, the ones whose delay after a Nack has not ended
	Dropped uint64 // items that a limit or DropBefore has taken from it
	Damaged uint64 // items that it could not read, and has given up

	// These are zero in the result of [Inspect].
	Unreadable int   // pending items whose last read has met a bad sector, or lacked the key
	ReadErr    error // a *ReadError for them, which names the file
}

// Stats returns the state of the queue. It reads the oldest item of each consumer or, if that is damaged or unreadable, a later
// one. If that fails too, the error says why, and only Oldest and Bytes may be missing from the result.
func (q *Queue) Stats() (Stats, error) {
	for {
		q.mu.Lock()
		s := q.mu.stats(q.log.LastLSN(), time.Now())
		q.mu.Unlock()
		s.MaxBytes = q.opts.MaxBytes
		q.usage.Lock()
		s.Refused = q.usage.refused
		s.Blocked = q.usage.waiting
		q.usage.Unlock()
		err := q.complete(&s, func(id ID) (time.Time, error) {
			put, passed, err := q.timeNear(id)
			if put.IsZero() {
				err = cmp.Or(err, passed)
			}
			return put, err
		})
		if err == nil || s.First >= q.log.FirstLSN() {
			s.toIDs(q.mu.skips)
			return s, err
		}
	}
}

// Inspect is [Queue.Stats] for the queue in dir, as of its last save. It opens the log read-only, so it works beside the
// program that has the queue open. opts may be nil. If the log is no queue, the error is [wal.ErrOwned].
// An unreadable oldest item is an error too, which comes with the rest of the result.
func Inspect(dir string, opts *wal.Options) (Stats, error) {
	o := *cmp.Or(opts, &wal.Options{})
	o.ReadOnly = true
	o.PassDamage = true
	log, err := wal.Open(dir, &o)
	if err != nil {
		return Stats{}, err
	}
	defer log.Close() // it was only read
	switch meta := log.Meta(); {
	case meta == nil && log.Recovery().MetaUnknown:
		return Stats{}, fmt.Errorf("queue: %w: %s has no save that verifies, so its consumers are unknown", wal.ErrCorrupt, dir)
	case !queuefmt.IsLedger(meta):
		return Stats{}, fmt.Errorf("queue: %w: the log in %s is no queue", wal.ErrOwned, dir)
	}
	queue := itemsOf(log)
	for {
		f, err := queue.findLedger(&ledgerFile{log: queue.inner})
		if err != nil {
			return Stats{}, fmt.Errorf("queue: %s: %w", dir, err)
		}
		s := f.stats(f.last, time.Now())
		err = queue.complete(&s, queue.timeFrom)
		if err == nil || s.First >= log.FirstLSN() {
			s.toIDs(f.skips)
			return s, err
		}
	}
}

// toIDs replaces the LSNs in s by IDs.
func (s *Stats) toIDs(skips queuefmt.Skips) {
	s.First = skips.ID(s.First)
	s.Last = max(skips.ID(s.Last), s.First-1)
	for i := range s.Consumers {
		s.Consumers[i].First = skips.ID(s.Consumers[i].First)
	}
}

// stats returns the state with LSNs in the place of IDs.
func (l *ledger) stats(last ID, now time.Time) Stats {
	s := Stats{Backlog: Backlog{First: l.front}, Last: last, Items: uint64(last + 1 - l.front), Dropped: l.dropped}
	for _, c := range l.cursors {
		one := ConsumerStats{Name: c.name, Backlog: Backlog{First: c.oldest()}, Lag: c.lag(last), Pending: len(c.pending),
			Dropped: c.dropped, Damaged: c.damaged, Unreadable: len(c.unreadable), ReadErr: c.readErr(l.skips)}
		for _, p := range c.pending {
			if c.isDelayed(p, now) {
				one.Delayed++
			}
		}
		s.Consumers = append(s.Consumers, one)
	}
	return s
}

// complete fills the fields that need reads, and returns the first error.
func (s items) complete(stats *Stats, timeOf func(ID) (time.Time, error)) (err error) {
	backlogs := []*Backlog{&stats.Backlog}
	for i := range stats.Consumers {
		backlogs = append(backlogs, &stats.Consumers[i].Backlog)
	}
	slices.SortFunc(backlogs, func(a, b *Backlog) int { return cmp.Compare(a.First, b.First) })
	for i, b := range backlogs {
		if b.First > stats.Last {
			break
		}
		if i > 0 && backlogs[i-1].First == b.First {
			*b = *backlogs[i-1]
			continue
		}
		size, sizeErr := s.inner.SizeFrom(b.First)
		b.Bytes = size.Bytes
		var timeErr error
		b.Oldest, timeErr = timeOf(b.First)
		err = cmp.Or(err, timeErr, sizeErr)
	}
	return err
}
