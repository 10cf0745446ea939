package machine

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/spin"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/savewatch"
)

// Machine is an open state machine with the state S, whose changes have the result R. Its methods are safe
// for concurrent use.
type Machine[S, R any] struct {
	core

	// Set by Open, then read-only.
	apply    func(s S, lsn wal.LSN, record []byte) (R, error)
	snapshot savewatch.Freeze // nil for a Store
	load     func() (S, progress, error)
	close    func() error

	state    S         // under core.view
	requests sync.Pool // of *request[S, R]
}

// core is the part of a Machine that does not depend on the types of the user.
//
// The order of the locks is: disk.mu, disk.saving, view, mu. The machine does no I/O under the last two.
type core struct {
	// Set by Open, then read-only.
	name     string
	opts     Options
	log      backing
	disk     *disk                          // nil in a follower
	freeze   func(lsn wal.LSN) func() error // begins a save; requires view
	unfollow context.CancelFunc             // nil unless it is a follower
	closing  chan struct{}                  // closed when Close begins
	hooks    savewatch.Hooks                // nil except in a crash test
	nested   bool                           // Open was a nested call
	joined   bool                           // the machine has a share of the reserve

	detached detach.Group // the rest of each call whose caller has left

	// view guards the state.
	view struct {
		sync.RWMutex
		err error   // why nobody may see the state
		run []*call // that are being applied
	}

	mu struct {
		spin.Mutex
		progress
		changed chan struct{} // closed by the next notify; nil: nobody waits
		failed  error         // why the machine has stopped
		closed  bool
		workers int // goroutines of spawn

		admitted  int64 // bytes of the calls that are under way, and of the credit
		abandoned *job  // ends when all cancelled calls so far have ended
		pauses    int   // while above 0, no call is admitted
		granted   int64 // bytes of the reserve that the machine may count on
		shrunk    int64 // bytes of Shrink since the last save that exceeded granted or MaxUnsaved
		searching bool  // a search for space runs

		confirmed map[wal.LSN]*call // durable and not applied, by their first LSNs
		durable   wal.LSN           // the log is durable at least up to here
		applying  bool              // a goroutine is in applyRun, or waits for view to get there
		clock     turnClock

		awaitsHolds bool // no call has come since Open, so the machine drops no record of its own log

		leftover     int64         // bytes of earlier runs that make a save due sooner: see leftover.go
		saving       bool          // the goroutine that saves runs
		demand       *job          // the calls of Save that no save has begun for
		retry        *time.Timer   // not nil: a save has failed, and the next one waits for this
		delay        time.Duration // of retry
		reliefFailed bool          // the failed save was that of a relief
		reliefInVain bool          // since the last success, a save of a Store has found no space even in a relief
		saves        uint64
		failures     uint64
		saveErr      error
	}
	credit   atomic.Int64 // bytes that calls may append without asking: see admit.go
	notes    notes
	advanced sync.Cond // on mu: a durable call may be applied, or may be next
}

// View calls read with the state. The state has every change whose call has returned nil. It has only durable changes,
// and only whole batches. Views run side by side. They wait for Apply and Snapshot, but never for a write or a sync of
// the machine.
//
// Changes wait until read returns. It must not change or keep the state, nor call this Machine except for Stats and Err.
// For calls of another one, see [State].
//
// The errors are [ErrApply], [wal.ErrClosed], and the one that has stopped a follower. View then does not call read. It
// still works after the log has failed.
func (m *Machine[S, R]) View(read func(state S)) error {
	m.view.RLock()
	defer m.view.RUnlock()
	if m.view.err != nil {
		return m.view.err
	}
	read(m.state)
	return nil
}

// Log returns the log that has the machine's records: its own, or that of its set. Use it for Stats and holds, and for an
// archive. Its appends and truncations return [wal.ErrOwned]. Do not close it.
//
// After Open, make your holds again before the first Do, DoBatch, Shrink or Save. The machine drops no record of its own log
// until then.
//
// For a machine on a stream, Hold returns ErrOwned, since a save would still drop the records.
func (m *Machine[S, R]) Log() *wal.Log { return m.log.files() }

// Err returns nil until the machine has stopped or is closed, and then the reason. To go on, close it and open it
// again. A full disk and a failed save do not stop it: see [Stats].
func (m *Machine[S, R]) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ended()
}

// Close waits for the calls and views that are under way, also for cancelled calls. It finishes a save that has begun or
// is due, so that a program with short runs saves too. Then it closes the log. It closes neither a set nor a Store.
// Close ends a [Machine.Checkpoint] with stores, also while that copies the log. It does not wait for the copy of a store.
//
// The error is that of [wal.Log.Close]. Further calls return the same result.
func (m *Machine[S, R]) Close() error { return m.close() }

func (m *core) shutDown() error {
	if m.unfollow != nil {
		m.unfollow()
	}
	m.mu.Lock()
	m.mu.closed = true
	close(m.closing)
	m.notify()
	m.revokeCredit()
	for m.underWay() > 0 || m.mu.workers > 0 {
		_ = m.awaitChange(context.Background()) // only a context fails it
	}
	m.mu.Unlock()
	m.detached.Wait()
	if m.hooks != nil {
		m.hooks.Close()
	}
	if m.disk != nil {
		m.disk.leave(m)
	}
	m.mu.Lock()
	m.cancelRetry()
	m.mu.Unlock()
	m.view.Lock()
	m.view.err = wal.ErrClosed
	m.view.Unlock()
	return m.log.Close()
}

// ended returns why the machine takes no more calls, or nil. Requires mu.
func (m *core) ended() error {
	if m.mu.closed {
		return wal.ErrClosed
	}
	return m.mu.failed
}

// stop ends all calls that wait, and refuses later ones. Requires mu.
func (m *core) stop(cause error) {
	if m.mu.failed != nil {
		return
	}
	m.mu.failed = fmt.Errorf("machine %s has stopped, open it again: %w", m.name, cause)
	m.revokeCredit()
	m.advanced.Broadcast()
	m.notify()
}

// unknownOutcome is the error of a durable call that a stopped machine has not applied. Requires mu.
func (m *core) unknownOutcome() error {
	return fmt.Errorf("%w: %w", wal.ErrUnknownOutcome, m.mu.failed)
}
