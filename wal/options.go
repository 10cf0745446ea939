package wal

import (
	"cmp"
	"fmt"
	"io/fs"
	"log/slog"
	"time"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/internal/intake"
	"github.com/tidemark/tidemark/wal/internal/ownfs"
	"github.com/tidemark/tidemark/wal/internal/supply"
)

// SyncPolicy decides when an append returns, and so which appends a crash can lose.
type SyncPolicy uint8

// The policies.
const (
	// SyncAlways: an append returns after the sync that makes it durable. Neither a process crash
	// nor a power loss loses it.
	SyncAlways SyncPolicy = iota

	// SyncInterval: an append returns once the operating system has it. A sync starts within
	// Options.SyncEvery, and appends do not wait for it. A process crash loses no append. A power
	// loss loses at most the appends of the last SyncEvery plus the time of two syncs.
	SyncInterval

	// SyncNone: an append returns once the operating system has it. A process crash loses no
	// append. A power loss loses the appends that no sync has covered. The log syncs when a Sync or
	// a Wait asks for it, and at most 30 s after a segment is full. At most 17 segments are not synced.
	// Records that are dropped before a sync need not reach the disk: see [Log.TruncateSaved].
	SyncNone
)

// RecoveryMode decides how much Open verifies, and what it does about damage.
type RecoveryMode = recovery.Mode

// The modes. Package [recovery] has their exact rules.
const (
	// Strict accepts every state that a crash can leave, and refuses damage to durable data.
	Strict = recovery.Strict

	// Paranoid verifies the whole log, and refuses even a torn tail. It is for tests.
	Paranoid = recovery.Paranoid

	// PointInTime verifies the whole log, ends it at the first damage, and gives up all later
	// records. For that it needs Options.ReuseLSNs or Options.CoveredLSN.
	PointInTime = recovery.PointInTime
)

// FS is the file system of a log: the operating system's if it is nil, one in memory from
// [NewMemFS], or your own from [NewFS].
type FS = vfs.FS

// NewFS returns the file system for a log that makes all its calls through on. Use it to count I/O, to inject
// faults, or to keep the log in an engine's storage. waltest.CheckFS tests whether a log can run on on.
//
// For nil, files.OS() and a Disk of package waltest, the log keeps all its fast paths. On any other it forgoes some.
// docs/library/filesystem.md lists those, and says what on must guarantee.
func NewFS(on files.FS) FS { return ownfs.New(on) }

// NewMemFS returns a new, empty file system in memory. A log on it works like any other, and is
// gone when the process ends.
func NewMemFS() FS { return memfs.NewPaged() }

// The defaults and the limits of [Options].
const (
	DefaultSegmentSize   = 64 << 20               // bytes
	DefaultMaxRecordSize = 16 << 20               // bytes
	DefaultSyncEvery     = 100 * time.Millisecond // under SyncAlways: 10 ms
	DefaultSlowSync      = time.Second
	DefaultStuckAfter    = 5 * time.Second

	MinSegmentSize = 8 << 10         // bytes
	MaxSegmentSize = 4 << 30         // bytes
	MaxMetaSize    = 64 << 10        // bytes
	maxRecordSize  = segment.MaxData // 1 GiB

	// MaxFirstLSN is the highest LSN that a log may begin with.
	MaxFirstLSN = 1 << 63
)

