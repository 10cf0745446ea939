package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

// Open opens the machine in the directory name, or in that stream of Options.Set. If there is none, it creates one.
// It calls empty for a new state, restores the last snapshot into it, and applies the later records. A follower
// calls empty again whenever it needs a newer snapshot.
//
// Open returns the whole state or an error. The errors are those of [wal.Open] and of Restore, and:
//   - [wal.ErrCorrupt], [ErrGap]: a part of the snapshot or a later record is damaged or missing.
//   - [wal.ErrUnreadable], [wal.ErrKey]: such a part cannot be read now. Open gives nothing up, so a later one may succeed.
//   - [ErrGap]: the set has no machine with that name, and one may have lost its name. See [streams.Set.Nameless].
//   - [ErrApply]: Apply has panicked.
//   - [ErrForeign]: the log is that of a Store, or of no machine.
//   - [wal.ErrLocked]: the machine is open for writing.
func Open[S State[R], R any](name string, empty func() S, opts *Options) (*Machine[S, R], error) {
	m := new(Machine[S, R])
	m.apply = func(s S, lsn wal.LSN, record []byte) (R, error) { return s.Apply(lsn, record), nil }
	m.snapshot = func(wal.LSN) func(io.Writer) error { return m.state.Snapshot() }
	m.freeze = func(lsn wal.LSN) func() error {
		write := m.snapshot(lsn)
		return func() error { return m.writeSnapshot(lsn, write) }
	}
	m.load = func() (s S, p progress, err error) {
		s = empty()
		if snapshot := m.substitute(); snapshot != nil {
			p, err = m.skipStored(s)
			return s, p, errors.Join(err, s.Restore(snapshot))
		}
		p, err = m.restore(s.Restore)
		if err != nil {
			return s, p, err
		}
		p, err = m.replay(s, p)
		return s, p, err
	}
	return m.open(name, opts)
}

// OpenStore is [Open] for an engine that saves its state by itself. It calls Load, and applies the later records.
// The directory name is for the log alone. Close the store after the machine, and also if OpenStore fails.
//
// If the store is older than the log's first record, or newer than its last one, the error is [ErrGap]. To give an
// existing store a new log, set Options.Log.FirstLSN to the LSN after the saved one. A Store cannot be read-only.
func OpenStore[S Store[R], R any](name string, store S, opts *Options) (*Machine[S, R], error) {
	m := new(Machine[S, R])
	m.apply = S.Apply
	m.freeze = store.Save
	m.load = func() (s S, p progress, err error) {
		if m.opts.Log.ReadOnly {
			return s, p, fmt.Errorf("%w: a Store cannot follow a writer, since the log has no snapshot of it", wal.ErrReadOnly)
		}
		if m.opts.Adopt != nil {
			return s, p, errors.New("a Store adopts no log: save it, and give it a new log with Options.Log.FirstLSN")
		}
		root, err := m.readRoot(machinefmt.InStore)
		if err != nil {
			return s, p, err
		}
		takeBack, err := m.disk.lend(&m.core) // Load and Apply may write
		if err != nil {
			return s, p, err
		}
		defer takeBack()
		saved, err := store.Load()
		if err != nil {
			return s, p, fmt.Errorf("load the store: %w", err)
		}
		first, last := m.log.Bounds()
		if err := m.checkStore(saved, first, last); err != nil {
			return s, p, err
		}
		root.Covered = first - 1 // only a flush proves that the store is durable
		p, err = m.replay(store, progress{root: root, loaded: saved, next: saved + 1, applied: saved})
		return store, p, err
	}
	return m.open(name, opts)
}

// checkStore returns ErrGap unless a log with these bounds continues a store.
func (m *core) checkStore(saved, first, last wal.LSN) error {
	remove := "remove the log"
	if m.opts.Set != nil { // the log has other machines too
		remove = fmt.Sprintf("delete the stream %q", m.name)
	}
	switch {
	case saved < first-1:
		return fmt.Errorf("%w: the store ends at LSN %d, and the log begins at %d. Restore a newer copy of the store, "+
			"or restore the log from an archive, from LSN %d on", ErrGap, saved, first, saved+1)
	case saved > last:
		return fmt.Errorf("%w: the store has saved LSN %d, but the log ends at %d. Restore a newer copy of the log, or an "+
			"older one of the store. To keep only the store, %s, and set FirstLSN to %d", ErrGap, saved, last, remove, saved+1)
	}
	return nil
}

