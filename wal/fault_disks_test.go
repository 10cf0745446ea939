package wal_test

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/tidemark/tidemark/internal/testkit/minimal"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// disk is a kind of disk, or of process, that a workload runs on.
type disk struct {
	name string
	use  func(r *run)
}

// plain is the disk that has the most runs.
var plain = disk{"plain", func(*run) {}}

// fewDescriptors has a Pool between the log and the faults.
var fewDescriptors = disk{"few descriptors", func(r *run) {
	r.mostOpen = wal.LeastOpen
	r.crash.SetOpen(wal.LeastOpen)
	r.opts.FS = vfs.Wrap(vfs.NewPool(r.fs, 100), r.abovePool)
}}

const minimalFS = "minimal files.FS"

// otherDisks have fewer runs each.
var otherDisks = []disk{
	fewDescriptors,
	{"copies on write", func(r *run) { // btrfs
		r.crash.CopyOnWrite()
		r.crash.FreeLater(3)
	}},
	{"shares its blocks", func(r *run) { // XFS, after cp --reflink
		r.crash.Share()
		r.crash.FreeLater(3)
	}},
	{minimalFS, func(r *run) { r.opts.FS = minimal.Log(r.fs) }},
}

// faultyDisk makes calls fail as its fault says, and writes down all calls.
type faultyDisk struct {
	fs      wal.FS // the log's
	crash   *memfs.Crash
	faulty  *memfs.Faulty
	fault   injected
	pages   pages      // what becomes of what a failed sync should have made durable
	settled func() int // returns how many operations of the log are over

	// Under the lock of faulty.
	counts []counted // the calls that have a number
	phase  phase
	paused bool
	hit    hit
	second bool     // fault.then has hit too
	begun  []string // the segments that were written to; the last one is active
	sealed []string // those of them that were written to after the next one

	mu       sync.Mutex
	mostOpen int // descriptors that there are; 0: any number
	calls    []called
	open     int             // files and locks
	unsynced map[string]bool // the names whose sync failed, since the log was opened
	untold   map[string]bool // those of them for which a Pool has not returned the error to the log yet
	lied     string          // the file whose sync did nothing, and succeeded
	liedAt   int             // how many operations were over then
	problems []string
}

// hit is the first call that failed.
type hit struct {
	vfs.Call
	ok     bool // there was one
	number int
	phase  phase
	active string // the name of the active segment then
	waits  bool   // the file is an ended segment whose seal has not begun
}

// phase is how far a run is.
type phase string

const (
	opening phase = "opening"
	inUse   phase = "in use"
	closing phase = "closing"
)

// counted is a call that has a number.
type counted struct {
	vfs.Call
	phase phase
}

type called struct {
	vfs.Call
	err error
}

// newFaultyDisk returns a disk with what is in base.
func newFaultyDisk(base *memfs.Mem, f injected, settled func() int) *faultyDisk {
	d := &faultyDisk{crash: memfs.NewCrashFrom(base, 512), fault: f, phase: opening, pages: kept, settled: settled,
		unsynced: map[string]bool{}, untold: map[string]bool{}}
	d.faulty = memfs.NewFaulty(d.crash)
	d.faulty.Decide(d.decide)
	d.fs = vfs.Wrap(d.faulty, d.watch)
	return d
}

// decide says which calls fail, and how.
func (d *faultyDisk) decide(c vfs.Call) (memfs.Fault, bool) {
	active := d.activeAt(c)
	if d.paused {
		return memfs.Fault{}, false
	}
	number := len(d.counts)
	d.counts = append(d.counts, counted{c, d.phase})
	switch {
	case d.failsFirst(c, number):
		waits := slices.Contains(d.begun, c.Name) && c.Name != active && !slices.Contains(d.sealed, c.Name)
		d.hit = hit{Call: c, ok: true, number: number, phase: d.phase, active: active, waits: waits}
	case d.failsSecond(c, number):
		d.second = true
		return memfs.Fault{Err: d.fault.then}, true
	case !d.failsToo(c):
		return memfs.Fault{}, false
	}
	short, _ := d.fault.part.of(c)
	return memfs.Fault{Err: d.fault.err, After: d.fault.part == after, Short: short}, true
}

