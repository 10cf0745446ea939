package tail

import "time"

// This file lets a relaxed log sync while the next leader writes.

// Syncer has the one job that may run. In a relaxed log, a leader begins the job with [Tail.BeginSync], and gives the lead
// back. Then one goroutine calls Run, and a later leader notes the result. In any other log the leader does all of that.
type Syncer struct {
	tail *Tail
	done chan struct{} // holds one: the job is done

	running bool // owned by the leader: a job has begun, and no leader has noted its result
	job     job  // owned by the caller of Run until it is done, otherwise by the leader
}

func newSyncer(t *Tail) *Syncer { return &Syncer{tail: t, done: make(chan struct{}, 1)} }

// Run runs the job that [Tail.BeginSync] has begun. Its caller must not wait for the lead before that, since the leader may
// be waiting for the job.
func (s *Syncer) Run() {
	s.job.run(s.tail)
	s.done <- struct{}{}
}

// Finished reports whether a job is done and no leader has noted its result. Any goroutine may call it.
func (s *Syncer) Finished() bool { return len(s.done) > 0 }

// BeginSync begins a job for all written groups, and for all requests. It does nothing if a job runs or if there is nothing
// to do. If it returns true, the caller must have [Syncer.Run] called. BeginSync makes no call of the file system.
func (t *Tail) BeginSync() bool {
	if t.syncer.running || !t.prepare(time.Now()) {
		return false
	}
	t.syncer.running = true
	return true
}

// isBehind reports whether ended segments or requests wait for a job.
func (t *Tail) isBehind() bool { return len(t.requests) > 0 || t.endedAreDue() || t.openingIsDue() }

// BeginUpkeep is BeginSync for a log in which no caller waits for an op. The job syncs only what the ended segments and the
// requests need.
func (t *Tail) BeginUpkeep() bool {
	if t.syncer.running || !t.isBehind() {
		return false
	}
	if !t.maySpare() {
		return t.BeginSync()
	}
	t.prepareSparing()
	t.syncer.running = true
	return true
}

// NoteSync notes the result of the job, if that is done. After an error the Tail has failed.
func (t *Tail) NoteSync() {
	if t.failed == nil && t.syncer.Finished() {
		t.failed = t.join()
	}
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
