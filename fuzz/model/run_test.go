package model

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/minimal"
	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

const (
	dir       = "log"
	syncEvery = 100 * time.Millisecond
	maxRecord = 5000 // bytes

	// What a promise about time may be late by: what calls of the file system take.
	late = 15 * time.Millisecond
)

// View is the contents of a log.
type View = oracle.View

var ctx = context.Background()

// run is a script on its way. Its fields belong to the goroutine of the script.
type run struct {
	script
	disk    *memfs.Crash
	history *oracle.History
	hits    map[string]int // what was reached, how often
	covered wal.LSN        // for the next Open; 0: none
	limited bool           // there is a limit of space
	count   int            // of records so far: none is like another

	// Of the present process.
	process   *process
	log       *wal.Log // nil before the first Open
	driver    *oracle.Driver
	readers   []*oracle.Reader
	followers []*follower
	viewer    *wal.Log
	engine    wal.LSN // where the engine believes that the log ends, plus 1

	// Of the operation under way.
	floor     int  // History.NewestHanded before it
	lostAsync bool // a Wait has reported a loss
}

// process is what the calls of one process of a run go through.
type process struct {
	disk  *memfs.Crash
	mu    sync.Mutex // taken for a call that changes something
	ended bool
	fuse  int // so many calls from now on the disk fails; 0: it does not
	how   int // and how it does
	takes int // bytes of the next larger write to a segment for which there is space, once; 0: all
	dead  bool
}

func (p *process) handle(c vfs.Call, do func(int) (int, error)) (int, error) {
	if !c.Op.Mutates() {
		return do(int(c.Size))
	}
	time.Sleep(duration(c)) // the bubble's clock
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return 0, fs.ErrClosed
	}
	if p.fuse > 0 {
		p.fuse--
		if p.fuse == 0 {
			p.dead = true
			return p.fail(c, do)
		}
	}
	if p.dead {
		return p.refuse(c)
	}
	writesGroup := c.Op == vfs.WriteAt && filepath.Ext(c.Name) == segment.Ext && c.Off >= segment.HeaderSize
	if n := p.takes; writesGroup && n > 0 && int(c.Size) > n {
		p.takes = 0
		n, err := do(n)
		return n, errors.Join(err, syscall.ENOSPC)
	}
	return do(int(c.Size))
}

// fail is the first call that fails: without any effect, after a part of it, or
// after all of it.
func (p *process) fail(c vfs.Call, do func(int) (int, error)) (int, error) {
	switch {
	case p.how%3 == 1 && c.Op == vfs.WriteAt:
		n, _ := do(int(c.Size) / 2)
		return n, syscall.EIO
	case p.how%3 == 2:
		_, _ = do(int(c.Size))
		return 0, syscall.EIO
	}
	return p.refuse(c)
}

func (p *process) refuse(c vfs.Call) (int, error) {
	if c.Op == vfs.Sync {
		_ = p.disk.FailSync(c.Name)
	}
	return 0, syscall.EIO
}

// broken reports whether the disk has begun to fail.
func (p *process) broken() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dead
}

// failing reports whether the disk fails, or will.
func (p *process) failing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dead || p.fuse > 0
}

// take lets the next larger write to a segment find space for so many bytes only;
// 0: for all.
func (p *process) take(bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.takes = bytes
}

// light lets the disk fail after so many more calls.
func (p *process) light(calls, how int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fuse = calls
	p.how = how
}

// duration is how long a call takes. Two calls at the same time end in the same
// order every time, since they differ.
func duration(c vfs.Call) time.Duration {
	d := 10 * time.Microsecond
	if c.Op == vfs.Sync || c.Op == vfs.SyncDir {
		d = 100 * time.Microsecond
	}
	h := uint64(c.Op) + 1
	for _, b := range []byte(c.Name) {
		h = (h ^ uint64(b)) * 0x100000001b3
	}
	h = (h ^ uint64(c.Off)) * 0x100000001b3
	h = (h ^ uint64(c.Size)) * 0x100000001b3
	return d + time.Duration((h>>20)%9973)
}

// execute runs s, and counts in hits what it reached. It must be called in a bubble.
func execute(s script, hits map[string]int) error {
	r := &run{script: s, hits: hits, disk: memfs.NewCrash(s.unit), history: oracle.NewHistory(View{First: s.first})}
	defer r.end()
	if err := r.open(&process{disk: r.disk}); err != nil {
		return err
	}
	for i, o := range s.ops {
		err := r.step(o)
		if err == nil {
			err = r.see()
		}
		if err == nil && r.process.broken() && o.kind != opFault {
			err = r.afterFault(o)
		}
		if err != nil {
			return fmt.Errorf("operation %d, %v: %w", i, o, err)
		}
	}
	if err := r.reopen(); err != nil {
		return fmt.Errorf("at the end: %w", err)
	}
	return r.look()
}

// open opens the log in a new process.
func (r *run) open(p *process) error {
	r.process = p
	opts := r.options(vfs.Wrap(r.disk, p.handle))
	l, err := wal.Open(dir, opts)
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	r.log = l
	v, err := oracle.CheckOpened(l, r.history.Bounds().AfterKill())
	if err != nil {
		return err
	}
	if v.Last() < r.covered {
		return fmt.Errorf("the log is %v, and LSN %d is covered", v, r.covered)
	}
	r.history.Found(v)
	r.driver = oracle.NewDriver(l, *opts, r.history, r.excuse)
	r.engine = v.Last() + 1
	r.floor = 0
	return nil
}

