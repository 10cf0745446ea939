package hashiraft

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/wal"
)

// The errors of this package. Test them with errors.Is.
var (
	// ErrIndex: the call would leave a gap between indexes, or store an index twice. It has changed
	// nothing.
	ErrIndex = errors.New("indexes must be consecutive")

	// ErrForeign: the directory or the stream has the data of another store or program.
	ErrForeign = errors.New("not a hashiraft store")

	// ErrIncomplete: an [Import] into the directory has failed or was interrupted.
	ErrIncomplete = errors.New("an import has not finished: run it again")
)

// Options are the options of [Open]. The zero value and a nil pointer are safe defaults.
type Options struct {
	// Log has the options of the log. MaxRecordSize is 1 GiB by default, since raft has no limit
	// for an entry. Set MustExist if the node has run before: an empty store has forgotten its vote.
	// KeepReady is always on. KeepFree is 256 KiB by default: entries leave that space to terms and
	// votes. Add the size of a snapshot if the snapshots are on the same disk.
	//
	// Open refuses ReadOnly, CoveredLSN, PointInTime, and any policy other than SyncAlways.
	Log wal.Options

	// AcceptRestored lets a node start from a backup, a restored archive, an import, or a log that has given up records.
	// The node may then vote twice, and lose committed entries. That is safe only if no other node of its group is
	// left, or if it has not run since the copy was made. By default the error is [wal.ErrRestored].
	//
	// Prefer "walctl accept DIR", which counts once. An option that stays set accepts the next copy too.
	AcceptRestored bool
}

// Store is the raft.LogStore and the raft.StableStore of one node. Its methods are safe for
// concurrent use. Reads do not wait for a sync, so the store needs no raft.LogCache.
type Store struct {
	// Set by Open or OpenStream, then read-only.
	log       storage
	snapshots raft.SnapshotStore // may be nil
	maxBatch  int                // bytes

	// write is held during each change, its sync included.
	write struct {
		sync.Mutex
		commit    uint64 // the staged commit index
		undelete  uint64 // the last index before DeleteRange has hidden a suffix; 0: it has hidden none
		uncertain bool   // the last change of the meta has failed, and may appear after a crash
	}

	// mu is never held during I/O. A change of its fields also needs write.
	mu struct {
		sync.Mutex
		shown  span
		stale  uint64 // the last index that raft remembers of the deleted entries: see standIn; 0: none
		closed bool
	}
}

var (
	_ raft.LogStore          = (*Store)(nil)
	_ raft.StableStore       = (*Store)(nil)
	_ raft.MonotonicLogStore = (*Store)(nil)
)

// Open opens the store in dir, or creates it. After a crash it recovers the store. The store needs
// the directory for itself. An existing store also opens on a full disk.
//
// snapshots is the snapshot store of the same node. The store calls only its method List: see
// Snapshots in the package comment. A program that runs no raft node may pass nil.
//
// A node with a snapshot has run before. Open creates no store for it, and returns fs.ErrNotExist.
// To rebuild a cluster from a snapshot with raft.RecoverCluster, pass nil once.
//
// The other errors are [ErrForeign], [ErrIncomplete], one that names an invalid option, and those
// of [wal.Open].
func Open(dir string, snapshots raft.SnapshotStore, opts *Options) (_ *Store, err error) {
	defer wrap(&err, "open "+dir)
	opts = cmp.Or(opts, &Options{})
	o := opts.Log
	o.RefuseRestored = !opts.AcceptRestored
	s, err := openLog(dir, snapshots, o)
	if err != nil {
		return nil, err
	}
	if s.Log().Recovery().Copy {
		warnOfCopy(o.Logger, slog.String("dir", dir))
	}
	if err := s.start(opts.Log.MustExist); err != nil {
		_ = s.log.Close()
		return nil, err
	}
	return s, nil
}

// warnOfCopy tells the operator that the option AcceptRestored has had an effect.
func warnOfCopy(logger *slog.Logger, where slog.Attr) {
	warnings.OrDefault(logger).Warn("hashiraft: the node starts from a backup or a repaired log, and may have lost votes and entries. "+
		"If other nodes of its group have run meanwhile, stop it, and let it join again as a new node", where)
}

// roomForVotes is the default of KeepFree, in bytes. Raft panics if it cannot store a term.
const roomForVotes = 256 << 10

// checkOptions returns an error if a log with these options could lose an entry or a vote.
func checkOptions(o wal.Options) error {
	switch {
	case o.ReadOnly:
		return errors.New("Options.Log.ReadOnly is set, but raft writes to its store")
	case o.Sync != wal.SyncAlways:
		return errors.New("Options.Log.Sync must be SyncAlways: raft relies on every entry and vote")
	case o.Recovery == wal.PointInTime:
		return errors.New("Options.Log.Recovery is PointInTime, which gives up entries and votes that other nodes rely on")
	case o.PassDamage:
		return errors.New("Options.Log.PassDamage is set, which gives up entries and votes that other nodes rely on")
	case o.CoveredLSN != 0:
		return errors.New("Options.Log.CoveredLSN is set, but only raft may drop entries")
	}
	return nil
}

