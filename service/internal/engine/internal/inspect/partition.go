package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/ondisk"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// examine checks a flaw again up to looks times. The pauses double, and add up to about 0.5 s.
const (
	looks      = 4
	firstPause = 32 * time.Millisecond
)

// examine checks the files of the write-ahead log in r.Dir. It returns nil if there are no entries
// to look at. The caller reports a refusal of the plan. After a bad sector, the plan is that of the other bytes.
func (r *Report) examine(on wal.FS) *recovery.Plan {
	plan, err := recovery.Examine(recovery.Config{FS: on, Dir: r.Dir, Full: true, Live: true})
	if err == nil && !plan.Exists && plan.Refusal() == nil {
		err = fmt.Errorf("%s has no write-ahead log: %w", r.Dir, fs.ErrNotExist)
	}
	if err != nil {
		r.add(findingOf(err, nil))
		return planBesideSectors(on, r.Dir, err)
	}
	if plan.Refusal() != nil {
		return plan
	}
	// A write in progress looks like an interrupted one. So a flaw counts only if it stays for a while.
	found := flaws(on, r.Dir, plan)
	for i := 0; i < looks && len(found) > 0; i++ {
		time.Sleep(firstPause << i)
		again, err := recovery.Examine(recovery.Config{FS: on, Dir: r.Dir, Live: true})
		if err != nil {
			break
		} else if again.Report.Last != plan.Report.Last {
			again.Report.Tail = recovery.TailClean
		}
		still := flaws(on, r.Dir, again)
		found = slices.DeleteFunc(found, func(f Finding) bool { return !slices.Contains(still, f) })
	}
	for _, f := range found {
		r.add(f)
	}
	return plan
}

// planBesideSectors returns nil unless cause is a bad sector. If that hides the end of the log, the plan is empty.
func planBesideSectors(on wal.FS, dir string, cause error) *recovery.Plan {
	if !errors.Is(cause, wal.ErrUnreadable) {
		return nil
	}
	plan, err := recovery.Examine(recovery.Config{FS: on, Dir: dir, Live: true, PassDamage: true})
	if err != nil {
		return new(recovery.Plan)
	}
	return plan
}

// flaws returns the findings about a write-ahead log that a server would open.
func flaws(on wal.FS, dir string, plan *recovery.Plan) (found []Finding) {
	switch plan.Report.Tail {
	case recovery.TailTorn:
		found = append(found, Finding{
			Verdict: Doubtful, Problem: "a crash interrupted a write to " + plan.Report.CutPath,
			Advice: "Start the server. It cuts that write off, and no acknowledged record is lost.",
		})
	case recovery.TailAmbiguous:
		found = append(found, Finding{
			Verdict: Doubtful, Problem: plan.Report.CutPath + " ends in an interrupted write, or in damaged records",
			Advice: fmt.Sprintf("If a server is running, verify again. After a crash this is common, and the next start cuts that end off.\n"+
				"If the disk has damaged acknowledged records there, they are lost, and new ones reuse their offsets.\n"+
				"Before that start, run: walctl repair %s", shellquote.Word(dir)),
		})
	}
	repairs, _ := recovery.FindRepairs(recovery.Config{FS: on, Dir: dir}, 0) // examine has read the same files
	for _, repair := range repairs {
		found = append(found, Finding{
			Verdict: Doubtful, Problem: fmt.Sprintf("%s at %d: %s", repair.Path, repair.Offset, repair.Damage),
			Advice: fmt.Sprintf("No record is lost. When the server is stopped, run: walctl repair %s", shellquote.Word(dir)),
		})
	}
	return found
}

// partitionCheck is one pass over a partition.
type partitionCheck struct {
	// Set by newCheck.
	storage.Location
	directory *directory
	store     *storage.Dir
	slot      logs.Slot
	size      int64          // bytes in the files
	progress  func(size int) // is called for each record

	// Set by examineGroup, on a member.
	group    *storedGroup
	snapshot committed.State

	first    wal.LSN // of the write-ahead log
	last     wal.LSN // that a start would keep
	report   Report
	saved    committed.State // of the checkpoint
	state    committed.State // after the last entry; empty at the start and after damage
	open     []*Span         // of the damage since the last readable entry, which the next one closes
	lastLost wal.LSN         // the end of the last gap; if no entry follows, the checkpoint may know its offset
	begun    bool            // there was an entry or damage
	noRuns   bool            // the manifest is unusable
	clean    uint64          // the offsets below it are checked
	inRuns   uint64          // the offsets below it are checked, and compaction has covered them

	hasTransactions bool // some entry has one
	isOvertaken     bool // a running server has dropped the last entry before the walk got there, so the end is unknown

	missingKey error // once it is set, only the checksums are checked
}

