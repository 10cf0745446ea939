package etcdraft

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// The errors of this package. Test them, and those of package wal, with errors.Is.
var (
	// ErrForeign: the directory belongs to another kind of store. Open has dropped nothing.
	ErrForeign = errors.New("the directory belongs to another store")

	// ErrInvalid: the call breaks a rule of raft, and has changed nothing. The text names the rule.
	ErrInvalid = errors.New("etcdraft: invalid call")
)

var errClosed = fmt.Errorf("etcdraft: %w", wal.ErrClosed)

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// Options are the options of [Open] and [OpenGroups]. The zero value and a nil pointer are safe defaults.
type Options struct {
	// Log has the options of the log. Open refuses the options that could lose an entry or a vote:
	// any Sync except for SyncAlways, PointInTime, ReuseLSNs, CoveredLSN, FirstLSN and ReadOnly.
	//
	// With KeepReady, a Save that replaces entries waits for one sync. One that installs a snapshot
	// waits for three: two for its file, and one for the log.
	//
	// FilePerm also applies to snapshots, which by default only their owner can read. So does Codec. It
	// leaves terms, votes, indexes and the members in a snapshot visible. VisibleMeta is ignored.
	//
	// KeepFree leaves room for the snapshot that frees a full disk: see [Storage.Compact]. Set it
	// above the size of your snapshots. 0: 1/64 of SegmentSize, by default 1 MiB; negative: nothing.
	Log wal.Options

	// AcceptRestored lets a node start from a backup, a restored archive, an import, or a log that has given up records.
	// The node may then vote twice, and lose committed entries. That is safe only if no other node of its group is
	// left, or if it has not run since the copy was made. By default the error is [wal.ErrRestored].
	//
	// Prefer "walctl accept DIR", which counts once. An option that stays set accepts the next copy too.
	AcceptRestored bool

	// Files is the file system of the snapshots; nil: the operating system. Set both Files and
	// Log.FS, or neither. A Disk of package waltest has both.
	Files files.FS

	// Notify, if not nil, is called after each write, once its [Pending] is done. With it, one
	// goroutine can serve many groups without a select over all of them. Notify must not block or
	// call the storage. Calls may overlap, and the last one may come after Close has returned.
	Notify func()

	// Go, if not nil, replaces the go statement with which [Storage.SaveAsync] starts to write. With it,
	// many storages can reuse their goroutines. It must start write on another goroutine, and not wait.
	Go func(write func())

	// Retry, if not nil, is called after a write of the queue has failed, and the log has not.
	// attempts counts the failures of that write, from 1. If Retry returns true, the storage tries
	// again. Otherwise the save fails. So a node can wait for space on a full disk, and keep running.
	//
	// Retry may block, and must not call the storage. All later saves, and Close, wait meanwhile.
	Retry func(err error, attempts int) bool

	// Format says how an entry is stored; nil: as a protocol buffer. Always open a storage with the
	// same format.
	Format Format

	// Adopt, if not nil, lets Open take over a log of another program in place. Open calls it
	// instead of returning [ErrForeign] for such a log. Adopt may read the log and its meta. If it
	// returns an error, Open returns that error.
	//
	// Each record becomes a committed entry, so Format must read it. The term is that of the last
	// entry, and there is no vote. One write replaces the meta. After a crash the log is either
	// adopted or as it was, except perhaps for an unused snapshot file.
	Adopt func(log *wal.Log) (Adoption, error)
}

func (o *Options) check() error {
	var name string
	switch l := &o.Log; {
	case (o.Files == nil) != (l.FS == nil):
		return errors.New("set both Options.Files and Options.Log.FS, or neither")
	case l.ReadOnly:
		name = "ReadOnly"
	case l.Sync != wal.SyncAlways:
		name = "Sync"
	case l.Recovery == wal.PointInTime:
		name = "Recovery"
	case l.PassDamage:
		name = "PassDamage"
	case l.ReuseLSNs:
		name = "ReuseLSNs"
	case l.CoveredLSN != 0:
		name = "CoveredLSN"
	case l.FirstLSN > 1:
		name = "FirstLSN"
	default:
		return nil
	}
	return fmt.Errorf("leave Options.Log.%s unset: a raft node must keep every entry and vote", name)
}

