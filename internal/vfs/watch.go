package vfs

import (
	"path/filepath"
	"sync"
	"time"
)

// Watched is a locked directory that notices calls that hang. It watches the calls that a commit
// can wait for: those that create, rename, write, enlarge, cut or sync a file in the directory, and
// SyncDir and [SpaceOf]. It does not watch other directories, which may be on another disk.
//
// A call takes a slot and reads the clock. It starts the timer only if that does not run. The timer
// stops when it finds no call to wait for. So a busy directory has one wake-up in each period of
// [Watched.Notify], and an idle one has none.
type Watched struct {
	LockedDir
	path string

	mu     sync.Mutex
	calls  []watchedCall
	after  time.Duration
	notify func(c Call, age time.Duration) // nil: before Notify, and after Close
	timer  *time.Timer
	armed  bool // timer runs
}

// watchedCall is the slot of a call that runs.
type watchedCall struct {
	op       Op
	name     string
	began    time.Time // zero: the slot is free
	notified bool
}

// Watch returns dir, which is at path, with its calls watched.
func Watch(dir LockedDir, path string) *Watched {
	return &Watched{LockedDir: dir, path: filepath.Clean(path)}
}

// Notify makes w call fn once for each call that has run for after, while it still runs. fn must
// not block, nor use w. It is not called after Close. Call Notify once, while no call runs.
func (w *Watched) Notify(after time.Duration, fn func(c Call, age time.Duration)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.after, w.notify = after, fn
}

// Age returns how long the oldest call has run, or 0 if none runs. It waits for no call.
func (w *Watched) Age() (age time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.calls {
		if !c.began.IsZero() {
			age = max(age, time.Since(c.began))
		}
	}
	return age
}

// begin notes that a call begins, and returns its slot for end.
func (w *Watched) begin(op Op, name string) (slot int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for slot < len(w.calls) && !w.calls[slot].began.IsZero() {
		slot++
	}
	if slot == len(w.calls) {
		w.calls = append(w.calls, watchedCall{})
	}
	w.calls[slot] = watchedCall{op: op, name: name, began: time.Now()}
	if !w.armed && w.notify != nil {
		w.arm(w.after)
	}
	return slot
}

func (w *Watched) end(slot int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls[slot].began = time.Time{}
}

// arm makes look run after d. Requires mu.
func (w *Watched) arm(d time.Duration) {
	if w.armed = true; w.timer == nil {
		w.timer = time.AfterFunc(d, w.look)
	} else {
		w.timer.Reset(d)
	}
}

// look reports the calls that hang, and starts the timer for the oldest of the others.
func (w *Watched) look() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.armed = false
	oldest := time.Duration(-1)
	for i := range w.calls {
		c := &w.calls[i]
		if c.began.IsZero() || c.notified || w.notify == nil {
			continue
		}
		age := time.Since(c.began)
		if c.notified = age >= w.after; c.notified {
			w.notify(Call{Op: c.op, Name: c.name}, age)
		} else {
			oldest = max(oldest, age)
		}
	}
	if oldest >= 0 {
		w.arm(w.after - oldest)
	}
}

// Close implements [LockedDir].
func (w *Watched) Close() error {
	w.mu.Lock()
	if w.notify = nil; w.timer != nil {
		w.timer.Stop()
	}
	w.mu.Unlock()
	return w.LockedDir.Close()
}

func (w *Watched) has(name string) bool { return filepath.Dir(name) == w.path }

// Create implements [FS].
func (w *Watched) Create(name string) (File, error) {
	if !w.has(name) {
		return w.LockedDir.Create(name)
	}
	defer w.end(w.begin(Create, name))
	f, err := w.LockedDir.Create(name)
	if err != nil {
		return nil, err
	}
	return &watchedFile{f, w, name}, nil
}

// Open implements [FS].
func (w *Watched) Open(name string, mode Mode) (File, error) {
	f, err := w.LockedDir.Open(name, mode)
	if err != nil || mode == ReadOnly || !w.has(name) {
		return f, err
	}
	return &watchedFile{f, w, name}, nil
}

// Rename implements [FS].
func (w *Watched) Rename(from, to string) error {
	if w.has(to) {
		defer w.end(w.begin(Rename, from))
	}
	return w.LockedDir.Rename(from, to)
}

// RenameNew implements [FS].
func (w *Watched) RenameNew(from, to string) error {
	if w.has(to) {
		defer w.end(w.begin(Rename, from))
	}
	return w.LockedDir.RenameNew(from, to)
}

// SyncDir implements [FS].
func (w *Watched) SyncDir(dir string) error {
	if filepath.Clean(dir) == w.path {
		defer w.end(w.begin(SyncDir, dir))
	}
	return w.LockedDir.SyncDir(dir)
}

func (w *Watched) space(dir string) (Space, error) {
	if filepath.Clean(dir) == w.path {
		defer w.end(w.begin(Stat, dir))
	}
	return w.LockedDir.space(dir)
}

// watchedFile is a file of a Watched that is open for writing.
type watchedFile struct {
	File
	w    *Watched
	name string
}

func (f *watchedFile) Renamed(name string) {
	f.name = name
	f.File.Renamed(name)
}

func (f *watchedFile) WriteAt(p []byte, off int64) (int, error) {
	defer f.w.end(f.w.begin(WriteAt, f.name))
	return f.File.WriteAt(p, off)
}

func (f *watchedFile) Allocate(size int64) error {
	defer f.w.end(f.w.begin(Allocate, f.name))
	return f.File.Allocate(size)
}

func (f *watchedFile) Zero(off, end int64) (bool, error) {
	defer f.w.end(f.w.begin(Zero, f.name))
	return f.File.Zero(off, end)
}

func (f *watchedFile) Clear(off int64) error {
	defer f.w.end(f.w.begin(Clear, f.name))
	return f.File.Clear(off)
}

func (f *watchedFile) Truncate(size int64) error {
	defer f.w.end(f.w.begin(Truncate, f.name))
	return f.File.Truncate(size)
}

func (f *watchedFile) Sync() error {
	defer f.w.end(f.w.begin(Sync, f.name))
	return f.File.Sync()
}
