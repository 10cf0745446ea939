package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/wal"
)

// This file drops the oldest segments. Three things must be durable before the log drops a position:
// the moves of all live records below it, an index that begins after it, and the truncations that
// have made the other records dead.

// Reclaim gives back space now, and returns when it has. It moves records until the dead bytes in
// the log are about an eighth of the live ones. A program need not call it: the set reclaims space
// by itself, once the dead bytes exceed a segment and three quarters of the live ones, and on a full disk.
//
// If ctx ends first, Reclaim returns its error, and the work ends after its present step. The other errors are those of
// [Stream.Append] and of the file system. If a bad sector or a missing key hides a live record, its segment and all later ones
// stay. The error is then [wal.ErrUnreadable] or [wal.ErrKey], and names the stream. No error loses a record.
func (s *Set) Reclaim(ctx context.Context) error {
	return s.demand(ctx, func(ctx context.Context) error {
		if err := s.log.Rotate(); err != nil && !errors.Is(err, wal.ErrNoSpace) { // the older segments can still go
			return err
		}
		drop := func() error {
			c := s.takeCensus()
			return s.dropSegments(ctx, &c, max(c.dead(), c.toLeave(c.live/8)), false)
		}
		if err := s.withRelief(ctx, drop); err != nil {
			return err
		}
		_, err := s.oldestStuck()
		return err
	})
}

// Rewrite moves all live records to new segments, and drops the old ones. The set then needs only the
// newest key of its codec, so call it to retire an older one. Appends go on meanwhile. It needs free space
// for about a quarter of the live data.
//
// The errors are those of [Set.Reclaim], and one that names a hold on the old segments. The files that an
// archive lacks stay until it has them.
func (s *Set) Rewrite(ctx context.Context) error {
	return s.demand(ctx, func(ctx context.Context) error {
		end := s.log.LastLSN() + 1
		if err := s.log.Rotate(); err != nil {
			return err
		}
		c := s.takeCensus()
		if err := s.dropSegments(ctx, &c, c.old(), false); err != nil {
			return err
		}
		if _, err := s.oldestStuck(); err != nil {
			return err
		}
		if s.log.FirstLSN() < end {
			return fmt.Errorf("streams: the log keeps its old segments for %s", cmp.Or(s.holder(), "a hold"))
		}
		return nil
	})
}

// onDemand does work for a caller, while it holds cleaner.working.
func (s *Set) onDemand(ctx context.Context, work func(context.Context) error) error {
	if s.readOnly {
		return wal.ErrReadOnly
	}
	s.cleaner.used.Store(true)
	s.cleaner.pace.forget() // this caller may be the only one
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.cleaner.ctx, cancel)()
	err := s.withWorking(ctx, func(ctx context.Context) error {
		s.settle(s.newest())
		s.cleaner.givesUp = s.options.AcceptLoss
		s.retryStuck(0)
		err := work(ctx)
		s.cleaner.givesUp = false
		s.noteHeld()
		if s.lookEvery() > 0 {
			s.cleaner.kick()
		}
		return err
	})
	if err != nil && s.closed.Load() {
		return wal.ErrClosed
	}
	return err
}

// smallSegments is the number of small segments that count as a full one. Each short run leaves two, which have few dead
// bytes but make each Open slower.
const smallSegments = 100