// Storage is the durable state of one node in one raft group. Its methods are safe for concurrent
// use. Reads of entries and of the snapshot show durable updates only, and never wait for a sync.
// [Storage.FirstIndex] has one exception.
type Storage struct {
	// Set by Open, then read-only.
	log       *wal.Log // its own, or that of its set; only home changes it
	home      home
	groups    *Groups // nil: it has its own log
	serial    uint32  // how many storages its Groups had opened before
	snapshots snapshots
	format    Format
	limits    limits
	logger    *slog.Logger
	notify    func()
	spawn     func(write func())
	retry     func(error, int) bool
	close     func() error

	// maintenance lets one CreateSnapshot, Compact or Close run at a time. Take it before mu.
	maintenance turn

	unread atomic.Uint64 // the snapshot that the logger has been told cannot be read; 0: none

	campaign atomic.Pointer[Pending] // the save that Appender.Append waits for; nil: there is none

	// Nobody holds mu during I/O.
	mu struct {
		sync.Mutex
		accepted state    // after all updates so far: the next update must fit it
		durable  state    // after the last write that has succeeded: readers see it
		queue    []*write // the writes that have not begun, oldest first
		newest   *write   // in the queue or under way; nil: there is none
		pending  Pending  // of the newest write, also once that is done
		joint    *joint   // of the newest write that has one, until that is done
		writing  bool     // a goroutine or a joint is the writer, and sees to it that the queue gets empty
		lingers  bool     // the last write of the queue is upkeep that needs no writer yet
		failed   error    // of the first write that has failed
		closed   bool
	}
}

var _ raft.Storage = (*Storage)(nil)

// Open opens the storage in dir. If there is none, it creates the storage, and dir too. Open reads
// only the part of the log that a crash can have touched. It copies opts, which may be nil.
//
// The errors are those of [wal.Open], and:
//   - [ErrForeign]: dir has the log of another program, or the files of etcd's wal.
//   - [wal.ErrVersion]: a newer version of this package has written the storage.
//   - [wal.ErrCorrupt]: entries or the snapshot are missing. Let the node join under a new id.
//   - [ErrInvalid]: the result of Options.Adopt does not fit the log.
//   - An error that names a refused option.
func Open(dir string, opts *Options) (*Storage, error) {
	s, err := open(dir, *cmp.Or(opts, &Options{}))
	if err != nil {
		return nil, fmt.Errorf("etcdraft: open %s: %w", dir, err)
	}
	return s, nil
}

func open(dir string, o Options) (s *Storage, err error) {
	if dir, err = o.prepare(dir); err != nil {
		return nil, err
	}
	o.Log.KeepFree = max(0, cmp.Or(o.Log.KeepFree, cmp.Or(o.Log.SegmentSize, wal.DefaultSegmentSize)/64))
	o.Log.VisibleMeta = visibleMeta
	owner.Grant(&o.Log, owner.Etcdraft)
	log, err := wal.Open(dir, &o.Log)
	if errors.Is(err, wal.ErrOwned) {
		return nil, fmt.Errorf("%w: for a set of groups, use OpenGroups: %w", ErrForeign, err)
	}
	if err != nil {
		return nil, err
	}
	if log.Recovery().Copy {
		warnOfCopy(o.Log.Logger, dir)
	}
	lent := owner.Lend(log, fmt.Errorf("etcdraft: %w: append with Save, and truncate with Compact", wal.ErrOwned))
	s = newStorage(lent, ownLog{log}, dir, &o)
	st, err := s.loadState()
	if errors.Is(err, ErrForeign) && o.Adopt != nil {
		st, err = s.adopt(log, o.Adopt)
	}
	if err == nil {
		err = s.snapshots.keepOnly(st.snapshot)
	}
	if err != nil {
		_ = log.Close() // err is the one to report
		return nil, err
	}
	s.begin(st)
	return s, nil
}