// openLog returns a store on the log in dir, whatever that log has.
func openLog(dir string, snapshots raft.SnapshotStore, o wal.Options) (*Store, error) {
	if err := checkOptions(o); err != nil {
		return nil, err
	}
	o.MaxRecordSize, o.KeepReady = cmp.Or(o.MaxRecordSize, 1<<30), true
	o.KeepFree = cmp.Or(o.KeepFree, roomForVotes)
	owner.Grant(&o, owner.Hashiraft)
	log, err := wal.Open(dir, &o)
	if errors.Is(err, wal.ErrOwned) {
		return nil, fmt.Errorf("%w: for a set, use streams.Open and OpenStream: %w", ErrForeign, err)
	}
	if err != nil {
		if o.FS == nil {
			err = cmp.Or(otherStore(dir), err)
		}
		return nil, err
	}
	s := &Store{log: newOwnLog(log), snapshots: snapshots, maxBatch: o.MaxRecordSize}
	s.show(s.stored())
	return s, nil
}

// otherStore returns an error if dir has the files of raft-boltdb or raft-wal.
func otherStore(dir string) error {
	if info, err := os.Stat(dir); err == nil && !info.IsDir() {
		return fmt.Errorf("%w: it is a file, want a directory; copy a file of raft-boltdb with hashiraft-migrate", ErrForeign)
	}
	for _, other := range []struct{ file, store string }{{"raft.db", "raft-boltdb"}, {"wal-meta.db", "raft-wal"}} {
		if _, err := os.Stat(filepath.Join(dir, other.file)); err == nil {
			return fmt.Errorf("%w: it has the file %s of %s; copy that store to a new directory with hashiraft-migrate",
				ErrForeign, other.file, other.store)
		}
	}
	return nil
}

func (s *Store) isBlank() bool { return s.log.Meta() == nil && s.stored().isEmpty() }

// start resumes the store in the log, or makes one of a blank log.
func (s *Store) start(mustExist bool) error {
	switch {
	case !s.isBlank():
		return s.resume()
	case mustExist:
		return fmt.Errorf("the log is empty, and MustExist is set: %w", fs.ErrNotExist)
	}
	if err := s.checkNew(); err != nil {
		return err
	}
	return s.setMeta([]byte(metaHead))
}

// checkNew returns an error if the node has run before.
func (s *Store) checkNew() error {
	snapshots, err := s.listSnapshots()
	if len(snapshots) > 0 {
		return fmt.Errorf("the node has a snapshot and no store: copy its old store here with hashiraft-migrate, "+
			"or add an empty node with a new ID: %w", fs.ErrNotExist)
	}
	return err
}

// resume prepares a store of an earlier run.
func (s *Store) resume() (err error) {
	if err := checkMeta(s.log.Meta()); err != nil {
		return err
	}
	if err := s.hideConflict(); err != nil {
		return err
	}
	s.log.dropOldMetas()
	s.write.commit, err = s.commitIndex()
	return err
}

// Log returns the log of the store, for metrics and checkpoints. Appends and truncations return
// [wal.ErrOwned]. Do not close the log. After [OpenStream] it is the log of the whole set, and refuses holds.
func (s *Store) Log() *wal.Log { return s.log.walLog() }

// Close makes the deletion of a suffix durable, if one is pending, and closes the log. Afterwards
// the other methods return [wal.ErrClosed]. Further calls of Close do nothing. After [OpenStream],
// Close leaves the set and its other stores open.
func (s *Store) Close() (err error) {
	defer wrap(&err, "close")
	s.write.Lock()
	defer s.write.Unlock()
	shown, closed := s.shown()
	if closed != nil {
		return nil
	}
	s.mu.Lock()
	s.mu.closed = true
	s.mu.Unlock()
	if s.write.undelete != 0 {
		err = s.log.TruncateBack(wal.LSN(shown.last))
	}
	return cmp.Or(s.log.Close(), err)
}

// A span is the indexes from first to last. If it is empty, last is first-1.
type span struct{ first, last uint64 }

func (p span) isEmpty() bool         { return p.last < p.first }
func (p span) has(index uint64) bool { return p.first <= index && index <= p.last }

// stored returns the entries in the log.
func (s *Store) stored() span {
	first, last := s.log.Bounds()
	return span{uint64(first), uint64(last)}
}

// shown returns the entries that raft sees, or ErrClosed. They are a prefix of the stored entries.
// The rest is hidden: the next StoreLogs drops it from the log.
func (s *Store) shown() (span, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return span{}, wal.ErrClosed
	}
	return s.mu.shown, nil
}

func (s *Store) show(p span) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.shown = p
	if !p.isEmpty() {
		s.mu.stale = 0
	}
}

func wrap(err *error, op string) {
	if *err != nil {
		*err = fmt.Errorf("hashiraft: %s: %w", op, *err)
	}
}
