package memfs

import (
	"io/fs"
	"sync"
	"syscall"

	"github.com/tidemark/tidemark/internal/vfs"
)

// Fault says which calls fail, and how.
type Fault struct {
	// Match says whether a call counts. nil: all do. It must not use the file system. Calls of it
	// do not overlap.
	Match func(vfs.Call) bool

	// At is the number, from 0, of the matching call that fails. If it is negative, none fails, and
	// Faulty only counts.
	At int

	// Sticky makes all later matching calls fail too.
	Sticky bool

	// Err is the cause in the *fs.PathError that the call returns. nil: syscall.EIO.
	Err error

	// After makes the call take effect before it fails.
	After bool

	// Short is how many bytes a failing WriteAt or ReadAt handles and returns. After makes it
	// handle all.
	Short int
}

// Faulty is a file system whose calls fail on demand. A Close that fails still closes the file, as
// on real systems. All methods may be called concurrently.
type Faulty struct {
	vfs.FS

	mu     sync.Mutex
	fault  Fault
	decide func(vfs.Call) (Fault, bool) // replaces fault, unless it is nil
	calls  int
	hits   int
}

// NewFaulty returns base with no fault set.
func NewFaulty(base vfs.FS) *Faulty {
	f := &Faulty{fault: Fault{At: -1}}
	f.FS = vfs.Wrap(base, f.handle)
	return f
}

// Set replaces the fault and sets the counts to 0.
func (f *Faulty) Set(fault Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fault, f.decide, f.calls, f.hits = fault, nil, 0, 0
}

// Decide replaces the fault by fn, which says of every call whether it fails, and how. Match, At
// and Sticky of its result have no effect. fn must not use the file system. Calls of it do not
// overlap. Decide sets the counts to 0.
func (f *Faulty) Decide(fn func(vfs.Call) (Fault, bool)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fault, f.decide, f.calls, f.hits = Fault{}, fn, 0, 0
}

// Clear removes the fault and keeps the counts. From then on all calls count.
func (f *Faulty) Clear() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fault, f.decide = Fault{At: -1}, nil
}

// Calls returns the number of matching calls since Set or Decide, also those that failed. Without a
// fault all calls match.
func (f *Faulty) Calls() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls
}

// Hits returns the number of calls that the fault has made fail since Set or Decide.
func (f *Faulty) Hits() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hits
}

// pick counts the call, and returns true and the fault if it fails.
func (f *Faulty) pick(c vfs.Call) (Fault, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fault.Match != nil && !f.fault.Match(c) {
		return Fault{}, false
	}
	n := f.calls
	f.calls++
	if f.decide != nil {
		fault, fails := f.decide(c)
		if fails {
			f.hits++
		}
		return fault, fails
	}
	if f.fault.At < 0 || n < f.fault.At || n > f.fault.At && !f.fault.Sticky {
		return Fault{}, false
	}
	f.hits++
	return f.fault, true
}

func (f *Faulty) handle(c vfs.Call, do func(int) (int, error)) (int, error) {
	fault, hit := f.pick(c)
	if !hit {
		return do(int(c.Size))
	}
	n, short := 0, 0
	if c.Op == vfs.WriteAt || c.Op == vfs.ReadAt {
		short = min(max(fault.Short, 0), int(c.Size))
	}
	var err error
	switch {
	case fault.After || c.Op == vfs.Close:
		n, err = do(int(c.Size))
	case short > 0:
		n, err = do(short)
	}
	if err != nil { // a real error comes first
		return n, err
	}
	if fault.Err == nil {
		fault.Err = syscall.EIO
	}
	return min(n, short), &fs.PathError{Op: c.Op.String(), Path: c.Name, Err: fault.Err}
}
