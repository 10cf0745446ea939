package machine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
	"github.com/tidemark/tidemark/wal/streams"
)

// Checkpoint backs up the running machine. It copies the log to dir, as [wal.Log.Checkpoint] does. For a machine on a
// stream, it copies the whole set, with all its machines. The backup has every change whose call has returned before.
// Calls and views go on meanwhile. If no machine of the log has a [Store], pass nil for copyStore.
//
// Otherwise Checkpoint pauses all saves, calls copyStore for each Store, and copies the log last. name is the one that
// OpenStore got, also for a closed machine of the set. copyStore must make a durable copy of the store's files, in a new
// place outside of dir. It may call the machines. If a store also writes outside of its flush, copyStore must get a
// consistent copy by itself: from the store's own backup call, or within [Machine.View].
//
// The errors are those of copyStore, a panic included, those of [wal.Log.Checkpoint] and [Machine.Err], and:
//   - [fs.ErrExist]: dir has a backup. A store and its log cannot change in one step, so use a new directory.
//   - [wal.ErrNoSpace]: a full disk could not wait for the copy of a store.
//   - [wal.ErrClosed]: a Close has ended the copy of a store or of the log.
//   - [wal.ErrNotReady]: another Checkpoint copies the stores. Try again later.
//   - [wal.ErrUnreadable]: the log has a bad sector. Call Save on each machine with records there, and
//     [streams.Set.Rewrite] on a set. Then try again.
//   - [wal.ErrReadOnly]: a follower got a copyStore. It cannot pause the saves of its writer.
//
// After an error, the copies of the stores are of no use. Checkpoint never returns while copyStore runs.
func (m *Machine[S, R]) Checkpoint(dir string, copyStore func(name string) error) error {
	if err := m.Err(); err != nil {
		return err
	}
	err := m.checkpoint(dir, copyStore)
	if errors.Is(err, wal.ErrUnreadable) {
		err = withSaveFirst(err)
		if m.opts.Set != nil {
			err = fmt.Errorf("%w. Before the next backup, also call Rewrite on the set", err)
		}
	}
	if err != nil {
		return fmt.Errorf("machine: back up %s: %w", m.name, err)
	}
	return nil
}

func (m *core) checkpoint(dir string, copyStore func(name string) error) error {
	if copyStore == nil {
		if stores := m.stores(); len(stores) > 0 {
			return fmt.Errorf("the log lacks the state of the Store %q: pass a function that copies it", stores[0].name)
		}
		return m.log.checkpoint(dir)
	}
	if m.opts.Log.ReadOnly {
		return fmt.Errorf("%w: only the writer can pause its saves for the copy of a store", wal.ErrReadOnly)
	}
	b := &backup{machine: m, dir: dir, copyStore: copyStore, copied: map[store]bool{}}
	defer b.copies.Wait()
	done := newJob()
	m.mu.Lock()
	if err := m.ended(); err != nil {
		m.mu.Unlock()
		return err
	}
	m.spawn(func() { done.finish(b.run()) })
	m.mu.Unlock()
	return done.wait(context.Background())
}

// store is a machine whose state is not in the log.
type store struct {
	name   string
	stream *streams.Stream // tells it from a deleted namesake; nil for a log of its own
}

// stores returns the stores of the machine's log, also the closed ones.
func (m *core) stores() (list []store) {
	if m.opts.Set == nil {
		if isOfStore(m.log.Meta()) {
			list = append(list, store{name: m.name})
		}
		return list
	}
	for _, st := range m.opts.Set.Streams() {
		if isOfStore(st.Meta()) {
			list = append(list, store{st.Name(), st})
		}
	}
	return list
}

func isOfStore(meta []byte) bool {
	root, err := machinefmt.ParseRoot(meta)
	return err == nil && root.Kind == machinefmt.InStore
}

