package etcdraft

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// Groups is a directory with the storages of many raft groups. They share one log, its syncs and
// its open files. Its methods are safe for concurrent use.
type Groups struct {
	// Set by OpenGroups, then read-only.
	set     *streams.Set
	dir     string
	options Options
	close   func() error

	// maintenance lets one Delete, Checkpoint or Close run at a time.
	maintenance turn

	// expectsJoint is set when a batch comes during upkeep, and cleared when upkeep has lingered in vain. So a
	// loop that compacts between its own batches never waits for the next one.
	expectsJoint atomic.Bool

	// Take mu before that of a storage. Only its holder may lock several storages.
	mu struct {
		sync.Mutex
		open     map[*streams.Stream]*Storage
		opened   uint32                // counts the storages; it may wrap around
		leaving  *streams.Stream       // Delete is at work on it
		newest   *joint                // it takes more writes; nil: there is none
		inUpkeep map[*Storage]struct{} // their upkeep may linger
		copying  bool                  // a Checkpoint runs
		kept     []string              // the paths of snapshot files that only this Checkpoint needs
		closed   bool
	}
}

// OpenGroups opens the groups in dir. If there are none, it creates a set of package [streams]
// without a group, and dir too. It copies opts, which may be nil.
//
// The options hold for all groups, and Adopt must be nil. Log.KeepFree has the meaning and the
// default of [streams.Options]. New snapshot files of all groups take that space too.
//
// On a full disk, votes, Compact and Delete still succeed. The votes of all groups share a quarter of
// KeepFree. By default that is enough for about 3,000 votes.
//
// The errors are those of [streams.Open], and:
//   - [ErrForeign]: dir has a single log, a stream of another program, or the files of etcd's wal.
//   - [wal.ErrCorrupt]: a group is lost, or has lost its name. See [streams.Set.Nameless].
//   - [wal.ErrVersion]: a newer version of this package has written a group.
//   - An error that names a refused option.
func OpenGroups(dir string, opts *Options) (*Groups, error) {
	g, err := openGroups(dir, *cmp.Or(opts, &Options{}))
	if err != nil {
		return nil, fmt.Errorf("etcdraft: open the groups in %s: %w", dir, err)
	}
	return g, nil
}

func openGroups(dir string, o Options) (g *Groups, err error) {
	if o.Adopt != nil {
		return nil, errors.New("leave Options.Adopt unset: a group cannot adopt a log")
	}
	if dir, err = o.prepare(dir); err != nil {
		return nil, err
	}
	set, err := streams.Open(dir, &streams.Options{Log: o.Log})
	if errors.Is(err, streams.ErrForeign) {
		return nil, fmt.Errorf("%w: %w", ErrForeign, err)
	} else if err != nil {
		return nil, err
	}
	if lost := set.Nameless(); len(lost) > 0 { // Create would take a lost group for a new one
		_ = set.Close() // nothing was written to it
		return nil, fmt.Errorf("%w: a group has lost its name and may have lost its vote: see the stream %q. Join all groups again as "+
			"a new node, with an empty directory. To go on without the lost groups, call streams.Open, and delete each stream of "+
			"Set.Nameless", wal.ErrCorrupt, lost[0].Name())
	}
	g = &Groups{set: set, dir: dir, options: o, maintenance: make(turn, 1)}
	g.close, g.mu.open = sync.OnceValue(g.shutDown), map[*streams.Stream]*Storage{}
	err = g.removeOrphans()
	if err == nil {
		err = g.acceptCopy()
	}
	if err != nil {
		_ = set.Close() // err is the one to report
		return nil, err
	}
	return g, nil
}

// Create creates an empty storage for each name, and returns once that is durable. It takes one
// sync, and creates all of them or none. A name is any string of 1 to 255 bytes, and
// counts once if it is repeated.
//
// If a group has one of the names, the error is fs.ErrExist. The other errors are those of
// [streams.Set.Create].
func (g *Groups) Create(names ...string) error {
	var b streams.Batch
	for _, name := range names {
		// A random number keeps its files apart from those of all earlier groups, also in copies.
		st := state{group: 1 + rand.Uint64N(math.MaxUint64)}
		b.Create(name, 1).SetMeta(st.encode(nil))
	}
	if err := g.set.AppendBatch(&b); err != nil {
		return fmt.Errorf("etcdraft: create groups: %w", err)
	}
	return nil
}

