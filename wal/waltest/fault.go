package waltest

import (
	"fmt"
	"syscall"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// Op is the kind of a call.
type Op string

// The operations. Only the log calls Allocate, Zero and Clear.
const (
	Mkdir   Op = "mkdir"
	List    Op = "list" // ReadDir
	Create  Op = "create"
	Open    Op = "open" // of an existing file
	Rename  Op = "rename"
	Remove  Op = "remove"
	Link    Op = "link"
	SyncDir Op = "syncdir"
	Lock    Op = "lock"

	Read     Op = "read"
	Write    Op = "write"
	Allocate Op = "allocate" // reserves space for later writes
	Zero     Op = "zero"     // fills allocated space with zeros
	Clear    Op = "clear"    // makes everything from an offset on read as zeros, and takes no space
	Truncate Op = "truncate"
	Sync     Op = "sync"
	Stat     Op = "stat"
	Close    Op = "close" // of a file or a lock
)

// Call is one call of the file system.
type Call struct {
	Op   Op
	Name string // the path as the caller gave it; for an open file, its current path
	To   string // the new path, for Rename and Link
	Off  int64  // in bytes, for Read, Write, Zero and Clear
	Size int64  // in bytes: the length of a Read, Write or Zero; the new size for Allocate and Truncate
}

func callOf(c vfs.Call) Call {
	return Call{Op: Op(c.Op.String()), Name: c.Name, To: c.To, Off: c.Off, Size: c.Size}
}

// Changes reports whether the call changes what is stored or what is durable. That is every
// operation but List, Open, Lock, Read, Zero, Stat and Close.
func (c Call) Changes() bool {
	switch c.Op {
	case List, Open, Lock, Read, Zero, Stat, Close:
		return false
	}
	return true
}

// String returns the call as one line, such as "write log/0000000000000001.seg 4096+336".
func (c Call) String() string {
	switch c.Op {
	case Read, Write, Zero:
		return fmt.Sprintf("%s %s %d+%d", c.Op, c.Name, c.Off, c.Size)
	case Clear:
		return fmt.Sprintf("%s %s %d", c.Op, c.Name, c.Off)
	case Allocate, Truncate:
		return fmt.Sprintf("%s %s %d", c.Op, c.Name, c.Size)
	case Rename, Link:
		return fmt.Sprintf("%s %s %s", c.Op, c.Name, c.To)
	}
	return fmt.Sprintf("%s %s", c.Op, c.Name)
}

// Fault says which calls fail, and how. The zero value makes the next call fail with
// syscall.EIO.
type Fault struct {
	// Match selects the calls that count. nil selects all. [Call.Changes] is one such function.
	// Calls of Match do not overlap. Match must not use the Disk.
	Match func(Call) bool

	// At is the call that fails, numbered from 0 among those that Match selects. If it is
	// negative, none fails, and the calls are only counted.
	At int

	// Sticky makes all selected calls after that one fail too.
	Sticky bool

	// Err is the cause in the *fs.PathError that the call returns. nil means syscall.EIO. The
	// log takes syscall.ENOSPC, EDQUOT and EFBIG for a full disk.
	Err error

	// After makes the call take effect before it fails.
	After bool

	// Short is how many bytes a failing Read or Write transfers and returns. It is capped at
	// the length of the call.
	Short int
}

// Fail replaces the fault, and resets Matched and Failed to 0. A Close that fails still closes
// the file.
//
// The log calls the file system in the background too, so call number n may be another one in
// each run. Some errors do no harm, and neither the log nor the engine reports them. Failed
// says whether a call was made to fail.
func (d *Disk) Fail(f Fault) {
	fault := memfs.Fault{At: f.At, Sticky: f.Sticky, Err: f.Err, After: f.After, Short: f.Short}
	if fault.Err == nil {
		fault.Err = syscall.EIO
	}
	if match := f.Match; match != nil {
		fault.Match = func(c vfs.Call) bool { return match(callOf(c)) }
	}
	d.faulty.Set(fault)
}

// Heal removes the fault. From then on Matched counts every call.
func (d *Disk) Heal() { d.faulty.Clear() }

// Matched returns how many calls since Fail were selected by Match, including those that
// failed. Before the first Fail it counts every call.
func (d *Disk) Matched() int { return d.faulty.Calls() }

// Failed returns how many calls were made to fail since Fail.
func (d *Disk) Failed() int { return d.faulty.Hits() }
