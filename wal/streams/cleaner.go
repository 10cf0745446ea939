package streams

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/chansync"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// cleaner is the goroutine that writes recaps and indexes, and reclaims space. Its work consists of
// steps. Each is an ordinary append to the log, so other appends wait for one step at most.
type cleaner struct {
	ctx    context.Context // ends in Close
	cancel context.CancelFunc
	kicks  chan struct{} // holds one: there may be work
	news   chan struct{} // holds one: there are ops to apply, which may lead to a kick
	done   chan struct{} // closed when the goroutine has ended

	used    atomic.Bool // a caller has asked for a change since Open, so it has made its holds
	rotated atomic.Bool // a segment has begun since the last recap
	freed   atomic.Bool // the log has accepted a truncation since the last work began

	moved, movedBytes, damaged atomic.Uint64 // for Stats

	pace pace

	indexRoom atomic.Int64 // see Set.indexRoom: its bytes for the ops up to position notedAt
	notedAt   atomic.Uint64
	capacity  atomic.Int64 // bytes of the log and of the free space, at the log's last look; 0: plenty, or not known

	refusals atomic.Pointer[refusals] // for Stats; nil before the first

	// The goroutine that holds working may do this work, and owns the fields below.
	working chansync.Mutex
	root    streamop.Root // the newest visible one
	fragile bool          // some ops have one copy only, until the next index
	census  int64         // table.dropped at the last census
	refused uint64        // Stats.NoSpace of the log then
	wasFull bool          // the disk was full then, so the set has dropped all that it could
	givesUp bool          // a caller waits for the work, and accepts the loss of the records in bad sectors
	held    held

	reliefStep int64 // bytes of a step of moves, in the space that the set keeps free
}

// due says at which values of the table's counters the cleaner has work.
type due struct{ written, dropped int64 }

func (d due) reached(t *table) bool { return t.written >= d.written || t.dropped >= d.dropped }

func (k *cleaner) init() {
	k.ctx, k.cancel = context.WithCancel(context.Background())
	k.kicks, k.news = make(chan struct{}, 1), make(chan struct{}, 1)
	k.done = make(chan struct{})
	k.working = chansync.NewMutex()
}

// hooks returns the caller's hooks, with the cleaner's added.
func (k *cleaner) hooks(caller wal.Hooks) wal.Hooks {
	both := caller
	both.Rotated = func(info wal.SegmentInfo) {
		k.rotated.Store(true)
		if k.kick(); caller.Rotated != nil {
			caller.Rotated(info)
		}
	}
	both.NoSpace = func(err error) {
		if k.kick(); caller.NoSpace != nil {
			caller.NoSpace(err)
		}
	}
	return both
}

func (k *cleaner) kick() { ring(k.kicks) }

func ring(bell chan<- struct{}) {
	select {
	case bell <- struct{}{}:
	default:
	}
}

func (k *cleaner) start(s *Set) {
	s.mu.due.written = s.mu.written + recapEvery
	k.census = -1
	go k.run(s)
}

// stop ends the goroutine and any Reclaim, and locks working for good.
func (k *cleaner) stop() {
	k.cancel()
	<-k.done
	k.working.Lock()
}

// After an error the cleaner pauses, each time twice as long.
const (
	leastPause = 10 * time.Millisecond
	mostPause  = time.Second
)

func (k *cleaner) run(s *Set) {
	defer close(k.done)
	for pause := leastPause; ; {
		k.freed.Store(false)
		var look <-chan time.Time
		err := s.withWorking(k.ctx, func(ctx context.Context) error {
			err := s.work(ctx)
			if every := s.lookEvery(); every > 0 {
				look = time.After(every)
			}
			return err
		})
		if k.ctx.Err() != nil {
			return
		}
		s.noteWork(err)
		kicks, retry := k.kicks, (<-chan time.Time)(nil)
		switch {
		case err == nil:
			pause = leastPause
		case !passes(err):
			return
		default:
			retry, pause = time.After(pause), min(2*pause, mostPause)
			if !errors.Is(err, wal.ErrNoSpace) { // there a truncation helps, and its kick counts
				kicks = nil
			}
		}
		if !k.sleep(s, kicks, retry, look) {
			return
		}
	}
}

// sleep applies new ops until one of the channels calls for work. It returns false in Close.
func (k *cleaner) sleep(s *Set, kicks <-chan struct{}, retry, look <-chan time.Time) bool {
	for {
		select {
		case <-k.news:
			_ = s.catchUp() // the next change returns the error
			continue
		case <-kicks:
			if retry != nil && !k.freed.Load() { // the failed work has kicked itself
				continue
			}
		case <-retry:
		case <-look:
		case <-k.ctx.Done():
			return false
		}
		return true
	}
}

