package fuzz

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tidemark/tidemark/fuzz/oracle"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// Script is a sequence of operations on a log, one letter each. [Operations] lists them.
//
// Run it in a synctest bubble. Each call of the file system takes its own time on the clock of the
// bubble. So the background work of the log, such as sealing segments, always happens at the same
// place of the script.
type Script struct {
	Ops     string
	From    int // first operation with points, counted from 1; 0: Open
	Options wal.Options
	Unit    int  // bytes that the disk writes as a whole
	Lazy    bool // the background work of the log is slow
	Seed    uint64
	Copies  bool // the disk copies on write
	Few     bool // the process has as few descriptors as a log needs

	Break vfs.Handler // is around each call, to break it; may be nil

	strict bool // expect the promises of SyncAlways, whatever the policy is
}

// String names the script.
func (s Script) String() string {
	name := s.Ops
	if len(name) > 40 {
		name = name[:40] + "…"
	}
	return fmt.Sprintf("%q policy %d segment %d unit %d lazy %v seed %d copies %v few %v",
		name, s.Options.Sync, s.Options.SegmentSize, s.Unit, s.Lazy, s.Seed, s.Copies, s.Few)
}

// Point is a moment between two calls of the file system, at which a crash may happen.
type Point struct {
	State  *memfs.State
	Bounds Bounds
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
	History *History
	Points  []Point

	op       int       // index in Script.Ops, plus 1; 0: Open
	pendings []pending // asynchronous appends that no call has waited for
	payload  *rand.Rand
	count    int // records so far

	mu      sync.Mutex // held during each call that changes a file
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
func NewRun(s Script, disk *memfs.Crash, h *History) *Run {
	if s.Copies {
		disk.CopyOnWrite()
	}
	return &Run{Script: s, Disk: disk, History: h, payload: rand.New(rand.NewPCG(s.Seed, 1))}
}

// Execute runs s on a new disk and returns its points.
func (s Script) Execute() ([]Point, error) {
	r := NewRun(s, memfs.NewCrash(s.Unit), oracle.NewHistory(View{First: max(1, s.Options.FirstLSN)}))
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
		if err := r.do(op); err != nil {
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
	r.pending, r.Points = nil, nil
	r.Script.Break = inner
	r.Script.From, r.op = 0, 0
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
	if v, err := Look(r.Log); err != nil || v.Digest() != r.now().Digest() {
		return fmt.Errorf("script %v: the log was %v after Open, and is %v when read again: %w", r.Script, r.now(), v, err)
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
	o := r.Script.Options
	o.Codec = cmp.Or(o.Codec, Codec)
	fsys := vfs.Wrap(r.Disk, r.handler(r.process, r.Script.Break))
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
	v, err := Look(l)
	if err != nil {
		return err
	}
	if err := r.History.Bounds().Check(v, true); err != nil {
		return err
	}
	r.History.Found(v)
	r.pendings = nil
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
	if takes := r.takes; takes > 0 && c.Op == vfs.WriteAt && int(c.Size) > takes && c.Off >= segment.HeaderSize && strings.HasSuffix(c.Name, segment.Ext) {
		r.takes = 0
		n, err := do(takes)
		return n, errors.Join(err, syscall.ENOSPC)
	}
	if inner != nil {
		return inner(c, do)
	}
	return do(int(c.Size))
}

// pass lets time pass, on the clock of the bubble.
func pass(d time.Duration) { time.Sleep(d) }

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
		if d = 40 * time.Microsecond; r.Script.Lazy {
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
			r.History.Seen(r.Log.FirstLSN(), r.Log.LastLSN(), r.Log.Meta())
		}
		r.pending.Bounds = r.History.Bounds()
		r.Points = append(r.Points, *r.pending)
		if r.taken != nil {
			r.taken()
		}
	}
	r.pending = nil
}

// begin notes that an operation begins, which makes the log v. It returns its number.
func (r *Run) begin(v View) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.History.Begin(v)
}