// failsFirst reports whether c is the first call that fails. Where goroutines run concurrently, another
// call may have its number than in the run before. Then the next call that can fail in this way does.
func (d *faultyDisk) failsFirst(c vfs.Call, number int) bool {
	f := d.fault
	_, possible := f.part.of(c)
	return !d.hit.ok && !f.none() && number >= f.at && possible && canReturn(c, f.err) &&
		(c.Op == vfs.Sync || !f.syncs) && (c.Name == f.file || f.file == "")
}

// failsSecond reports whether c is the second of two calls that fail.
func (d *faultyDisk) failsSecond(c vfs.Call, number int) bool {
	f := d.fault
	return d.hit.ok && f.gap > 0 && !d.second && number >= d.hit.number+f.gap && canReturn(c, f.then)
}

// failsToo reports whether c fails as the first call did, because the fault lasts.
func (d *faultyDisk) failsToo(c vfs.Call) bool {
	f := d.fault
	lasts := f.lasts == forGood || f.lasts == kind && c.Op == d.hit.Op
	return d.hit.ok && f.gap == 0 && lasts && canReturn(c, f.err)
}

// activeAt returns the name of the active segment when c is made: the newest that was
// written to, or is by c, and was not removed.
func (d *faultyDisk) activeAt(c vfs.Call) string {
	newer := filepath.Ext(c.Name) == segment.Ext && (len(d.begun) == 0 || c.Name > d.begun[len(d.begun)-1])
	if newer && c.Op == vfs.WriteAt && c.Off >= segment.HeaderSize {
		d.begun = append(d.begun, c.Name)
	}
	active := ""
	if len(d.begun) > 0 {
		active = d.begun[len(d.begun)-1]
	}
	if c.Op == vfs.WriteAt && c.Name != active {
		d.sealed = append(d.sealed, c.Name)
	}
	if c.Op == vfs.Remove {
		d.begun = slices.DeleteFunc(d.begun, func(name string) bool { return name == c.Name })
	}
	return active
}

// pause lets all calls succeed, and not count, until resume.
func (d *faultyDisk) pause() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.set(func() { d.paused = true })
	d.limitOpen()
}

func (d *faultyDisk) resume() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.set(func() { d.paused = false })
	d.limitOpen()
}

// limitOpen gives the process as few descriptors as it should have. Requires mu.
func (d *faultyDisk) limitOpen() {
	if d.paused {
		d.crash.SetOpen(0)
	} else {
		d.crash.SetOpen(d.mostOpen)
	}
}

// set changes what decide uses.
func (d *faultyDisk) set(change func()) {
	d.faulty.Decide(func(vfs.Call) (memfs.Fault, bool) { return memfs.Fault{}, false }) // waits for one that is under way
	change()
	d.faulty.Decide(d.decide)
}

// watch sees all calls and what becomes of them.
func (d *faultyDisk) watch(c vfs.Call, do func(int) (int, error)) (int, error) {
	i := d.began(c)
	n, err := d.onPages(c, do)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls[i].err = err
	switch {
	case c.Op == vfs.Close:
		d.open--
	case err != nil && wal.On(vfs.Sync, vfs.SyncDir)(c):
		d.unsynced[c.Name] = true
		if d.mostOpen > 0 { // a Pool never closes such a file for another one
			d.untold[c.Name] = c.Op == vfs.Sync
			d.mostOpen++
			d.limitOpen()
		}
	case err == nil && wal.On(vfs.Create, vfs.Open, vfs.Lock)(c):
		d.open++
	}
	return n, err
}

