package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
)

// pooledFile is an open file of a [Pool]. It has a descriptor while it is used, and for some time
// after.
type pooledFile struct {
	pool *Pool
	mode Mode
	id   FileID // tells the file from a later one of its name

	// users is the number of calls that use base, plus fileOpen while base is open for new calls.
	// Then a call adds itself without mu, and base stays open until the call subtracts itself.
	// Without fileOpen, a call needs mu to begin. Adding or removing fileOpen needs mu too.
	users atomic.Int64
	base  File        // nil: closed until the next call
	used  atomic.Bool // since the hand of the Pool last came by
	slot  int         // its index in descriptors.open; under descriptors.mu

	mu     mutex
	name   string
	closed bool

	// A sync reports an error only once, so syncs take turns. suspend syncs while the file has no user.
	syncing mutex
	lost    error // of a failed sync by the Pool

	// A call that writes adds 1 to written when it begins, and again when it ends. Sync sets
	// durable to the value of written before the sync. So if they are equal, everything is durable:
	// no write has begun or ended since.
	written, durable atomic.Uint64
	failed           atomic.Bool // a sync has failed: a new descriptor may not report that

	// owed counts the calls of Truncate and WaiveSync, and paid those before the last sync.
	// After these calls the Pool may close the file, but Sync must open it again.
	owed, paid atomic.Uint64

	follows atomic.Bool // see SyncsFollow
}

// mutex is a *sync.Mutex or a chanMutex.
type mutex interface {
	sync.Locker
	TryLock() bool
}

// chanMutex is a mutex made of a channel. Its holder may sleep while it waits for a descriptor or a
// simulated disk, and testing/synctest advances its clock only if the others wait for a channel.
type chanMutex chan struct{}

func (m chanMutex) Lock()   { m <- struct{}{} }
func (m chanMutex) Unlock() { <-m }

func (m chanMutex) TryLock() bool {
	select {
	case m <- struct{}{}:
		return true
	default:
		return false
	}
}

// fileOpen is far above any number of users.
const fileOpen = 1 << 32

