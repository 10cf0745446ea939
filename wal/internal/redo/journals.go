package redo

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Journals reads the journals of all logs that are read through it. It is safe for concurrent use.
type Journals struct {
	base    vfs.FS
	open    Opener
	skipped atomic.Uint64 // see SkipUpTo

	mu     sync.Mutex
	byRoot map[string]*view // nil: the root has an ordinary log
	byLog  map[string]*view // by the directory of a log; nil: it has no journal
	err    error
}

// NewJournals returns the Journals on base.
func NewJournals(base vfs.FS, open Opener) *Journals {
	return &Journals{base: base, open: open, byRoot: map[string]*view{}, byLog: map[string]*view{}}
}

// FS returns base, with the bytes of the journals in each segment that is opened for reading.
func (j *Journals) FS() vfs.FS { return overlayFS{vfs.Journaled{FS: j.base}, j} }

// SkipUpTo makes FS open the segments up to that id as they are. It is for the Journals of one log.
func (j *Journals) SkipUpTo(id uint64) { j.skipped.Store(id) }

// Err returns the first error of a journal that is missing or cannot be read. j may be nil.
func (j *Journals) Err() error {
	if j == nil {
		return nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.err
}

// Close closes the journals. j may be nil.
func (j *Journals) Close() (err error) {
	if j == nil {
		return nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, v := range j.byRoot {
		if v != nil {
			err = errors.Join(err, v.close())
		}
	}
	return err
}

// RootOf returns the root of the journal of the log in dir, or "". dir is absolute, and need not exist.
func (j *Journals) RootOf(dir string) string {
	if v := j.viewOf(dir); v != nil {
		return v.root
	}
	return ""
}

func (j *Journals) viewOf(dir string) *view {
	j.mu.Lock()
	defer j.mu.Unlock()
	v, known := j.byLog[dir]
	if !known {
		v = j.find(dir)
		j.byLog[dir] = v
	}
	return v
}

// find returns the journal that the log in dir names, or else the nearest one, or nil. Requires mu.
func (j *Journals) find(dir string) *view {
	marked, err := MarkedRoot(j.base, dir)
	if errors.Is(err, ErrNeedsJournal) { // the read of the log or of the journal meets any other error again
		j.err = cmp.Or(j.err, err)
	}
	roots := []string{marked}
	if marked == "" {
		roots = Roots(j.base, dir)
	}
	for _, root := range roots {
		v, known := j.byRoot[root]
		if !known {
			v, err = openView(j.base, root, j.open)
			j.byRoot[root] = v
			j.err = cmp.Or(j.err, err)
		}
		if v != nil {
			return v
		}
	}
	return nil
}

// targetsIn returns the segments that have writes in the journal of v now.
func (j *Journals) targetsIn(v *view) []Target {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.err = cmp.Or(j.err, v.refresh())
	return v.writes.Targets()
}

// Missing returns the segments that have writes in the journal in root, and are not at their places.
func (j *Journals) Missing(root string) []Target {
	root, err := j.base.Abs(root)
	if err != nil {
		return nil
	}
	v := j.viewOf(root)
	if v == nil || v.root != root {
		return nil
	}
	missing := slices.DeleteFunc(j.targetsIn(v), func(t Target) bool { return !t.isMissing(j.base, root) })
	if len(missing) == 0 {
		return nil
	}
	time.Sleep(lookEvery) // a running owner cancels the writes before it removes a segment
	still := j.targetsIn(v)
	return slices.DeleteFunc(missing, func(t Target) bool { return !slices.Contains(still, t) })
}

type overlayFS struct {
	vfs.FS
	journals *Journals
}

func (o overlayFS) Open(name string, mode vfs.Mode) (vfs.File, error) {
	id, isSegment := segment.ParseName(filepath.Base(name))
	if mode != vfs.ReadOnly || !isSegment || id <= o.journals.skipped.Load() {
		return o.FS.Open(name, mode)
	}
	path, err := o.Abs(name)
	if err != nil {
		return nil, err
	}
	f, err := o.FS.Open(name, mode)
	if err != nil {
		return nil, err
	}
	v := o.journals.viewOf(filepath.Dir(path))
	if v == nil {
		return f, nil
	}
	if v.used.Load() {
		time.Sleep(lookEvery) // so reads see all that was acknowledged before this call
	}
	salt, err := saltAmong(f, path, func() []Target { return o.journals.targetsIn(v) })
	if errors.Is(err, segment.ErrUnreadable) { // the caller may do without the header, and would miss the journal's bytes
		_ = f.Close() // it was only read
		return nil, err
	}
	if err != nil { // the caller meets that error too
		return f, nil
	}
	return &overlay{f, o.journals, v, path, salt}, nil
}

// Link refuses a segment that is not whole without the journal. A backup then copies it.
func (o overlayFS) Link(from, to string) error {
	if f, err := o.Open(from, vfs.ReadOnly); err == nil {
		defer f.Close() // it was only read
		if f, ok := f.(*overlay); ok {
			if _, size := f.writes(0, 0); size > 0 {
				return &fs.PathError{Op: "link", Path: from, Err: errors.ErrUnsupported}
			}
		}
	}
	return o.FS.Link(from, to)
}