// Options are the options of [Open]. The zero value and a nil pointer are safe defaults: every
// append is durable when it returns.
type Options struct {
	// FS is the file system of the log. The default is that of the operating system. NewFS, NewMemFS,
	// package waltest and package journal provide others.
	FS FS

	// FilePerm has the permissions of new files on Unix, before the umask. The log adds 0600. By
	// default the files get the permissions of the directory. FilePerm has no effect if FS is set.
	// If root opens a log, new files belong to the owner of the directory.
	FilePerm fs.FileMode

	// SegmentSize is the size of the largest segment in bytes, from MinSegmentSize to
	// MaxSegmentSize. The default is 64 MiB.
	//
	// After each Open, segments start at 128 KiB, continue with 1 MiB, and then double. A new one
	// has at most twice the size of the live data, and at most 1/16 of the free space. Live data
	// is the records that were appended since Open and are not truncated. If the log had more just
	// before its last truncation, that counts. So an engine that drops all records at each
	// snapshot keeps its segment size, and reuses its files. Under SyncNone, a log that is truncated
	// and seldom synced has segments of a quarter of the live data.
	//
	// If the log fills segments with zeros, and its syncs cover 16 KiB or more, the zeros take much of the
	// disk's time. Until the first truncation, segments of 2 MiB or more then grow only by an eighth.
	//
	// Each segment costs syncs. So a log with little live data may have segments of 4 MiB, or
	// 1/1024 of the free space if that is less. It may have 128 KiB on any disk with room for them.
	//
	// A segment exceeds SegmentSize only for a copy of the meta, for an append that needs more,
	// and for the watermarks of 64 bytes that follow its last append.
	SegmentSize int64

	// MaxRecordSize is the size in bytes of the largest record that an append accepts, at most
	// 1 GiB. The default is 16 MiB. A batch may have MaxRecordSize or SegmentSize bytes, whichever
	// is larger. Larger appends return ErrTooLarge.
	MaxRecordSize int

	// FirstLSN is the LSN of the first record of a new log, at most MaxFirstLSN. The default is 1.
	// Open ignores it if the log exists.
	FirstLSN LSN

	// MustExist makes Open return fs.ErrNotExist if there is no log. By default Open creates one.
	MustExist bool

	// Sync decides when an append returns, and so which appends a crash can lose. The default is
	// SyncAlways, which loses none.
	Sync SyncPolicy

	// SyncEvery is the time after which the log starts a sync for an append that no caller waits
	// for. The default is 100 ms under SyncInterval, and 10 ms under SyncAlways. SyncNone ignores it.
	//
	// Under SyncAlways it matters only for asynchronous appends, which readers see after their
	// sync. If a caller waits for any append, that sync covers all earlier ones too.
	SyncEvery time.Duration

	// SlowSync is the duration above which the log reports a finished sync to Logger. The default is 1 s.
	SlowSync time.Duration

	// ScrubRate makes the log verify its files in the background, at up to so many bytes a second.
	// So you learn of damage while you still have a copy to restore from. The default, 0, turns
	// this scrub off. Open refuses a ScrubRate with ReadOnly.
	//
	// The scrub verifies the file FRONT, and every record, group and header of the segments that
	// take no more appends. A pass starts at Open and then every hour, or when the last pass ends
	// if that is later. Hooks and Stats report damage, and the log goes on.
	ScrubRate int64

	// KeepReady makes the log prepare the next segment as soon as it has begun one. It is for
	// raft. The first append after Open, and each batch that truncates, begins a segment. By
	// default such an append may wait for three or four syncs. With KeepReady it waits for one.
	//
	// The ready segment takes disk space and one descriptor. Close leaves a small one in the
	// directory, and the next Open takes it with one sync. After a crash, and below a journal,
	// Open takes up to six syncs to begin a segment and to make the next.
	// Open and Close still succeed on a full disk.
	KeepReady bool

	// ReadOnly opens an existing log for reading. It takes no lock and changes nothing, so it
	// works beside the writer, also from another process on the same machine. By default Open
	// locks the log for writing.
	//
	// The writer cannot wake a read-only log, so that log polls. Read and LastLSN see a new record
	// after 1 ms. Follow and Reader.Wait look every 50 ms, and stop at DurableLSN. Appends, truncations
	// and Hold return ErrReadOnly.
	ReadOnly bool

	// ShowUnsynced lets Follow and Reader.Wait of a read-only log go on to LastLSN. They then get records
	// that a power loss may still take, and whose LSNs other records may get.
	//
	// By default they wait until the files prove a record durable. The proof comes with the writer's first append
	// after the sync, or after 100 ms without one. Below a journal it may wait for a checkpoint, usually for a second.
	// If the writer is killed, the proof for its last records comes with its next Open.
	ShowUnsynced bool

	// Recovery decides how much Open verifies, and what it does about damage. The default is
	// Strict: Open recovers from any crash, and returns an error if it finds durable data damaged.
	Recovery RecoveryMode

	// PassDamage makes Open accept damage to durable data, which it refuses by default. It is for
	// logs whose records do not depend on one another, such as a queue. Sets, journals, machines and
	// the adapters for raft refuse it. It needs the mode Strict.
	//
	// Every record that verifies keeps its LSN, even if the rest of its batch is lost. A read of any
	// other returns a CorruptError with the field Next. The newest meta that verifies is in force.
	// Logger and the fields Passed, EndUnknown and MetaUnknown of the Report say what Open has found.
	// Package recovery lists the damage that Open still refuses. An older meta is also in force if a bad
	// sector hides the newest one.
	//
	// A read in a writable log first repairs a flipped bit, in a record of up to 64 KiB. If that fails, it
	// keeps the damaged bytes in a file named *.quarantined, which stays until you delete it.
	//
	// Reset and truncations at the back return errors.ErrUnsupported, since damage could undo them.
	PassDamage bool

	// ExpectLSN is the LSN of a record that the caller knows to have been durable. If the log ends
	// before it, Open returns a CorruptError. That detects an older copy of the log, and damage
	// that looks like a torn tail. The default, 0, expects nothing.
	ExpectLSN LSN

	// CoveredLSN is the LSN of the last record that the caller's saved state contains. It lets an
	// engine save its state without waiting for the log. The default, 0, means no saved state.
	//
	// If the log ends before that LSN, Open drops the remaining records, which the engine does not
	// need. The next append gets the LSN CoveredLSN+1, and Report.Covered says that this has
	// happened. Open then needs space for a segment, and returns ErrNoSpace if there is none.
	//
	// A newer state would undo the restore of an archive, or an import with -to. So Open then returns
	// ErrRestored. To keep the newer state, run "walctl accept", or open the log once without CoveredLSN.
	//
	// The saved state must be durable before Open, with its name in the directory, and no other
	// process may replace it meanwhile. With ReadOnly, Open ignores CoveredLSN: a log that ends
	// before it has nothing to replay.
	CoveredLSN LSN

	// ReuseLSNs lets a PointInTime recovery give the LSNs of lost records to new ones. A replica,
	// consumer or snapshot that refers to a lost record would then find another one. So set it
	// only once nothing refers to the lost records.
	//
	// By default such an Open returns a CorruptError and changes nothing. It needs no ReuseLSNs if
	// CoveredLSN is at least the last lost LSN.
	ReuseLSNs bool

	// FirstSegmentSize is the size in bytes of the first segment after Open, from MinSegmentSize
	// to SegmentSize. The default is 128 KiB. If it is set, only live data makes later segments
	// larger. For segments of one size on a roomy disk, set it to SegmentSize.
	//
	// The small segment of [Log.Reclaim] has at most 128 KiB. The later ones then grow from that size.
	FirstSegmentSize int64

	// GrowTo lets a full segment grow in place up to so many bytes, but not above SegmentSize.
	// Each step makes it up to four times as large. A quiet log then needs little space, and no
	// new files. With the default, 0, the log begins a new segment instead.
	GrowTo int64

	// NoZeros keeps the log from filling new segments with zeros in the background. Zeros make
	// small syncs faster, but the disk writes twice as much. They take no extra space.
	//
	// By default the log writes them on ext4 and XFS, while callers wait for a sync after less
	// than 128 KiB on average. A file system without fallocate, such as NTFS or UFS, gets
	// zeros even with NoZeros, since they reserve the space there.
	NoZeros bool

	// KeepFree is the number of bytes on the disk that records must leave free. The default is 0.
	// An append that would leave less returns ErrNoSpace, as on a full disk.
	//
	// Open, Rotate, truncations, batches without records and batches with UseKeptSpace may take
	// that space. Each takes about 8 KiB at most, plus its data. A batch without records can fail
	// if it is queued together with a refused append: try it again.
	//
	// KeepFree is no quota. Other programs can take the space, and the log notices that within
	// 1 MiB of appends. Logs that make a segment at the same moment may together take too much.
	// The index that ends a segment may take 0.2 % of that segment's size. Checkpoint ignores
	// KeepFree. It has no effect on a system that does not report its free space.
	// Open refuses it if a file system from NewFS does not.
	KeepFree int64

	// IndexMemory is the most bytes that the indexes of older segments take in memory. The default is 64 MiB, which covers
	// 32 GiB of records. The log reads other indexes again when it needs them, so readers that go in order need little.
	IndexMemory int64

	// StuckAfter is the duration after which the log reports a write or sync that still runs to
	// Hooks.Stuck and to Logger. The default is 5 s.
	StuckAfter time.Duration

	// AwaitArchive keeps the files of all segments from Open until archive.Start is called. It matters only
	// before the first Start, since a log remembers its archive from then on.
	AwaitArchive bool

	// RefuseRestored makes Open return ErrRestored for a backup, a restored archive, an import, and a log in
	// which walctl has given up records. That ends with "walctl accept", or with an Open for writing that lacks
	// the option. Set it if an older state does harm. The adapters for raft set it themselves.
	RefuseRestored bool

	// Codec compresses and encrypts the records. By default the log stores them as they are. Once a
	// log was open for writing with Keys or a Compressor, every later Open needs them too. With
	// Keys, a record has at most 1 GiB less 40 bytes.
	Codec *Codec

	// VisibleMeta returns how many bytes at the start of a meta stay readable in an encrypted log,
	// for tools that have no key. These bytes are still authenticated. By default the whole meta is
	// encrypted, except for the name with which an adapter begins it. VisibleMeta must not call the log.
	VisibleMeta func(meta []byte) int

	// Logger gets a line for each thing that Open recovered, and for damage, a failure, a full disk
	// and a slow or stuck sync. By default [slog.Default] gets the warnings and errors, except for slow
	// syncs. The handler runs on the goroutine of the hooks. So it may be slow, and may call any method
	// of the log except for Close. It also gets a line when the log begins to refuse appends, and when it takes them again.
	Logger *slog.Logger

	// Hooks are functions that the log calls when something has happened. By default there are none.
	Hooks Hooks

	// Name names the log in the lines for Logger. The default is its directory.
	Name string

	grants   // for the owners in package kind
	headroom // for the server

	// For tests.
	gatherOff    bool           // committers do not wait for one another
	firstSegment int64          // bytes of the first segment; 0: 128 KiB
	background   func(f func()) // runs f, which makes, seals or removes segments, on a goroutine; nil: go f()
}

