package machine

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/chansync"
	"github.com/tidemark/tidemark/wal/internal/inner"
	"github.com/tidemark/tidemark/wal/streams"
)

// disk is what the machines of one log share: the lock of saves, and the reserve.
//
// A save needs space before it frees any. So each machine has a share of the reserve, and admits only the calls that
// its share covers. When the disk is full, a relief pauses all machines, empties the reserve, and lets each one save.
// Since they are paused, a failed save leaves its chunks at the end of the log, where they can be dropped.
type disk struct {
	log   *inner.Log
	set   *streams.Set     // nil: the log has one machine
	names map[string]*core // its machines, also while they open; under disks

	saving  chansync.Mutex // held during a save, and by a checkpoint of stores
	yield   chan error     // while a checkpoint copies a store, it gives disk.saving to a sender, and fails with that error
	endCopy chan error     // while that checkpoint copies the log, it fails with a sender's error, and then unlocks disk.saving
	copying atomic.Bool    // a checkpoint has disk.saving, or waits for it
	reliefs atomic.Uint64  // that have ended

	mu      chansync.Mutex // held during a relief
	shares  map[*core]int64
	total   int64 // of the shares, in bytes
	largest int64 // bytes that a closed machine of the set may need for its save
	reserve *saveRoom
	loan    *loan // nil: the reserve is not lent
}

// disks has the disk of each set with open machines.
var disks = struct {
	sync.Mutex
	bySet map[*streams.Set]*disk
}{bySet: map[*streams.Set]*disk{}}

// lockDisk returns the disk of m, and keeps other machines from its stream until leave.
func lockDisk(m *core) (*disk, error) {
	disks.Lock()
	defer disks.Unlock()
	set := m.opts.Set
	d := disks.bySet[set]
	if d == nil {
		d = &disk{set: set, names: map[string]*core{}, saving: chansync.NewMutex(), yield: make(chan error), endCopy: make(chan error),
			mu: chansync.NewMutex(), shares: map[*core]int64{}}
		d.log = inner.Of(m.log.files())
		d.reserve = newSaveRoom(d.log, &m.opts)
	}
	if d.names[m.name] != nil {
		return nil, fmt.Errorf("%w: the stream has an open machine", wal.ErrLocked)
	}
	d.names[m.name] = m
	if set != nil {
		disks.bySet[set] = d
	}
	return d, nil
}

// join lets m, which has loaded its state, take part in reliefs. The only error is errNested.
func (d *disk) join(m *core) error {
	if err := d.lockToOpen(m); err != nil {
		return err
	}
	defer d.mu.Unlock()
	m.joined = true
	if len(d.shares) == 0 {
		d.largest = largestMachine(d.set)
	}
	d.setShare(m, m.wish(0))
	if bytes := d.wanted(d.total); d.loan == nil && (bytes == 0 || !d.reserve.has(bytes)) {
		d.reserve.takeMost(bytes)
	}
	return nil
}

// leave undoes join and lockDisk. The reserve stays, since the disk may be full at the next Open.
func (d *disk) leave(m *core) {
	if m.joined { // an Open that has failed does not wait for a relief
		d.mu.Lock()
		d.largest = max(d.largest, d.shares[m])
		d.setShare(m, 0)
		delete(d.shares, m)
		d.mu.Unlock()
	}

	disks.Lock()
	defer disks.Unlock()
	delete(d.names, m.name)
	if len(d.names) == 0 {
		delete(disks.bySet, d.set)
	}
}

// largestMachine returns the bytes of the largest machine in set, which may be nil.
func largestMachine(set *streams.Set) (bytes int64) {
	if set == nil {
		return 0
	}
	for _, u := range set.Usage() {
		if st, err := set.Stream(u.Name); err == nil && machinefmt.IsRoot(st.Meta()) {
			bytes = max(bytes, u.Bytes+recordOverhead*u.Records)
		}
	}
	return bytes
}