// backup is a Checkpoint with stores. It holds disk.saving from the first copy until the log is copied. So no flush changes
// a store, and the log keeps all records that the copies lack.
//
// A relief or a Close must not wait for copyStore, which may be waiting for them. They take disk.saving, and the backup fails
// before it has written to dir.
type backup struct {
	machine   *core
	dir       string
	copyStore func(name string) error
	copied    map[store]bool
	copies    sync.WaitGroup // of copyStore, which may outlast run
}

var errCopying = fmt.Errorf("%w: a Checkpoint of the stores runs, try again later", wal.ErrNotReady)

func (b *backup) run() error {
	d := b.machine.disk
	if !d.copying.CompareAndSwap(false, true) {
		return errCopying
	}
	defer d.copying.Store(false)
	if err := b.checkNew(); err != nil {
		return err
	}
	d.wakeCalls()
	d.saving.Lock()
	for stores := b.uncopied(); len(stores) > 0; stores = b.uncopied() { // shards may be created meanwhile
		for _, s := range stores {
			if err := b.copy(s); err != nil {
				return err
			}
		}
	}
	defer d.saving.Unlock()
	return b.copyLog()
}

// copyLog requires disk.saving, and keeps it. A Close ends the copy, and then waits until the copy has noticed that.
func (b *backup) copyLog() error {
	m, ended := b.machine, make(chan error, 1)
	endPromise := owner.CopiesRest(m.log.files(), b.dir)
	go func() { ended <- m.log.checkpoint(b.dir) }()
	var cause error
	select {
	case err := <-ended:
		endPromise()
		return err
	case <-m.closing:
		cause = m.closedInCopy()
	case cause = <-m.disk.endCopy:
	}
	endPromise()
	if err := <-ended; err == nil { // the copy was already complete
		return nil
	}
	return cause
}

// checkNew refuses to pair new copies of stores with an earlier copy of the log. A crash would leave neither backup.
func (b *backup) checkNew() error {
	fsys := inner.Of(b.machine.log.files()).FS
	dir, err := fsys.Abs(b.dir)
	if err != nil {
		return err
	}
	names, err := fsys.List(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case slices.Contains(names, segment.FrontName):
		return fmt.Errorf("%s has a log: %w. Each backup of a Store needs a new directory", b.dir, fs.ErrExist)
	}
	return err
}

func (b *backup) uncopied() []store {
	return slices.DeleteFunc(b.machine.stores(), func(s store) bool { return b.copied[s] })
}

// copy requires disk.saving. After an error the caller no longer has it.
func (b *backup) copy(s store) error {
	m, ended := b.machine, make(chan error, 1)
	b.copies.Go(func() { ended <- isolated(func() error { return b.copyStore(s.name) }) })
	var err error
	select {
	case cause := <-m.disk.yield:
		return fmt.Errorf("copy the store %q: %w", s.name, cause)
	case <-m.closing:
		err = m.closedInCopy()
	case err = <-ended:
	}
	if err != nil {
		m.disk.saving.Unlock()
		return fmt.Errorf("copy the store %q: %w", s.name, err)
	}
	b.copied[s] = true
	return nil
}

func (m *core) closedInCopy() error {
	return fmt.Errorf("%w: machine %s was closed", wal.ErrClosed, m.name)
}

// seizeSaving locks disk.saving. A backup that copies a store fails with cause.
func (d *disk) seizeSaving(cause error) {
	select {
	case d.saving <- struct{}{}:
	case d.yield <- cause:
	}
}

// seizeToClose is seizeSaving, but also ends a backup that copies the log.
func (d *disk) seizeToClose(cause error) {
	for {
		select {
		case d.saving <- struct{}{}:
			return
		case d.yield <- cause:
			return
		case d.endCopy <- cause:
		}
	}
}

// wakeCalls lets the calls that wait at Options.MaxUnsaved see that a backup has begun.
func (d *disk) wakeCalls() {
	disks.Lock()
	defer disks.Unlock()
	for _, m := range d.names {
		m.mu.Lock()
		m.notify()
		m.mu.Unlock()
	}
}
