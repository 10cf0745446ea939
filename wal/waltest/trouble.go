package waltest

import (
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// mishap is a kind of trouble. Its text is followed by the call in a report.
type mishap string

const (
	failedCall mishap = "the disk returned EIO for "
	fullDisk   mishap = "the disk became full at "
	killed     mishap = "the process was killed before "
	powerLoss  mishap = "the power failed before "

	// These hit no call of the file system: see saveWatcher.
	watchedSaves mishap = "each save was written at once"
	lateSave     mishap = "an extra save was written late"
	earlySave    mishap = "an extra save was written at once"
)

func (m mishap) canHit(op Op) bool {
	if m == fullDisk {
		return op == Write || op == Allocate || op == Truncate
	}
	return m == failedCall || Call{Op: op}.Changes()
}

// target finds a call again in another run. It counts only similar calls, since background
// goroutines change the order of the others.
type target struct {
	Op    Op
	Shape string // of the path
	Nth   int
}

// plan is the trouble for one run of the work. The zero value is no trouble.
type plan struct {
	Mishap mishap
	Target target
	Seed   uint64 // chooses the image of a powerLoss
}

// trouble carries out a plan, and lists the calls of the run.
type trouble struct {
	plan

	mu      sync.Mutex
	counts  map[target]int // by the target with Nth 0
	targets []target
	changes int // moments so far

	// Set under mu when the trouble hits, then read-only.
	call   Call
	moment int // the first one after the call
}

// arm watches the calls of a process, whose first moment has that index.
func (t *trouble) arm(d *Disk, w *Writes, moment int) {
	t.mu.Lock()
	t.changes = moment
	t.mu.Unlock()
	d.faulty.Decide(func(c vfs.Call) (memfs.Fault, bool) {
		if !t.count(callOf(c)) {
			return memfs.Fault{}, false
		}
		switch t.Mishap {
		case failedCall:
			return memfs.Fault{Short: int(c.Size / 2)}, true
		case fullDisk:
			d.SetLimit(max(1, d.Used()))
		case killed:
			w.end()
			d.end() // a call that changes the disk holds mu
			return memfs.Fault{Err: fs.ErrClosed}, true
		}
		return memfs.Fault{}, false
	})
}

// count notes the call, and reports whether it is the target.
func (t *trouble) count(c Call) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.Changes() {
		t.changes++
	}
	similar := target{Op: c.Op, Shape: shape(filepath.ToSlash(c.Name))}
	this := target{c.Op, similar.Shape, t.counts[similar]}
	t.counts[similar]++
	t.targets = append(t.targets, this)
	if this != t.Target {
		return false
	}
	t.call = c
	t.moment = t.changes
	return true
}

func (t *trouble) hit() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.call.Op != ""
}

// targetsFor returns the calls of the run that m can hit.
func (t *trouble) targetsFor(m mishap) []target {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(t.targets), func(c target) bool { return !m.canHit(c.Op) })
}

func (t *trouble) String() string {
	if !t.hit() {
		return "the disk had no trouble"
	}
	return string(t.Mishap) + quote(t.call)
}
