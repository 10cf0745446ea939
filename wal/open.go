package wal

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/commit"
	"github.com/tidemark/tidemark/wal/internal/holdsfile"
	"github.com/tidemark/tidemark/wal/internal/inner"
	"github.com/tidemark/tidemark/wal/internal/supply"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// Open opens the log in dir. If there is none, it creates the log, and dir too. After a crash it
// recovers the log. When Open returns, every record of the log is durable, unless the log is
// read-only. A nil opts means the zero [Options].
//
// A log needs a directory of its own. Open creates none among other files, such as an engine's tables or its lock
// file. Give the log a subdirectory, such as filepath.Join(dir, "wal").
//
// The errors:
//   - [ErrLocked]: another Log has the directory open for writing.
//   - [ErrOwned]: another package owns the log, such as streams, queue or an adapter. The error says how to open it.
//   - [ErrNeedsJournal]: the log is not whole without its journal.
//   - [ErrRestored]: the log is a copy or has given up records, and Options.RefuseRestored is set. Or
//     Options.CoveredLSN would undo a restore.
//   - [CorruptError]: durable data is damaged. The error has the path, the offset and the LSN.
//     First run walctl repair, which repairs what it can without any loss. If damage stays,
//     restore a copy, or open the log with [PointInTime] to keep the records before the damage. A
//     raft node that does one of these must join its group again as a new node. See also
//     Options.PassDamage.
//   - [UnreadableError]: a bad sector may hide the end of the log, or its newest meta. Run walctl repair.
//   - [ErrVersion]: a newer version of Tidemark has written the log.
//   - [ErrKey], [ErrCodec]: Options.Codec does not fit the log. Open has changed nothing at all.
//   - [fs.ErrNotExist]: there is no log, and Options.MustExist or Options.ReadOnly is set.
//   - [ErrNoSpace]: a checkpoint, or a log that ends before Options.CoveredLSN, needs a new segment.
//     Or FRONT cannot name a new codec.
//   - An error that names a command to run again: a restore, a repair or another copy to dir has not finished.
//   - An error that names an invalid option, or an error of the file system.
//
// After an error Open has changed nothing, with two exceptions. It may have cut off a torn tail,
// or repaired a flipped bit there. If the log ends before Options.CoveredLSN, it may have dropped the
// records that are left.
func Open(dir string, opts *Options) (*Log, error) {
	o, err := opts.withDefaults()
	if err != nil {
		return nil, err
	}
	if dir, err = o.FS.Abs(dir); err != nil {
		return nil, fmt.Errorf("wal: %w", err)
	}
	if o.ReadOnly {
		return openReadOnly(dir, o)
	}
	if owner.Granted(&o.grants) == 0 { // the KeepFree of a layer may be its default, and it runs without that
		if err := vfs.CheckKeepFree(o.FS, dir, o.KeepFree); err != nil {
			return nil, fmt.Errorf("wal: %w", err)
		}
	}
	if err := findDir(dir, o); err != nil {
		return nil, err
	}
	lock, err := lockDir(o.FS, dir)
	if err != nil {
		return nil, err
	}
	l, err := openLocked(dir, o, lock)
	if err != nil {
		_ = lock.Close() // err is the one to report
	}
	return l, err
}

// lockDir locks a log's directory for writing. If that is locked, the error is ErrLocked.
func lockDir(fsys FS, dir string) (vfs.LockedDir, error) {
	lock, err := fsys.Lock(filepath.Join(dir, segment.LockName))
	var at *fs.PathError // of the file or directory that is locked
	if errors.Is(err, vfs.ErrLocked) && errors.As(err, &at) {
		return nil, fmt.Errorf("%w: %s", ErrLocked, at.Path)
	}
	if err != nil {
		return nil, fmt.Errorf("wal: %w", err)
	}
	return lock, nil
}