func (s *Set) withWorking(ctx context.Context, work func(context.Context) error) error {
	select {
	case s.cleaner.working <- struct{}{}:
		defer s.cleaner.working.Unlock()
		if err := ctx.Err(); err != nil {
			return err
		}
		return work(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// noteWork notes the outcome of the background work, and logs when that begins to fail.
func (s *Set) noteWork(err error) {
	s.mu.Lock()
	was := s.mu.cleanErr
	s.mu.cleanErr = err
	s.mu.Unlock()
	if was == nil && passes(err) {
		s.logger.Warn("streams: the background work has failed, and space may not come back; the set tries again", "err", err)
	}
}

// work does all that is due.
func (s *Set) work(ctx context.Context) error {
	s.cleaner.pace.grown.Store(0)
	if p := s.newest(); s.relaxed { // a truncation that nobody waits for may be on its way
		_, _ = s.log.AppendBatch(&s.barrier)
	} else {
		s.leaveSync(p)
		s.settle(p)
	}
	s.noteIndexRoom()
	if err := s.reclaimIfDue(ctx); err != nil {
		return errors.Join(err, s.recapIfDue(ctx, false))
	}
	if err := s.declareGivenUp(ctx); err != nil {
		return err
	}
	if s.cleaner.fragile || s.indexIsOlder(2, s.spareOps()) {
		return s.saveIndex(ctx, false)
	}
	return s.recapIfDue(ctx, false)
}

// finish is the work of Close. It ends the segment, since Open of the log reads all of the newest
// one, and refuses it if a record there is damaged.
func (s *Set) finish(ctx context.Context) error {
	s.settle(s.newest())
	hasNewKey := s.codec.IsStale(inner.Of(s.log).StoredMeta())
	if hasNewKey && s.log.LastLSN() == s.log.Recovery().Last { // Open and Close alone must not make a new key needed
		return nil
	}
	s.reclaimAfterShortRun(ctx)
	if !s.indexIsOlder(8, 1<<10) || s.saveIndex(ctx, false) != nil {
		if err := s.recapIfDue(ctx, true); err != nil {
			return err
		}
	}
	return s.log.Rotate()
}

// closeReclaimsFor is how long Close may reclaim space.
const closeReclaimsFor = time.Second

// reclaimAfterShortRun does the cleaner's first work of this run, if Close has cut that short. Otherwise a program that always
// closes soon would never free a segment.
func (s *Set) reclaimAfterShortRun(ctx context.Context) {
	if s.cleaner.census >= 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, closeReclaimsFor)
	defer cancel()
	_ = s.reclaimIfDue(ctx) // the next run goes on
}

// indexIsOlder reports whether replay takes more ops than a new index would need, plus spare, plus
// that part of the live records.
func (s *Set) indexIsOlder(part, spare int64) bool {
	s.lock()
	defer s.mu.Unlock()
	index := 2*int64(len(s.mu.byID)) + s.mu.records/runLen
	ops := int64(min(s.mu.applied+1-s.cleaner.root.Start, math.MaxInt64))
	return ops > index+spare+(s.mu.records+s.mu.described/opBytes)/part
}

// spareOps returns how many ops are not worth an index while the set runs. After a crash Open reads the newest
// segment anyway, and their replay takes only a small part of that time.
func (s *Set) spareOps() int64 { return max(16<<10, s.sizes.segment/512) }

// step appends the ops that stage adds, and returns once they are visible. With kept they may take
// the space of KeepFree.
func (s *Set) step(kept bool, stage func(*draft)) error {
	p, err := s.submit(context.Background(), maintenance, func(d *draft) error {
		d.kept = kept
		stage(d)
		return nil
	})
	if err != nil {
		return err
	}
	s.leaveSync(p)
	return p.waitVisible()
}

// pause comes between two steps of a long work. The space of KeepFree is too scarce for recaps here.
func (s *Set) pause(ctx context.Context, kept bool) error {
	if err := ctx.Err(); err != nil || kept {
		return err
	}
	return s.recapIfDue(ctx, false)
}

// opList collects the ops of a step.
type opList struct {
	ops    []op
	bodies []byte
}

// add adds o. bodies is l.bodies with the body of o appended.
func (l *opList) add(o op, bodies []byte) {
	o.Body, l.bodies = bodies[len(l.bodies):], bodies
	l.ops = append(l.ops, o)
}

// size returns about how many bytes the ops take in the log.
func (l *opList) size() int { return len(l.bodies) + opBytes*len(l.ops) }

// flush makes a step of the ops in l, if there are any, and empties l.
func (s *Set) flush(ctx context.Context, l *opList, kept bool) error {
	if len(l.ops) == 0 {
		return nil
	}
	if err := s.step(kept, func(d *draft) { d.ops = append(d.ops, l.ops...) }); err != nil {
		return err
	}
	l.ops, l.bodies = l.ops[:0], l.bodies[:0]
	return s.pause(ctx, kept)
}
