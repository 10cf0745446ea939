package holdsfile

import (
	"errors"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/commit"
)

// lastingName names the hold of [Lasting] in the file HOLDS.
const lastingName = "archive"

// Lasting is the hold of a log's continuous copy. It outlasts the copier and the process, as a mark of package holdmark.
//
// The chain has the hold while the log awaits a copier, has one, or is marked. The mark changes in memory first, and
// [Lasting.Store] lets the directory follow. An older mark only keeps more, so a failed Store loses nothing.
// The methods are safe for concurrent use. Only Store, End and Close wait for the disk.
type Lasting struct {
	// Set by NewLasting, then read-only.
	dir   vfs.FS
	path  string // of dir
	chain *chain.Chain
	hold  *chain.SegmentHold

	writing struct { // held while the directory changes; it comes before mu
		sync.Mutex
		closed bool
		unsure bool // the last change has failed, so the directory may have either mark
	}

	mu struct {
		sync.Mutex
		awaits  bool
		copiers int
		now     state
		stored  state // durable
	}
}

// state is a mark, or its absence.
type state struct {
	holdmark.Mark
	marked bool
}

// NewLasting returns the hold of the log at path, whose directory has these names. With awaits, it keeps all segments
// until the first copier comes.
func NewLasting(dir vfs.FS, path string, ch *chain.Chain, names []string, awaits bool) *Lasting {
	l := &Lasting{dir: dir, path: path, chain: ch, hold: chain.NewSegmentHold(lastingName)}
	mark, files := holdmark.Find(names)
	list := *ch.List()
	if list.From(mark.From) == len(list) { // an older copy of the log was put beside the mark
		mark = holdmark.Mark{Most: mark.Most}
	}
	l.change(func() {
		l.mu.awaits = awaits
		l.mu.now = state{mark, len(files) > 0}
		l.mu.stored = l.mu.now
	})
	return l
}

// WithoutMarks returns the names that are no marks.
func WithoutMarks(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), holdmark.IsName)
}

// change calls f under mu, and lets the chain follow.
func (l *Lasting) change(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
	l.hold.Copied.Store(&chain.Place{ID: l.mu.now.From, Length: l.mu.now.Length})
	l.hold.Most.Store(l.mu.now.Most)
	if l.mu.awaits || l.mu.copiers > 0 || l.mu.now.marked {
		l.chain.Holds.Add(l.hold)
	} else {
		l.chain.Holds.Remove(l.hold)
	}
}

// Hold returns the hold in the chain. Only its field Exceeded may be changed.
func (l *Lasting) Hold() *chain.SegmentHold { return l.hold }

// Marks returns the mark as it is in memory, and as it is durable.
func (l *Lasting) Marks() (now, stored holdmark.Mark) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.now.Mark, l.mu.stored.Mark
}

// IsUnattended reports whether the log is marked, and no copier runs.
func (l *Lasting) IsUnattended() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.now.marked && l.mu.copiers == 0
}

// Attach notes a copier for which the log keeps at most that many bytes, and marks the log.
func (l *Lasting) Attach(most int64) {
	l.change(func() {
		l.mu.awaits = false
		l.mu.copiers++
		l.mu.now.marked = true
		l.mu.now.Most = most
	})
}

// Detach undoes Attach, but leaves the mark.
func (l *Lasting) Detach() { l.change(func() { l.mu.copiers-- }) }

// Refused takes back a mark that names no copy yet.
func (l *Lasting) Refused() { l.change(func() { l.mu.now.marked = l.mu.now.ID != "" }) }

// Bind names the copy in the mark, and raises its version above that one. It returns false if the mark names another copy.
func (l *Lasting) Bind(id string, above uint64) (ok bool) {
	l.change(func() {
		m := &l.mu.now
		ok = l.mu.copiers > 0 && (m.ID == "" || m.ID == id)
		if ok {
			m.marked = true
			m.ID = id
			m.Version = max(m.Version, above) + 1
		}
	})
	return ok
}

// Advance notes that the copy with that id has all bytes before to. Within one segment the mark only moves forward.
func (l *Lasting) Advance(id string, to chain.Place) {
	l.change(func() {
		if m := &l.mu.now; m.ID == id && (m.From != to.ID || m.Length < to.Length) {
			m.From = to.ID
			m.Length = to.Length
			m.Version++
		}
	})
}

// Store makes the mark durable, or its absence. It calls no file system if nothing has changed.
func (l *Lasting) Store() error {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.mu.Lock()
	now, stored := l.mu.now, l.mu.stored
	l.mu.Unlock()
	if now == stored && !l.writing.unsure {
		return nil
	}
	return l.write(now)
}

// write requires writing.
func (l *Lasting) write(s state) (err error) {
	switch {
	case l.writing.closed:
		return commit.ErrClosed
	case s.marked:
		err = holdmark.Write(l.dir, l.path, s.Mark)
	default:
		_, err = holdmark.Remove(l.dir, l.path)
	}
	l.writing.unsure = err != nil
	if err == nil {
		l.change(func() { l.mu.stored = s })
	}
	return err
}

// End durably ends the hold. It refuses while a copier runs.
func (l *Lasting) End() error {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.mu.Lock()
	copiers := l.mu.copiers
	l.mu.Unlock()
	if copiers > 0 {
		return errors.New("the log has an archiver: close that first")
	}
	err := l.write(state{})
	if err != nil {
		return err
	}
	l.change(func() {
		l.mu.awaits = false
		l.mu.now = state{}
	})
	l.hold.Exceeded.Store(false) // the next copy has lost nothing
	return nil
}

// Close returns once the directory changes no more.
func (l *Lasting) Close() {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.writing.closed = true
}