// findDir returns nil if dir has a log or may get one. It creates dir if there is none.
func findDir(dir string, o Options) error {
	if vfs.HasFile(o.FS, filepath.Join(dir, segment.FrontName)) { // no need to list the directory, which may be large
		return nil
	}
	names, err := o.FS.List(dir)
	if errors.Is(err, fs.ErrNotExist) && !o.MustExist && o.ExpectLSN == 0 {
		if err = vfs.MakeDir(o.FS, dir); err == nil {
			names, err = o.FS.List(dir)
		}
	}
	if err == nil {
		err = unfinished.Check(o.FS, dir, names)
	}
	if err != nil {
		return fmt.Errorf("wal: %w", err)
	}
	err = mayHoldLog(dir, names, o.MustExist)
	if err != nil && !o.MustExist {
		return fmt.Errorf("%w: give the log a subdirectory of its own, such as %s", err, subdirFor(o.FS, dir, names))
	}
	return err
}

// subdirFor returns a path in dir that has a log, or is free for one. dir has these names.
func subdirFor(fsys FS, dir string, names []string) string {
	for name := "wal"; ; name += "-log" {
		path := filepath.Join(dir, name)
		isTaken := slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(other, name) })
		if !isTaken || vfs.HasFile(fsys, filepath.Join(path, segment.FrontName)) {
			return path
		}
	}
}

// lostAndFound is a directory in the root of each ext4 volume.
const lostAndFound = "lost+found"

// mayHoldLog returns nil if a directory with these names has a log or may get one. It may not if it
// has files of another program.
func mayHoldLog(dir string, names []string, mustExist bool) error {
	for _, name := range names {
		if _, ok := segment.ParseName(name); ok || name == segment.FrontName {
			return nil
		}
	}
	if mustExist {
		return fmt.Errorf("wal: no log in %s: %w", dir, fs.ErrNotExist)
	}
	for _, name := range names {
		ext := filepath.Ext(name)
		if !segment.IsHidden(name) && name != segment.LockName && name != lostAndFound && ext != segment.TempExt && ext != segment.Ext && ext != segment.QuarantinedExt {
			return fmt.Errorf("wal: %s is not a log's directory: it has no %s, and it has %s", dir, segment.FrontName, name)
		}
	}
	return nil
}

// syncParents makes the names of dir and of its parents durable, up to the root of their file
// system. An interrupted Open may have created any of them. It skips a directory without read
// permission, which is most often old. It also skips one whose file system cannot sync directories,
// such as a read-only image, since no Open has created anything there.
func syncParents(fsys FS, dir string) error {
	for parent := filepath.Dir(dir); parent != dir && !fsys.IsRoot(dir); dir, parent = parent, filepath.Dir(parent) {
		if err := fsys.SyncDir(parent); err != nil && !errors.Is(err, fs.ErrPermission) && !vfs.NoDirSync(err) {
			return err
		}
	}
	return nil
}

