package tail

import "time"

// This file has the goroutine that syncs a relaxed log.

// Syncer syncs a relaxed log on a goroutine of its own, one job at a time, while the leader writes.
// If the log is not relaxed, there is no such goroutine, and the leader runs the jobs. The exported
// methods may be called by any goroutine.
type Syncer struct {
	begin chan struct{} // holds one: there is a job
	done  chan struct{} // holds one: the job is done
	ended chan struct{} // closed when the goroutine has ended
	woken chan struct{} // see Woken

	running bool // owned by the leader: a job was started, and no leader has noted its result
	job     job  // owned by the goroutine between begin and done, otherwise by the leader
}

func newSyncer(t *Tail) *Syncer {
	s := &Syncer{woken: make(chan struct{}, 1)}
	if t.Relaxed {
		s.begin = make(chan struct{}, 1)
		s.done = make(chan struct{}, 1)
		s.ended = make(chan struct{})
		go s.run(t)
	}
	return s
}

// run runs the jobs. It never waits for the lead, since the leader may be waiting for a job.
func (s *Syncer) run(t *Tail) {
	defer close(s.ended)
	for range s.begin {
		s.job.run(t)
		s.done <- struct{}{}
		select {
		case s.woken <- struct{}{}:
		default:
		}
	}
}

// end ends the goroutine. No job may be running.
func (s *Syncer) end() {
	if s.begin != nil {
		close(s.begin)
		<-s.ended
	}
}

// Finished reports whether a job is done and no leader has noted its result. The next
// [Tail.Write] does.
func (s *Syncer) Finished() bool { return len(s.done) > 0 }

// Woken gets a value after each job. The receiver makes sure that a leader notes the result.
func (s *Syncer) Woken() <-chan struct{} { return s.woken }

// StartSync starts a sync of all written groups, and of all requests, in the background. It does
// nothing if a sync runs or if there is nothing to do. It reports whether a sync runs now.
func (t *Tail) StartSync() bool {
	s := t.syncer
	if !s.running && t.prepare(time.Now()) {
		s.running = true
		s.begin <- struct{}{}
	}
	return s.running
}

// wait waits for the running sync, if there is one.
func (t *Tail) wait() {
	if t.syncer.running {
		<-t.syncer.done
		t.syncer.running = false
	}
}

// join waits for the running sync, if there is one, and notes what it has made durable. An error is
// fatal.
func (t *Tail) join() error {
	if !t.syncer.running {
		return nil
	}
	t.wait()
	return t.note()
}
