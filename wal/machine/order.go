package machine

import "github.com/tidemark/tidemark/wal"

// This file applies durable calls in the order of the log.
//
// Calls append without a lock, and come here in any order. Only durable ones come, so an append that the log loses
// leaves nothing to undo. The call with the next LSN applies itself, and the run of calls that follow it without a gap:
//
//	call A, LSN 7                 call B, LSN 8
//	                              is early, and waits
//	is next: locks the view
//	applies 7 and 8
//	wakes B, and returns          returns

// applyInOrder returns once the durable call c is applied, or the machine has stopped.
func (m *core) applyInOrder(c *call) error {
	if m.arrive(c) {
		<-c.wake
	}
	if !c.ended {
		m.applyRun(c)
	}
	return c.err
}

// arrive reports whether c is early.
func (m *core) arrive(c *call) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.mu.failed != nil:
		m.end(c, m.unknownOutcome())
		return false
	case c.first == m.mu.next:
		return false
	}
	m.mu.early[c.first] = c
	return true
}

// arriveOwn lets later calls pass a durable record of a snapshot. It does not wait for earlier calls, since their Apply
// may wait until the snapshot is written. Requires mu.
func (m *core) arriveOwn(lsn wal.LSN, size int64) {
	m.mu.early[lsn] = &call{size: size}
	m.wakeNext()
}

// applyRun applies head, which is next, and its run.
func (m *core) applyRun(head *call) {
	m.view.Lock()
	m.takeRun(head)
	lsn := head.first
	err := errExited
	defer func() { m.endRun(head, lsn, err) }()
	err = catching(func() error {
		for c := head; c != nil; c = c.then {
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

// takeRun links the early calls that follow c to it.
func (m *core) takeRun(c *call) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for {
		then := m.mu.early[c.first+wal.LSN(len(c.records))]
		if then == nil || then.isOwn() {
			return
		}
		delete(m.mu.early, then.first)
		c.then = then
		c = then
	}
}

// endRun ends the calls of a run, and unlocks the view. The records before next were applied. err says why next was not.
func (m *core) endRun(head *call, next wal.LSN, err error) {
	m.mu.Lock()
	if err != nil {
		m.view.err = notApplied(next, err)
		m.stop(m.view.err)
	}
	for c := head; c != nil; c = c.then {
		if c.first+wal.LSN(len(c.records)) > next {
			m.end(c, m.unknownOutcome())
			continue
		}
		m.mu.passRecords(len(c.records), c.size)
		m.end(c, nil)
	}
	m.view.Unlock()
	m.saveIfDue()
	m.mu.Unlock()
	for c := head.then; c != nil; {
		then := c.then // once it is woken, the call may be reused
		c.wake <- struct{}{}
		c = then
	}
	m.mu.Lock()
	m.wakeNext() // last, since Go runs the goroutine that was woken last first
	m.mu.Unlock()
}

// wakeNext passes the records of a snapshot that are next, and wakes the call after them if it waits. Requires mu.
func (m *core) wakeNext() {
	for c := m.mu.early[m.mu.next]; c != nil; c = m.mu.early[m.mu.next] {
		delete(m.mu.early, m.mu.next)
		if !c.isOwn() {
			c.wake <- struct{}{}
			return
		}
		m.mu.passOwn(c.size)
	}
}

// end gives a durable call its outcome. Requires mu.
func (m *core) end(c *call, err error) {
	c.ended = true
	c.err = err
	m.leave(c)
}