// openLocked opens the log in dir. After an error the caller must close lock.
func openLocked(dir string, o Options, lock vfs.LockedDir) (*Log, error) {
	if err := lock.MayCreate(dir); err != nil { // fail now rather than at the first rotation
		return nil, fmt.Errorf("wal: %w", err)
	}
	admission := newAdmission(dir, o, lock)
	meter := vfs.Meter(lock, dir, takesDiskBytes)
	disk := vfs.Watch(meter, dir)
	lock = disk
	o.FS = lock
	plan, meta, err := settle(dir, o, lock, admission)
	if err != nil {
		return nil, fmt.Errorf("wal: %w", err)
	}
	front := plan.Front
	file, err := frontfile.Open(lock, dir, filepath.Join(dir, segment.FrontName), &front)
	if err != nil {
		return nil, fmt.Errorf("wal: %w", err)
	}
	l := newLog(dir, o)
	l.meter = meter
	l.watch(disk, o.StuckAfter)
	l.note(plan)
	l.report.Copy = l.report.Copy || admission.marked
	l.chain.Show(l.chain.NewSegments(plan.Chain), plan, meta)
	l.chain.Durable.Store(plan.Next - 1) // Settle has synced everything
	lasting := holdsfile.NewLasting(lock, dir, l.chain, plan.Report.Strays, o.AwaitArchive)
	relaxed, lazy := o.Sync != SyncAlways, o.Sync == SyncNone
	next := supply.New(supply.Config{Dir: lock, Path: dir, Log: front.Log, NextID: plan.NextID, First: o.firstSegment, Most: o.SegmentSize,
		Always: !relaxed, Lazy: lazy, Early: o.KeepReady, Space: o.space(), Logger: l.logger, Go: o.background})
	if plan.Ready != nil {
		next.Adopt(*plan.Ready)
	}
	l.lock = lock
	l.tail = tail.New(tail.Config{Dir: lock, Path: dir, Relaxed: relaxed, Lazy: lazy, SlowSync: o.SlowSync, Logger: l.logger,
		Early: o.KeepReady, Codec: l.codec,
		Events: tail.Events{Rotated: l.hooks.rotated, Truncated: l.hooks.truncated}},
		l.chain, next, plan, front, file)
	if err := l.tail.Resume(plan); err != nil {
		if l.tail.Failed() != nil {
			err = fmt.Errorf("%w: %w", ErrFailed, err)
			l.hooks.failed(err)
		}
		l.logger.Error("wal: the log could not be opened", "dir", dir, "err", err)
		_ = l.tail.Close() // err is the cause
		return nil, err
	}
	l.line = commit.New(commit.Config{Relaxed: relaxed, SyncAfter: syncAfter(o), Logger: l.logger, Path: dir, NoGather: o.gatherOff,
		Events: commit.Events{NoSpace: l.hooks.noSpace, Failed: l.hooks.failed, Turn: l.stats.add}}, l.chain, l.tail)
	l.holds = holdsfile.New(lock, dir, l.chain, l.line, lasting, l.logger, o.background)
	l.handle = owner.NewHandle(inner.New(inner.Parts{FS: l.fs, Dir: dir, Codec: l.codec, Chain: l.chain,
		Line: l.line, Limits: l.limits, Holds: l.holds, Lasting: lasting}), nil)
	if err := l.cover(o.CoveredLSN); err != nil {
		_, _ = l.line.Close(), l.tail.Close() // err is the cause
		return nil, err
	}
	if o.KeepReady {
		next.MakeNow()
	}
	if lasting.IsUnattended() {
		l.holds.Truncated(l.chain.First.Load()) // reports the segments that earlier runs have kept
	}
	logRecovery(l.logger, plan)
	l.mendDamage(o, plan)
	l.scrub = &scrubber{rate: o.ScrubRate}
	l.scrub.start(l)
	l.logger.Info("wal: open", "dir", dir, "first", l.report.First, "last", l.report.Last, "tail", l.report.Tail.String())
	return l, nil
}

// settle recovers the log, or creates it. It changes nothing if admission or the codec refuses the log.
func settle(dir string, o Options, lock vfs.LockedDir, admission *admission) (plan *recovery.Plan, meta *codec.Meta, err error) {
	admit := func(p *recovery.Plan) (err error) {
		if err := admission.admit(p); err != nil {
			return err
		}
		meta, err = o.codec().Admit(p)
		if err == nil && meta != nil { // adapters up to 227d60c6 encrypt all of it
			err = admission.checkGrant(kind.Of(meta.Data))
		}
		givesUp := o.Recovery == PointInTime && len(p.Report.Corruptions) > 0
		if err == nil && meta == nil && (p.Report.MetaUnknown || givesUp) {
			meta = blankMeta(kind.OfGrant(admission.owns), o.codec(), p.Front.First)
		}
		if err != nil || p.Refusal() != nil {
			return err
		}
		return admission.keepMark(p, givesUp)
	}
	plan, err = recovery.Settle(recovery.Config{FS: lock, Dir: dir, Mode: o.Recovery, ExpectLSN: o.ExpectLSN,
		KeepLSNs: !o.ReuseLSNs, CoveredLSN: o.CoveredLSN, PassDamage: o.PassDamage}, admit)
	if errors.Is(err, ErrCorrupt) { // a journal may have the bytes that are missing
		err = cmp.Or(admission.askJournals(nil), err)
	}
	if err == nil {
		err = admit(plan) // it may be of a second examination
	}
	if err == nil && plan.Front.Ended {
		err = syncCopy(lock, dir)
	}
	if err == nil {
		err = makeFront(dir, o, lock, plan)
	}
	if err == nil {
		admission.removeJournalMark(plan)
		err = admission.endMark(plan)
	}
	return plan, meta, err
}

