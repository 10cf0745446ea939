package etcdraft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// Every change passes through one queue, and one writer appends one batch at a time. The updates
// that arrive meanwhile are joined into the next batch. The log has a queue too, but that one makes
// its caller wait for a truncation, and goes on after a full disk. With this one, raft's goroutine
// never waits, and nothing reaches the disk after a lost update.

// Save stores u, and returns once u and all earlier updates are durable. New entries and a
// HardState take one sync together. To replace entries or to install a snapshot takes a few more,
// for new files. A commit index alone takes none, and is not durable yet: see [Storage.Sync]. The
// exception is a new commit index while a change of members is uncommitted: Save syncs it.
//
// After these errors nothing has changed, and the storage goes on:
//   - [ErrInvalid]: u breaks a rule of [Update].
//   - raft.ErrSnapOutOfDate: the snapshot is not above the commit index.
//   - [wal.ErrTooLarge]: an entry, the ConfState or the AppState is too large.
//
// After any other error, such as [wal.ErrNoSpace], all saves fail until the storage is opened again.
// See also Options.Retry.
func (s *Storage) Save(u Update) error {
	return s.submitAndWait(func() error { return s.accept(u) })
}

// SaveAsync is [Storage.Save] without the wait. It checks u, queues it after all earlier
// updates, and returns. It never waits for the disk. Updates that arrive during a sync share the
// next one. Errors of the disk come from [Pending.Wait].
//
// The caller must not change u.Entries or u.Snapshot until the Pending is done. The queue has no
// limit: it points to entries that raft keeps anyway until they are durable.
func (s *Storage) SaveAsync(u Update) (Pending, error) {
	p, writer, err := s.submit(func() error { return s.accept(u) })
	if err != nil {
		p = ended(err)
	}
	switch {
	case writer && s.spawn != nil:
		s.spawn(s.writeAll)
	case writer:
		go s.writeAll()
	}
	return p, err
}

// Sync returns once all earlier updates are durable, with their commit index. The errors are those
// of [Storage.Save].
func (s *Storage) Sync() error { return s.submitAndWait(s.queueCommit) }

// Pending is an update that may not be durable yet. It is done when Save would have returned, so
// updates are done in order. The caller may copy it or ignore it. The zero value is not valid.
type Pending struct{ outcome *outcome }

// outcome is the result of one batch.
type outcome struct {
	done chan struct{}
	err  error // set before done is closed
}

func newPending() Pending { return Pending{&outcome{done: make(chan struct{})}} }

// ended returns a Pending that is done.
func ended(err error) Pending {
	p := newPending()
	p.end(err)
	return p
}

// Done returns a channel that is closed once the update has succeeded or failed.
func (p Pending) Done() <-chan struct{} { return p.outcome.done }

// Wait returns the result that [Storage.Save] would have returned. If ctx ends first, Wait returns
// its error, and the update goes on.
func (p Pending) Wait(ctx context.Context) error {
	select {
	case <-p.Done():
	case <-ctx.Done():
	}
	if !p.isDone() {
		return ctx.Err()
	}
	return p.outcome.err
}

func (p Pending) wait() error {
	<-p.Done()
	return p.outcome.err
}

func (p Pending) end(err error) {
	p.outcome.err = err
	close(p.outcome.done)
}

func (p Pending) isDone() bool {
	select {
	case <-p.Done():
		return true
	default:
		return false
	}
}

// write is one or more joined steps on their way to the disk.
type write struct {
	step
	storage *Storage
	joint   *joint  // nil: it has a batch of its own
	pending Pending // zero: only its joint has one
	unknown error   // of a batch that had it as a rider, if a crash may still show that batch
}

// takes reports whether the queued write w can take p too. On a full disk, upkeep would fail with later entries.
func (w *write) takes(p *step) bool {
	endangers := w.frees && len(p.entries) > 0
	return w.joint == nil && !endangers && p.follows(&w.step) && w.size+p.size <= w.storage.limits.step
}

