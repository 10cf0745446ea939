package memfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/tidemark/tidemark/internal/vfs"
)

// Trace is a file system that writes a line for each call when it returns. Names are base names:
//
//	create 0000000000000001.tmp
//	allocate 0000000000000001.tmp 65536
//	rename 0000000000000001.tmp 0000000000000001.seg
//	syncdir log
//	write 0000000000000001.seg 4096+336
//	sync 0000000000000001.seg
//	close 0000000000000001.seg
//
// Reads and writes have offset+size, Clear has the offset, Allocate and Truncate have the size. If
// the call has failed, ": " and the cause follow. At first, Trace has the operations for which
// [vfs.Op.Mutates] is true, and Close. Also and Except change that. All methods may be called
// concurrently.
type Trace struct {
	vfs.FS

	mu    sync.Mutex
	ops   [vfs.OpCount]bool
	lines strings.Builder
}

// NewTrace returns base with an empty trace.
func NewTrace(base vfs.FS) *Trace {
	t := &Trace{}
	for op := range vfs.OpCount {
		t.ops[op] = op.Mutates() || op == vfs.Close
	}
	t.FS = vfs.Wrap(base, t.handle)
	return t
}

// Also adds operations to the trace.
func (t *Trace) Also(ops ...vfs.Op) { t.set(true, ops) }

// Except removes operations from the trace.
func (t *Trace) Except(ops ...vfs.Op) { t.set(false, ops) }

func (t *Trace) set(on bool, ops []vfs.Op) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, op := range ops {
		t.ops[op] = on
	}
}

// Take returns and removes the lines so far, each with its newline.
func (t *Trace) Take() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.lines.String()
	t.lines.Reset()
	return s
}

func (t *Trace) handle(c vfs.Call, do func(int) (int, error)) (int, error) {
	n, err := do(int(c.Size))
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ops[c.Op] {
		return n, err
	}
	fmt.Fprintf(&t.lines, "%v %s", c.Op, filepath.Base(c.Name))
	switch c.Op {
	case vfs.ReadAt, vfs.WriteAt:
		fmt.Fprintf(&t.lines, " %d+%d", c.Off, c.Size)
	case vfs.Clear:
		fmt.Fprintf(&t.lines, " %d", c.Off)
	case vfs.Allocate, vfs.Truncate:
		fmt.Fprintf(&t.lines, " %d", c.Size)
	case vfs.Rename, vfs.Link:
		fmt.Fprintf(&t.lines, " %s", filepath.Base(c.To))
	}
	if err != nil {
		fmt.Fprintf(&t.lines, ": %v", cause(err))
	}
	t.lines.WriteByte('\n')
	return n, err
}

// cause returns err without its paths, which differ from run to run.
func cause(err error) error {
	var path *fs.PathError
	if errors.As(err, &path) {
		return path.Err
	}
	var link *os.LinkError
	if errors.As(err, &link) {
		return link.Err
	}
	return err
}