// Hooks are functions that the log calls when something has happened. Each may be nil.
//
// The log calls them one at a time and in order, on a goroutine of its own. So a slow hook delays
// no append, and a hook may call any method of the log except for Close. The handler of
// Options.Logger runs on the same goroutine. Close returns after the last call. If Open fails, the
// log may call hooks after Open has returned.
//
// While a hook or the handler hangs, up to 1,024 calls wait, and up to 1,024 more of NoSpace,
// Damaged and warnings. The log drops further calls, except for Failed, and counts them in
// Stats.DroppedCalls.
type Hooks struct {
	Rotated   func(SegmentInfo)     // a new segment is active
	Truncated func(first, last LSN) // a truncation has changed FirstLSN or LastLSN to these
	NoSpace   func(err error)       // the log ran out of space: appends fail with [ErrNoSpace]
	Failed    func(err error)       // the log takes no more appends until it is opened again
	Damaged   func(err error)       // the scrub has found a [CorruptError], or could not read a file

	// Stuck is called once for each write or sync that has run for Options.StuckAfter, while it
	// still runs. A raft leader should then resign. Stats.SyncAge says whether it still hangs.
	// Stuck has its own goroutine, since another hook may be waiting for that sync.
	//
	// To resign, signal the raft loop through a buffered channel. The loop transfers the leadership
	// to the follower with the most entries. It repeats that in each tick while SyncAge is above
	// StuckAfter, and must not wait for the disk itself.
	Stuck func(age time.Duration)
}

