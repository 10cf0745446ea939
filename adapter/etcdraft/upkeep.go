package etcdraft

import (
	"errors"
	"slices"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// Upkeep is the write of a CreateSnapshot or a Compact. With many groups there is always some, and each
// batch would stand still for its sync. So upkeep lingers: it stays in its queue without a writer, and the
// next joint takes it along as a rider.
//
// A rider shares the success of its joint, but never a failure. On a full disk the entries fail or wait
// for space, and the upkeep must free that space.

// lingerFor is how long upkeep waits for a joint, once the earlier writes of its storage are done.
const lingerFor = 2 * time.Millisecond

// upkeep applies change to the state of s, and returns once that is durable. The caller has the turn
// of maintenance.
func (s *Storage) upkeep(change func(*state) error) error {
	g, lingers := s.groups, false
	if g != nil {
		lingers = g.beginUpkeep(s)
		defer g.endUpkeep(s)
	}
	var earlier Pending
	p, writer, err := s.submit(func() error {
		if err := change(&s.mu.accepted); err != nil {
			return err
		}
		earlier = s.mu.pending
		queued := len(s.mu.queue)
		s.queue(&step{after: s.mu.accepted, frees: true})
		lingers = lingers && len(s.mu.queue) > queued // a save that it has joined must not wait
		s.mu.lingers = lingers
		return nil
	})
	if err != nil {
		return err
	}
	if lingers {
		<-earlier.Done()
		writer = s.linger(p)
	}
	if writer && s.writeNext() {
		go s.writeAll()
	}
	return p.wait()
}

// beginUpkeep lets joints find s, and reports whether one is likely to come.
func (g *Groups) beginUpkeep(s *Storage) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.inUpkeep == nil {
		g.mu.inUpkeep = map[*Storage]struct{}{}
	}
	g.mu.inUpkeep[s] = struct{}{}
	return g.expectsJoint.Load()
}

func (g *Groups) endUpkeep(s *Storage) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.mu.inUpkeep, s)
	if len(g.mu.inUpkeep) == 0 {
		g.mu.inUpkeep = nil // a loop over a map that was large stays slow
	}
}

// linger waits for p, at most for lingerFor. It reports whether the caller has become the writer.
func (s *Storage) linger(p Pending) (writer bool) {
	select {
	case <-p.Done():
		return false
	case <-time.After(lingerFor):
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.lingers = false
	writer = s.becomeWriter()
	if writer {
		s.groups.expectsJoint.Store(false)
	}
	return writer
}

// hasRider reports whether the queue has lingering upkeep, and all earlier writes have succeeded. Requires mu.
func (s *Storage) hasRider() bool { return !s.mu.writing && len(s.mu.queue) > 0 && s.mu.failed == nil }

// rider is upkeep in the batch of a joint.
type rider struct {
	*write
	next *write // of the same storage in that joint; nil: there is none
}

// takeRider makes j the writer of s. Requires mu of s, and hasRider.
func (j *joint) takeRider(s *Storage, next *write) {
	j.riders = append(j.riders, rider{s.pop(), next})
	s.mu.lingers = false
	s.mu.writing = true
}

// takeOtherRiders takes the riders of the storages that have no write in j. Requires mu of the groups.
func (j *joint) takeOtherRiders() {
	for s := range j.groups.mu.inUpkeep {
		s.mu.Lock()
		if s.hasRider() {
			j.takeRider(s, nil)
		}
		s.mu.Unlock()
	}
}

// dropRiders puts the riders back into their queues, after their batch has failed with err. Each gets a batch
// of its own. j runs again once the riders of its own storages are done.
func (j *joint) dropRiders(err error) {
	if errors.Is(err, wal.ErrUnknownOutcome) {
		j.unknown = err
	}
	riders := j.riders
	j.riders = nil
	j.waiting = 1 // for this call
	for _, r := range riders {
		r.unknown = j.unknown
		s := r.storage
		s.mu.Lock()
		s.mu.queue = slices.Insert(s.mu.queue, 0, r.write)
		if r.next != nil {
			s.mu.queue = slices.Insert(s.mu.queue, 1, r.next)
			j.waiting++
		}
		s.mu.Unlock()
	}
	for _, r := range riders {
		go r.storage.writeAll()
	}
	j.arrive(nil)
}