// submit calls change under mu, and returns the Pending of the newest write. If writer is true, the caller has
// become the writer, and must call writeNext.
func (s *Storage) submit(change func() error) (p Pending, writer bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.refusal(); err != nil {
		return p, false, err
	}
	s.mu.lingers = false
	if err := change(); err != nil {
		return p, false, err
	}
	return s.mu.pending, s.becomeWriter(), nil
}

// becomeWriter reports whether the queue lacked a writer. The caller is then the writer. Requires mu.
func (s *Storage) becomeWriter() bool {
	if s.mu.writing || !s.needsWriter() {
		return false
	}
	s.mu.writing = true
	return true
}

// needsWriter reports whether the queue has a write that does not linger. Requires mu.
func (s *Storage) needsWriter() bool {
	return len(s.mu.queue) > 1 || len(s.mu.queue) == 1 && !s.mu.lingers
}

// refusal returns why s takes no update, or nil. Requires mu.
func (s *Storage) refusal() error {
	if s.mu.closed {
		return errClosed
	}
	return s.mu.failed
}

// submitAndWait returns once the writes of change, and all earlier ones, are done. If there is no
// writer, the caller writes, which saves two switches between goroutines.
func (s *Storage) submitAndWait(change func() error) error {
	p, writer, err := s.submit(change)
	if err != nil {
		return err
	}
	if writer && s.writeNext() {
		go s.writeAll()
	}
	return p.wait()
}

// accept queues u. After an error it has changed nothing. Requires mu.
func (s *Storage) accept(u Update) error {
	var last step
	earlier, err := last.plan(&s.mu.accepted, &u, s.limits)
	if err != nil {
		return err
	}
	for i := range earlier {
		s.acceptStep(&earlier[i])
	}
	s.acceptStep(&last)
	return nil
}

func (s *Storage) acceptStep(p *step) {
	if p.mustSync(&s.mu.accepted) {
		s.queue(p)
	}
	s.mu.accepted = p.after
}

// queueCommit queues the commit index, if no write has it yet. It returns nil. Requires mu.
func (s *Storage) queueCommit() error {
	written := s.mu.durable.commit
	if s.mu.newest != nil {
		written = s.mu.newest.after.commit
	}
	if s.mu.accepted.commit != written {
		s.queue(&step{after: s.mu.accepted})
	}
	return nil
}

// queue joins p to the last write of the queue if it can, and else adds a write. Requires mu.
func (s *Storage) queue(p *step) {
	if w := s.mu.newest; len(s.mu.queue) > 0 && w.takes(p) {
		w.extend(p)
		return
	}
	s.mu.pending = newPending()
	s.mu.newest = &write{step: *p, storage: s, pending: s.mu.pending}
	s.mu.queue = append(s.mu.queue, s.mu.newest)
}

// writeAll runs on a goroutine of its own.
func (s *Storage) writeAll() {
	growStack(0)
	for s.writeNext() {
	}
}

// growStack makes the stack large enough for a write. Otherwise the goroutine would copy it three
// times on the way, each time with more frames.
//
//go:noinline
func growStack(i int) byte {
	var room [10 << 10]byte
	return room[i]
}

// writeNext completes the oldest write of the queue, or leaves it to its joint. Only the writer
// calls it. It reports whether the caller is still the writer, and must call it again.
func (s *Storage) writeNext() (more bool) {
	s.mu.Lock()
	w, err := s.pop(), s.mu.failed
	s.mu.Unlock()
	if w.joint != nil {
		w.joint.arrive(err)
		return false
	}
	if err == nil {
		err = store(w)
	}
	s.conclude(w, err)
	w.pending.end(err)
	more, _ = s.release()
	if s.notify != nil {
		s.notify()
	}
	return more
}

// pop removes the oldest write from the queue. Requires mu.
func (s *Storage) pop() *write {
	w := s.mu.queue[0]
	s.mu.queue = slices.Delete(s.mu.queue, 0, 1)
	return w
}