// wanted returns the bytes to hold if the shares have that sum. Requires mu.
func (d *disk) wanted(shares int64) int64 {
	if shares == 0 { // Options.Reserve is negative
		return 0
	}
	return max(shares, d.largest)
}

// setShare does not change the reserve. Requires mu.
func (d *disk) setShare(m *core, bytes int64) {
	d.total += bytes - d.shares[m]
	d.shares[m] = bytes
}

// grant gives m a share that covers a call of that size.
func (d *disk) grant(m *core, size int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.awaitLoan(); err != nil {
		return err
	}
	err := d.resizeShare(m, m.wish(size))
	if isFull(err) {
		d.relieve()
		err = d.resizeShare(m, m.wish(size))
	}
	return err
}

// limitShare gives back the part of m's share above so many bytes.
func (d *disk) limitShare(m *core, bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if bytes < d.shares[m] && d.loan == nil {
		_ = d.resizeShare(m, bytes) // then the share stays
	}
}

// resizeShare sets the share of m, if the reserve can hold it. Requires mu.
func (d *disk) resizeShare(m *core, bytes int64) error {
	if err := d.reserve.take(d.wanted(d.total - d.shares[m] + bytes)); err != nil {
		return err
	}
	d.setShare(m, bytes)
	m.setGranted(bytes)
	return nil
}

// release takes the space for an append of that size from the reserve.
func (d *disk) release(size int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.loan != nil { // the reserve is empty
		return
	}
	d.revokeGrants()
	d.reserve.TakeAllBut(size, d.reserve.Size())
}

// revokeGrants makes each machine ask for its share again. Requires mu.
func (d *disk) revokeGrants() {
	for m := range d.shares {
		m.setGranted(0)
	}
}

// relieveSince calls relieve, unless one has ended since reliefs had that value. The only error is errLent.
func (d *disk) relieveSince(reliefs uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.awaitLoan(); err != nil {
		return err
	}
	if d.reliefs.Load() == reliefs {
		d.relieve()
	}
	return nil
}

// saveInRelief saves m in the space of the reserve.
func (d *disk) saveInRelief(m *core, cause error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.awaitLoan(); err != nil {
		return m.report(fmt.Errorf("%w; %w", cause, err))
	}
	m.wantRelief(cause)
	d.relieve()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.saveErr
}

// relieve frees all the space that the machines can. It returns no error: each machine reports its save, and the calls
// find out if the space is enough. Requires mu, and that the reserve is not lent.
func (d *disk) relieve() {
	defer d.reliefs.Add(1)
	machines := slices.SortedFunc(maps.Keys(d.shares), func(a, b *core) int { return strings.Compare(a.name, b.name) })
	for _, m := range machines {
		m.pause()
		defer m.resume()
		m.setGranted(0)
		m.dropReleased()
	}
	if slices.ContainsFunc(machines, (*core).canFreeSpace) {
		d.reserve.Empty()
		d.saveAll(machines)
	}
	for _, m := range machines {
		d.setShare(m, m.wish(0))
	}
	d.largest = largestMachine(d.set)
	d.reserve.takeMost(d.wanted(d.total))
}

func (d *disk) saveAll(machines []*core) {
	d.seizeSaving(fmt.Errorf("%w, and the machines had to save", wal.ErrNoSpace))
	defer d.saving.Unlock()
	for _, m := range machines {
		m.dropSurplus()
	}
	d.reclaim()
	resume := d.log.SuspendRaise() // the reserve does not cover a set's room for moves, which another program may have taken
	for _, m := range machines {
		if m.canFreeSpace() {
			m.saveForRelief()
		}
	}
	resume()
	d.reclaim()
}

// reclaim returns once a set has given back the space of dropped records. While an archive keeps dropped segments,
// moving the live records would only take more.
func (d *disk) reclaim() {
	held := d.log.AwaitsCopy()
	if d.set != nil && !held {
		_ = d.set.Reclaim(context.Background()) // the set reports it
	}
}