// acquire adds a user of the file, and opens the file if it is closed.
func (f *pooledFile) acquire(op string) (File, error) {
	for n := f.users.Load(); n >= fileOpen; n = f.users.Load() {
		if f.users.CompareAndSwap(n, n+1) {
			if !f.used.Load() {
				f.pool.use(f)
			}
			return f.base, nil
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil, PathError(op, f.name, fs.ErrClosed)
	}
	if f.users.Load() < fileOpen {
		switch err := f.open(); {
		case errors.Is(err, ErrRemoved):
			return nil, err
		case err != nil:
			return nil, &notOpenError{err}
		}
	}
	f.users.Add(1)
	return f.base, nil
}

// open opens the file again. Requires mu.
func (f *pooledFile) open() error {
	var base File
	err := f.pool.withOne(func() (err error) {
		base, err = f.pool.FS.Open(f.name, f.mode)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return PathError("open", f.name, errNameless)
	}
	if err != nil {
		return err
	}
	id, err := idOf(base)
	if err == nil && id != f.id {
		err = PathError("open", f.name, fmt.Errorf("%w: %w: another file has its name", ErrRemoved, fs.ErrNotExist))
	}
	if err != nil {
		_ = base.Close() // err is the cause
		return err
	}
	if f.follows.Load() {
		base.SyncsFollow()
	}
	f.base = base
	f.users.Store(fileOpen)
	f.pool.add(f)
	return nil
}

// idOf returns the id of a file. If a Pool below has the file, that takes no call.
func idOf(file File) (FileID, error) {
	if f, ok := file.(*pooledFile); ok {
		return f.id, nil
	}
	info, err := file.Stat()
	return info.ID, err
}

func (f *pooledFile) release() {
	if f.users.Add(-1) == 0 { // Close was called, and this was the last user
		_ = f.base.Close() // it makes nothing durable
		f.pool.remove(f)
	}
}

// suspend closes the file until its next call, and reports whether it did. It does not close a file
// in use. If a write is not durable yet, it closes the file only if written is true, after a sync.
//
// It looks at the writes twice, since one may come before it has taken fileOpen:
//
//	WriteAt                             suspend
//	                                    sees that everything is durable
//	adds itself to users
//	writes, and subtracts itself
//	                                    takes fileOpen from users: no call can begin
//	                                    sees the write, and gives fileOpen back
func (f *pooledFile) suspend(written bool) bool {
	if dirty := f.written.Load() != f.durable.Load(); dirty && !written || !f.mu.TryLock() {
		return false
	}
	defer f.mu.Unlock()
	if f.closed || f.failed.Load() || !f.users.CompareAndSwap(fileOpen, 0) {
		return false
	}
	if f.written.Load() != f.durable.Load() {
		if !written {
			f.users.Store(fileOpen)
			return false
		}
		if f.lost = f.base.Sync(); f.lost != nil {
			f.failed.Store(true)
			f.users.Store(fileOpen)
			return false
		}
		f.durable.Store(f.written.Load())
	}
	_ = f.base.Close() // all is durable
	f.base = nil
	f.pool.remove(f)
	return true
}

// syncAndSuspend is suspend(true), except that reads of the file go on during the sync.
func (f *pooledFile) syncAndSuspend() bool {
	if f.failed.Load() || !f.users.CompareAndSwap(fileOpen, fileOpen+1) {
		return false
	}
	f.syncing.Lock()
	if f.lost == nil {
		f.lost = f.sync(f.base)
	}
	f.syncing.Unlock()
	f.release()
	return f.suspend(false)
}

// Acquire implements [File].
func (f *pooledFile) Acquire() error {
	_, err := f.acquire("open")
	return err
}

// Release implements [File].
func (f *pooledFile) Release() { f.release() }

// Close implements [File].
func (f *pooledFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return PathError("close", f.name, fs.ErrClosed)
	}
	f.closed = true
	if f.users.Load() < fileOpen || f.users.Add(-fileOpen) > 0 {
		return nil
	}
	defer f.pool.remove(f)
	return f.base.Close()
}

// Renamed implements [File].
func (f *pooledFile) Renamed(name string) {
	f.syncing.Lock() // the Pool may be syncing the file
	defer f.syncing.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.name = name
	if f.users.Load() < fileOpen {
		return
	}
	f.base.Renamed(name)
	if base, ok := f.base.(staler); ok && base.isStale() {
		f.renew()
	}
}

// A staler is a file whose descriptor may not outlast a rename. On a Windows drive under WSL 2, fstat
// looks for the name by which the file was opened.
type staler interface{ isStale() bool }

// renew replaces the descriptor of a file without users. If the open fails, the next call tries it again.
// Requires syncing and mu.
func (f *pooledFile) renew() {
	if !f.users.CompareAndSwap(fileOpen, 0) {
		return
	}
	err := f.base.Close()
	f.base = nil
	f.pool.remove(f)
	if f.written.Load() != f.durable.Load() {
		f.owed.Add(1)   // so Sync opens the file
		if err != nil { // the writes may be lost, and the new descriptor would not report that
			f.lost = err
			f.failed.Store(true)
		}
	}
	_ = f.open()
}

// ReadAt implements [File].
func (f *pooledFile) ReadAt(p []byte, off int64) (int, error) {
	base, err := f.acquire("read")
	if err != nil {
		return 0, err
	}
	defer f.release()
	return base.ReadAt(p, off)
}

// write calls fn, which writes to the file or enlarges it.
func (f *pooledFile) write(op string, fn func(base File) error) error {
	f.written.Add(1)
	defer f.written.Add(1)
	return f.with(op, fn)
}

// with calls fn, which writes no bytes. fn may make the file shorter. The Pool need not sync that before
// it closes the file, since the disk cannot report an error for it later.
func (f *pooledFile) with(op string, fn func(base File) error) error {
	base, err := f.acquire(op)
	if err != nil {
		return err
	}
	defer f.release()
	return fn(base)
}

// WriteAt implements [File].
func (f *pooledFile) WriteAt(p []byte, off int64) (n int, err error) {
	base, err := f.acquire("write")
	if err != nil {
		return 0, err
	}
	defer f.release()
	f.pool.shrink()
	f.written.Add(1)
	defer f.written.Add(1)
	return base.WriteAt(p, off)
}

// Allocate implements [File].
func (f *pooledFile) Allocate(size int64) error {
	return f.write("allocate", func(base File) error { return base.Allocate(size) })
}

// Zero implements [File].
func (f *pooledFile) Zero(off, end int64) (use bool, err error) {
	err = f.write("zero", func(base File) (err error) {
		use, err = base.Zero(off, end)
		return err
	})
	return use, err
}

// Truncate implements [File].
func (f *pooledFile) Truncate(size int64) error {
	defer f.owed.Add(1)
	return f.with("truncate", func(base File) error { return base.Truncate(size) })
}

// Clear implements [File].
func (f *pooledFile) Clear(off int64) error {
	return f.write("clear", func(base File) error { return base.Clear(off) })
}

// Sync implements [File]. If the Pool has closed the file, its bytes are durable already.
func (f *pooledFile) Sync() error {
	if f.users.Load() < fileOpen && f.suspended() && f.owed.Load() == f.paid.Load() {
		return nil
	}
	base, err := f.acquire("sync")
	if err != nil {
		return err
	}
	defer f.release()
	f.syncing.Lock()
	defer f.syncing.Unlock()
	if f.lost != nil { // only now: until acquire, the Pool could begin a sync
		return f.lost
	}
	return f.sync(base)
}

// sync syncs base, which the caller has acquired. Requires syncing.
func (f *pooledFile) sync(base File) error {
	written, owed := f.written.Load(), f.owed.Load()
	if err := base.Sync(); err != nil {
		f.failed.Store(true)
		return err
	}
	f.durable.Store(written)
	f.paid.Store(owed)
	return nil
}

// suspended reports whether the Pool has closed the file until its next call.
func (f *pooledFile) suspended() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.closed && f.users.Load() < fileOpen
}

// Stat implements [File].
func (f *pooledFile) Stat() (Info, error) {
	base, err := f.acquire("stat")
	if err != nil {
		return Info{}, err
	}
	defer f.release()
	return base.Stat()
}

// SyncsFollow implements [File].
func (f *pooledFile) SyncsFollow() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.follows.Store(true); f.users.Load() >= fileOpen {
		f.base.SyncsFollow()
	}
}

// WaiveSync implements [File]. A Pool that is not strict rarely has to sync a file, so it still does.
func (f *pooledFile) WaiveSync() {
	if f.pool.strict {
		f.waive()
	}
}

func (f *pooledFile) waive() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if below, ok := f.base.(*pooledFile); ok {
		below.waive()
	}
	f.owed.Add(1)
	f.durable.Store(f.written.Load())
}

// Spare implements [File].
func (f *pooledFile) Spare(size int64) error {
	base, err := f.acquire("allocate")
	if err != nil {
		return err
	}
	defer f.release()
	return base.Spare(size)
}

// Forget implements [File].
func (f *pooledFile) Forget(off, end int64) {
	if base, err := f.acquire("fadvise"); err == nil {
		defer f.release()
		base.Forget(off, end)
	}
}

// InPlace implements [File].
func (f *pooledFile) InPlace() bool {
	base, err := f.acquire("stat")
	if err != nil {
		return false
	}
	defer f.release()
	return base.InPlace()
}