// conclude takes the outcome of w. The caller then ends its Pending, and calls release.
func (s *Storage) conclude(w *write, err error) {
	s.mu.Lock()
	old, installs, onlyMeta := s.mu.durable.file(), w.snapshot != nil, len(w.entries) == 0
	// A group opens again without a search for orphans. So it removes a file that certainly has no meta.
	orphan := s.snapshots.group != 0 && s.mu.failed == nil && w.after.file() != old &&
		errors.Is(err, wal.ErrNoSpace) && !errors.Is(err, wal.ErrUnknownOutcome)
	if s.mu.failed = err; err == nil {
		s.mu.durable = w.after
	}
	if s.mu.joint == w.joint {
		s.mu.joint = nil
	}
	if s.mu.newest == w {
		s.mu.newest = nil
	}
	s.mu.Unlock()
	switch {
	case orphan:
		s.snapshots.remove(w.after.file())
	case err != nil:
	case installs:
		s.home.retire(s.snapshots, old)
	case onlyMeta:
		s.home.dropOldMetas()
	}
}

// release reports whether the queue has another write, and whether that is part of a joint. If there is
// none, the caller is the writer no more.
func (s *Storage) release() (more, inJoint bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	more = s.needsWriter()
	s.mu.writing = more
	return more, more && s.mu.queue[0].joint != nil
}

// store makes w durable, in a batch of its own.
func store(w *write) error {
	enc := encoders.Get().(*encoder)
	defer encoders.Put(enc)
	defer enc.reset()
	enc.encode(w)
	return afterAttempt(w.unknown, enc.commit(w))
}

// afterAttempt returns the outcome err of a write. If that has failed, it adds the unknown outcome of an
// earlier attempt, which may be nil.
func afterAttempt(unknown, err error) error {
	if err == nil || unknown == nil {
		return err
	}
	return fmt.Errorf("%w; an earlier attempt: %w", err, unknown)
}

// commit makes the encoded writes durable, in one batch. Snapshot files come first, since the batch
// names them. Several writes must be of different storages in one set.
func (enc *encoder) commit(writes ...*write) (err error) {
	for _, w := range writes {
		if s := w.storage; err == nil && w.snapshot != nil && w.after.file() != 0 {
			err = s.persist(func() error { return s.snapshots.write(w.snapshot) })
		}
	}
	if s := writes[0].storage; err == nil {
		err = s.persist(func() error { return s.home.appendBatch(enc) }) // the commit point
	}
	if err != nil {
		return fmt.Errorf("etcdraft: a save has failed, open the storage again: %w", err)
	}
	return nil
}

// persist calls write until it succeeds, or Options.Retry gives up.
func (s *Storage) persist(write func() error) error {
	var unknown error // a crash may still show that attempt
	for attempts := 1; ; attempts++ {
		err := write()
		if err == nil {
			return nil
		}
		if errors.Is(err, wal.ErrUnknownOutcome) {
			unknown = err
		}
		if s.retry == nil || errors.Is(s.log.Err(), wal.ErrFailed) || !s.retry(err, attempts) {
			return cmp.Or(unknown, err)
		}
	}
}

// encoder makes a batch of steps. All storages share the encoders, so an idle one has no buffer.
type encoder struct {
	ofLog wal.Batch
	ofSet streams.Batch
	buf   []byte
}

var encoders = sync.Pool{New: func() any { return new(encoder) }}

func (enc *encoder) reset() {
	enc.ofLog.Reset()
	enc.ofSet.Reset()
}

func (enc *encoder) encode(w *write) {
	p, format := &w.step, w.storage.format
	b := w.storage.home.part(enc, p)
	from := wal.LSN(p.from())
	if p.snapshot != nil {
		b.TruncateAll(from)
	} else {
		b.TruncateBack(from - 1) // most often there is nothing to drop
	}
	b.SetFirst(from)
	enc.buf = p.after.encode(enc.buf[:0])
	b.SetMeta(enc.buf)
	for _, e := range p.entries {
		enc.buf = format.Append(enc.buf[:0], e)
		b.Add(enc.buf)
	}
}