// blankMeta returns the meta for a log that has lost all its metas, or nil. The segment that ends the damaged one begins
// with it. Otherwise a crash before the owner's first meta would leave a log that Open takes for another's.
func blankMeta(k *kind.Kind, c *codec.Codec, first LSN) *codec.Meta {
	switch {
	case k.BlankMeta == nil:
		return nil
	case !c.Encrypts():
		return codec.PlainMeta(k.BlankMeta(first))
	}
	return c.EncodeMeta(k.BlankMeta(first))
}

// cover makes the log go on after lsn if it ends before that.
func (l *Log) cover(lsn LSN) error {
	last := l.chain.Last.Load()
	if last >= lsn {
		return nil
	}
	err := l.line.Reset(lsn + 1)
	if errors.Is(err, ErrNoSpace) && l.line.TruncateFront(last+1) == nil { // nobody needs these records
		err = l.line.Reset(lsn + 1)
	}
	if err != nil {
		return fmt.Errorf("%w: the log ends at LSN %d, and cannot go on after LSN %d, which is covered", err, last, lsn)
	}
	l.report.Covered = lsn
	l.report.First = lsn + 1
	l.report.Last = lsn
	l.report.Durable = lsn
	l.logger.WarnContext(warnings.Harmless, "wal: the log ended before the records that the caller has elsewhere, and goes on after them", "last", last, "covered", lsn)
	return nil
}

// syncAfter returns how long an append may wait for a sync that nobody asks for; 0: for ever.
func syncAfter(o Options) time.Duration {
	if o.Sync == SyncNone {
		return 0
	}
	return o.SyncEvery
}

// makeFront creates the file FRONT if there is none. This creates the log.
func makeFront(dir string, o Options, lock vfs.LockedDir, plan *recovery.Plan) error {
	if plan.Exists {
		if len(plan.Chain) > 0 {
			return nil
		}
		return lock.SyncDir(dir) // the process that created FRONT may have died before this
	}
	if len(plan.Chain) == 0 {
		plan.Front = frontfile.Front{First: o.FirstLSN, Oldest: 1}
		if _, err := io.ReadFull(rand.Reader, plan.Front.Log[:]); err != nil {
			return fmt.Errorf("random number: %w", err)
		}
		plan.Next = o.FirstLSN
	}
	plan.Front = o.codec().Mark(plan.Front)
	err := syncParents(lock, dir)
	if err == nil {
		err = frontfile.Create(lock, dir, filepath.Join(dir, segment.FrontName), plan.Front)
	}
	plan.Front = plan.Front.Created()
	return err
}

// newLog returns a log without records.
func newLog(dir string, o Options) *Log {
	l := new(Log)
	l.openLog = &openLog{fs: o.FS, dir: dir, limits: o.limits(), codec: o.codec(),
		hooks: newHookRunner(o.Hooks), stats: new(statistics), chain: chain.New(o.FS, dir), copying: newCopying(), closed: make(chan struct{})}
	l.copying.forTool = owner.Granted(&o.grants)&owner.Tool != 0
	l.chain.PassDamage = o.PassDamage
	l.chain.Indexes.Most = cmp.Or(o.IndexMemory, l.chain.Indexes.Most)
	l.logger = slog.New(laterHandler{warnings.OrDefault(o.Logger).Handler(), l.hooks}).With("wal", cmp.Or(o.Name, dir))
	l.chain.Damage.Report = func(e *CorruptError) {
		l.logger.Error("wal: a read has found damage", "path", e.Path, "offset", e.Offset, "err", e)
	}
	l.chain.Sectors.Report = func(e *UnreadableError) {
		l.logger.Error("wal: the disk cannot read a part of the log", "path", e.Path, "offset", e.Offset, "err", e)
	}
	return l
}

// note makes the report of Open from plan.
func (l *Log) note(plan *recovery.Plan) {
	l.report = plan.Report
	l.report.Copy = isMarked(plan)
	l.report.Strays = holdsfile.WithoutMarks(plan.Report.Strays)
	for _, e := range plan.Report.Unreadable {
		l.chain.Sectors.Note(e)
	}
	l.report.First = plan.Front.First
	l.report.Last = plan.Next - 1
	l.report.NewestMeta = nil
	if m, _ := l.codec.DecodeMeta(plan.NewestMetaCodec, plan.Report.NewestMeta); m != nil { // otherwise none verifies
		l.report.NewestMeta = m.Data
	}
}