// run fills in the report. It returns only errors of ctx and of visit.
func (c *partitionCheck) run(ctx context.Context, visit func(wal.LSN, entry.Entry) error) (err error) {
	if problem, advice := c.store.LinkFlaw(c.Location); problem != "" {
		c.report.add(Finding{Verdict: Damaged, Problem: problem, Advice: advice + "."})
		return nil
	}
	if c.directory.checkNotAwaited(&c.report, c.Location) && c.store.LacksFiles(c.Location) {
		return nil
	}
	needsFiles := c.checkFileless()
	if !needsFiles {
		return nil
	}
	// The checkpoint comes first: a running server keeps the log ahead of it.
	if c.saved, err = ondisk.ReadCheckpoint(c.store, c.Location); err != nil {
		c.unusableCheckpoint(err)
	}
	defer c.forgetOffsets()
	c.state, c.report.Start, c.report.Next = committed.Empty(), c.saved.Start, c.saved.Start
	manifest, _ := c.store.Manifest(c.RunsDir()) // checkManifest reads it again
	plan, owner := c.examineGroup()
	if plan == nil {
		return ctx.Err()
	}
	c.last = plan.Report.Last
	refusal := plan.Refusal()
	hasBadSector := c.report.hasBadSector()
	isWhole := refusal == nil && !hasBadSector
	if c.missingKey != nil || hasBadSector && plan.Meta == nil {
		owner = c.presumedOwner(manifest)
	}
	if c.first = plan.Report.First; refusal == nil && strings.TrimSuffix(owner, storage.WithRuns) != c.Owner {
		c.report.add(Finding{
			Verdict: Damaged, Problem: fmt.Sprintf("%s belongs to %.100q, want %q", c.WALDir, owner, c.Owner),
			Advice: restoreAdvice,
		})
		return ctx.Err()
	}
	if !hasBadSector {
		c.checkManifest(manifest, plan, owner)
	}
	if err := c.walk(ctx, plan, isWhole, visit); err != nil {
		return err
	}
	for _, span := range c.open {
		if c.saved.LSN > 0 && c.saved.LSN == c.lastLost {
			span.Before = &c.saved.Next
		}
	}
	single := c.group == nil && (c.missingKey == nil || c.directory.Identity().MemberID == 0)
	if isWhole && single && plan.Report.First > plan.Report.Last && plan.Report.Last > 0 {
		c.report.add(findingOf(c.NoEntries(), nil))
	}
	switch {
	case refusal != nil && c.report.Verdict != Damaged:
		c.report.add(Finding{Verdict: Damaged, Problem: refusal.Error(), Advice: c.directory.repairAdvice(c.WALDir)})
	case isWhole && plan.Report.Last < c.saved.LSN:
		c.report.add(Finding{
			Verdict: Damaged, Offsets: &Span{c.report.Next, &c.saved.Next},
			Problem: fmt.Sprintf("%s ends at LSN %d, but its checkpoint shows that LSN %d was durable", c.WALDir, plan.Report.Last, c.saved.LSN),
			Advice:  fmt.Sprintf("%s\nOr give up these offsets and any later ones, which new records then reuse: remove %q.", restoreAdvice, c.CheckpointFile()),
		})
	}
	if c.report.Verdict == Damaged && c.group == nil && c.missingKey == nil && c.lastLost <= c.saved.LSN {
		// The checkpoint is after the damage, so a start does not replay it.
		if plan, err := recovery.Examine(recovery.Config{FS: c.directory.FS(), Dir: c.WALDir, Live: true}); err == nil && plan.Refusal() == nil {
			c.report.excuseTrimmed()
		}
	}
	end := fmt.Sprint("offset ", c.report.Next)
	if c.missingKey != nil {
		end = fmt.Sprint("LSN ", plan.Report.Last+1)
	}
	c.directory.checkLosses(&c.report, c.Location, plan, end)
	c.noteTransactions()
	return nil
}

// checkFileless reports damage to a member's vote file, or to a single server's list of empty partitions.
// After an error, the files of the partition decide.
func (c *partitionCheck) checkFileless() (needsFiles bool) {
	var flaw *storage.FilelessFlaw
	var isFileless bool
	partitions := int(c.slot.Log.Config.GetPartitions())
	if c.store.Identity().MemberID != 0 {
		flaw = c.VotesFlaw(c.store, partitions)
		isFileless, _ = c.IsFilelessReplica(c.store)
	} else {
		list := c.store.Fileless(c.slot.Log.LogId)
		flaw = list.Flaw(c.slot.N, partitions, c.Location)
		isFileless, _ = list.Has(c.slot.N, c.Location)
	}
	switch {
	case flaw == nil:
	case flaw.StopsPartition:
		advice := restoreAdvice
		if c.directory.offersRebuild(c.slot.Log) {
			advice = rebuildAdvice(c.store.Fileless(c.slot.Log.LogId))
		}
		c.report.add(Finding{Verdict: Damaged, Problem: flaw.Problem, Advice: advice})
		return false
	default:
		c.report.add(Finding{Verdict: Doubtful, Problem: flaw.Problem, Advice: flaw.Advice})
	}
	if isFileless {
		c.report.Dir = ""
	}
	return !isFileless
}

