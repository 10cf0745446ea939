package etcdraft

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/tidemark/tidemark/wal"
)

// Save stores an update for each of several groups, in one batch with one sync. It returns once
// these and all earlier updates of those groups are durable. After a crash the groups have all of
// the updates or none. As in [Storage.Save], a commit index alone may not be durable yet.
//
// A snapshot with data takes two more syncs for its file, and all groups of the batch wait for it.
// So pass a large one to [Storage.SaveAsync] instead.
//
// After these errors no group has changed, and all go on:
//   - An error of one update, as in Storage.Save, or of its storage. The text names the group.
//   - [ErrInvalid]: a storage is not one of g.
//   - [wal.ErrTooLarge]: the updates together exceed the limit of a batch, 64 MiB by default.
//
// If the batch fails on the disk, all its storages fail, as in Storage.Save. The other groups go
// on. On a full disk, a batch without entries and snapshot data still succeeds, unless it has
// joined another one: see [Groups.SaveAsync].
func (g *Groups) Save(updates map[*Storage]Update) error {
	p, ready, err := g.submit(updates)
	if err != nil {
		return err
	}
	if ready != nil {
		ready.run()
	}
	return p.wait()
}

// SaveAsync is [Groups.Save] without the wait, as [Storage.SaveAsync] is for one group. The batches
// that wait for an earlier one share the next sync, and succeed or fail together. Two batches
// without a common group may be done in any order.
//
// The caller may reuse the map at once. It must not change the entries or the snapshots until the
// Pending is done. With AsyncStorageWrites, it must hold back the Responses of each
// MsgStorageAppend until then, and each MsgVote of the same Ready.
func (g *Groups) SaveAsync(updates map[*Storage]Update) (Pending, error) {
	p, ready, err := g.submit(updates)
	if err != nil {
		p = ended(err)
	}
	if ready != nil {
		go ready.run()
	}
	return p, err
}

// joint is the writes of several storages that share one batch. Each has its place in the queue of
// its storage. The joint begins once all earlier writes of these storages are done, and is then the
// writer of all of them. Joints enter all queues in one order, so no two wait for each other.
type joint struct {
	groups  *Groups
	pending Pending // of all its writes

	// Under groups.mu until it begins.
	writes  []*write
	rosters []*roster // the memory of the writes
	size    int64     // at least the bytes of its entries and metas
	waiting int       // the writes that are still in a queue
	riders  []rider
	unknown error // of its batch with riders, if a crash may still show that batch
	err     error // of an earlier write of one of its storages
}

// jointEncoders are apart from the other encoders, or each of those would grow to the size of a joint.
var jointEncoders = sync.Pool{New: func() any { return new(encoder) }}

// submit queues the updates. If ready is not nil, the caller must run it.
func (g *Groups) submit(updates map[*Storage]Update) (p Pending, ready *joint, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.closed {
		return p, nil, errClosed
	}
	r, err := g.newRoster(updates)
	if err != nil {
		return p, nil, err
	}
	j, err := g.enqueue(r)
	switch {
	case err != nil:
		return p, nil, err
	case len(j.writes) == 0:
		return ended(nil), nil, nil
	case j.waiting > 0:
		g.mu.newest = j
		return j.pending, nil, nil
	case r.takesRiders():
		j.takeOtherRiders()
	}
	return j.pending, j, nil
}

// enqueue adds the updates of r to a joint. After an error it has changed nothing. Requires mu.
func (g *Groups) enqueue(r *roster) (*joint, error) {
	defer r.unlock()
	size, err := r.lockAndPlan()
	if err != nil {
		return nil, err
	}
	most := limitsOf(&g.options.Log).step + maxMeta
	if size > most {
		return nil, errLargeBatch(size, most)
	}
	if r.appends && len(g.mu.inUpkeep) > 0 {
		g.expectsJoint.Store(true)
	}

	j := g.mu.newest
	if j == nil || r.takesRiders() || j.size+size > most || !j.takes(r.writes) {
		j = &joint{groups: g, pending: newPending(), writes: make([]*write, 0, len(r.writes))}
	}
	j.size += size
	j.rosters = append(j.rosters, r)
	for i := range r.writes {
		j.add(&r.writes[i], r)
	}
	return j, nil
}

