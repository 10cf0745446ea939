package machine

import (
	"cmp"
	"context"
	"fmt"
)

// This file admits a call only if the machine can still save afterwards.

const (
	// A machine asks for more of the reserve than it needs: half of its unsaved bytes, within these bounds.
	leastAhead = 4 << 10
	mostAhead  = 16 << 20

	// Between two saves, calls of Shrink may exceed the reserve and MaxUnsaved by so many bytes, plus a part of the
	// snapshot's size.
	shrinkBytes = 16 << 10
	shrinkShare = 64
)

// admit waits until c may append. The caller must call leave for it.
func (m *core) admit(ctx context.Context, c *call) error {
	err := cmp.Or(m.detached.Admit(ctx), ctx.Err())
	if err != nil || m.spendCredit(c.size) {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	limit := waitLimit{ctx: ctx}
	defer limit.release()
	for ; err == nil; err = cmp.Or(err, ctx.Err()) {
		m.revokeCredit()
		if err := m.ended(); err != nil {
			return err
		}
		m.beginDropping() // the first call has no credit, so it comes here
		behind := m.opts.MaxUnsaved > 0 && m.backlog() >= m.opts.MaxUnsaved
		stuck := behind && m.mu.retry != nil // maybe only a deletion lets the save succeed
		switch {
		case stuck && !m.mayExceed(c):
			return fmt.Errorf("%w: %s has %d, and its last save has failed: %v", ErrBehind, m.name, m.backlog(), m.mu.saveErr)
		case m.mu.pauses > 0:
			err = m.awaitChange(limit.context())
		case behind && !stuck && !m.disk.copying.Load():
			m.saveIfDue()
			err = m.awaitChange(limit.context())
		case m.isCovered(c):
			if stuck || m.need(c.size) > m.mu.granted {
				m.mu.shrunk += c.size
			}
			m.mu.admitted += c.size
			m.renewCredit()
			return nil
		default:
			size := c.size
			err = m.search(limit.context(), func() error { return m.disk.grant(m, size) })
			if isFull(err) && m.isCovered(c) { // a save has made room for a Shrink
				err = nil
			}
		}
	}
	return err
}

// spendCredit admits a call without the lock, if the credit has that many bytes.
func (m *core) spendCredit(size int64) bool {
	for credit := m.credit.Load(); credit >= size; credit = m.credit.Load() {
		if m.credit.CompareAndSwap(credit, credit-size) {
			return true
		}
	}
	return false
}

// renewCredit admits in advance the bytes that the reserve and MaxUnsaved allow. Requires mu, and that the credit is 0.
func (m *core) renewCredit() {
	credit := int64(mostAhead)
	if m.opts.Reserve >= 0 {
		credit = m.mu.granted - m.need(0)
	}
	if m.opts.MaxUnsaved > 0 {
		credit = min(credit, m.opts.MaxUnsaved-m.backlog())
	}
	credit = max(credit, 0)
	m.mu.admitted += credit
	m.credit.Store(credit)
}

// revokeCredit makes the next call take the lock. Each change that could refuse a call needs it. Requires mu.
func (m *core) revokeCredit() { m.mu.admitted -= m.credit.Swap(0) }

// underWay returns the bytes of the calls that were admitted, and have not left. Requires mu.
func (m *core) underWay() int64 { return m.mu.admitted - m.credit.Load() }

// leave undoes admit. Requires mu.
func (m *core) leave(c *call) {
	m.mu.admitted -= c.size
	m.notify()
}

// isCovered reports whether the reserve has room for a save after c. Requires mu.
func (m *core) isCovered(c *call) bool { return m.mayExceed(c) || m.need(c.size) <= m.mu.granted }

// mayExceed reports whether c fits into the allowance of Shrink. Requires mu.
func (m *core) mayExceed(c *call) bool {
	return c.shrinks && m.mu.shrunk+c.size <= shrinkBytes+m.mu.root.Size/shrinkShare
}

// need returns the bytes that a save may take after so many more bytes of records. Requires mu.
func (m *core) need(more int64) int64 {
	if m.opts.Reserve < 0 {
		return 0
	}
	return m.opts.Reserve + m.mu.root.Size + m.mu.unsaved + m.underWay() + more
}

// wish returns the share of the reserve that the machine asks for, to admit a call of that size.
func (m *core) wish(size int64) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.need(size + min(max(m.backlog()/2, leastAhead), mostAhead))
}

func (m *core) setGranted(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.granted = bytes
	m.revokeCredit()
}

// freeSpace tries to make room for c, whose append has found the disk full. reliefs is disk.reliefs before that append.
func (m *core) freeSpace(ctx context.Context, c *call, reliefs uint64) error {
	shrinks, size := c.shrinks, c.size
	ctx, cancel := limitNested(ctx)
	defer cancel()
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.mu.searching {
		if err := m.awaitChange(ctx); err != nil {
			return err
		}
	}
	if err := m.ended(); err != nil {
		return err
	}
	return m.search(ctx, func() error {
		err := m.disk.relieveSince(reliefs)
		if err == nil && shrinks {
			m.disk.release(size)
		}
		return err
	})
}

// search runs find in the background, so that ctx can end the wait. If another search runs, it only waits for a change.
// It requires mu, and releases it meanwhile.
func (m *core) search(ctx context.Context, find func() error) error {
	if m.mu.searching {
		return m.awaitChange(ctx)
	}
	m.mu.searching = true
	j := newJob()
	m.spawn(func() {
		err := find()
		m.mu.Lock()
		defer m.mu.Unlock()
		m.mu.searching = false
		m.stopIfFatal(err)
		j.finish(err)
	})
	m.mu.Unlock()
	defer m.mu.Lock()
	return j.wait(ctx)
}

// pause admits no call until resume, and waits for the calls that are under way.
func (m *core) pause() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.pauses++
	m.revokeCredit()
	for m.underWay() > 0 {
		_ = m.awaitChange(context.Background()) // only a context fails it
	}
}

func (m *core) resume() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.pauses--
	m.notify()
}
