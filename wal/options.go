package wal

import (
	"cmp"
	"fmt"
	"io/fs"
	"log/slog"
	"time"

	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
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
	// a Wait asks for it, and when a segment is full.
	SyncNone
)

// RecoveryMode decides how much Open verifies, and what it does about damage.
type RecoveryMode = recovery.Mode

// The modes: see package recovery.
const (
	Strict      = recovery.Strict
	Paranoid    = recovery.Paranoid
	PointInTime = recovery.PointInTime
)

// FS is the file system of a log: the operating system's if it is nil, or one in memory from
// [NewMemFS]. It is not the files.FS that an engine uses for its own files. A Disk of package
// waltest has both.
type FS = vfs.FS

// NewMemFS returns a new, empty file system in memory. A log on it works like any other, and is
// gone when the process ends.
func NewMemFS() FS { return vfs.NewMem() }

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
//
// Segments start at 128 KiB after each Open, and grow up to SegmentSize as the live data and the
// free space allow. The log also keeps up to three files for the next segments. FirstSegmentSize,
// GrowTo, NoZeros, KeepFree and Headroom change what it reserves: see docs/library/space.md.
//
// With KeepFree, an append of records returns [ErrNoSpace] if it would leave fewer bytes free on the
// disk. Open, truncations and batches without records may take that space.
// See also [Batch.UseKeptSpace].
//
// CoveredLSN is for an engine that saves its state without waiting for the log: see the package
// comment. If the log ends before that LSN, Open drops the records that are left, which the engine
// does not need. The next append gets the LSN CoveredLSN+1, and Report.Covered says that this has
// happened. So the saved state must be durable before Open, with its name in the directory, and no
// other process may replace it meanwhile. Open then needs space for a segment, and returns
// [ErrNoSpace] if there is none. It ignores CoveredLSN with ReadOnly: a log that ends before it has
// nothing to replay.
//
// ReuseLSNs is for [PointInTime]. If that recovery gives up records, new ones get their LSNs. A
// replica, consumer or snapshot that refers to a lost record then finds another one. So Open returns a
// [CorruptError] and changes nothing, unless ReuseLSNs is set or CoveredLSN is at least the last lost
// LSN. Set ReuseLSNs once nothing refers to the lost records.
//
// SyncEvery is 100 ms by default, and 10 ms under SyncAlways. There it matters only for
// AppendAsync, and only while no caller waits for an append: if one waits, its sync covers all
// earlier writes too. Readers see such an append after its sync. SyncNone ignores SyncEvery.
//
// KeepReady is for raft. The first append after Open, and each batch that truncates, then waits for
// one sync instead of three or four. docs/library/space.md says what that costs.
//
// With a ScrubRate the log verifies its files in the background, so that you learn of damage while
// you still have a copy to restore from. This scrub verifies the file FRONT, and every record,
// group and header of the segments that take no more appends. A pass starts at Open and then every
// hour, or when the last pass ends if that is later. Hooks and Stats report damage, and the log
// goes on.
type Options struct {
	FS            FS            // nil: the operating system
	FilePerm      fs.FileMode   // of new files on Unix, with 0600 added, before the umask; 0: the directory's
	SegmentSize   int64         // bytes, from MinSegmentSize to MaxSegmentSize; 0: 64 MiB
	MaxRecordSize int           // bytes, at most 1 GiB; 0: 16 MiB
	FirstLSN      LSN           // of a log that this Open creates; 0: 1. Ignored if there is a log
	MustExist     bool          // if there is no log, return fs.ErrNotExist and create none
	Sync          SyncPolicy    // when an append returns; the default is SyncAlways
	SyncEvery     time.Duration // a sync starts so long after a write that no caller waits for; 0: see below
	SlowSync      time.Duration // report a sync that takes longer; 0: 1 s
	ScrubRate     int64         // bytes a second that the scrub reads at most; 0: no scrub
	KeepReady     bool          // always have the next segment ready: see below
	ReadOnly      bool          // change nothing on disk and take no lock; works beside a writer
	Recovery      RecoveryMode  // the default is Strict
	ExpectLSN     LSN           // this LSN was durable: if the log ends before it, return a CorruptError
	CoveredLSN    LSN           // the caller has all records up to this one elsewhere: see below
	ReuseLSNs     bool          // PointInTime may give the LSNs of lost records to new ones: see below

	FirstSegmentSize int64         // bytes, from MinSegmentSize to SegmentSize; only live data makes later ones larger
	GrowTo           int64         // bytes; a smaller segment grows in place up to this size, or SegmentSize, before it ends
	NoZeros          bool          // do not fill segments with zeros to make small syncs faster
	KeepFree         int64         // bytes of the disk that records must leave free: see above
	Headroom         int64         // bytes of the disk that the log does not reserve in advance; records may take them
	StuckAfter       time.Duration // call Hooks.Stuck when a write or sync has run so long; 0: 5 s
	AwaitArchive     bool          // TruncateFront deletes no segment before archive.Start is called

	// RefuseRestored makes Open return [ErrRestored] for a log that package archive has restored, and that
	// no program has opened for writing since. Set it if an older state does harm, as in a raft node.
	RefuseRestored bool

	// Codec compresses and encrypts the records; nil: they are stored as they are. Once a log was open
	// for writing with Keys or a Compressor, every later Open needs them too. With Keys, a record has
	// at most 1 GiB less 40 bytes.
	Codec *Codec

	// VisibleMeta returns how many bytes at the start of a meta stay readable in an encrypted log; nil:
	// none. They are authenticated. It is for tools that have no key, and must not call the log.
	VisibleMeta func(meta []byte) int

	// Logger gets a line for each thing that Open recovered, and for a failure, a full disk and a
	// slow or stuck sync. If it is nil, the log writes none. Its handler may be slow, and may call
	// the log: see Hooks.
	Logger *slog.Logger
	Hooks  Hooks
	Name   string // names the log in these lines; "": the directory

	// Direct allows writes past the page cache. The log makes none, and says so in a line for Logger.
	// Appends are as durable as without Direct.
	//
	// Deprecated: Leave it out. For the fastest syncs call [Log.TruncateFront] as the log grows, so
	// that it reuses its files.
	Direct bool

	ownerPass // for the packages streams and journal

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
	Recovered func(Report)             // once, after Open
	Rotated   func(SegmentInfo)        // a new segment is active
	Sealed    func(SegmentInfo)        // a segment was sealed
	Truncated func(first, last LSN)    // a truncation has changed FirstLSN or LastLSN to these
	SlowSync  func(took time.Duration) // a sync took longer than Options.SlowSync
	NoSpace   func(err error)          // the log ran out of space: appends fail with [ErrNoSpace]
	Failed    func(err error)          // the log takes no more appends: see [ErrFailed]
	Scrubbed  func(SegmentInfo)        // the scrub has verified a segment
	Damaged   func(err error)          // the scrub has found a [CorruptError], or could not read a file

	// Stuck is called once for each write or sync that has run for Options.StuckAfter, while it
	// still runs. A raft leader should then resign. Stats.SyncAge says whether it still hangs.
	// Stuck has its own goroutine, since another hook may be waiting for that sync.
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

func (c *Options) codec() *codec.Codec { return (*codec.Codec)(c.Codec).ForLog(c.VisibleMeta) }

func (c *Options) limits() limits {
	record, meta := c.codec().Limits(int64(c.MaxRecordSize), MaxMetaSize)
	return limits{maxRecord: record, maxMeta: meta, maxBatch: max(c.SegmentSize, record), overhead: int64(c.codec().Overhead())}
}

func (c *Options) space() supply.Space {
	return supply.Space{First: c.FirstSegmentSize, GrowTo: min(c.GrowTo, c.SegmentSize), KeepFree: c.KeepFree, Headroom: c.Headroom, NoZeros: c.NoZeros}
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
	case c.Headroom < 0:
		return fmt.Errorf("wal: Options.Headroom is %d, want 0 or more bytes", c.Headroom)
	}
	return nil
}

// check is checkSizes for the other options.
func (c *Options) check() error {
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
	}
	return nil
}
