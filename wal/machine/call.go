package machine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal"
)

// Do makes the record durable, applies it in the order of the log, and returns the result of Apply. Concurrent calls
// share one sync. The machine does not keep the record.
//
// After an error there are two cases:
//   - The error is [wal.ErrUnknownOutcome]. The change may take effect, now or at the next Open.
//   - Any other error: the record is not in the log, and never takes effect.
//
// The error also has its cause:
//   - That of ctx. If the record had its place in the log by then, the outcome is unknown, and the call goes on in the
//     background: see [Machine.Sync]. Once Apply has begun with the records of its sync, Do no longer heeds ctx.
//   - [wal.ErrNoSpace]: the disk is full, and a save has failed or freed too little. See [Machine.Shrink].
//   - [wal.ErrNotReady], [ErrBehind]: try again later.
//   - [wal.ErrFailed], [ErrApply]: the machine has stopped. Close it, and open it again.
//   - [wal.ErrTooLarge], [wal.ErrClosed], [wal.ErrReadOnly].
func (m *Machine[S, R]) Do(ctx context.Context, record []byte) (result R, err error) {
	r := m.newRequest(record)
	if err := m.run(ctx, &r.call); err != nil {
		return result, err
	}
	result = r.results[0]
	r.recycle()
	return result, nil
}

// DoBatch is [Machine.Do] for several records, and returns their results. A view sees all of them or none, also in a
// follower and after a crash.
//
// A batch is no transaction: if Apply rejects one record, the others still take effect. Put changes that must succeed
// together into one record.
func (m *Machine[S, R]) DoBatch(ctx context.Context, records ...[]byte) ([]R, error) {
	return m.newRequest(records...).runBatch(ctx)
}

// Shrink is [Machine.DoBatch] for records that make the state smaller, such as deletions. They may take some of the
// space that the machine holds for a save. So small batches succeed even if the state has filled the disk, or if failed saves
// have let the log reach Options.MaxUnsaved. That allowance is 16 KiB between two saves, plus 1/64 of the snapshot.
// They may still fail while a hold, an archive or the hard links of a checkpoint keep old segments.
func (m *Machine[S, R]) Shrink(ctx context.Context, records ...[]byte) ([]R, error) {
	r := m.newRequest(records...)
	r.shrinks = true
	return r.runBatch(ctx)
}

// Sync returns once each call that was cancelled so far is applied or has failed. A view then shows which.
//
// In a follower it returns once the state has all records that the log has now. If the writer has died, nothing may
// prove its last records durable. Sync then waits until a writer opens the log: see Options.ShowUnsynced.
// Sync compares LSNs. Right after a restore of the log, it may take the old records for the new ones.
//
// The errors are those of ctx and of [Machine.Err].
func (m *Machine[S, R]) Sync(ctx context.Context) error {
	if m.opts.Log.ReadOnly {
		return m.catchUp(ctx)
	}
	m.mu.Lock()
	abandoned := m.mu.abandoned
	m.mu.Unlock()
	if abandoned != nil {
		if err := abandoned.wait(ctx); err != nil {
			return err
		}
	}
	return m.Err()
}

// call is a batch of records on its way through the log to the state. One without records stands for a record of a snapshot.
type call struct {
	// The goroutine that applies the call needs these and first, so they lie together.
	records [][]byte
	apply   func(lsn wal.LSN, record []byte) error // requires view
	size    int64                                  // bytes that the records count as
	losses  uint64                                 // inner.Log.Losses before its append
	taken   bool                                   // it is in a run; under core.mu
	ended   atomic.Bool                            // its run has ended
	err     error                                  // set before ended

	pending
	shrinks bool
}

// after returns the LSN after that of its last record.
func (c *call) after() wal.LSN { return c.first + wal.LSN(len(c.records)) }

func (c *call) isOwn() bool { return len(c.records) == 0 }

// request is a call with its results.
type request[S, R any] struct {
	machine   *Machine[S, R]
	results   []R
	oneResult [1]R      // memory for results
	oneRecord [1][]byte // memory for records
	call
}

func (m *Machine[S, R]) newRequest(records ...[]byte) *request[S, R] {
	r, ok := m.requests.Get().(*request[S, R])
	if !ok {
		r = &request[S, R]{machine: m}
		r.apply = r.applyRecord
	}
	r.results = r.oneResult[:0]
	r.records = append(r.oneRecord[:0], records...)
	return r
}

func (r *request[S, R]) applyRecord(lsn wal.LSN, record []byte) error {
	result, err := r.machine.apply(r.machine.state, lsn, record)
	r.results = append(r.results, result)
	return err
}