// withDefaults returns a copy of o with the defaults filled in, or the error of check.
func (o *Options) withDefaults() (Options, error) {
	var c Options
	if o != nil {
		c = *o
	}
	if c.FS == nil {
		c.FS = vfs.OSWithPerm(c.FilePerm)
	}
	c.SegmentSize = cmp.Or(c.SegmentSize, DefaultSegmentSize)
	c.MaxRecordSize = cmp.Or(c.MaxRecordSize, DefaultMaxRecordSize)
	c.FirstLSN = max(c.FirstLSN, 1, c.CoveredLSN+1)
	if c.Sync == SyncAlways {
		c.SyncEvery = cmp.Or(c.SyncEvery, DefaultSyncEvery/10)
	}
	c.SyncEvery = cmp.Or(c.SyncEvery, DefaultSyncEvery)
	c.SlowSync = cmp.Or(c.SlowSync, DefaultSlowSync)
	c.StuckAfter = cmp.Or(c.StuckAfter, DefaultStuckAfter)
	return c, cmp.Or(c.checkSizes(), c.check())
}

func (c *Options) codec() *codec.Codec {
	callers := c.VisibleMeta
	if callers == nil {
		return (*codec.Codec)(c.Codec).ForLog(kind.Visible)
	}
	return (*codec.Codec)(c.Codec).ForLog(func(meta []byte) int { return max(callers(meta), kind.Visible(meta)) })
}

