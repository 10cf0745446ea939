package journal

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/chansync"
	"github.com/tidemark/tidemark/wal/internal/inner"
	"github.com/tidemark/tidemark/wal/internal/redo"
)

// Dir is the name of the journal's directory in the root.
const Dir = redo.Dir

type (
	target = redo.Target
	extent = redo.Extent
)

const (
	segmentSize = 16 << 20 // bytes

	// After the syncs of two logs have overlapped, so many syncs use the journal.
	sharedSyncs = 16

	// After the syncs of manyLogs have overlapped, so many syncs use the journal up to largePiece.
	manyLogs  = 32
	manySyncs = 8 * manyLogs

	// At most so many calls wait for the disk at a time. Each takes a thread and a descriptor.
	maxCalls = 32
)

// Sharing says which small syncs use the journal.
type Sharing uint8

// Always and Never make tests repeatable, since overlaps depend on the scheduler.
const (
	WhenBusy Sharing = iota // while the syncs of several logs overlap
	Always
	Never
)

// Options are the options of [Open]. The zero value and a nil pointer are safe defaults.
type Options struct {
	// FS is the file system of the journal and its logs. The default is that of the operating system.
	FS wal.FS

	// MustExist makes Open return fs.ErrNotExist if there is no journal. By default Open creates one.
	MustExist bool

	// AcceptLoss lets logs open that were not closed, although their journal is missing or is another
	// one. They may lack acknowledged records, and so count as restored: see wal.Options.RefuseRestored.
	// Without it, Open and wal.Open refuse them.
	AcceptLoss bool

	// KeepFree is the number of bytes on the disk that the journal leaves free. With less space, each
	// log syncs for itself. The default is 0.
	KeepFree int64

	// Descriptors is the number of idle files that the logs keep open together. The default is a quarter
	// of the limit of the process, and at most 512.
	Descriptors int

	// Sharing says which small syncs use the journal. With the default, WhenBusy, they use it while the
	// syncs of several logs overlap.
	Sharing Sharing

	// Logger gets a line for a replay, for a checkpoint that fails, and for trouble in the journal's own log.
	// By default [slog.Default] gets the warnings and errors.
	Logger *slog.Logger
}

// Journal shares the syncs of the logs below one directory. Its methods are safe for concurrent use.
type Journal struct {
	// Set by Open, then read-only.
	options Options
	root    string
	place   redo.Root // root, with the id of the journal
	log     *wal.Log
	lent    *wal.Log      // log, for callers
	files   vfs.FS        // options.FS, with a bound on the descriptors
	calls   chan struct{} // a semaphore: see maxCalls
	pins    chan struct{} // the same for files that keep their descriptor; taken before calls

	sharing  atomic.Int64 // above 0: so many more syncs use the journal
	many     atomic.Int64 // the same, up to largePiece
	refusing atomic.Bool  // the journal has refused a record since the last checkpoint
	crowded  atomic.Bool  // the logs have more files than descriptors
	bytes    atomic.Int64 // of the records that no checkpoint has truncated

	checkpointing chansync.Mutex

	mu struct {
		sync.Mutex
		dirs  map[string]*directory // those of the open logs, by their real paths
		locks int                   // of dirs, those that keep their lock

		failedLogs map[string]logFailure // by the paths of some of dirs: see LogErr

		dirSyncs map[string]*dirSync // by directory, while there are calls

		syncing int        // syncs of segments that run now
		busiest *directory // has made most of the recent syncs,
		lead    int        // by so many

		dirty  []*file       // the next checkpoint syncs them
		owed   owed          // segments that could not be written, and have records
		timer  *time.Timer   // starts the next checkpoint; nil: none is planned
		pause  time.Duration // before the next checkpoint
		failed error         // of the last checkpoint
		closed bool
	}
}