// reclaimIfDue takes a census if callers have made enough bytes dead, and drops what is worth it.
func (s *Set) reclaimIfDue(ctx context.Context) error {
	k := &s.cleaner
	if !k.used.Load() && !s.options.AcceptLoss { // that option is for one Open, which may change nothing
		return nil
	}
	s.retryStuck(readWhenStuck)
	refused := s.log.Stats().NoSpace // Err is nil while smaller appends fit
	k.noteRefusals(refused)
	full := refused != k.refused || errors.Is(s.log.Err(), wal.ErrNoSpace)
	released := s.isReleased()
	if released {
		if err := s.log.TruncateFront(max(k.held.cut, s.log.FirstLSN())); err != nil {
			return err
		}
	}
	s.lock()
	dropped, enough := s.mu.dropped, max(s.mu.liveBytes()/16, min(s.sizes.segment/4, recapEvery))
	if full {
		enough = 1
	}
	due := released || k.census < 0 || dropped-k.census >= enough || full && !k.wasFull
	if s.mu.due.dropped = k.census + enough; due {
		s.mu.due.dropped = dropped + enough
	}
	s.mu.Unlock()
	if !due {
		return nil
	}
	if full {
		if err := s.relieve(ctx); err != nil {
			return err
		}
	}
	c := s.takeCensus()
	n, segment := c.dead(), s.worthMoves()
	padded := c.padded(segment / smallSegments)
	switch {
	case full && s.isHeldBack():
		n = 0
	case full:
		n = max(n, c.toLeave(c.live/4))
	case padded.toLeave(max(c.live*3/4, segment)) > n: // earlier, it would move records that are about to die
		n = max(n, padded.toLeave(max(c.live/2, segment*3/4)))
	}
	if err := s.dropSegments(ctx, &c, n, false); err != nil {
		return s.withRemedy(err)
	}
	k.census, k.wasFull = dropped, full
	k.refused = refused
	s.noteHeld()
	return nil
}

// takeCensus counts the live bytes of each segment. Records can only die in the old segments, so no
// count is too low later.
func (s *Set) takeCensus() census {
	c, first := newCensus(s.log.Segments()), s.log.FirstLSN()
	s.lock()
	all, perOp := s.mu.all, s.mu.perOp()
	c.live, c.index, c.start = s.mu.liveBytes(), s.mu.indexBytes(), s.cleaner.root.Start
	c.journal = int64(s.journal.applied)
	for c.old() > 0 && c.segments[c.old()].first > s.mu.applied+1 { // the table does not know all records before it
		c.segments = c.segments[:c.old()]
	}
	s.mu.Unlock()
	if len(c.segments) == 0 {
		return c
	}
	at := 0
	for r := range s.runs(all) {
		for _, p := range r.places {
			if p.Pos >= first {
				at = c.find(p.Pos, at)
				c.segments[at].live += int64(p.Size) + perOp
				c.segments[at].records++
			}
		}
	}
	return c
}

// dropSegments drops the n oldest segments of c. It stops before the segment of a stuck record.
func (s *Set) dropSegments(ctx context.Context, c *census, n int, kept bool) error {
	n = s.belowStuck(c, n)
	for from, to := 0, 0; from < n; from = to {
		to = c.stage(from, n)
		if dead := min(c.dead(), n); from < dead { // first, since the moves may need their space
			to = dead
		}
		cut := c.segments[to].first
		if _, live := c.sum(from, to); live > 0 {
			err := s.moveBelow(ctx, cut, kept)
			if err == errStuck && to < n && !kept { // now, since the disk may be full when their segments can go
				err = cmp.Or(s.moveBelow(ctx, c.segments[n].first, kept), errStuck)
			}
			if err == errStuck {
				to, n = from, s.belowStuck(c, n)
				continue
			}
			if err != nil {
				return err
			}
		}
		if err := s.dropBelow(ctx, cut, kept); err != nil {
			return err
		}
	}
	return nil
}

// dropBelow truncates the log at cut. No live record that can be read is below cut. If there is no
// space for the index that this takes, dropBelow drops what it can without.
func (s *Set) dropBelow(ctx context.Context, cut LSN, kept bool) (err error) {
	if cut > s.cleaner.root.Start {
		err = s.saveIndex(ctx, kept)
	} else if err = s.recapIfDue(ctx, true); errors.Is(err, wal.ErrNoSpace) { // a second copy is no condition
		err = nil
	}
	if failed := s.declareGivenUp(ctx); failed != nil {
		return failed
	}
	if failed := s.log.WaitDurable(context.Background(), s.log.LastLSN()); failed != nil {
		return failed
	}
	if failed := s.log.TruncateFront(min(cut, s.cleaner.root.Start)); failed != nil {
		return failed
	}
	s.cleaner.held.cut = max(s.cleaner.held.cut, min(cut, s.cleaner.root.Start))
	return err
}