func errLargeBatch(size, most int64) error {
	return fmt.Errorf("etcdraft: %w: updates of %d bytes in one batch, want at most %d: "+
		"save fewer groups at a time, or call Storage.Save", wal.ErrTooLarge, size, most)
}

// planWhole makes the empty p the one step that stores u. Requires mu.
func (s *Storage) planWhole(p *step, u *Update) error {
	if err := s.refusal(); err != nil {
		return err
	}
	earlier, err := p.plan(&s.mu.accepted, u, s.limits)
	if len(earlier) == 0 {
		return err
	}
	size := p.size
	for i := range earlier {
		size += earlier[i].size
	}
	return errLargeBatch(size, s.limits.step)
}

// takes reports whether j can take the writes too. It has at most one write of a storage. Requires
// mu of the groups and of the storages.
func (j *joint) takes(writes []write) bool {
	waits := false // a batch that could begin now must not share the delay and the fate of j
	for i := range writes {
		w := &writes[i]
		s := w.storage
		waits = waits || !s.mu.pending.isDone()
		if s.mu.joint == j && (s.mu.newest.joint != j || !w.follows(&s.mu.newest.step)) {
			return false
		}
	}
	return waits && j.err == nil
}

// add makes w a part of j. It leaves out a commit index that has nothing to wait for. Requires mu of
// the groups and of the storage.
func (j *joint) add(w *write, from *roster) {
	s := w.storage
	needed := w.mustSync(&s.mu.accepted) || !s.mu.pending.isDone()
	s.mu.accepted = w.after
	if !needed {
		return
	}
	s.mu.lingers = false
	switch {
	case s.mu.joint == j:
		s.mu.newest.extend(&w.step)
		return
	case s.hasRider() && from.takesRiders():
		j.takeRider(s, w)
	case s.hasRider():
		go s.writeAll()
		fallthrough
	case s.mu.writing:
		s.mu.queue = append(s.mu.queue, w)
		j.waiting++
	}
	w.joint = j
	j.writes = append(j.writes, w)
	s.mu.pending = j.pending
	s.mu.newest, s.mu.joint, s.mu.writing = w, j, true
}

// arrive notes that a write of j has left its queue. failed is the error of its storage.
func (j *joint) arrive(failed error) {
	g := j.groups
	g.mu.Lock()
	defer g.mu.Unlock()
	j.err = cmp.Or(j.err, failed)
	if j.waiting--; j.waiting > 0 {
		return
	}
	if g.mu.newest == j {
		g.mu.newest = nil
	}
	go j.run()
}

// run completes the writes of j, and gives each storage with further writes its next writer.
func (j *joint) run() {
	err := afterAttempt(j.unknown, j.store())
	if err != nil && len(j.riders) > 0 {
		j.dropRiders(err)
		return
	}
	for _, r := range j.riders {
		r.storage.conclude(r.write, nil)
		r.pending.end(nil)
		if r.next == nil {
			r.storage.passOn()
		}
	}
	for _, w := range j.writes {
		w.storage.conclude(w, err)
	}
	j.pending.end(err)
	for _, w := range j.writes {
		w.storage.passOn()
	}
	for _, r := range j.rosters {
		r.free()
	}
	if notify := j.groups.options.Notify; notify != nil {
		notify()
	}
}

// passOn ends the turn of a joint as the writer of s.
func (s *Storage) passOn() {
	more, inJoint := s.release()
	switch {
	case inJoint:
		s.writeNext() // it only arrives, and needs no goroutine for that
	case more:
		go s.writeAll()
	}
}

// store makes the writes and the riders of j durable.
func (j *joint) store() error {
	if j.err != nil {
		return j.err
	}
	enc := jointEncoders.Get().(*encoder)
	defer jointEncoders.Put(enc)
	defer enc.reset()
	for _, w := range j.writes {
		enc.encode(w)
	}
	if len(j.riders) == 0 {
		return enc.commit(j.writes...)
	}
	for _, r := range j.riders {
		if r.next == nil { // or the meta of that write has its change
			enc.encode(r.write)
		}
	}
	return j.groups.set.AppendBatch(&enc.ofSet) // the commit point. Options.Retry must not hold up a rider
}