func (c *Options) limits() intake.Limits {
	record, meta := c.codec().Limits(int64(c.MaxRecordSize), MaxMetaSize)
	return intake.Limits{MaxRecord: record, MaxMeta: meta, MaxBatch: max(c.SegmentSize, record),
		Overhead: int64(c.codec().Overhead()), MaxFirstLSN: MaxFirstLSN}
}

func (c *Options) space() supply.Space {
	return supply.Space{First: c.FirstSegmentSize, GrowTo: min(c.GrowTo, c.SegmentSize), KeepFree: c.KeepFree, Headroom: owner.HeadroomOf(&c.headroom), NoZeros: c.NoZeros}
}

// checkSizes returns an error that names the first size that is out of range.
func (c *Options) checkSizes() error {
	switch {
	case c.SegmentSize < MinSegmentSize || c.SegmentSize > MaxSegmentSize:
		return fmt.Errorf("wal: Options.SegmentSize is %d, want %d to %d", c.SegmentSize, MinSegmentSize, int64(MaxSegmentSize))
	case c.MaxRecordSize < 1 || c.MaxRecordSize > maxRecordSize:
		return fmt.Errorf("wal: Options.MaxRecordSize is %d, want 1 to %d", c.MaxRecordSize, maxRecordSize)
	case c.FirstSegmentSize != 0 && (c.FirstSegmentSize < MinSegmentSize || c.FirstSegmentSize > c.SegmentSize):
		return fmt.Errorf("wal: Options.FirstSegmentSize is %d, want %d to SegmentSize, %d", c.FirstSegmentSize, MinSegmentSize, c.SegmentSize)
	case c.GrowTo < 0:
		return fmt.Errorf("wal: Options.GrowTo is %d, want 0 or more bytes", c.GrowTo)
	case c.KeepFree < 0:
		return fmt.Errorf("wal: Options.KeepFree is %d, want 0 or more bytes", c.KeepFree)
	case c.IndexMemory < 0:
		return fmt.Errorf("wal: Options.IndexMemory is %d, want 0 or more bytes", c.IndexMemory)
	}
	return nil
}

// check is checkSizes for the other options.
func (c *Options) check() error {
	caller := kind.OfGrant(owner.Granted(&c.grants))
	switch {
	case c.CoveredLSN >= MaxFirstLSN:
		return fmt.Errorf("wal: Options.CoveredLSN is %d, want at most %d", c.CoveredLSN, LSN(MaxFirstLSN-1))
	case c.FirstLSN > MaxFirstLSN:
		return fmt.Errorf("wal: Options.FirstLSN is %d, want 1 to %d", c.FirstLSN, LSN(MaxFirstLSN))
	case c.Sync > SyncNone:
		return fmt.Errorf("wal: Options.Sync is %d, want SyncAlways, SyncInterval or SyncNone", c.Sync)
	case c.SyncEvery < 0:
		return fmt.Errorf("wal: Options.SyncEvery is %v, want more than 0", c.SyncEvery)
	case c.SlowSync < 0:
		return fmt.Errorf("wal: Options.SlowSync is %v, want more than 0", c.SlowSync)
	case c.StuckAfter < 0:
		return fmt.Errorf("wal: Options.StuckAfter is %v, want more than 0", c.StuckAfter)
	case c.ScrubRate < 0:
		return fmt.Errorf("wal: Options.ScrubRate is %d, want 0 or more bytes a second", c.ScrubRate)
	case c.ScrubRate > 0 && c.ReadOnly:
		return fmt.Errorf("wal: Options.ScrubRate is %d, want 0 with Options.ReadOnly", c.ScrubRate)
	case c.Recovery > PointInTime:
		return fmt.Errorf("wal: Options.Recovery is %d, want Strict, Paranoid or PointInTime", c.Recovery)
	case c.PassDamage && c.Recovery != Strict:
		return fmt.Errorf("wal: Options.Recovery is %d, want Strict with Options.PassDamage", c.Recovery)
	case c.PassDamage && caller != kind.Plain && caller.OnDamage != kind.Passes && owner.Granted(&c.grants)&owner.Tool == 0:
		return fmt.Errorf("wal: Options.PassDamage is set, but %s needs all its records", caller.Name)
	}
	return nil
}