func (c *partitionCheck) walk(ctx context.Context, plan *recovery.Plan, whole bool, visit func(wal.LSN, entry.Entry) error) error {
	c.isOvertaken = whole && plan.Report.Last > 0
	for piece, err := range recovery.Rescue(recovery.Config{FS: c.directory.FS(), Dir: c.WALDir, Live: true}) {
		if piece.Kind == recovery.PieceRecord && piece.LSN == plan.Report.Last {
			c.isOvertaken = false
		}
		if piece.Kind == recovery.PieceRecord && piece.LSN != c.state.LSN+1 {
			c.state = committed.Empty() // Rescue skips the segments that a server drops meanwhile
		}
		if c.state.LSN == 0 { // the entries before this piece may be in runs
			if err := c.walkRuns(ctx, visit); err != nil {
				return err
			}
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			c.report.add(findingOf(err, nil))
		case whole && piece.LSN > plan.Report.Last: // a torn write, or an append since the examination
			return c.walkRuns(ctx, visit)
		case piece.Kind == recovery.PieceGap && whole: // a trim or a compaction since the examination
			c.state = committed.Empty()
		case piece.Kind == recovery.PieceGap:
			f := findingOf(piece.Why, nil)
			if f.Verdict == Damaged {
				f.Advice = c.directory.repairAdvice(c.WALDir)
			}
			if piece.Last >= piece.LSN {
				f.Offsets, c.lastLost = c.lose(), piece.Last
			}
			c.report.add(f)
		case piece.Kind == recovery.PieceRecord:
			if record, err := c.decrypt(piece); c.missingKey != nil {
				c.state.LSN = piece.LSN
			} else if err != nil {
				c.report.add(findingOf(err, c.lose()))
			} else if e, ok := c.check(record); ok && e.Base >= c.inRuns {
				c.clean = max(c.clean, e.Next())
				if err := visit(piece.LSN, e); err != nil {
					return err
				}
			}
		}
	}
	return cmp.Or(ctx.Err(), c.walkRuns(ctx, visit))
}

// lose notes that entries are lost here, and returns their offsets. The next entry sets the end.
func (c *partitionCheck) lose() *Span {
	span := &Span{From: c.report.Next}
	c.open, c.state, c.begun = append(c.open, span), committed.Empty(), true
	return span
}

// check reports whether the record is the next entry, and whether its batch decodes.
func (c *partitionCheck) check(record wal.Record) (e entry.Entry, ok bool) {
	if e, err := entry.Decode(record.Data); err == nil { // Follow reports the error
		c.checkMarker(e)
	}
	e, err := c.state.Follow(c.Location, record)
	if err != nil {
		c.report.add(findingOf(err, c.lose()))
		return e, false
	}
	for _, span := range c.open {
		span.Before = new(max(span.From, e.Base))
	}
	if !c.begun {
		c.report.Start = max(c.report.Start, e.Base)
	}
	c.open, c.begun = nil, true
	c.report.Next = max(c.inRuns, e.Next())
	if c.checkReplicated(record.LSN, e) {
		c.report.Start = max(c.report.Start, e.Start())
	}
	if record.LSN == c.saved.LSN && c.state.Position != c.saved.Position {
		problem := fmt.Sprintf("%s does not match the entry at LSN %d: it is of another copy of the log", c.CheckpointFile(), record.LSN)
		if c.group == nil {
			c.badCheckpoint(problem)
		} else {
			c.report.add(Finding{Verdict: Damaged, Problem: problem})
		}
	}
	for _, err := range entry.Records(e) {
		if err != nil {
			c.report.add(findingOf(c.Damaged(record.LSN, err), &Span{e.Base, new(e.Next())}))
			return e, false
		}
	}
	return e, true
}

// unusableCheckpoint reports an error of ReadCheckpoint. A start does not replace a file that it cannot read.
func (c *partitionCheck) unusableCheckpoint(err error) {
	if _, isUnread := errors.AsType[*fs.PathError](err); !isUnread {
		c.badCheckpoint(err.Error())
		return
	}
	c.report.add(Finding{
		Verdict: Doubtful, Problem: err.Error(),
		Advice: fmt.Sprintf("No record is lost. Make the file readable. If you cannot, stop the server, and remove %q.", c.CheckpointFile()),
	})
}

