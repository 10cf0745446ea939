package machine

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal"
)

// This file decides when the machine saves, and takes the steps of a save.

// After a failed save the next one waits. The delay doubles with each failure.
const (
	firstDelay = time.Second
	mostDelay  = 5 * time.Minute
)

// effort says how much space a save frees.
type effort uint8

const (
	routine  effort = iota
	thorough        // it begins a segment, so that the log can drop all older ones
)

// Save saves the state now, and drops the records before it. It returns once the save is durable. That has every
// change whose call has returned before. Calls go on meanwhile, and concurrent calls of Save may share a save. A program
// need not call it: see Options.SaveAfter.
//
// If ctx ends first, Save returns its error, and the save goes on. The other errors are those of the State or Store, a
// panic included, and those of the log. While a [Machine.Checkpoint] pauses the saves, the error is [wal.ErrNotReady].
// No error loses a record.
func (m *Machine[S, R]) Save(ctx context.Context) error {
	if m.opts.Log.ReadOnly {
		return wal.ErrReadOnly
	}
	m.mu.Lock()
	if err := cmp.Or(m.ended(), ctx.Err()); err != nil {
		m.mu.Unlock()
		return err
	}
	if m.disk.copying.Load() { // to wait would be a deadlock in the function that copies
		m.mu.Unlock()
		return errCopying
	}
	m.beginDropping()
	demand := m.demandSave()
	m.mu.Unlock()
	ctx, cancel := limitNested(ctx)
	defer cancel()
	return demand.wait(ctx)
}

// demandSave returns the job of a save that has not begun yet. Requires mu.
func (m *core) demandSave() *job {
	if m.mu.demand == nil {
		m.mu.demand = newJob()
	}
	m.saveIfDue()
	return m.mu.demand
}

// threshold returns the unsaved bytes at which a save is due. Requires mu.
func (m *core) threshold() int64 {
	bytes := max(m.opts.SaveAfter, m.mu.root.Size)
	if m.opts.MaxUnsaved > 0 {
		return min(bytes, max(m.opts.MaxUnsaved/2, 1))
	}
	return bytes
}

// isDue reports whether a save should begin. Requires mu.
func (m *core) isDue() bool {
	if m.mu.demand != nil {
		return true
	}
	return m.mu.unsaved+m.mu.wasted+m.mu.leftover >= m.threshold() && m.mu.retry == nil && m.mu.failed == nil
}

// saveIfDue begins a save in the background if one is due, and none runs. Requires mu.
func (m *core) saveIfDue() {
	if !m.mu.saving && m.isDue() {
		m.mu.saving = true
		m.spawn(m.lockAndSave)
	}
}

func (m *core) lockAndSave() {
	select {
	case m.disk.saving <- struct{}{}:
	case <-m.closing:
		m.disk.seizeToClose(m.closedInCopy())
	}
	m.mu.Lock()
	demand := m.mu.demand
	m.mu.demand = nil
	m.mu.Unlock()
	how := routine
	if demand != nil {
		how = thorough
	}
	err := m.save(how)
	if isFull(err) && m.mayGainByRelief() {
		m.disk.saving.Unlock()
		err = m.disk.saveInRelief(m, err)
	} else {
		err = m.report(err)
		m.disk.saving.Unlock()
	}
	m.disk.limitShare(m, m.shareAfter(how))

	m.mu.Lock()
	defer m.mu.Unlock()
	if demand != nil {
		demand.finish(err)
	}
	m.mu.saving = false
	m.saveIfDue()
}

// shareAfter returns the most bytes of the reserve that the machine keeps after a save. After a routine one the log will
// grow again, and calls should not wait for the same space each time.
func (m *core) shareAfter(how effort) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if how == thorough {
		return m.need(leastAhead)
	}
	return m.need(2*m.threshold() + leastAhead)
}

// save saves the state, and drops the records that it covers. Requires disk.saving.
func (m *core) save(how effort) error {
	m.dropSurplus()
	if how == thorough {
		if err := m.checked(m.log.Rotate()); err != nil {
			return err
		}
	}
	flush, before, err := m.freezeState()
	if err != nil {
		return err
	}
	if err := isolated(flush); err != nil {
		m.dropSurplus()
		return err
	}

	// The commit point has passed: the next Open needs no record before before.next.
	m.mu.Lock()
	m.mu.root.Covered = before.next - 1
	m.mu.unsaved -= before.unsaved
	m.mu.wasted = 0
	m.mu.leftover = 0
	m.mu.shrunk = 0
	m.mu.compact = how == thorough && m.mu.unsaved == 0
	m.mu.Unlock()
	return m.dropCovered()
}

