package compact

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// Options are the options of [Open]. The zero value and a nil pointer are the defaults.
type Options struct {
	// Owner names the log. Open refuses a manifest that was made with another name.
	Owner string

	// Adopt lets Open begin with a tail that the caller has truncated. Otherwise, if such a tail has
	// no manifest, Open reports the runs as lost. Set Adopt only for the first Open.
	Adopt bool

	// Truncate, if not nil, is called instead of the tail's TruncateFront, once the manifest no
	// longer needs the records below first. It may drop fewer of them, or drop them later. It may
	// be called again with the same LSN, and Open calls it too. It must not call Trim, Compact or
	// Close.
	Truncate func(first wal.LSN) error

	Files files.FS // nil: the operating system's
	Logs  wal.FS   // the same file system, for the runs; nil: the operating system's

	// Codec encodes the records of the runs. If the tail is encrypted, pass its codec. The manifest has
	// no record, and stays plain.
	Codec *wal.Codec
}

// Log is a tail with the runs before it. Its methods are safe for concurrent use.
type Log struct {
	// Set by Open.
	dir      string
	tail     *wal.Log
	truncate func(first wal.LSN) error
	format   Format
	store    store
	codec    *wal.Codec
	life     context.Context // ends with Close
	end      context.CancelFunc

	// compacting is held during Compact and Stage, and taken before commits.
	compacting gate.Mutex
	dropErr    error // of the last dropReplaced; under compacting

	// commits is held while the manifest changes.
	commits struct {
		gate.Mutex
		doubtful []string // runs that only a failed save has named; a crash may bring that save back
	}

	current     atomic.Pointer[layout] // replaced under commits, never changed
	done, total atomic.Int64           // bytes of input; written by Compact
	reclaimed   atomic.Int64           // written by Compact
}

// layout is a manifest with its open runs.
type layout struct {
	Manifest
	open   []*run
	staged *layout // of Manifest.Staged
}

// Open opens the runs of tail in dir. If there are none, it creates dir, whose parent must exist. It
// finishes a compaction that a crash has interrupted, or removes its files. If dir is "", the runs
// are in memory. Close then loses all compacted records, so use that only with a tail in memory.
//
// The tail must be open for writing, and stay open until Close. Its lock protects dir too.
//
// The error is [wal.ErrCorrupt] if the manifest or a run is missing or damaged, or does not fit the
// tail. Open has then changed nothing. Restore dir and the tail from one copy. Open does not read the
// records of the runs. Each read verifies its record.
func Open(dir string, tail *wal.Log, format Format, options *Options) (*Log, error) {
	o := *cmp.Or(options, &Options{})
	l := &Log{dir: dir, tail: tail, format: format, codec: o.Codec, store: disk{cmp.Or(o.Files, files.OS()), o.Logs, dir}}
	l.compacting, l.commits.Mutex = gate.New(), gate.New()
	if l.truncate = o.Truncate; l.truncate == nil {
		l.truncate = tail.TruncateFront
	}
	if dir == "" {
		l.store = memory{}
	}
	m, err := l.store.load()
	if errors.Is(err, fs.ErrNotExist) {
		m, err = l.begin(o)
	}
	wasStaged := m.Staged != nil
	m = m.For(tail.FirstLSN())
	if m.Staged = nil; err == nil {
		err = l.check(m, o.Owner)
	}
	if err != nil {
		return nil, err
	}
	at := &layout{Manifest: m}
	for _, info := range m.Runs {
		r, err := openRun(dir, info, o.Logs, o.Codec)
		if err != nil {
			closeRuns(at.open)
			return nil, err
		}
		at.open = append(at.open, r)
	}
	if wasStaged {
		if err := l.store.save(m); err != nil {
			closeRuns(at.open)
			return nil, err
		}
	}
	l.current.Store(at)
	l.life, l.end = context.WithCancel(context.Background())

	// An error only leaves unused files, and the next Compact tries again.
	l.sweep()
	l.truncate(m.Tail)
	return l, nil
}

// begin writes the first manifest.
func (l *Log) begin(o Options) (Manifest, error) {
	m := Manifest{Version: version, Owner: o.Owner, Tail: l.tail.FirstLSN()}
	if m.Tail > 1 && !o.Adopt {
		return m, damaged(filepath.Join(l.dir, manifestFile), "it is missing, and so are the records below LSN %d", m.Tail)
	}
	if err := l.store.create(); err != nil {
		return m, err
	}
	return m, l.store.save(m)
}

// check makes sure that the tail continues the runs of m.
func (l *Log) check(m Manifest, owner string) error {
	path := filepath.Join(l.dir, manifestFile)
	first, last := l.tail.Bounds()
	if err := m.Check(path, owner, first, last); err != nil || m.End <= m.Start || last < m.Tail {
		return err
	}
	r, err := l.readTail(m.Tail)
	if err == nil && r.First < m.End {
		return damaged(path, "its runs end at position %d, but the tail goes on at %d: they are of different logs", m.End, r.First)
	}
	return nil // a damaged record is an error of its readers
}

// Check returns [wal.ErrCorrupt] unless m fits an owner and a tail with the LSNs from first to last.
// The error names path. [Open] calls it, and so may a tool that inspects a log.
func (m Manifest) Check(path, owner string, first, last wal.LSN) error {
	switch needed := max(m.Seen, m.Tail-1); {
	case m.Owner != owner:
		return damaged(path, "it belongs to %.100q, want %q", m.Owner, owner)
	case first > m.Tail:
		return damaged(path, "it needs the tail from LSN %d on, but that starts at %d: the runs are an older copy", m.Tail, first)
	case last < needed:
		return damaged(path, "it needs the tail up to LSN %d, but that ends at %d: the tail is an older copy", needed, last)
	}
	return nil
}