func (m *Machine[S, R]) open(name string, opts *Options) (*Machine[S, R], error) {
	m.name = name
	m.close = sync.OnceValue(m.shutDown)
	m.closing = make(chan struct{})
	m.mu.confirmed = map[wal.LSN]*call{}
	m.advanced.L = &m.mu
	if err := m.begin(*cmp.Or(opts, &Options{})); err != nil {
		return nil, fmt.Errorf("machine: open %.1024s: %w", name, m.withRemedy(err))
	}
	return m, nil
}

func (m *Machine[S, R]) begin(o Options) (err error) {
	if err := vfs.CheckKeepFree(o.Log.FS, m.name, o.Log.KeepFree); err != nil {
		return err
	}
	m.opts, err = o.withDefaults()
	if err != nil {
		return err
	}
	m.log, err = openBacking(m.name, m.opts)
	if errors.Is(err, wal.ErrOwned) {
		return fmt.Errorf("%w: %w", ErrForeign, err)
	}
	if err != nil {
		return err
	}
	m.nested = isNested() // before catching, below which each call counts as nested
	if m.opts.Log.ReadOnly {
		err = catching(m.beginFollowing)
	} else {
		err = catching(m.beginWriting)
	}
	if err != nil {
		_ = m.Close() // err is the one to report
	}
	return err
}

func (m *Machine[S, R]) beginWriting() (err error) {
	m.disk, err = lockDisk(&m.core)
	if err != nil {
		return err
	}
	m.state, m.mu.progress, err = m.load()
	if err != nil {
		return err
	}
	m.watch()
	m.mu.awaitsHolds = m.opts.Set == nil
	if m.adopts() {
		return m.takeOver()
	}
	if m.hasLostRoot() { // only now is the state known to be whole
		if _, err := m.log.setRoot(m.mu.root); err != nil {
			return err
		}
	}

	// A crash may have interrupted a save. If a step fails here, the next save repeats it.
	m.dropSurplus()
	_ = m.dropCovered()
	if err := m.Err(); err != nil {
		return err
	}
	m.countLeftover()
	if err := m.disk.join(&m.core); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.saveIfDue()
	return nil
}

// takeOver saves an adopted state. Until that succeeds, the root of a Store says that the state is saved elsewhere. It
// keeps out the earlier engine, which would take the chunks for its own records.
func (m *Machine[S, R]) takeOver() error {
	if _, err := m.log.setRoot(machinefmt.Root{Kind: machinefmt.InStore}); err != nil {
		return err
	}
	if err := m.disk.join(&m.core); err != nil {
		return err
	}
	m.mu.Lock()
	saved := m.demandSave()
	m.mu.Unlock()
	return saved.wait(context.Background())
}

// readRoot returns the root of a machine of that kind. It gives a new log its first root.
func (m *core) readRoot(kind machinefmt.Kind) (root machinefmt.Root, err error) {
	first, last := m.log.Bounds() // before the meta, since a follower's writer appends after it has set that
	meta := m.log.Meta()
	isNew := len(meta) == 0 && first > last && first == m.opts.Log.FirstLSN
	switch {
	case isNew && (m.opts.Log.ReadOnly || m.opts.Log.MustExist):
		return root, fmt.Errorf("the log has no machine yet: %w", fs.ErrNotExist)
	case isNew:
		root = machinefmt.Root{Kind: kind, Covered: last}
		_, err = m.log.setRoot(root)
		return root, err
	case m.hasLostRoot():
		return machinefmt.Root{Kind: kind, Covered: m.opts.Log.FirstLSN - 1}, nil
	case !machinefmt.IsRoot(meta):
		return root, fmt.Errorf("%w: it has no machine. Choose another name, or see Options.Adopt", ErrForeign)
	}
	root, err = machinefmt.ParseRoot(meta)
	switch {
	case err != nil || root.Kind == kind:
		return root, err
	case kind == machinefmt.InLog:
		return root, fmt.Errorf("%w: a store has its state. Call OpenStore, or see Options.Adopt", ErrForeign)
	default:
		return root, fmt.Errorf("%w: it has the state in snapshots. Call Open", ErrForeign)
	}
}
