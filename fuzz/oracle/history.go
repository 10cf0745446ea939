package oracle

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/view"
	"github.com/tidemark/tidemark/wal"
)

// View is the contents of a log.
type View = view.View

// History has the contents of a log after each operation, in order, and the promises of the log:
// durable <= handed <= the newest.
type History struct {
	views   []View
	digests []uint64 // of views
	durable int      // index of the oldest view that a power loss may leave
	handed  int      // index of the oldest view that the end of the process may leave
}

// NewHistory returns the history of a log that has just been opened. If a crash decides between
// several contents, views has them all.
func NewHistory(views ...View) *History {
	return &History{views: slices.Clip(views), digests: digestsOf(views)}
}

func digestsOf(views []View) []uint64 {
	digests := make([]uint64, len(views))
	for i, v := range views {
		digests[i] = v.Digest()
	}
	return digests
}

// Now returns the newest view.
func (h *History) Now() View { return h.views[len(h.views)-1] }

// Begin adds an operation that makes the log v, and returns its number.
func (h *History) Begin(v View) int {
	h.views = append(h.views, v)
	h.digests = append(h.digests, v.Digest())
	return len(h.views) - 1
}

// Durable notes that the log has promised that operation n and all earlier ones are durable.
func (h *History) Durable(n int) {
	h.durable = max(h.durable, n)
	h.Handed(n)
}

// Seen notes that readers could see the log with these bounds and that meta. With SyncAlways
// everything that readers see is durable.
func (h *History) Seen(first, last wal.LSN, meta []byte) {
	for n, v := range h.views[h.durable:] {
		if v.First == first && v.Last() == last && v.HasMeta == (meta != nil) && v.Meta == string(meta) {
			h.Durable(h.durable + n)
			return
		}
	}
}

// Handed notes that operation n and all earlier ones were written to the operating system, and so
// survive the end of the process.
func (h *History) Handed(n int) { h.handed = max(h.handed, n) }

// Dropped notes that the operating system may have dropped everything that is not durable.
func (h *History) Dropped() { h.handed = h.durable }

// Failed notes that operation n and all later ones are certainly not in the log.
func (h *History) Failed(n int) {
	h.views, h.digests = slices.Clip(h.views[:n]), slices.Clip(h.digests[:n])
}

// NewestDurable returns the number of the newest operation that is known to be durable.
func (h *History) NewestDurable() int { return h.durable }

// All returns the number of the newest operation.
func (h *History) All() int { return len(h.views) - 1 }

// Since returns the number of the operation that has appended the record that now has that LSN.
func (h *History) Since(lsn wal.LSN) int {
	now, _ := h.Now().At(lsn)
	n := h.All()
	for ; n > h.durable; n-- {
		if was, ok := h.views[n-1].At(lsn); !ok || was != now {
			break
		}
	}
	return n
}

// Cover notes that Open is going to get a CoveredLSN above all records. The log may then go on after
// it, at the LSN that Cover returns, without records and with the meta that it has.
func (h *History) Cover() (next wal.LSN) {
	views := h.views[h.durable:]
	for _, v := range views {
		next = max(next, v.Last()+100)
	}
	for _, v := range views {
		h.Begin(v.Reset(next))
	}
	return next
}

// Found notes that Open returned the log v, all of it durable.
func (h *History) Found(v View) { *h = *NewHistory(v) }

// Bounds returns the views that a crash at this moment may leave.
func (h *History) Bounds() Bounds {
	end := len(h.views)
	return Bounds{views: h.views[h.durable:end:end], digests: h.digests[h.durable:end:end], handed: h.handed - h.durable}
}

// Bounds are the views that a crash at one moment may leave.
type Bounds struct {
	views   []View
	digests []uint64 // of views
	handed  int      // index of the oldest view that the end of the process may leave
}

// NewBounds returns bounds that allow each of the views.
func NewBounds(views []View) Bounds { return Bounds{views: views, digests: digestsOf(views)} }

// Views returns all that a power loss may leave. The caller must not change the result.
func (b Bounds) Views() []View { return b.views }

// Check returns an error if the crash cannot have left v. process means that only the process
// ended, and the power did not fail.
func (b Bounds) Check(v View, process bool) error {
	if b.Allow(v.Digest(), process) {
		return nil
	}
	var s strings.Builder
	for _, may := range b.views[b.from(process):] {
		fmt.Fprintf(&s, "\n  may be %v", may)
	}
	return fmt.Errorf("the log is not what a crash may leave:\n  it is  %v%s", v, &s)
}

// Allow reports whether the crash may have left the view with that digest.
func (b Bounds) Allow(digest uint64, process bool) bool {
	return slices.Contains(b.digests[b.from(process):], digest)
}

// from returns the index of the oldest view that the crash may have left.
func (b Bounds) from(process bool) int {
	if process {
		return min(b.handed, len(b.views)-1)
	}
	return 0
}