func (r *request[S, R]) runBatch(ctx context.Context) ([]R, error) {
	if len(r.records) == 0 {
		return nil, r.machine.Err()
	}
	if err := r.machine.run(ctx, &r.call); err != nil {
		return nil, err
	}
	results := slices.Clone(r.results)
	r.recycle()
	return results, nil
}

// recycle keeps the memory of a request that has succeeded. One that has failed may still run in the background.
func (r *request[S, R]) recycle() {
	*r = request[S, R]{machine: r.machine, call: call{apply: r.apply}}
	r.machine.requests.Put(r)
}

// fullAttempts is how often a call appends to a full disk. Between the attempts the machine frees space.
const fullAttempts = 3

// run makes c durable and applies it.
func (m *core) run(ctx context.Context, c *call) (err error) {
	if m.opts.Log.ReadOnly {
		return wal.ErrReadOnly
	}
	c.size, err = m.opts.sizeOf(c.records)
	if err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		if err := m.admit(ctx, c); err != nil {
			return err
		}
		reliefs := m.disk.reliefs.Load()
		err := m.commit(ctx, c)
		if err == nil {
			return m.finish(ctx, c)
		}
		if !isFull(err) || errors.Is(err, wal.ErrUnknownOutcome) || attempt == fullAttempts {
			return err
		}
		if err := m.freeSpace(ctx, c, reliefs); err != nil {
			return err
		}
	}
}

// commit makes an admitted call durable. After an error the call has left the machine, or will do so in the background.
func (m *core) commit(ctx context.Context, c *call) (err error) {
	c.losses = m.disk.log.Losses()
	err = m.log.append(ctx, escaped(c.records), &c.pending)
	if err != nil {
		m.withdraw(c, err)
		return err
	}
	m.notes.add(c) // it takes no lock
	err = c.wait(ctx)
	if err == nil {
		return nil
	}
	retracted := m.retract(c)
	switch {
	case !retracted:
		return nil
	case err == ctx.Err():
		m.abandon(c)
		return fmt.Errorf("%w: %w", wal.ErrUnknownOutcome, err)
	}
	m.withdraw(c, err)
	return err
}

// finish applies a durable call, or leaves that to the background.
func (m *core) finish(ctx context.Context, c *call) error {
	err := m.applyInOrder(ctx, c)
	if err != errLeft {
		return err
	}
	m.abandon(c)
	return fmt.Errorf("%w: %w", wal.ErrUnknownOutcome, ctx.Err())
}

// escaped returns the records as they are stored.
func escaped(records [][]byte) [][]byte {
	if !slices.ContainsFunc(records, machinefmt.HasMagic) {
		return records
	}
	stored := make([][]byte, len(records))
	for i, r := range records {
		stored[i] = machinefmt.Escape(r)
	}
	return stored
}

// abandon finishes a call in the background, since its caller leaves.
func (m *core) abandon(c *call) {
	for i, r := range c.records {
		c.records[i] = bytes.Clone(r)
	}
	this := newJob()
	m.mu.Lock()
	defer m.mu.Unlock()
	earlier := m.mu.abandoned
	m.mu.abandoned = this
	m.detached.Go(func() {
		if err := c.wait(context.Background()); err != nil {
			m.withdraw(c, err)
		} else {
			_ = isolated(func() error { return m.applyInOrder(context.Background(), c) }) // Err reports it
		}
		if earlier != nil {
			<-earlier.done
		}
		this.finish(nil)
	})
}

// withdraw takes back the admission of a call that the log has failed with err.
func (m *core) withdraw(c *call, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leave(c)
	m.stopIfFatal(err)
}

// stopIfFatal stops the machine unless it can go on after that error of its log. Requires mu.
//
// A record with an unknown outcome may keep its LSN, and later calls would wait for it for ever. On a full disk the log
// drops it.
func (m *core) stopIfFatal(err error) {
	switch {
	case errors.Is(err, wal.ErrClosed):
		m.stop(err)
	case errors.Is(err, wal.ErrFailed), errors.Is(err, wal.ErrUnknownOutcome) && !isFull(err):
		m.stop(m.logFailure(err))
	}
}

// logFailure returns an ErrFailed for the calls after err. Their outcome is not unknown.
func (m *core) logFailure(err error) error {
	if failure := m.log.files().Err(); errors.Is(failure, wal.ErrFailed) {
		return failure
	}
	return fmt.Errorf("%w: %v", wal.ErrFailed, err)
}
