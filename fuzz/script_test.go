package fuzz

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tidemark/tidemark/internal/testkit/minimal"
	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

const dir = oracle.Dir

// Codec is that of all scripts and fuzz targets that name none. It is nil, unless the tests run in
// adapter/compress/with-codec.sh.
var Codec *wal.Codec

// Script is a sequence of operations on a log, one letter each. [Operations] lists them.
//
// Run it in a synctest bubble. Each call of the file system takes its own time on the clock of the
// bubble. So the background work of the log, such as sealing segments, always happens at the same
// place of the script.
type Script struct {
	Ops     string
	Drawn   []oracle.Kind // for each letter [Draw] in Ops
	From    int           // first operation with points, counted from 1; 0: Open
	Options wal.Options
	Unit    int  // bytes that the disk writes as a whole
	Lazy    bool // the background work of the log is slow
	Seed    uint64
	Copies  bool // the disk copies on write
	Few     bool // the process has as few descriptors as a log needs
	Minimal bool // the log runs on a minimal files.FS

	Break vfs.Handler // is around each call, to break it; may be nil

	strict bool // expect the promises of SyncAlways, whatever the policy is
}

// String names the script.
func (s Script) String() string {
	name := s.Ops
	if len(name) > 40 {
		name = name[:40] + "…"
	}
	if len(s.Drawn) > 0 {
		name += fmt.Sprint(s.Drawn)
	}
	return fmt.Sprintf("%q policy %d segment %d unit %d lazy %v seed %d copies %v few %v minimal %v",
		name, s.Options.Sync, s.Options.SegmentSize, s.Unit, s.Lazy, s.Seed, s.Copies, s.Few, s.Minimal)
}

// logOptions returns the options with which the script's log opens.
func (s Script) logOptions() wal.Options {
	o := s.Options
	o.Codec = cmp.Or(o.Codec, Codec)
	return o
}

// Point is a moment between two calls of the file system, at which a crash may happen.
type Point struct {
	State  *memfs.State
	Bounds oracle.Bounds
	Op     byte   // the operation of the script that was running; 0: Open
	After  vfs.Op // the last call before the crash
	Number int    // of that call
}

// fewDescriptors are for the lock of a log, FRONT, the active segment and another file.
const fewDescriptors = 4

// Run is one execution of a script.
type Run struct {
	Script  Script
	Disk    *memfs.Crash
	Log     *wal.Log
	History *oracle.History
	Points  []Point

	// Owned by the goroutine of the script.
	driver  *oracle.Driver // of Log
	payload *rand.Rand
	count   int // records so far
	drawn   int // operations of Script.Drawn so far

	mu      sync.Mutex // held during each call that changes a file
	op      int        // index in Script.Ops, plus 1; 0: Open
	calls   int        // that changed a file
	pending *Point     // the newest point, until the next call
	process int        // number of the process; calls of earlier ones fail
	takes   int        // bytes that the disk takes of the next larger write to a segment; 0: all
	off     bool       // no more points

	// Each may be nil.
	taken  func()       // called when a point is complete
	died   func() error // called by Again when the process has ended
	opened func() error // called by Again when the log is open
}

// NewRun prepares the execution of s on a disk that has a log with the history h.
func NewRun(s Script, disk *memfs.Crash, h *oracle.History) *Run {
	if s.Copies {
		disk.CopyOnWrite()
	}
	return &Run{Script: s, Disk: disk, History: h, payload: rand.New(rand.NewPCG(s.Seed, 1))}
}

// Execute runs s on a new disk and returns its points.
func (s Script) Execute() ([]Point, error) {
	r := NewRun(s, memfs.NewCrash(s.Unit), oracle.NewHistory(oracle.View{First: max(1, s.Options.FirstLSN)}))
	err := r.All()
	return r.Points, err
}

// All opens the log, runs all operations, and ends the process without a Close.
func (r *Run) All() error {
	defer r.End()
	return r.Go()
}

// Go opens the log and runs all operations. It stops at the first error other than ErrNoSpace.
func (r *Run) Go() error {
	if err := r.Open(); err != nil {
		return fmt.Errorf("script %v: %w", r.Script, err)
	}
	for i, op := range []byte(r.Script.Ops) {
		r.at(i + 1)
		if err := r.runLetter(op); err != nil {
			return fmt.Errorf("script %v: operation %d, %c: %w", r.Script, i, op, err)
		}
	}
	r.at(len(r.Script.Ops) + 1)
	return nil
}

// at notes which operation is running.
func (r *Run) at(op int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.op = op
}

// Again ends the process, opens the log in the same boot, appends a record and ends again. All
// points are from this second process. inner is around each of its calls, and may be nil.
func (r *Run) Again(inner vfs.Handler) error {
	defer r.End()
	r.Kill()
	r.mu.Lock()
	r.pending = nil
	r.Points = nil
	r.Script.Break = inner
	r.Script.From = 0
	r.op = 0
	r.mu.Unlock()
	if r.died != nil {
		if err := r.died(); err != nil {
			return err
		}
	}
	if err := r.Open(); err != nil {
		return fmt.Errorf("script %v: opened again: %w", r.Script, err)
	}
	if r.opened != nil {
		if err := r.opened(); err != nil {
			return err
		}
	}
	if err := r.driver.CheckVisible(); err != nil {
		return fmt.Errorf("script %v: read again after Open: %w", r.Script, err)
	}
	return r.append(700)
}