func (c *partitionCheck) badCheckpoint(problem string) {
	c.report.add(Finding{
		Verdict: Doubtful, Problem: problem,
		Advice: "No record is lost. The next start reads all entries instead, and writes a new checkpoint.",
	})
}

// manifest reads the manifest that counts for the write-ahead log.
func (c *partitionCheck) manifest() (compact.Manifest, error) {
	m, err := c.store.Manifest(c.RunsDir())
	return m.For(c.first), err
}

// checkManifest reports a manifest that does not fit the write-ahead log. A running server changes
// both. So the caller reads the manifest before it examines that log, and passes it as before.
func (c *partitionCheck) checkManifest(before compact.Manifest, plan *recovery.Plan, owner string) {
	m, err := c.manifest()
	switch marked := owner == c.Owner+storage.WithRuns; {
	case errors.Is(err, fs.ErrNotExist):
		if !marked || plan.Report.First <= 1 {
			return
		}
		err = fmt.Errorf("the compacted records are missing: %w", err)
	case err != nil || plan.Refusal() != nil:
	case !marked:
		err = c.CheckNoRuns(before, nil)
	default:
		before.Owner, before.Tail = c.Owner, max(before.Tail, 1)
		err = cmp.Or(m.Check(c.RunsDir(), c.Owner, plan.Report.First, math.MaxUint64), before.Check(c.RunsDir(), c.Owner, 1, plan.Report.Last))
	}
	if err != nil {
		c.report.add(findingOf(err, nil))
		c.begun, c.noRuns = true, m.Owner != c.Owner // begun: the missing offsets are not trimmed
	}
}

// examineGroup is Report.examine for a partition. On a member it also sets c.group and c.snapshot.
// It returns the owner that the meta names.
func (c *partitionCheck) examineGroup() (plan *recovery.Plan, owner string) {
	before := c.report
	if plan = c.report.examine(c.directory.FS()); plan == nil {
		return nil, ""
	}
	meta, err := c.directory.metaOf(plan)
	var g *storedGroup
	if err == nil {
		g, err = c.directory.readGroup(c.WALDir, meta)
	}
	if c.lacksKey(err) || c.lacksKey(c.directory.checkKeys(c.WALDir)) {
		c.directory.checkSnapshots(&c.report)
		return plan, ""
	} else if err != nil && g.isOutdated(c.directory, c.WALDir) {
		c.report = before
		return c.examineGroup()
	}
	if err == nil && g != nil && plan.Refusal() == nil {
		err = g.checkBounds(c.WALDir, plan.Report.First, plan.Report.Last)
	}
	if err == nil && g != nil && g.snapshot != nil {
		c.snapshot, err = committed.DecodeSnapshot(g.snapshot.GetData())
	}
	if err != nil {
		c.report.add(findingOf(err, nil))
	}
	if c.group = g; g == nil {
		return plan, c.store.OwnerOf(c.Location, meta, plan.Report.Last)
	}
	if g.state.Diverged {
		c.report.add(Finding{
			Verdict: Doubtful, Problem: "this member has stopped the partition, because its copy differs from those of the others",
			Advice: "Keep the records that differ: see the files *.diverged and *.undecided, or use tidemark dump. Then replace the member.",
		})
	}
	c.report.Start = max(c.report.Start, c.snapshot.Start)
	c.report.Next = max(c.report.Start, c.snapshot.Next)
	if c.snapshot.Start < c.snapshot.Next && !strings.HasSuffix(g.state.Owner, storage.WithRuns) {
		c.report.add(findingOf(fmt.Errorf("%w: the snapshot in %s needs runs, and there are none", wal.ErrCorrupt, c.WALDir), nil))
	}
	return plan, g.state.Owner
}

// checkReplicated compares an entry of a member with the snapshot and the commit index. It reports
// whether the entry is committed.
func (c *partitionCheck) checkReplicated(lsn wal.LSN, e entry.Entry) (committed bool) {
	if c.snapshot.LSN > 0 && lsn == c.snapshot.LSN+1 {
		if err := c.snapshot.CheckNext(c.Location, lsn, e); err != nil {
			c.report.add(findingOf(err, nil))
		}
	}
	committed = c.group == nil || uint64(lsn) <= c.group.Commit
	if !committed && c.report.Uncommitted == nil {
		c.report.Uncommitted = &Uncommitted{lsn, e.Base}
	}
	return committed
}
