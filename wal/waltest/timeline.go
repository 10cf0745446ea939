package waltest

import (
	"fmt"
	"path"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// timeline is the moments of one disk, from its start after a power loss or from its creation.
type timeline struct {
	disk    *Disk    // as its latest process sees it
	before  string   // of a recovery: the events that led to it
	trouble *trouble // nil for a recovery
	moments []moment

	saves *saveWatcher // only under the plan watchedSaves
}

// moment is the time just before a call that changes the disk, or the end of a process. It has the
// most acknowledgements that its state must serve.
type moment struct {
	state   *memfs.State
	history History
	call    Call // zero at the end of a process
	stack   []uintptr
}

// record adds a moment before each change of d, and a last one in stop. Until then d.mu
// guards the moments.
func (tl *timeline) record(d *Disk, w *Writes) (stop func()) {
	d.OnChange(func(c Call) {
		runtime.Gosched() // a goroutine that does not wait for this call gets time to acknowledge
		stack := make([]uintptr, 48)
		stack = stack[:runtime.Callers(1, stack)]
		tl.moments = append(tl.moments, moment{d.core.State(), w.history(), c, stack})
	})
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.mu.onChange = nil
		tl.moments = append(tl.moments, moment{state: d.core.State(), history: w.history()})
	}
}

func (tl *timeline) last() int { return len(tl.moments) - 1 }

// when describes a power cut at moment i.
func (tl *timeline) when(i int) string {
	before := tl.before
	if tl.trouble != nil && tl.trouble.hit() && i >= tl.trouble.moment {
		before += tl.trouble.String() + "; then "
	}
	if tl.moments[i].call.Op == "" {
		return before + "the power failed after the last call"
	}
	return fmt.Sprintf("%sthe power failed before %v", before, tl.moments[i])
}

// String returns the call, and where it was made.
func (m moment) String() string { return quote(m.call) + m.source() }

func quote(c Call) string { return `"` + filepath.ToSlash(c.String()) + `"` }

// module is the prefix of the names of Tidemark's functions.
const module = "github.com/tidemark/tidemark/"

// source returns the engine's line that made the call, and the function of Tidemark that this line
// called. It is empty for the calls of the log's own goroutines.
func (m moment) source() string {
	frames := runtime.CallersFrames(m.stack)
	via := ""
	for {
		f, more := frames.Next()
		if !more {
			return ""
		}
		name, ours := strings.CutPrefix(f.Function, module)
		switch {
		case strings.HasSuffix(f.File, "_test.go"), strings.HasPrefix(name, "examples/"), !ours && !isPlumbing(name):
			return fmt.Sprintf(" (%s%s:%d)", via, path.Base(f.File), f.Line)
		case strings.HasPrefix(name, "wal") && !strings.HasPrefix(name, "wal/waltest."):
			via = strings.TrimPrefix(path.Ext(name), ".") + " at "
		}
	}
}

// isPlumbing reports whether the function is in a standard package that only passes calls on.
func isPlumbing(function string) bool {
	pkg, _, _ := strings.Cut(function, ".")
	top, _, _ := strings.Cut(pkg, "/")
	switch top {
	case "bufio", "bytes", "compress", "encoding", "fmt", "io", "runtime", "strings", "sync":
		return true
	}
	return false
}