// End completes the last point and ends the process.
func (r *Run) End() {
	r.mu.Lock()
	r.flush()
	r.off = true
	r.mu.Unlock()
	r.Kill()
}

// Kill ends the process. Its goroutines may go on, but change no file any more.
func (r *Run) Kill() {
	r.mu.Lock()
	r.process++
	r.mu.Unlock()
	r.Disk.Kill()
	if r.Log != nil {
		_ = r.Log.Close() // ends the goroutines
	}
}

// Open opens the log. The history must allow its contents. A new history begins with them.
func (r *Run) Open() error {
	o := r.Script.logOptions()
	fsys := vfs.Wrap(r.Disk, r.handler(r.process, r.Script.Break))
	if r.Script.Minimal && !r.Script.Few { // its Stat of a directory takes a descriptor
		fsys = minimal.Log(fsys)
	}
	if r.Script.Few {
		r.Disk.SetOpen(fewDescriptors)
		fsys = vfs.NewPool(fsys, fewDescriptors)
	}
	o.FS = vfs.Wrap(fsys, r.lasts)
	l, err := wal.Open(dir, &o)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Log = l
	v, err := oracle.CheckOpened(l, r.History.Bounds().AfterKill())
	if err != nil {
		return err
	}
	r.History.Found(v)
	if r.Script.strict {
		o.Sync = wal.SyncAlways
	}
	r.driver = oracle.NewDriver(l, o, r.History, r.excuse)
	return nil
}

// excuse accepts ErrNoSpace, which scripts cause on purpose. It must be a certain loss.
func (r *Run) excuse(o oracle.Op, err error) error {
	switch {
	case !errors.Is(err, wal.ErrNoSpace), errors.Is(err, wal.ErrUnknownOutcome):
		return err
	case o.Kind == oracle.Sync && len(r.driver.Pending()) == 0:
		return fmt.Errorf("sync reports a lost append, but none is pending: %w", err)
	}
	return nil
}

// handler returns the handler for the calls of that process. It notes a point after each call that
// changes a file. inner is around each call, and may be nil.
func (r *Run) handler(process int, inner vfs.Handler) vfs.Handler {
	return func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if !c.Op.Mutates() {
			return do(int(c.Size))
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.calls++
		if r.process != process {
			return 0, fs.ErrClosed
		}
		r.flush()
		n, err := r.call(c, do, inner)
		if r.op >= r.Script.From && !r.off {
			r.pending = &Point{State: r.Disk.State(), Op: r.letter(), After: c.Op, Number: r.calls}
		}
		return n, err
	}
}

// call does the call, unless inner or a full disk changes its effect. Requires mu.
func (r *Run) call(c vfs.Call, do func(int) (int, error), inner vfs.Handler) (int, error) {
	writesGroup := c.Op == vfs.WriteAt && c.Off >= segment.HeaderSize && strings.HasSuffix(c.Name, segment.Ext)
	if takes := r.takes; writesGroup && takes > 0 && int(c.Size) > takes {
		r.takes = 0
		n, err := do(takes)
		return n, errors.Join(err, syscall.ENOSPC)
	}
	if inner != nil {
		return inner(c, do)
	}
	return do(int(c.Size))
}

// lasts makes each call of the log take time. It must be around a Pool, and not within it: the
// clock of the bubble stands still while a goroutine waits for a mutex of the Pool.
func (r *Run) lasts(c vfs.Call, do func(int) (int, error)) (int, error) {
	if c.Op.Mutates() {
		pass(r.duration(c))
	}
	return do(int(c.Size))
}

// duration returns how long a call takes. It depends on the call alone, so two calls that begin at
// the same time always end in the same order.
func (r *Run) duration(c vfs.Call) time.Duration {
	d := 10 * time.Microsecond
	switch {
	case c.Op == vfs.Sync || c.Op == vfs.SyncDir:
		d = 100 * time.Microsecond
	case c.Op == vfs.Remove || c.Op == vfs.Truncate || strings.HasSuffix(c.Name, ".tmp"):
		d = 40 * time.Microsecond
		if r.Script.Lazy {
			d = 700 * time.Microsecond
		}
	}
	return d + time.Duration(xxhash.Sum64String(fmt.Sprint(c))%9999)
}

func (r *Run) letter() byte {
	if r.op == 0 || r.op > len(r.Script.Ops) {
		return 0
	}
	return r.Script.Ops[r.op-1]
}

// flush completes the newest point before the next call begins: until then, the log may have made
// more promises. Requires mu.
func (r *Run) flush() {
	if r.pending != nil && !r.off {
		if r.Log != nil && r.Script.Options.Sync == wal.SyncAlways {
			_ = r.History.Seen(r.Log, wal.SyncAlways) // in the middle of an operation, no view may fit
		}
		r.pending.Bounds = r.History.Bounds()
		r.Points = append(r.Points, *r.pending)
		if r.taken != nil {
			r.taken()
		}
	}
	r.pending = nil
}