// sweep removes the runs that the manifest does not name, and the replaced records of the others. No run is being written or staged.
func (l *Log) sweep() error {
	l.commits.Lock()
	defer l.commits.Unlock()
	if len(l.commits.doubtful) > 0 && l.store.save(l.Manifest()) == nil {
		l.commits.doubtful = nil
	}
	l.dropReplaced()
	names, err := l.store.runs()
	for _, name := range names {
		named := slices.ContainsFunc(l.Manifest().Runs, func(r Run) bool { return r.Name == name })
		if !named && !slices.Contains(l.commits.doubtful, name) {
			err = cmp.Or(err, l.store.removeRun(name, func() {}))
		}
	}
	return err
}

// Manifest returns the manifest as it is now. It does no I/O. The caller must not change its Runs.
func (l *Log) Manifest() Manifest { return l.now().Manifest }

// Trim drops the positions below start, and the records of the tail below LSN keep. Those records
// must have only positions below start. With [Keyed], start and keep are the same number.
//
// Trim returns once that is durable. It removes the runs that end at start or earlier. The next
// Compact frees the rest of the space. It works on a full disk, and while Compact runs. After an
// error a crash may still complete the trim.
func (l *Log) Trim(start uint64, keep wal.LSN) error {
	if keep > l.tail.DurableLSN()+1 {
		if err := l.tail.WaitDurable(l.life, keep-1); err != nil {
			return err
		}
	}
	return l.commit(nil, func(m *Manifest) { m.Start, m.Tail = max(m.Start, start), max(m.Tail, keep) }, func() {})
}

// commit changes the manifest, and then drops what it no longer needs. If added is not nil, it
// replaces the runs that it covers, and commit takes ownership of it.
func (l *Log) commit(added *run, change func(*Manifest), pause func()) error {
	dropped, err := l.swap(added, change)
	closeRuns(dropped) // their readers go on in the new layout
	for _, r := range dropped {
		err = cmp.Or(err, l.store.removeRun(r.Name, pause))
	}
	return err
}

// swap saves and publishes the next layout. It returns the runs that no manifest names any more.
func (l *Log) swap(added *run, change func(*Manifest)) (dropped []*run, err error) {
	l.commits.Lock()
	defer l.commits.Unlock()
	old, now := l.current.Load(), l.now()
	next, dropped := now.with(added, change)
	if now != old {
		dropped = append(dropped, old.open...)
	}
	if err = wal.ErrClosed; l.life.Err() == nil {
		err = l.store.save(next.Manifest) // the commit point
	}
	if err == nil {
		l.commits.doubtful = nil
		l.current.Store(next)
		if added != nil && added.rest.Replaced > 0 {
			l.dropReplaced()
		}
		return dropped, l.truncate(next.Tail)
	}
	if added == nil {
		return nil, err
	}
	// The failed save may have taken effect. So the new run must stay until another save succeeds.
	if l.life.Err() == nil && l.store.save(old.Manifest) == nil {
		return []*run{added}, err
	}
	l.commits.doubtful = append(l.commits.doubtful, added.Name)
	added.log.Close()
	return nil, err
}

// with returns the layout after a commit, and the runs that it leaves out.
func (at *layout) with(added *run, change func(*Manifest)) (next *layout, dropped []*run) {
	next = &layout{Manifest: at.Manifest}
	if change(&next.Manifest); next.Staged != nil {
		next.staged = at.staged
	} else if at.staged != nil {
		dropped = slices.Clone(at.staged.open)
	}
	all := slices.Clone(at.open)
	if added != nil {
		all, next.End = append(all, added), max(next.End, added.End)
	}
	for _, r := range all {
		if added != nil && r.Name == added.rest.Name {
			r = &run{Run: added.rest, dir: r.dir, fs: r.fs, log: r.log}
		}
		if replaced := added != nil && r != added && added.First < r.End && r.End <= added.End; replaced || r.End <= next.Start {
			dropped = append(dropped, r)
		} else {
			next.open = append(next.open, r)
		}
	}
	slices.SortFunc(next.open, func(a, b *run) int { return cmp.Compare(a.End, b.End) })
	next.Runs = nil
	next.Version = version
	for _, r := range next.open {
		next.Runs = append(next.Runs, r.Run)
		if r.Replaced > 0 {
			next.Version = pieceVersion
		}
	}
	return next, dropped
}

// Stats describe the compactions since Open.
type Stats struct {
	Running   bool
	Progress  float64 // of the running Compact, from 0 to 1; an estimate
	Reclaimed int64   // bytes of data that compaction has dropped
}

// Stats returns the counters as they are now. It does no I/O.
func (l *Log) Stats() Stats {
	s := Stats{Reclaimed: l.reclaimed.Load()}
	if total := l.total.Load(); total > 0 {
		s.Running, s.Progress = true, min(1, float64(l.done.Load())/float64(total))
	}
	return s
}

// Close ends a running Compact, waits for it, and closes the runs. It does not close the tail. Later
// calls of other methods return [wal.ErrClosed].
func (l *Log) Close() {
	l.end()
	l.compacting.Lock()
	defer l.compacting.Unlock()
	l.commits.Lock()
	defer l.commits.Unlock()
	for at := l.current.Load(); at != nil; at = at.staged {
		closeRuns(at.open)
	}
}