// abovePool sees the calls that the log makes of a Pool. A Pool syncs a file before it takes its
// descriptor. If that fails, the next Sync of the file must return the error.
func (d *faultyDisk) abovePool(c vfs.Call, do func(int) (int, error)) (int, error) {
	if c.Op != vfs.Sync {
		return do(int(c.Size))
	}
	owed := d.isUntold(c.Name)
	n, err := do(0)
	if owed && err == nil {
		d.problem("Sync of %s succeeded after a sync of the Pool that failed", c.Name)
	}
	if err != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.untold, c.Name)
	}
	return n, err
}

// isUntold reports whether a sync of the file has failed, and only the Pool knows that.
func (d *faultyDisk) isUntold(name string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.untold[name]
}

// untoldFiles returns the files for which isUntold is true.
func (d *faultyDisk) untoldFiles() (names []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, untold := range d.untold {
		if untold {
			names = append(names, name)
		}
	}
	return names
}

// enter begins the phase p. A failure that the log was not told of yet counts as one of p.
func (d *faultyDisk) enter(p phase) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.set(func() {
		d.phase = p
		if d.untold[d.hit.Name] {
			d.hit.phase = p
		}
	})
}

// began notes a call that is made, and returns its index in calls.
func (d *faultyDisk) began(c vfs.Call) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	if wal.On(vfs.Sync, vfs.SyncDir)(c) && d.unsynced[c.Name] {
		d.problems = append(d.problems, "a second sync of "+c.Name+" after one that failed")
	}
	d.calls = append(d.calls, called{Call: c})
	return len(d.calls) - 1
}

// onPages performs a call. After a sync that failed the disk lacks what it should have made durable,
// although it can be read.
func (d *faultyDisk) onPages(c vfs.Call, do func(int) (int, error)) (int, error) {
	if c.Op == vfs.Sync && d.toldLate(c.Name) {
		return 0, &fs.PathError{Op: c.Op.String(), Path: c.Name, Err: syscall.EIO}
	}
	n, err := do(int(c.Size))
	if err == nil || c.Op != vfs.Sync {
		return n, err
	}
	if d.pages == reverted {
		_ = d.crash.RevertSync(c.Name) // it may have no name any more
		return n, err
	}
	_ = d.crash.FailSync(c.Name)
	if d.pages == late {
		d.lie(c.Name)
		return 0, nil
	}
	return n, err
}

// lie notes a sync that succeeds although it did nothing.
func (d *faultyDisk) lie(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lied = name
	d.liedAt = d.settled()
}

// toldLate reports whether a sync of the file is the one that tells of the lie.
func (d *faultyDisk) toldLate(name string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lied != name || name == "" {
		return false
	}
	d.lied = "\x00" // told
	return true
}

func (d *faultyDisk) problem(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.problems = append(d.problems, fmt.Sprintf(format, args...))
}

// made returns the calls that were made so far.
func (d *faultyDisk) made() []called {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.calls)
}

// failed reports whether a call failed that matches.
func (d *faultyDisk) failed(match func(vfs.Call) bool) bool {
	return slices.ContainsFunc(d.made(), func(c called) bool { return c.err != nil && match(c.Call) })
}

// injected reports whether a call failed with what was injected. On a full disk it may have failed by
// itself before.
func (d *faultyDisk) injected() bool {
	return slices.ContainsFunc(d.made(), func(c called) bool { return c.Call == d.hit.Call && errors.Is(c.err, d.fault.err) })
}

// trace returns all calls that were made, as text.
func (d *faultyDisk) trace() string {
	var b strings.Builder
	for i, c := range d.made() {
		fmt.Fprintf(&b, "%4d %v %s %s %d+%d", i, c.Op, c.Name, c.To, c.Off, c.Size)
		if c.err != nil {
			fmt.Fprintf(&b, ": %v", c.err)
		}
		b.WriteByte('\n')
	}
	return b.String()
}