// Names returns the names of all groups, sorted.
func (g *Groups) Names() (names []string) {
	for _, st := range g.set.Streams() {
		names = append(names, st.Name())
	}
	return names
}

// Storage opens the storage of the group with that name. All calls return the same pointer, until
// that storage is closed. The caller need not close it: [Groups.Close] does. To use a group again
// after a failed save, close its storage and call Storage.
//
// If there is no such group, the error is fs.ErrNotExist. If its snapshot file is missing, it is
// [wal.ErrCorrupt]. The other groups are not affected.
func (g *Groups) Storage(name string) (*Storage, error) {
	s, err := g.storage(name)
	if err != nil {
		return nil, fmt.Errorf("etcdraft: open group %.255q: %w", name, err)
	}
	return s, nil
}

func (g *Groups) storage(name string) (*Storage, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	found, err := g.set.Stream(name)
	switch {
	case g.mu.closed:
		return nil, errClosed
	case err != nil:
		return nil, err
	case found == g.mu.leaving:
		return nil, fs.ErrNotExist
	case g.mu.open[found] != nil:
		return g.mu.open[found], nil
	}
	s := newStorage(owner.LendWithoutHolds(g.set.Log(), errHoldInGroups), &stream{found, g}, g.dir, &g.options)
	s.limits.step -= maxBare
	st, err := s.loadState()
	if err == nil {
		s.snapshots.group = st.group
		err = s.snapshots.find(st.file())
	}
	if err != nil {
		return nil, err
	}
	s.groups = g
	s.serial = g.mu.opened
	g.mu.opened++
	s.begin(st)
	g.mu.open[found] = s
	return s, nil
}

// Delete closes the storage of a group, and deletes the group with its snapshot. It returns once
// that is durable, and works on a full disk. Stop the node first. It must not join that group again
// under its old id. A later group with the same name has nothing of this one.
//
// If there is no such group, the error is fs.ErrNotExist. The other errors are those of
// [streams.Stream.Delete].
func (g *Groups) Delete(name string) error {
	if err := g.delete(name); err != nil {
		return fmt.Errorf("etcdraft: delete group %.255q: %w", name, err)
	}
	return nil
}

func (g *Groups) delete(name string) error {
	defer g.maintenance.take()()
	found, err := g.set.Stream(name)
	if err != nil {
		return err
	}
	defer g.leave(nil)
	mayHaveOthers := false // files, beside the one that the meta names
	if s := g.leave(found); s != nil {
		mayHaveOthers = s.Close() != nil // a lost save no longer matters
	}
	st, err := groupState(found)
	if err != nil {
		return err
	}
	if err := found.Delete(); err != nil { // the commit point
		return err
	}
	on := g.snapshots(g.dir, &st)
	if mayHaveOthers || on.find(st.file()) != nil { // only then is it worth a listing of all groups' files
		_ = g.removeFiles(func(_ string, group uint64) bool { return group == st.group }) // or the next OpenGroups does
	} else {
		on.remove(st.file())
	}
	return nil
}

// leave keeps [Groups.Storage] from opening st, and returns its storage if that is open.
func (g *Groups) leave(st *streams.Stream) *Storage {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.leaving = st
	return g.mu.open[st]
}

var errHoldInGroups = fmt.Errorf("etcdraft: %w: no hold keeps the entries of a group: call Compact later instead", wal.ErrOwned)

// Set returns the set, for its Stats, Usage and Reclaim. Each group is the stream with its name. Do
// not create or change a stream, and do not close the set. A checkpoint of the set lacks the
// snapshot files: use [Groups.Checkpoint].
func (g *Groups) Set() *streams.Set { return g.set }

// Close closes all storages, as [Storage.Close] does, and unlocks the directory. If a save of an
// open storage has failed, Close returns that error. Further calls return the same result.
func (g *Groups) Close() error { return g.close() }

func (g *Groups) shutDown() error {
	defer g.maintenance.take()()
	g.mu.Lock()
	g.mu.closed = true
	results := make(chan error, len(g.mu.open))
	for _, s := range g.mu.open {
		go func() { results <- s.Close() }() // so their commit indexes share syncs
	}
	g.mu.Unlock()
	var saveErr error
	for range cap(results) {
		saveErr = cmp.Or(saveErr, <-results)
	}
	if err := g.set.Close(); err != nil && saveErr == nil {
		return fmt.Errorf("etcdraft: close: %w", err)
	}
	return saveErr
}
