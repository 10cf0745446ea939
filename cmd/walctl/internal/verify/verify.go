// Package verify reads a whole log and what it holds. It sums up the findings of package recovery in a verdict,
// and makes a [Choice] of each thing that the operator can do. It changes nothing.
package verify

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/draft"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Options are the options of [Run].
type Options struct {
	Expect   segment.LSN // an LSN that was durable; 0: none is known
	Progress progress.Display

	// Visit gets all that can be read of a damaged log, and the gaps. It may be nil.
	Visit func(recovery.Piece)
}

// Result is what [Run] has found.
type Result struct {
	Plan     *recovery.Plan // nil: a file cannot be read
	ReadErr  error          // why
	Repairs  []recovery.Repair
	Gaps     []recovery.Piece
	Set      *SetCheck // nil: the log is no set of streams, or that was not checked
	OwnerErr error     // why the log's owner refuses it, or finds it damaged; nil: it does neither

	log content.Log
	cfg recovery.Config

	sectors   []*segment.UnreadableError // the first one in each file
	found     readable
	halfCopy  bool                   // a segment ends in zeros where it had synced records
	snapshot  *content.SnapshotError // nil: the meta names no snapshot file, or a sound one
	unchecked error                  // why the streams of a set were not checked; nil: they were, or it is no set

	outside *kind.Outside // what the log lacks, if it is a copy; nil: nothing that verify can see

	unfinished   *unfinished.Error // nil: the directory has no such mark
	hidesRecords bool              // see [Result.HidesRecords]

	kind    *kind.Kind
	loss    *Loss // nil: the files of the log are sound, cannot be read, or have nothing
	outlook Outlook
	refusal error // why the owner does not start beside bad sectors; may be nil even then
}

// Run verifies the log. Damage, and a file that cannot be read, are in the result.
func Run(ctx context.Context, log content.Log, o Options) (*Result, error) {
	fsys, end := o.Progress.Watch(ctx, "verify", log.Dir)
	defer end()
	var failed atomic.Bool // most readers go on after a bad sector
	fsys = vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		n, err := do(int(c.Size))
		if c.Op == vfs.ReadAt && vfs.IsUnreadable(err) {
			failed.Store(true)
		}
		return n, err
	})
	v := &Result{log: log, outlook: Starts, cfg: recovery.Config{FS: fsys, Dir: log.Path, Full: true, Live: true, ExpectLSN: o.Expect}}
	if mark, files, _ := holdmark.Read(log.FS, log.Path); len(files) > 0 { // the examination meets an error too
		v.cfg.Unarchived = &segment.Pin{ID: mark.From, Length: mark.Length}
	}
	err := v.examine(ctx)
	if errors.As(err, &v.unfinished) {
		return &Result{log: log, unfinished: v.unfinished, outlook: Refuses}, nil
	}
	v.readLedger()
	if failed.Load() {
		err = v.findSectors(ctx, err)
	}
	if err == nil && v.IsDamaged() {
		err = v.findGaps(ctx, o.Visit)
	}
	if err == nil && v.sectors == nil && failed.Load() { // the examination has ended at other damage
		err = v.findSectors(ctx, nil)
	}
	if err == nil {
		err = v.foresee(ctx)
	}
	if err != nil {
		return nil, err
	}
	return v, nil
}

// foresee finds out whose log this is, and whether that owner starts.
func (v *Result) foresee(ctx context.Context) error {
	v.kind = v.log.Kind(ctx, v.Plan)
	if v.found.hasMeta() {
		v.kind = kind.Of(v.log.TellingMeta(v.found.meta))
	}
	if v.Plan != nil && v.found.any && !v.endsTooEarly() {
		loss, err := lossOf(ctx, v.log, v.cfg, v.found)
		if err != nil {
			return err
		}
		v.loss = &loss
	}
	switch {
	case v.sectors != nil:
		v.outlook, v.refusal = startBesideSectors(v.log, true, v.kind, v.found)
		if at := slices.IndexFunc(v.sectors, func(s *segment.UnreadableError) bool { return draft.IsSnapshot(s.Path) }); at >= 0 {
			v.outlook = Refuses
			v.refusal = v.sectors[at]
		}
	case v.Set != nil:
		v.outlook = v.Set.outlook()
	case v.loss != nil:
		if v.loss.start.Refusal() == nil {
			v.loss.findHidden(ctx, v.cfg)
		}
		v.outlook = v.loss.startBesideDamage()
	case v.IsDamaged(), v.snapshot != nil:
		v.outlook = Refuses
	}
	if v.IsDamaged() && v.outlook != Refuses && v.kind.Sidecar.Named != nil {
		v.checkSnapshotBesideDamage()
	}
	return nil
}

// checkSnapshotBesideDamage checks the snapshot file of a damaged log that still opens.
func (v *Result) checkSnapshotBesideDamage() {
	cfg := v.log.Config()
	plan, err := recovery.Examine(cfg)
	if err == nil && errors.As(content.CheckSnapshot(cfg, plan), &v.snapshot) {
		v.outlook = Refuses
	}
}

