package machine

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/tidemark/tidemark/wal"
)

// This file applies durable calls in the order of the log.
//
// Calls append without a lock, and then note their place. A sync wakes them in any order. The first one applies all that
// are durable, so that the others need no second wait:
//
//	call A                 call B
//	notes LSN 7, waits     notes LSN 8, waits
//	                       wakes; applies 7 and 8
//	wakes, and returns     returns
//
// On a full disk the log loses appends, and gives their LSNs to others. So a note counts only if inner.Log.Losses is
// the same as before its append. Otherwise the call must confirm its place, once its own wait has succeeded.

// notes has calls that wait for their sync. A call adds itself without a lock. All other uses require core.mu.
type notes [1024]atomic.Pointer[call]

// slot puts neighbours into different cache lines.
func (n *notes) slot(lsn wal.LSN) *atomic.Pointer[call] { return &n[9*lsn%wal.LSN(len(n))] }

// add does nothing if the slot is taken. Then c is applied after it has confirmed its place.
func (n *notes) add(c *call) { n.slot(c.first).CompareAndSwap(nil, c) }

func (n *notes) remove(c *call) { n.slot(c.first).CompareAndSwap(c, nil) }

// retract removes the note of a call whose wait has failed. It returns false if another call has found c durable.
func (m *core) retract(c *call) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.notes.remove(c)
	return !c.taken
}

// confirmOwn lets later calls pass a durable record of a snapshot. It does not wait for earlier calls, since their Apply
// may wait until the snapshot is written. Requires mu.
func (m *core) confirmOwn(lsn wal.LSN, size int64) {
	m.mu.confirmed[lsn] = &call{size: size}
	m.advance()
}

// errLeft says that a durable call is not applied, and that its caller must abandon it.
var errLeft = errors.New("machine: the caller has left")

// applyInOrder returns once the durable call c is applied, or the machine has stopped. If ctx ends while c waits for other
// code of the user, such as a view that copies a store, the error is errLeft.
func (m *core) applyInOrder(ctx context.Context, c *call) error {
	if c.ended.Load() {
		return c.err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !c.taken {
		m.notes.remove(c)
		m.mu.confirmed[c.first] = c
		m.mu.durable = max(m.mu.durable, c.first)
	}
	left := false
	wait := turnWait{ctx: ctx, began: m.mu.clock.ticks}
	defer func() { // also if Apply ends this goroutine
		wait.end()
		if !c.taken && !left {
			m.leave(c)
		}
	}()
	for !c.ended.Load() {
		switch {
		case m.mu.failed != nil && !c.taken:
			return m.unknownOutcome()
		case !m.mu.applying && m.durableCall(m.mu.next) != nil:
			m.beginRun(ctx, c)
		case !c.taken && wait.isOver():
			delete(m.mu.confirmed, c.first)
			left = true
			return errLeft
		default:
			m.awaitTurn(&wait)
		}
	}
	return c.err
}

// durableCall returns the call that is known to be durable at lsn, or nil. Requires mu.
func (m *core) durableCall(lsn wal.LSN) *call {
	if c := m.notes.slot(lsn).Load(); c != nil && c.first == lsn && lsn <= m.mu.durable && c.losses == m.disk.log.Losses() {
		return c
	}
	if c := m.mu.confirmed[lsn]; c != nil && !c.isOwn() {
		return c
	}
	return nil
}

// beginRun applies the durable calls that are next. No context can end the wait for view. So if that is taken, and ctx can
// end, another goroutine applies them. beginRun requires mu, and releases it meanwhile.
func (m *core) beginRun(ctx context.Context, own *call) {
	m.mu.applying = true
	alone := m.underWay() == own.size
	m.mu.Unlock()
	if ctx.Done() == nil {
		m.view.Lock()
	} else if !m.view.TryLock() {
		m.detached.Go(func() {
			m.view.Lock()
			defer m.mu.Unlock()
			m.applyRun(false)
		})
		m.mu.Lock()
		return
	}
	m.applyRun(alone)
}

// applyRun requires view, and releases it. It returns with mu locked. alone says that only one call is under way.
func (m *core) applyRun(alone bool) {
	var durable wal.LSN
	if !alone { // a stream takes the lock of its set for this
		durable = m.log.DurableLSN()
	}
	m.mu.Lock()
	m.mu.durable = max(m.mu.durable, durable)
	lsn := m.mu.next
	m.takeRun()
	m.mu.Unlock()

	err := errExited
	defer func() {
		m.mu.Lock()
		m.endRun(lsn, err)
		m.view.Unlock()
	}()
	err = catching(func() error {
		for _, c := range m.view.run {
			for _, record := range c.records {
				if err := c.apply(lsn, record); err != nil {
					return err
				}
				lsn++
			}
		}
		return nil
	})
}

// takeRun moves the durable calls that are next to view.run. Requires view and mu.
func (m *core) takeRun() {
	if m.mu.failed != nil { // their callers may have left
		return
	}
	for c := m.durableCall(m.mu.next); c != nil; c = m.durableCall(c.after()) {
		delete(m.mu.confirmed, c.first)
		m.notes.remove(c)
		c.taken = true
		m.view.run = append(m.view.run, c)
	}
}

// endRun ends the calls of the run. The records before next were applied, and err says why next was not. Requires view and mu.
func (m *core) endRun(next wal.LSN, err error) {
	if err != nil {
		m.view.err = notApplied(next, err)
		m.stop(m.view.err)
	}
	for _, c := range m.view.run {
		if c.after() > next {
			c.err = m.unknownOutcome()
		} else {
			m.mu.passRecords(len(c.records), c.size)
		}
		m.leave(c)
		c.ended.Store(true) // last, since its caller may reuse it at once
	}
	clear(m.view.run)
	m.view.run = m.view.run[:0]
	m.mu.applying = false
	m.advance()
	m.saveIfDue()
}

// advance passes the records of a snapshot that are next, and wakes the calls that wait. Requires mu.
func (m *core) advance() {
	for c := m.mu.confirmed[m.mu.next]; c != nil && c.isOwn(); c = m.mu.confirmed[m.mu.next] {
		delete(m.mu.confirmed, m.mu.next)
		m.mu.passOwn(c.size)
	}
	m.advanced.Broadcast()
}
