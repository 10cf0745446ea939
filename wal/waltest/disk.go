package waltest

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/internal/ownfs"
)

var _ files.FS = (*Disk)(nil)

// Disk is a file system in memory, as one process sees it. It is a [files.FS] for the engine, and
// its method FS returns the file system for the log. It behaves like Unix: open files can be
// renamed, removed and replaced. The directories "/" and "." exist from the start. Names are
// cleaned as by filepath.Clean. Errors are *fs.PathError and *os.LinkError, like those of
// package os.
//
// All methods may be called concurrently. Calls that change something run one at a time, those
// of the log included.
type Disk struct {
	// Set at creation, then read only.
	twin
	sector int
	core   *memfs.Crash // shared by all processes
	faulty *memfs.Faulty
	trace  *memfs.Trace
	fs     vfs.FS // core, wrapped in faulty, trace and handle

	appending sync.Mutex // held while an append finds the end of the file and writes there

	mu struct {
		sync.Mutex // held during a call that changes something
		onChange   func(Call)
		left       int // changing calls until the process ends; negative: no limit
	}

	killed atomic.Bool // set under mu, and never cleared

	syncTime   atomic.Int64 // nanoseconds
	quickSyncs atomic.Bool  // syncTime has no effect: see saveWatcher
}

// twin makes wal.NewFS return [Disk.FS].
type twin = ownfs.Twin

// New returns an empty file system. sector is 512 or 4096, the size in bytes of the pieces that
// a power loss leaves old or new. New panics for any other size.
func New(sector int) *Disk {
	if sector != 512 && sector != 4096 {
		panic(fmt.Sprintf("waltest: sector of %d bytes, want 512 or 4096", sector))
	}
	return newDisk(memfs.NewCrash(sector), sector)
}

// newDisk returns the file system core as a new process sees it.
func newDisk(core *memfs.Crash, sector int) *Disk {
	d := &Disk{sector: sector, core: core}
	d.faulty = memfs.NewFaulty(core)
	d.trace = memfs.NewTrace(d.faulty)
	d.fs = vfs.Wrap(d.trace, d.handle)
	d.twin = twin{Of: d, Log: d.FS}
	d.mu.left = -1
	return d
}

// FS returns the file system for [wal.Options]. The calls of the log are traced, fail, and
// reach OnChange like those of the engine.
func (d *Disk) FS() wal.FS { return d.fs }

// OnChange sets a function that is called before each call that changes something (see
// [Call.Changes]), by the engine or by the log. With nil, none is called any more.
//
// In fn, [Disk.State] returns what a power loss at that moment may leave. Everything that the
// engine has acknowledged by then must survive. After the last call there is no call of fn, so
// call State there too.
//
// fn runs on the goroutine that makes the call, which may be one of the log's. Calls of fn do
// not overlap. fn must not change the file system, wait for a goroutine that does, or call
// OnChange, Kill or KillAt: that deadlocks.
func (d *Disk) OnChange(fn func(Call)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.onChange = fn
}

// State returns everything that a power loss now may leave. Later calls do not change it. It
// does not copy the files, so it is cheap enough to take before every call.
func (d *Disk) State() *State { return &State{vfs: d.core.State(), sector: d.sector} }

// Kill ends the process and returns the file system as the next process sees it. A changing
// call that is under way is completed first. After that, every call of d, its files and its FS
// returns fs.ErrClosed and changes nothing.
//
// The next process sees all bytes that were written, and no open files, locks or faults. Bytes
// that were not durable still are not, so a power loss may yet take them.
//
// A log that was open on d keeps its goroutines until it is closed. That Close returns an
// error.
func (d *Disk) Kill() *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.end()
	return newDisk(d.core, d.sector)
}

// KillAt ends the process before a later call that changes something: the next one if n is 0,
// the one after it if n is 1. A negative n cancels that. Call Kill afterwards for the file
// system of the next process.
func (d *Disk) KillAt(n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.left = n
}

// Killed reports whether the process has ended.
func (d *Disk) Killed() bool { return d.killed.Load() }

// end ends the process. The caller holds mu.
func (d *Disk) end() {
	if !d.killed.Swap(true) {
		d.core.Kill()
	}
}

// SetLimit limits the sum of the sizes of all files, in bytes. 0 means no limit. Existing files
// stay, even if they exceed it. A write that needs more space writes what fits and returns
// syscall.ENOSPC. The log sees the rest of the limit as free space, for the size of its segments
// and for [wal.Options.KeepFree]. The limit survives Kill. The disk of an [Image] has none.
func (d *Disk) SetLimit(bytes int64) { d.core.SetLimit(bytes) }

// Used returns the sum of the sizes of all files, in bytes. A removed file counts until it is
// closed.
func (d *Disk) Used() int64 { return d.core.Used() }

// Trace returns the calls since the last Trace that changed something, and those of Close. Each
// is a line with base names only, in the order in which the calls returned:
//
//	create snapshot.tmp
//	write snapshot.tmp 0+52
//	sync snapshot.tmp
//	close snapshot.tmp
//	rename snapshot.tmp snapshot
//	syncdir store
//
// A write has its offset and size in bytes. The line of a call that failed ends with ": " and
// the cause.
func (d *Disk) Trace() string { return d.trace.Take() }

// SetSyncTime makes each later Sync of a file sleep for took before it begins, as on a slow disk.
// Other calls go on meanwhile, so it works in a bubble of testing/synctest. The default is 0, also
// for the next process after Kill.
func (d *Disk) SetSyncTime(took time.Duration) { d.syncTime.Store(int64(took)) }

// handle is called for every call.
func (d *Disk) handle(c vfs.Call, do func(int) (int, error)) (int, error) {
	if c.Op == vfs.Sync && !d.quickSyncs.Load() {
		time.Sleep(time.Duration(d.syncTime.Load()))
	}
	if !c.Op.Mutates() && c.Op != vfs.Lock { // Lock may create a file
		return d.perform(c, do)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if call := callOf(c); call.Changes() {
		d.before(call)
	}
	n, err := d.perform(c, do)
	if err != nil && c.Op == vfs.Sync && !errors.Is(err, fs.ErrClosed) {
		_ = d.core.FailSync(c.Name) // it fails only for a file without a name, and nothing is left of that
	}
	return n, err
}

// before ends the process if it is time, or else calls onChange. The caller holds mu.
func (d *Disk) before(c Call) {
	if d.Killed() {
		return
	}
	if d.mu.left == 0 {
		d.end()
		return
	}
	if d.mu.left > 0 {
		d.mu.left--
	}
	if d.mu.onChange != nil {
		d.mu.onChange(c)
	}
}

func (d *Disk) perform(c vfs.Call, do func(int) (int, error)) (int, error) {
	if d.Killed() && c.Op != vfs.Close { // Close returns fs.ErrClosed by itself
		return 0, &fs.PathError{Op: c.Op.String(), Path: c.Name, Err: fs.ErrClosed}
	}
	return do(int(c.Size))
}