// Open opens the journal in root, or creates it. It locks root against other Journals. After a crash
// it writes the records to their segments, and returns once these are durable. It copies opts.
//
// If a segment cannot be written, or its directory is missing, Open succeeds and keeps the records.
// That log cannot be opened until a later Open has written them: see [Journal.Drop]. A directory that
// has neither the segment nor the file FRONT counts as missing.
//
// The errors are those of [wal.Open] and [wal.Log.Records]. On a file system that copies on write, a
// replay needs space, and may return [wal.ErrNoSpace]. If the journal is missing, and a log below root
// may need it, the error is [wal.ErrCorrupt]: see Options.AcceptLoss. If a bad sector may hide a record that a log
// needs, the error is a [wal.UnreadableError].
func Open(root string, opts *Options) (*Journal, error) {
	j, err := open(root, *cmp.Or(opts, &Options{}))
	if err != nil {
		return nil, fmt.Errorf("journal: %w", err)
	}
	return j, nil
}

func open(root string, o Options) (j *Journal, err error) {
	if o.FS == nil {
		o.FS = vfs.OS()
	}
	if err := vfs.CheckKeepFree(o.FS, root, o.KeepFree); err != nil {
		return nil, err
	}
	o.Descriptors = cmp.Or(max(o.Descriptors, 0), vfs.IdleDescriptors())
	o.Logger = warnings.OrDefault(o.Logger)
	j = &Journal{options: o, files: vfs.NewStrictPool(o.FS, o.Descriptors), checkpointing: chansync.NewMutex()}
	j.calls, j.mu.dirSyncs = make(chan struct{}, min(maxCalls, 2+o.Descriptors/8)), map[string]*dirSync{}
	j.pins = make(chan struct{}, cap(j.calls))
	j.mu.dirs, j.mu.pause = map[string]*directory{}, minPause
	if j.root, err = o.FS.Abs(root); err != nil {
		return nil, err
	}
	j.mu.owed = newOwed(j.root)
	j.mu.failedLogs = map[string]logFailure{}
	if !o.MustExist && !o.AcceptLoss {
		if err := checkNew(o.FS, j.root); err != nil {
			return nil, err
		}
	}
	options := wal.Options{FS: o.FS, MustExist: o.MustExist, SegmentSize: segmentSize, KeepFree: o.KeepFree, Logger: warnings.Only(o.Logger)}
	owner.Grant(&options, owner.Journals)
	dir := filepath.Join(j.root, Dir)
	j.log, err = wal.Open(dir, &options)
	if errors.Is(err, wal.ErrUnreadable) && lacksOnlyDeadRecords(o.FS, dir) {
		options.PassDamage = true
		owner.Grant(&options, owner.Journals|owner.Tool)
		j.log, err = wal.Open(dir, &options)
	}
	if errors.Is(err, wal.ErrOwned) {
		return nil, fmt.Errorf("%w: %w", wal.ErrCorrupt, err)
	}
	if err != nil {
		return nil, err
	}
	j.lent = owner.Lend(j.log, fmt.Errorf("journal: %w: only the Journal may change its log", wal.ErrOwned))
	j.place, err = redo.ReadRoot(o.FS, j.root)
	if err == nil && (j.log.Meta() != nil || j.log.LastLSN() > 0) { // otherwise the first record comes with the meta
		err = j.replay()
	}
	if err != nil {
		_ = j.log.Close() // err is the cause
		return nil, err
	}
	j.renewMarks()
	return j, nil
}

// FS returns the file system for [wal.Options.FS] of the logs below the root.
//
// A log in another place syncs for itself. The logs share a bounded number of descriptors, and most
// of them keep no lock of their own. The lock of the journal covers them.
func (j *Journal) FS() wal.FS { return &tree{j.files, j} }

// Log returns the journal itself, for its Stats and Segments. Its appends and truncations return
// [wal.ErrOwned]. Leave its Close to the Journal.
func (j *Journal) Log() *wal.Log { return j.lent }

