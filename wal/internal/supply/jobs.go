package supply

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
)

// This file runs the jobs, and waits for the space that they free.

// Seal queues job, which seals a segment, and returns at once. Seals run in their order, one at a
// time.
func (s *Supply) Seal(job func()) { s.add(&s.mu.seals, job) }

// Remove queues job, which removes a segment, and returns at once. Removals run in their order and
// alternate with seals. So a long queue of one kind does not delay the other.
func (s *Supply) Remove(job func()) { s.add(&s.mu.removals, job) }

func (s *Supply) add(list *[]func(), job func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return
	}
	*list = append(*list, job)
	s.start()
}

// start starts a goroutine that runs the jobs, if there are any and none runs them. Requires mu.
func (s *Supply) start() {
	if !s.mu.running && s.due() > 0 {
		s.mu.running = true
		s.spawn(s.run)
	}
}

// due returns the number of jobs that may run now. Requires mu.
func (s *Supply) due() int {
	if s.mu.pauses > 0 {
		return len(s.mu.seals)
	}
	return len(s.mu.seals) + len(s.mu.removals)
}

// run runs the jobs until none is left that may run.
func (s *Supply) run() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for sealed := false; s.due() > 0; {
		list := &s.mu.seals
		if s.due() > len(s.mu.seals) && (sealed || len(s.mu.seals) == 0) {
			list = &s.mu.removals
		}
		sealed = list == &s.mu.seals
		job := (*list)[0]
		(*list)[0] = nil // frees the segment that the job refers to
		*list = (*list)[1:]
		s.idle.Broadcast()
		s.mu.Unlock()
		job()
		s.mu.Lock()
		s.mu.ended++
	}
	s.mu.running = false
	s.idle.Broadcast()
}

// Frees reports whether a full disk may soon have space again. That is so while jobs run, while
// readers use removed files, and while files are kept for reuse.
func (s *Supply) Frees() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.running || s.mu.stillRead > 0 || len(s.mu.spares) > 0
}

// Await waits until no job is left and no reader uses a removed file. It also returns once End was
// called. Only the leader may call it, since the leader alone adds jobs.
func (s *Supply) Await() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for (s.mu.running || s.mu.stillRead > 0) && !s.mu.ending {
		s.idle.Wait()
	}
}

// AwaitRemovals waits for the removals that are queued now, unless PauseRemovals holds them up. If ctx ends first, it returns its error.
func (s *Supply) AwaitRemovals(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.idle.Broadcast()
	})()
	s.mu.Lock()
	defer s.mu.Unlock()
	done := false
	if s.mu.running {
		s.mu.removals = append(s.mu.removals, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			done = true
		})
	}
	for s.mu.running && !done {
		if err := ctx.Err(); err != nil {
			return err
		}
		s.idle.Wait()
	}
	return nil
}

// Alone deletes the files that are kept for reuse, and waits until no job runs and no segment is
// being made. Then it calls f, and nothing but f takes space. freed says that files were deleted or
// jobs have ended meanwhile, so there may be more space. Only the leader may call Alone, since the
// leader alone adds jobs.
func (s *Supply) Alone(f func(freed bool)) {
	freed := s.FreeSpares()
	s.hurryUp()
	s.mu.Lock()
	ended := s.mu.ended
	for s.mu.running || s.mu.preparing {
		s.idle.Wait()
	}
	freed = freed || s.mu.ended != ended
	s.mu.preparing = true
	s.mu.Unlock()
	f(freed)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.preparing = false
	s.idle.Broadcast()
}

// End ends all waits for space, also later ones. The log calls it when it is being closed.
func (s *Supply) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.ending = true
	s.idle.Broadcast()
}

// WithRoom calls f. If f fails because the disk is full, WithRoom deletes the files that are kept
// for reuse, and waits for the jobs. If that freed space, it calls f once more. Only the leader may
// call it.
func (s *Supply) WithRoom(f func() error) error {
	s.mu.Lock()
	ended := s.mu.ended
	s.mu.Unlock()
	err := f()
	if !vfs.IsNoSpace(err) || IsFatal(err) {
		return err
	}
	freed := s.FreeSpares()
	s.Await()
	s.mu.Lock()
	freed = freed || s.mu.ended != ended
	s.mu.Unlock()
	if s.FreeSpares() || freed { // a removal may have kept another file
		return f()
	}
	return err
}

// FreeSpares deletes the files that are kept for reuse, because the disk is full. It reports
// whether there were any. The Supply keeps no more files until it has made another segment.
func (s *Supply) FreeSpares() bool {
	s.mu.Lock()
	spares := s.mu.spares
	s.mu.spares, s.mu.scarce = nil, true
	s.mu.Unlock()
	for _, path := range spares {
		if err := s.dir.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.logger.Warn("wal: an unused file could not be deleted", "path", path, "err", err)
		}
	}
	return len(spares) > 0
}

// CloseFor is how long Close goes on with the removal of dropped segments. The next Open removes
// the rest.
const CloseFor = time.Second

// Close waits for the jobs and for the readers of removed files. Then it deletes the next segment,
// if it is ready, and the files that are kept for reuse. After CloseFor it skips the removals that
// are left.
func (s *Supply) Close() {
	s.hurryUp()
	s.mu.Lock()
	s.mu.closed, s.mu.until = true, time.Now().Add(CloseFor)
	for s.mu.running || s.mu.preparing || s.mu.stillRead > 0 {
		s.idle.Wait()
	}
	ready, unused := s.mu.ready, s.mu.spares
	s.mu.ready, s.mu.spares = nil, nil
	s.mu.Unlock()
	if ready != nil {
		unused = append(unused, ready.Path())
		if err := ready.Close(); err != nil {
			s.logger.Warn("wal: an unused segment could not be closed", "path", ready.Path(), "err", err)
		}
	}
	for _, path := range unused {
		if err := s.dir.Remove(path); err != nil {
			s.logger.Warn("wal: an unused file could not be deleted", "path", path, "err", err)
		}
	}
}

// skipsRemovals reports whether Close has waited for CloseFor.
func (s *Supply) skipsRemovals() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.closed && time.Now().After(s.mu.until)
}
