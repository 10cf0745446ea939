package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/chansync"
)

// Status is the state of an [Archiver], with counters since Start.
type Status struct {
	Archived wal.LSN // the archive has the log up to this record, except for gaps; 0: none, or not known yet
	Snapshot wal.LSN // the last record in the snapshot that a restore would use now; 0: as above
	Timeline int     // 0: not known yet

	// Lag is the age of the newest state of the log that the archive is known to have. Without faults it
	// is at most Options.Interval, plus the time of an upload.
	Lag    time.Duration
	Behind int64 // bytes of the log that the archive lacks

	Uploaded uint64 // bytes of segments and snapshots
	Failures uint64 // uploads and runs of retention that have failed
	Gaps     uint64 // times that the log has dropped segments before the archive had them

	// Lost is the number of objects that the store lacked at the last audit. Points that need them cannot
	// be restored.
	Lost uint64

	Err     error // of the last upload, or the one that has stopped the Archiver, or one that names a lost object
	Stopped bool  // it uploads nothing more
}

// progress is what the rounds have achieved.
type progress struct {
	mu      sync.Mutex
	counts  Status // only the counters, and Err
	tip     piece
	epoch   uint64    // of the image that tip is a part of
	current time.Time // the archive has the log as it was then
	gapAt   uint64    // the piece after the last gap
	audit   audit     // the last one
	warned  struct{ clock, loss bool }
	news    chansync.Signal // fires when tip changes
}

func (p *progress) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *progress) uploaded(n int)        { p.change(func() { p.counts.Uploaded += uint64(n) }) }
func (p *progress) caughtUp(at time.Time) { p.change(func() { p.current = at }) }

func (p *progress) reached(tip piece, epoch uint64) {
	p.change(func() { p.tip, p.epoch, p.warned.loss = tip, epoch, false })
	p.news.Fire()
}

// lost counts a gap after piece n, and reports whether it is new.
func (p *progress) lost(n uint64) (isNew bool) {
	p.change(func() {
		if isNew = p.gapAt != n+1; isNew {
			p.counts.Gaps, p.gapAt = p.counts.Gaps+1, n+1
		}
	})
	return isNew
}

// failed notes the error of a round, which may be nil. It reports whether rounds have begun or ceased to
// fail. A bad sector is news during another failure too.
func (p *progress) failed(err error) (isNew bool) {
	p.change(func() {
		was := p.counts.Err
		isNew = (err == nil) != (was == nil) || errors.Is(err, wal.ErrUnreadable) && !errors.Is(was, wal.ErrUnreadable)
		p.counts.Err = err
		if err != nil {
			p.counts.Failures++
		}
	})
	return isNew
}

// warnOfClock returns true once.
func (p *progress) warnOfClock() (first bool) {
	p.change(func() { first, p.warned.clock = !p.warned.clock, true })
	return first
}

// warnOfLoss returns true once, and again after each upload.
func (p *progress) warnOfLoss() (first bool) {
	p.change(func() { first, p.warned.loss = !p.warned.loss, true })
	return first
}

// Status returns the state as it is now. It does no I/O, and waits for none.
func (a *Archiver) Status() Status {
	s, _ := a.status()
	return s
}

// status also returns the first LSN of the newest history.
func (a *Archiver) status() (_ Status, since wal.LSN) {
	p := &a.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.counts
	s.Lost = p.audit.lost()
	s.Err = cmp.Or(s.Err, p.audit.err())
	if s.Timeline = p.tip.Timeline; !p.tip.Partial {
		s.Archived = a.log.Unchanged(p.epoch, p.tip.End.Last)
	}
	if p.tip.Snapshot.LSN <= s.Archived {
		s.Snapshot = p.tip.neededSnapshot().LSN
	}
	s.Lag, s.Behind = time.Since(p.current), a.log.Behind(p.tip.End.ID, p.tip.End.Length)
	s.Stopped = a.running.Err() != nil
	return s, p.tip.Since
}

// Wait returns once the archive has record lsn. It starts an upload at once, which concurrent calls
// share. While the store fails, it waits. If ctx ends first, the error also has that of the store.
//
// The error is [ErrGap] if the newest point does not reach back to the record, because of a gap or a Reset.
// The others are those that stop the Archiver: see [Archiver.Sync].
func (a *Archiver) Wait(ctx context.Context, lsn wal.LSN) error {
	for kick := a.kick; ; {
		news := a.progress.news.Arm()
		switch s, since := a.status(); {
		case lsn > s.Archived:
		case lsn < since && lsn != 0:
			return fmt.Errorf("%w: LSN %d is before LSN %d, with which the archive's newest history begins", ErrGap, lsn, since)
		default:
			return nil
		}
		select {
		case kick <- struct{}{}:
			kick = nil
		case <-news:
		case <-a.running.Done():
			return context.Cause(a.running)
		case <-ctx.Done():
			return a.unfinished(ctx.Err())
		}
	}
}
