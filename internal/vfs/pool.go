package vfs

import (
	"errors"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Pool is a file system whose open files share a few descriptors. If a file is only read and is
// idle, the Pool closes it, and opens it again at the next call. If the file was removed or
// replaced meanwhile, that call returns an error that is [ErrRemoved] and fs.ErrNotExist.
//
// If too many files are open, in this process or in the system, the Pool closes one for a call that
// needs a descriptor. If that file was written to, the Pool syncs it first. If the sync fails, the
// next [File.Sync] of the file returns the error.
type Pool struct {
	FS // the file system below
	*descriptors
}

// NewPool returns a Pool of files in base. It keeps at most that many files open, unless more are
// in use.
func NewPool(base FS, most int) *Pool {
	return newPool(base, func() int { return most }, func() mutex { return make(chanMutex, 1) })
}

// newSharedPool returns a Pool for the whole process. Its files have a sync.Mutex, since each bubble
// of testing/synctest may close the idle files of all others. A chanMutex would then end the process.
func newSharedPool(base FS, most func() int) *Pool {
	return newPool(base, most, func() mutex { return new(sync.Mutex) })
}

// NewStrictPool is NewPool for more written files than descriptors. To stay within most, it also
// closes a file that it must sync first. A write to another file waits for that sync, and a read never does.
//
// If base is a smaller Pool, these files do not count against its limit.
func NewStrictPool(base FS, most int) *Pool {
	p := NewPool(base, most)
	p.strict = true
	if below, ok := base.(*Pool); ok && most > below.most() {
		p.below = below.descriptors
	}
	return p
}

// IdleDescriptors returns how many idle files the Pool of [OS] keeps open.
func IdleDescriptors() int { return system.most() }

func newPool(base FS, most func() int, newMutex func() mutex) *Pool {
	return &Pool{base, &descriptors{most: most, newMutex: newMutex, turn: make(chan struct{}, 1)}}
}

// List implements [FS].
func (p *Pool) List(dir string) (names []string, err error) {
	err = p.withOne(func() error {
		names, err = p.FS.List(dir)
		return err
	})
	return names, err
}

// Create implements [FS].
func (p *Pool) Create(name string) (File, error) {
	return p.file(name, ReadWrite, func() (File, error) { return p.FS.Create(name) })
}

// Open implements [FS].
func (p *Pool) Open(name string, mode Mode) (File, error) {
	return p.file(name, mode, func() (File, error) { return p.FS.Open(name, mode) })
}

func (p *Pool) file(name string, mode Mode, open func() (File, error)) (File, error) {
	f := &pooledFile{pool: p, mode: mode, name: name, mu: p.newMutex(), syncing: p.newMutex()}
	err := p.withOne(func() (err error) {
		f.base, err = open()
		return err
	})
	if err != nil {
		return nil, err
	}
	// If the Pool asked only when it closes the file, a failing disk could keep all descriptors.
	f.id, err = idOf(f.base)
	if err != nil {
		_ = f.base.Close() // err is the cause
		return nil, err
	}
	f.users.Store(fileOpen)
	p.add(f)
	return f, nil
}

// SyncDir implements [FS].
func (p *Pool) SyncDir(dir string) error {
	return p.withOne(func() error { return p.FS.SyncDir(dir) })
}

// Lock implements [FS]. The Pool never closes a locked directory.
func (p *Pool) Lock(name string) (LockedDir, error) {
	var l LockedDir
	err := p.withOne(func() (err error) {
		l, err = p.FS.Lock(name)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &pooledDir{Pool{l, p.descriptors}, l}, nil
}

// pooledDir is a locked directory whose files are in a Pool.
type pooledDir struct {
	Pool
	lock LockedDir
}

// Check implements [LockedDir].
func (d *pooledDir) Check() error { return d.lock.Check() }

// LimitPerm implements [LockedDir].
func (d *pooledDir) LimitPerm(perm fs.FileMode) { d.lock.LimitPerm(perm) }

// Close implements [LockedDir].
func (d *pooledDir) Close() error { return d.lock.Close() }

// descriptors are the files of a Pool that are open now. The Pool closes them by the clock
// algorithm: a hand goes round, and closes a file that was not used since its last visit.
type descriptors struct {
	most     func() int   // how many idle files stay open
	newMutex func() mutex // for a file
	strict   bool         // see NewStrictPool

	below  *descriptors // of a smaller Pool that has the same files; nil: there is none
	exempt atomic.Int64 // the open files of the larger Pools above this one

	turn    chan struct{} // full while a call tries to get a descriptor
	got     time.Time     // when a call last got one; owned by the call that has filled turn
	waiting atomic.Int64

	mu   sync.Mutex // taken after the mu of a file
	open []*pooledFile
	hand int

	sweep atomic.Int64 // the next time to close idle files, in nanoseconds since 1970
}

const (
	// An idle file stays open for idleFor, or up to twice as long.
	idleFor = time.Second

	// Calls wait for a descriptor for maxWait. They try again at least every maxPause.
	maxWait  = time.Second
	maxPause = 10 * time.Millisecond
)

// withOne calls fn, which needs a descriptor. If there is none, it closes an idle file and calls fn
// again. If several calls need one, they take turns. They give up when none of them has got a
// descriptor for maxWait.
func (d *descriptors) withOne(fn func() error) error {
	if d.waiting.Load() == 0 {
		if err := fn(); !isTooMany(err) {
			return err
		}
	}
	began := time.Now()
	d.waiting.Add(1)
	defer d.waiting.Add(-1)
	d.turn <- struct{}{}
	defer func() { <-d.turn }()
	for pause := time.Microsecond; ; pause = min(2*pause, maxPause) {
		err := fn()
		if !isTooMany(err) {
			d.got = time.Now()
			return err
		}
		if d.closeOne(false) || d.syncOne() {
			continue
		}
		if time.Since(began) > maxWait && time.Since(d.got) > maxWait {
			return err
		}
		time.Sleep(pause) // calls use all files, or other code has the descriptors
	}
}

// syncOne syncs and closes a file, and reports whether it could. The disk of that file may be
// stalled, so other calls have their turn meanwhile.
func (d *descriptors) syncOne() bool {
	<-d.turn
	defer func() { d.turn <- struct{}{} }()
	return d.closeOne(true)
}

func isTooMany(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

func (d *descriptors) count() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.open)
}

// add notes that f is open.
func (d *descriptors) add(f *pooledFile) {
	d.mu.Lock()
	f.slot = len(d.open)
	d.open = append(d.open, f)
	d.mu.Unlock()
	if d.below != nil {
		d.below.exempt.Add(1)
	}
	d.use(f)
	if d.count() > d.most()+int(d.exempt.Load()) {
		d.closeOne(false)
	}
}

// shrink closes files of a strict Pool until it is within its limit, or all are in use.
func (d *descriptors) shrink() {
	for d.strict && d.count() > d.most() && (d.closeOne(false) || d.sweepFor(true, (*pooledFile).syncAndSuspend)) {
	}
}

// remove notes that f is closed.
func (d *descriptors) remove(f *pooledFile) {
	d.mu.Lock()
	defer d.mu.Unlock()
	last := len(d.open) - 1
	d.open[f.slot], d.open[last].slot = d.open[last], f.slot
	d.open[last] = nil
	d.open = d.open[:last]
	if d.below != nil {
		d.below.exempt.Add(-1)
	}
}

// closeOne closes an idle file, and reports whether there was one. If written is true, it also
// takes files that it must sync first.
func (d *descriptors) closeOne(written bool) bool {
	return d.sweepFor(written, func(f *pooledFile) bool { return f.suspend(written) })
}

// sweepFor moves the hand until suspend has closed a file, and reports whether it has. Unless written
// is true, it passes the files that need a sync.
func (d *descriptors) sweepFor(written bool, suspend func(*pooledFile) bool) bool {
	d.mu.Lock()
	for left := 2 * len(d.open); left > 0 && len(d.open) > 0; left-- { // the first round may only clear their marks
		if d.hand++; d.hand >= len(d.open) {
			d.hand = 0
		}
		f := d.open[d.hand]
		if !written && f.written.Load() != f.durable.Load() || f.used.Swap(false) {
			continue
		}
		d.mu.Unlock()
		if suspend(f) {
			return true
		}
		d.mu.Lock()
	}
	d.mu.Unlock()
	return false
}

// use marks f as used.
func (d *descriptors) use(f *pooledFile) {
	f.used.Store(true)
	d.closeLater()
}

// closeLater starts the timer of closeIdle, unless it runs. If the clock was set back, it starts
// another one.
func (d *descriptors) closeLater() {
	now := time.Now().UnixNano()
	next := d.sweep.Load()
	if (now >= next || next > now+int64(idleFor)) && d.sweep.CompareAndSwap(next, now+int64(idleFor)) {
		time.AfterFunc(idleFor, d.closeIdle)
	}
}

// closeIdle closes the read-only files that were not used since its last call. A file for writing
// keeps its descriptor until another file needs it. Otherwise the next write may fail, since the
// sockets of the process may have taken all descriptors.
func (d *descriptors) closeIdle() {
	d.mu.Lock()
	open := slices.Clone(d.open)
	d.mu.Unlock()
	again := false
	for _, f := range open {
		if f.used.Swap(false) {
			again = true
		} else if f.mode == ReadOnly {
			f.suspend(false)
		}
	}
	if again {
		d.closeLater()
	}
}