// freezeState returns a function that saves the state as it is now, and how far that state is.
func (m *core) freezeState() (flush func() error, p progress, err error) {
	m.view.Lock()
	defer m.view.Unlock()
	m.mu.Lock()
	p, err = m.mu.progress, m.mu.failed
	m.mu.Unlock()
	if err != nil {
		return nil, p, err
	}
	err = isolated(func() error {
		flush = m.freeze(p.next - 1)
		return nil
	})
	return flush, p, err
}

// dropCovered drops the records that the last save covers.
func (m *core) dropCovered() error {
	m.mu.Lock()
	covered, awaitsHolds := m.mu.root.Covered, m.mu.awaitsHolds
	m.mu.Unlock()
	if first, _ := m.log.Bounds(); first > covered || awaitsHolds || m.adopts() {
		return nil
	}
	return m.checked(m.log.TruncateFront(covered + 1))
}

// beginDropping notes that the program has made its holds, and drops the records that Open has spared. Requires mu.
func (m *core) beginDropping() {
	if m.mu.awaitsHolds {
		m.mu.awaitsHolds = false
		m.spawn(func() { _ = m.dropCovered() }) // the next save tries again
	}
}

// dropReleased drops the records and files that a hold or an archive has kept, if these have ended since. After an error the
// next relief tries again.
func (m *core) dropReleased() {
	_ = m.dropCovered()
	_ = m.checked(m.log.Reclaim(context.Background()))
}

// dropSurplus drops the chunks of a failed save from the end of the log. Otherwise each attempt would take more space. Chunks
// before a record of the user stay until a save succeeds. No other save of m may run.
func (m *core) dropSurplus() {
	if _, ok := m.findSurplus(); !ok {
		return
	}
	m.pause()
	defer m.resume()
	last, ok := m.findSurplus() // a call may have come first
	if !ok || m.checked(m.log.TruncateBack(last)) != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.next = last + 1
	m.mu.durable = last
	m.mu.wasted = max(0, m.mu.wasted-m.mu.surplus)
	m.mu.surplus = 0
}

// findSurplus returns the LSN before the surplus. A stopped machine has none, since durable calls may follow the chunks.
func (m *core) findSurplus() (last wal.LSN, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.lastNeeded(), m.mu.surplus > 0 && m.mu.failed == nil
}

// checked returns err, an error of the log, and stops the machine if it cannot go on.
func (m *core) checked(err error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopIfFatal(err)
	return err
}

// report notes the outcome of a save, and returns it with the machine's name.
func (m *core) report(err error) error {
	if err != nil {
		m.opts.logger().Error("machine: a save has failed; nothing is lost, but the log grows", "machine", m.name, "err", err)
		err = fmt.Errorf("machine: save %s: %w", m.name, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cancelRetry()
	m.notify()
	m.mu.saveErr = err
	if err == nil {
		m.mu.saves++
		m.mu.delay = 0
		m.mu.reliefInVain = false
		return nil
	}
	m.mu.failures++
	m.mu.delay = min(max(2*m.mu.delay, firstDelay), mostDelay)
	m.mu.retry = time.AfterFunc(m.mu.delay, m.endDelay)
	return err
}

func (m *core) endDelay() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.mu.closed {
		m.cancelRetry()
		m.saveIfDue()
	}
}

// cancelRetry lets the next save begin at once. Requires mu.
func (m *core) cancelRetry() {
	if m.mu.retry != nil {
		m.mu.retry.Stop()
		m.mu.retry = nil
	}
	m.mu.reliefFailed = false
}

// mayGainByRelief reports whether a relief may help a save that has found no space. The files of a Store may lie on another
// disk. So once a relief has not helped it, it pauses the other machines again only if the log's disk is short of space.
func (m *core) mayGainByRelief() bool {
	m.mu.Lock()
	inVain := m.mu.reliefInVain
	m.mu.Unlock()
	return !inVain || m.disk.reserve.Lacks(m.disk.reserve.Size())
}

// canFreeSpace reports whether a relief should save m.
func (m *core) canFreeSpace() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.mu.compact && !m.mu.reliefFailed && m.mu.failed == nil
}

// saveForRelief requires disk.saving. After a failure, reliefs skip m until its next save is due.
func (m *core) saveForRelief() {
	_ = m.report(m.save(thorough)) // Stats has it
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.reliefFailed = m.mu.retry != nil
	m.mu.reliefInVain = m.mu.root.Kind == machinefmt.InStore && isFull(m.mu.saveErr)
}

// wantRelief makes the next relief save m, whose save has found no space.
func (m *core) wantRelief(cause error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cancelRetry()
	m.mu.compact = false
	m.mu.saveErr = cause
}