// Outlook says whether the owner starts with the log as it is.
func (v *Result) Outlook() Outlook {
	switch {
	case v.outlook == Refuses, v.kind.OnCopy == kind.Stops && v.log.IsMarked():
		return Refuses
	case v.kind.HasStreams && (v.log.IsMarked() || v.log.HasMarkedStreams()): // it may have raft nodes
		return MayStart
	}
	return v.outlook
}

// endsTooEarly reports whether the only damage is an end before [Options.Expect].
func (v *Result) endsTooEarly() bool {
	if v.Plan == nil || v.cfg.ExpectLSN <= v.Plan.Report.Last {
		return false
	}
	whole := v.cfg
	whole.ExpectLSN = 0
	plan, err := recovery.Examine(whole)
	return err == nil && plan.Refusal() == nil
}

// readLedger reads the file LEDGER, if there is one. A queue does without its content.
func (v *Result) readLedger() {
	file, err := v.cfg.FS.Open(filepath.Join(v.cfg.Dir, segment.LedgerName), vfs.ReadOnly)
	if err == nil {
		_, _ = file.ReadAt(make([]byte, queuefmt.FileSize), 0)
		_ = file.Close() // it was only read
	}
}

// findSectors looks for the bad sectors at which reads have failed. If there are none now, it returns err.
func (v *Result) findSectors(ctx context.Context, err error) error {
	drafts, scanErr := draft.Scan(ctx, v.cfg.FS, v.cfg.Dir)
	if scanErr != nil || len(drafts.Paths()) == 0 {
		return cmp.Or(err, scanErr)
	}
	for _, path := range drafts.Paths() {
		v.sectors = append(v.sectors, drafts.Error(path))
	}
	v.Plan = nil
	v.Set = nil
	v.ReadErr = v.sectors[0]
	return nil
}

func (v *Result) examine(ctx context.Context) error {
	plan, err := recovery.Examine(v.cfg)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, segment.ErrVersion), errors.Is(err, fs.ErrInvalid), errors.As(err, new(*unfinished.Error)):
		return err
	case err != nil:
		if _, lerr := v.cfg.FS.List(v.cfg.Dir); lerr != nil {
			return lerr
		}
		v.ReadErr = err
	case !plan.Exists && len(plan.Report.Corruptions) == 0:
		return v.log.NoLog()
	default:
		v.Plan = plan
		v.hidesRecords = hidesNewer(v.cfg, plan)
	}
	v.Repairs, err = FindRepairsLive(v.cfg, 0)
	if err != nil {
		return err
	}
	if v.Plan != nil && v.log.IsSet(ctx, v.Plan) {
		v.Set, err = CheckSet(ctx, v.log, v.cfg)
		if v.log.Keys.CannotDecode(err) {
			v.unchecked = err
		} else if err != nil {
			return err
		}
	}
	if v.IsDamaged() {
		return ctx.Err()
	}
	if v.Plan.Front.Ended {
		v.outside, _ = v.log.Outside(ctx) // unchecked has that error
	}
	starts, ownerErr := v.log.OwnerFinding(ctx, v.Plan)
	v.OwnerErr = ownerErr
	if !starts {
		v.outlook = Refuses
	}
	err = content.CheckSnapshot(v.cfg, v.Plan)
	if err != nil && !errors.As(err, &v.snapshot) {
		v.Plan = nil
		v.ReadErr = err
	}
	return ctx.Err()
}

// IsDamaged reports whether the examination refuses the log, or a file cannot be read.
func (v *Result) IsDamaged() bool { return v.Plan == nil || v.Plan.Refusal() != nil }

// FindRepairsLive is [recovery.FindRepairs] beside a writer, which may change a file while it is read.
// So damage counts if it is there twice.
func FindRepairsLive(cfg recovery.Config, search int64) ([]recovery.Repair, error) {
	first, err := recovery.FindRepairs(cfg, search)
	if err != nil || len(first) == 0 {
		return nil, err
	}
	again, err := recovery.FindRepairs(cfg, search)
	return slices.DeleteFunc(first, func(r recovery.Repair) bool {
		return !slices.ContainsFunc(again, func(a recovery.Repair) bool { return a.String() == r.String() })
	}), err
}

// findGaps lists all damage to records.
func (v *Result) findGaps(ctx context.Context, visit func(recovery.Piece)) error {
	for p, err := range recovery.Rescue(v.cfg) {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
		if visit != nil {
			visit(p)
		}
		v.found.add(p)
		if p.Kind != recovery.PieceGap {
			continue
		}
		v.Gaps = append(v.Gaps, p)
		v.halfCopy = v.halfCopy || errors.Is(p.Why, recovery.ErrUnwritten)
	}
	return ctx.Err()
}