// now returns the contents of the log after all operations so far.
func (r *Run) now() View {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.History.Now()
}

// all returns the number of the last operation so far.
func (r *Run) all() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.History.All()
}

// end notes how operation n ended. It returns err unless that is ErrNoSpace, which scripts cause on
// purpose.
func (r *Run) end(n int, durable bool, err error) error {
	if errors.Is(err, wal.ErrNoSpace) {
		return r.failed(n)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil && durable:
		r.History.Durable(n)
	case err == nil:
		r.History.Handed(n)
	}
	return err
}

// failed notes that operation n got ErrNoSpace. It waits for all pending appends, to learn which of
// them did too.
func (r *Run) failed(n int) error {
	kept := -1
	for _, o := range r.pendings {
		err := o.p.Wait(context.Background())
		switch {
		case err == nil:
			kept = max(kept, o.n)
		case errors.Is(err, wal.ErrNoSpace):
			n = min(n, o.n)
		default:
			return err
		}
	}
	r.pendings = nil
	if kept >= n {
		return fmt.Errorf("operation %d got ErrNoSpace, but the later operation %d succeeded", n, kept)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if n <= r.History.NewestDurable() {
		return fmt.Errorf("operation %d got ErrNoSpace, but operation %d was durable", n, r.History.NewestDurable())
	}
	r.History.Failed(n)
	if kept >= 0 {
		r.History.Durable(kept)
	}
	return nil
}

// record returns a new record of size bytes. Large ones have a long run of zeros.
func (r *Run) record(size int) string {
	r.count++
	end := size * 3 / 4 // of the zeros
	if Codec != nil && size >= 600 {
		size += size / 16 // so it fills its segment as without a codec, compressed or not
		end = size * 5 / 16
	}
	b := make([]byte, size)
	copy(b, fmt.Sprintf("r%d.", r.count))
	for i := 6; i < size; i++ {
		if size < 600 || i < size/4 || i > end {
			b[i] = byte(r.payload.IntN(256))
		}
	}
	return string(b)
}

// always reports whether appends return only when they are durable.
func (r *Run) always() bool { return r.Script.strict || r.Script.Options.Sync == wal.SyncAlways }

// append appends a record of size bytes.
func (r *Run) append(size int) error {
	data := r.record(size)
	v := r.now().Append(data)
	n := r.begin(v)
	lsn, err := r.Log.Append([]byte(data))
	if err == nil && lsn != v.Last() {
		return fmt.Errorf("append got LSN %d, want %d", lsn, v.Last())
	}
	return r.end(n, r.always(), err)
}

// async appends count records of size bytes with AppendAsync, and does not wait for them.
func (r *Run) async(count, size int) error {
	for range count {
		data := r.record(size)
		n := r.begin(r.now().Append(data))
		p, err := r.Log.AppendAsync([]byte(data))
		if err = r.ordered(n, p, err); err != nil {
			return err
		}
	}
	return nil
}

// pending is an asynchronous append that no call has waited for yet.
type pending struct {
	n int // its number in the history
	p wal.Pending
}

// ordered notes the result of an asynchronous append, the newest operation, which has number n.
func (r *Run) ordered(n int, p wal.Pending, err error) error {
	if err != nil {
		return r.end(n, false, err)
	}
	if last := r.now().Last(); p.Last != last {
		return fmt.Errorf("append got LSN %d, want %d", p.Last, last)
	}
	r.pendings = append(r.pendings, pending{n, p})
	return nil
}

// sync calls Sync. ErrNoSpace from it is about earlier asynchronous appends.
func (r *Run) sync() error {
	all := r.all()
	err := r.Log.Sync()
	if errors.Is(err, wal.ErrNoSpace) {
		if len(r.pendings) == 0 {
			return fmt.Errorf("sync reports a lost append, but none is pending: %w", err)
		}
		return r.failed(all + 1)
	}
	return r.end(all, true, err)
}