// Err returns nil if the journal works. Otherwise no acknowledged record is lost, but the logs may
// have to sync one by one. After [wal.ErrFailed], close all logs and the journal, and open them again.
// Any other error says why the last checkpoint has failed.
func (j *Journal) Err() error {
	if err := j.log.Err(); errors.Is(err, wal.ErrFailed) {
		return fmt.Errorf("journal: %w", err)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return cmp.Or(j.mu.owed.firstError(), j.mu.failed)
}

// Close empties the journal, and unlocks the root. Close the logs first. After an error, the journal
// keeps its records for the next Open. Further calls do nothing.
func (j *Journal) Close() error {
	j.mu.Lock()
	again := j.mu.closed
	if j.mu.closed = true; j.mu.timer != nil {
		j.mu.timer.Stop()
	}
	j.mu.Unlock()
	if again {
		return nil
	}
	if j.log.Stats().Records > 0 {
		_ = j.log.Rotate() // so that the checkpoint frees all space; it fails on a full disk
	}
	err := j.Checkpoint()
	return cmp.Or(j.log.Close(), err)
}

// shares reports whether the next sync of a segment may use the journal. A segment with buffered bytes
// goes on until they are written. Otherwise the marks after a burst would open and write all segments at once.
func (j *Journal) shares(buffered bool) bool {
	wanted := j.options.Sharing == Always || j.options.Sharing == WhenBusy && (buffered || j.sharing.Load() > 0)
	return wanted && j.bytes.Load() < maxBytes && !j.refusing.Load()
}

// bypassSize returns the bytes from which a sync bypasses the journal.
func (j *Journal) bypassSize() int64 {
	if j.many.Load() > 0 {
		return largePiece
	}
	return piece
}

// beginSync notes that a segment in d begins a sync. The caller calls endSync.
func (j *Journal) beginSync(d *directory) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.syncing++
	if d.syncing++; j.mu.syncing > d.syncing {
		j.sharing.Store(sharedSyncs)
	} else if j.sharing.Load() > 0 {
		j.sharing.Add(-1)
	}
	if j.mu.syncing >= manyLogs {
		j.many.Store(manySyncs)
	} else if j.many.Load() > 0 {
		j.many.Add(-1)
	}
	switch { // the majority vote of Boyer and Moore
	case j.mu.busiest == d:
		j.mu.lead = min(j.mu.lead+1, 4*sharedSyncs)
	case j.mu.lead > 0:
		j.mu.lead--
	default:
		j.mu.busiest = d
	}
}

func (j *Journal) endSync(d *directory) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.syncing--
	d.syncing--
}

// isBusiest reports whether the log in d makes most of the syncs.
func (j *Journal) isBusiest(d *directory) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mu.busiest == d && j.mu.lead >= sharedSyncs
}

// append makes a record durable, and returns its LSN.
func (j *Journal) append(head, data []byte) (wal.LSN, error) {
	lsn, err := j.write(head, data)
	if size := int64(len(head) + len(data)); err == nil {
		if now := j.bytes.Add(size); now >= checkpointBytes && now-size < checkpointBytes {
			j.hurry()
		}
	} else {
		j.refusing.Store(true)
	}
	return lsn, err
}

// write appends a record to the log. Only two kinds need a batch, which costs a copy. The first record comes with the
// meta, and a cancellation may take the space of KeepFree.
func (j *Journal) write(head, data []byte) (wal.LSN, error) {
	if head[0] != redo.KindCancel && j.log.LastLSN() > 0 {
		return inner.Of(j.log).AppendPlain(head, data)
	}
	var b wal.Batch
	b.Add(slices.Concat(head, data))
	if head[0] == redo.KindCancel {
		b.UseKeptSpace()
	}
	if j.log.Meta() == nil {
		b.SetMeta([]byte(redo.Meta))
	}
	return j.log.AppendBatch(&b)
}

// call runs fn, which may wait for the disk.
func (j *Journal) call(fn func() error) error {
	j.calls <- struct{}{}
	defer func() { <-j.calls }()
	return fn()
}