// prepare checks o and dir, and fills in the defaults. It returns the name to use for dir.
func (o *Options) prepare(dir string) (_ string, err error) {
	o.Log.RefuseRestored = !o.AcceptRestored
	if err := o.check(); err != nil {
		return "", err
	}
	if dir == "" {
		return "", errors.New("the name of the directory is empty")
	}
	if o.Format == nil {
		o.Format = protobuf{}
	}
	if o.Files == nil {
		o.Files = files.OS()
		if dir, err = filepath.Abs(dir); err != nil {
			return "", err
		}
	}
	return dir, refuseEtcd(o.Files, dir)
}

func (o *Options) snapshots(dir string) snapshots {
	return snapshots{fs: o.Files, dir: dir, perm: o.Log.FilePerm | 0o600, codec: o.Log.Codec}
}

// newStorage returns a storage that can read its home. It takes updates after begin.
func newStorage(log *wal.Log, in home, dir string, o *Options) *Storage {
	return &Storage{
		maintenance: make(turn, 1),
		log:         log,
		home:        in,
		snapshots:   o.snapshots(dir),
		format:      o.Format,
		limits:      limitsOf(&o.Log),
		logger:      warnings.OrDefault(o.Log.Logger),
		notify:      o.Notify,
		spawn:       o.Go,
		retry:       o.Retry,
	}
}

func (s *Storage) begin(st state) {
	s.close = sync.OnceValue(s.shutDown)
	s.mu.accepted, s.mu.durable = st, st
	s.mu.pending = ended(nil)
}

// refuseEtcd returns an error if dir has the files of etcd's packages wal and snap, or is the data
// directory of an etcd server.
func refuseEtcd(on files.FS, dir string) error {
	list, err := on.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, file := range list {
		name := file.Name()
		if name == "member" || strings.HasSuffix(name, ".wal") || strings.HasSuffix(name, ".snap") {
			return fmt.Errorf("%w: %s looks like a file of etcd: read the state with etcd's "+
				"packages, and pass it to Save of a storage in a new directory", ErrForeign, name)
		}
	}
	return nil
}

// loadState returns the state in the meta of the log. The log may still have compacted entries,
// because of a hold. The next Compact drops them.
func (s *Storage) loadState() (state, error) {
	firstLSN, lastLSN := s.home.Bounds()
	first, last := uint64(firstLSN), uint64(lastLSN)
	if len(s.home.Meta()) == 0 && last == 0 {
		return state{}, nil
	}
	st, err := decodeState(s.home.Meta())
	switch {
	case err != nil:
		return st, err
	case first > max(st.compacted+1, st.snapshot) || last != st.last:
		return st, fmt.Errorf("%w: the log has entries %d to %d, want %d to %d",
			wal.ErrCorrupt, first, last, st.compacted+1, st.last)
	case first > st.compacted+1: // a Compact has ended before it wrote the meta
		entries, err := s.read(first, first+1, 0)
		if err != nil {
			return st, err
		}
		st.compacted, st.compactedTerm = first, entries[0].GetTerm()
	}
	return st, nil
}

// Log returns the log, for its Stats, readers and holds. A checkpoint of the log lacks the snapshot
// file: use [Storage.Checkpoint]. Appends and truncations return [wal.ErrOwned]. Do not close the log.
//
// A storage of [Groups] returns the log that all groups share. Its LSNs are not indexes, and it refuses holds.
func (s *Storage) Log() *wal.Log { return s.log }

// Close makes all earlier updates and the commit index durable, and unlocks the directory. If a
// save has failed, Close returns that error. Further calls return the same result. After Close the
// other methods return [wal.ErrClosed].
//
// A storage of [Groups] leaves the directory locked, and the other groups open.
func (s *Storage) Close() error { return s.close() }

func (s *Storage) shutDown() error {
	defer s.maintenance.take()()
	saveErr := s.submitAndWait(func() error {
		s.mu.closed = true
		return s.queueCommit()
	})
	s.mu.Lock()
	s.mu.closed = true // a failed storage has not called the function above
	s.mu.Unlock()
	if err := s.home.Close(); err != nil && saveErr == nil {
		return fmt.Errorf("etcdraft: close: %w", err)
	}
	return saveErr
}

// turn is a lock with a capacity of 1. It is no sync.Mutex, since that would stop the clock of a
// synctest bubble during a sync.
type turn chan struct{}

func (t turn) take() (end func()) {
	t <- struct{}{}
	return func() { <-t }
}