func (r *run) options(fsys wal.FS) *wal.Options {
	if r.seed%5 == 2 {
		fsys = minimal.Log(fsys)
	}
	exists := r.log != nil
	o := &wal.Options{FS: fsys, SegmentSize: r.segment, MaxRecordSize: maxRecord, FirstLSN: r.first, Sync: r.policy,
		SyncEvery: syncEvery, MustExist: exists, CoveredLSN: r.covered, KeepReady: r.seed%4 == 3}
	if exists { // what certainly is durable
		o.ExpectLSN = ^wal.LSN(0)
		for _, v := range r.history.Bounds().AfterPowerLoss() {
			o.ExpectLSN = min(o.ExpectLSN, v.Last())
		}
	}
	return o
}

// record returns a record that is like none before.
func (r *run) record(size uint16) string {
	r.count++
	name := fmt.Sprintf("r%d.", r.count)
	n := int(size) % 97
	switch size % 16 {
	case 3:
		n = 0
	case 7:
		n = 600
	case 11, 12:
		n = 2500 + int(size)%1000
	}
	return name + strings.Repeat(string(rune('a'+r.count%26)), n)
}

// between returns a number from lo to hi, often near one of them.
func between(lo, hi wal.LSN, a uint16) wal.LSN {
	n, far := hi-lo, wal.LSN(a>>3)
	switch a % 8 {
	case 0:
		return lo
	case 1, 2:
		return hi
	case 3:
		return lo + min(n, far%5)
	case 4, 5:
		return hi - min(n, far%9)
	}
	return lo + far%(n+1)
}

// settled waits until nothing happens any more but by a timer.
func settled() { synctest.Wait() }

// see checks what readers see without reading, and what follows from it.
func (r *run) see() error {
	settled()
	if err := r.driver.Observe(); err != nil {
		return err
	}
	return r.follow()
}

// excuse accepts the errors that a failing or a full disk explains.
func (r *run) excuse(o oracle.Op, err error) error {
	broken := r.process.broken()
	isFront := o.TruncatesFront()
	switch {
	case errors.Is(err, wal.ErrUnknownOutcome) && broken:
		r.hits["outcomes unknown"]++
		return nil
	case errors.Is(err, wal.ErrNoSpace) && (broken || r.limited && !isFront): // TruncateFront needs no space
		if o.Kind != oracle.Wait {
			r.hits["no space"]++
		}
	case (errors.Is(err, wal.ErrFailed) || errors.Is(err, wal.ErrNotReady)) && broken:
	case errors.Is(err, wal.ErrNotFound) && isFront && broken: // a truncation that failed had been ordered
	default:
		return oracle.NoExcuse(o, err)
	}
	if o.Kind == oracle.Wait && !r.lostAsync {
		r.lostAsync = true
		r.hits["async cut"]++
	}
	return nil
}

// try performs o. After a loss it waits for all pending appends, to learn which of them are lost too.
func (r *run) try(o oracle.Op) (oracle.Result, error) {
	result, err := r.driver.Do(o)
	if err == nil && result.IsLost() {
		err = r.driver.WaitAll()
	}
	return result, err
}

// do is try without the result.
func (r *run) do(o oracle.Op) error {
	_, err := r.try(o)
	return err
}

// wait waits for the pending appends. Unless one is lost, it leaves out the newest keep.
func (r *run) wait(keep int) error {
	for len(r.driver.Pending()) > keep {
		result, err := r.driver.Wait(0)
		if err != nil {
			return err
		}
		if result.IsLost() {
			return r.driver.WaitAll()
		}
	}
	return nil
}

// doAlone performs an operation that may succeed although earlier appends are lost. If the disk may lose
// any, doAlone first waits for them. choose returns the operation for the contents after that.
func (r *run) doAlone(choose func(View) oracle.Op) error {
	if r.limited || r.process.failing() {
		if err := r.driver.WaitAll(); err != nil {
			return err
		}
	}
	return r.do(choose(r.history.Now()))
}

// look reads everything in all ways.
func (r *run) look() error {
	settled()
	v, err := oracle.Look(r.log)
	if err != nil {
		return err
	}
	n, ok := r.history.Find(r.history.NewestHanded(), v.Equal)
	if !ok {
		return fmt.Errorf("readers see %v:\n%v", v, r.history)
	}
	r.history.Handed(n)
	for lsn := v.First; lsn <= v.Last(); lsn++ {
		if err := r.driver.CheckRead(lsn); err != nil {
			return err
		}
	}
	return oracle.CheckSegments(r.log)
}

// end ends the process without a Close of the log, and what belongs to it.
func (r *run) end() {
	r.process.mu.Lock()
	r.process.ended = true
	r.process.mu.Unlock()
	r.disk.Kill()
	r.closeAll()
	if r.log != nil {
		_ = r.log.Close() // ends the goroutines
	}
	settled()
	r.followers = nil
}

// closeAll forgets what belongs to a process.
func (r *run) closeAll() {
	for _, f := range r.followers {
		f.cancel()
	}
	if r.viewer != nil {
		_ = r.viewer.Close()
	}
	r.viewer = nil
	r.readers = nil
}
