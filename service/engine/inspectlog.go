package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// examine checks a flaw again up to looks times. The pauses double, and add up to about 0.5 s.
const (
	looks      = 4
	firstPause = 32 * time.Millisecond
)

const restoreAdvice = "Stop the server, and restore the directory from a copy."

func repairAdvice(dir string) string {
	return fmt.Sprintf("Stop the server, and run: walctl repair %q\n"+
		"That undoes a flipped bit. Do not add -accept-loss: it drops all later records too.", dir)
}

// findingOf describes an error from the files or the entries of a log.
func findingOf(err error, offsets *Span) Finding {
	f := Finding{Verdict: Unreadable, Problem: err.Error(), Offsets: offsets, Advice: "Make the files readable, and verify again."}
	if info := reason.InfoOf(err); info != nil {
		f.Problem = info.Message
	}
	switch r := cmp.Or(reason.Of(err), reasonOf(err)); {
	case r == reason.Corrupt || errors.Is(err, fs.ErrNotExist):
		f.Verdict, f.Advice = Damaged, restoreAdvice
	case r == reason.Unsupported:
		f.Advice = "Use a newer tidemark."
	}
	return f
}

// examine checks the files of the write-ahead log in r.Dir. It returns nil if there are no entries
// to look at. The caller reports a refusal of the plan.
func (r *Report) examine() *recovery.Plan {
	plan, _, err := recovery.Inspect(r.Dir)
	if err == nil && !plan.Exists && plan.Refusal() == nil {
		err = fmt.Errorf("%s has no write-ahead log: %w", r.Dir, fs.ErrNotExist)
	}
	if err != nil {
		r.add(findingOf(err, nil))
		return nil
	}
	if plan.Refusal() != nil {
		return plan
	}
	// A write in progress looks like an interrupted one. So a flaw counts only if it stays for a while.
	found := flaws(r.Dir, plan)
	for i := 0; i < looks && len(found) > 0; i++ {
		time.Sleep(firstPause << i)
		again, err := recovery.Examine(recovery.Config{Dir: r.Dir, Live: true})
		if err != nil {
			break
		} else if again.Report.Last != plan.Report.Last {
			again.Report.Tail = recovery.TailClean
		}
		still := flaws(r.Dir, again)
		found = slices.DeleteFunc(found, func(f Finding) bool { return !slices.Contains(still, f) })
	}
	for _, f := range found {
		r.add(f)
	}
	return plan
}

// flaws returns the findings about a write-ahead log that a server would open.
func flaws(dir string, plan *recovery.Plan) (found []Finding) {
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
				"Before that start, run: walctl repair %q", dir),
		})
	}
	repairs, _ := recovery.FindRepairs(recovery.Config{Dir: dir}, 0) // Inspect has read the same files
	for _, repair := range repairs {
		found = append(found, Finding{
			Verdict: Doubtful, Problem: fmt.Sprintf("%s at %d: %s", repair.Path, repair.Offset, repair.Damage),
			Advice: fmt.Sprintf("No record is lost. When the server is stopped, run: walctl repair %q", dir),
		})
	}
	return found
}

// partitionCheck is one pass over a partition.
type partitionCheck struct {
	// Set by newCheck.
	place
	directory *directory
	store     store
	logID     uint64
	size      int64 // bytes in the files

	// Set by examineGroup, on a member.
	group    *storedGroup
	snapshot state

	first    wal.LSN // of the write-ahead log
	report   Report
	saved    state   // of the checkpoint
	state    state   // after the last entry; empty at the start and after damage
	open     []*Span // of the damage since the last readable entry, which the next one closes
	lastLost wal.LSN // the end of the last gap; if no entry follows, the checkpoint may know its offset
	begun    bool    // there was an entry or damage
	noRuns   bool    // the manifest is unusable
	clean    uint64  // the offsets below it are checked
	inRuns   uint64  // the offsets below it are checked, and compaction has covered them
}

// run fills in the report. It returns only errors of ctx and of visit.
func (c *partitionCheck) run(ctx context.Context, visit func(wal.LSN, entry.Entry) error) (err error) {
	// The checkpoint comes first: a running server keeps the log ahead of it.
	if c.saved, err = c.readCheckpoint(c.store); err != nil {
		c.badCheckpoint(err.Error())
	}
	c.state, c.report.Start, c.report.Next = emptyState(), c.saved.start, c.saved.start
	manifest, _ := c.store.manifest(c.runsDir()) // checkManifest reads it again
	plan, owner := c.examineGroup()
	if plan == nil {
		return ctx.Err()
	}
	refusal := plan.Refusal()
	if c.first = plan.Report.First; refusal == nil && strings.TrimSuffix(owner, withRuns) != c.owner {
		c.report.add(Finding{
			Verdict: Damaged, Problem: fmt.Sprintf("%s belongs to %.100q, want %q", c.walDir(), owner, c.owner),
			Advice: "Stop the server, and put the right directory in its place.",
		})
		return ctx.Err()
	}
	c.checkManifest(manifest, plan, owner)
	if err := c.walk(ctx, plan, visit); err != nil {
		return err
	}
	for _, span := range c.open {
		if c.saved.lsn > 0 && c.saved.lsn == c.lastLost {
			span.Before = &c.saved.next
		}
	}
	if refusal == nil && c.group == nil && plan.Report.First > plan.Report.Last && plan.Report.Last > 0 {
		c.report.add(findingOf(c.noEntries(), nil))
	}
	switch {
	case refusal != nil && c.report.Verdict != Damaged:
		c.report.add(Finding{Verdict: Damaged, Problem: refusal.Error(), Advice: repairAdvice(c.walDir())})
	case refusal == nil && plan.Report.Last < c.saved.lsn:
		c.report.add(Finding{
			Verdict: Damaged, Offsets: &Span{c.report.Next, &c.saved.next},
			Problem: fmt.Sprintf("%s ends at LSN %d, but its checkpoint shows that LSN %d was durable", c.walDir(), plan.Report.Last, c.saved.lsn),
			Advice:  fmt.Sprintf("If you have restored an older copy on purpose, remove %q.\nNew records then reuse these offsets. Otherwise stop the server, and restore a newer copy.", c.checkpointFile()),
		})
	}
	if c.report.Verdict == Damaged && c.group == nil && c.lastLost <= c.saved.lsn {
		// The checkpoint is after the damage, so a start does not replay it.
		if plan, err := recovery.Examine(recovery.Config{Dir: c.walDir(), Live: true}); err == nil && plan.Refusal() == nil {
			c.report.excuseTrimmed()
		}
	}
	return nil
}

// excuseTrimmed lowers the verdict on damage that affects only trimmed records.
func (r *Report) excuseTrimmed() {
	findings := r.Findings
	r.Verdict, r.Findings = Sound, nil
	for _, f := range findings {
		if o := f.Offsets; f.Verdict == Damaged && o != nil && o.Before != nil && o.From < *o.Before && *o.Before <= r.Start {
			f.Verdict, f.Advice = Doubtful, "These records are trimmed, so nothing is lost. Check the disk."
		}
		r.add(f)
	}
}

func (c *partitionCheck) walk(ctx context.Context, plan *recovery.Plan, visit func(wal.LSN, entry.Entry) error) error {
	whole := plan.Refusal() == nil
	for piece, err := range recovery.Rescue(recovery.Config{Dir: c.walDir(), Live: true}) {
		if piece.Kind == recovery.PieceRecord && piece.LSN != c.state.lsn+1 {
			c.state = emptyState() // Rescue skips the segments that a server drops meanwhile
		}
		if c.state.lsn == 0 { // the entries before this piece may be in runs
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
			c.state = emptyState()
		case piece.Kind == recovery.PieceGap:
			f := findingOf(piece.Why, nil)
			if f.Verdict == Damaged {
				f.Advice = repairAdvice(c.walDir())
			}
			if piece.Last >= piece.LSN {
				f.Offsets, c.lastLost = c.lose(), piece.Last
			}
			c.report.add(f)
		case piece.Kind == recovery.PieceRecord:
			if e, ok := c.check(wal.Record{LSN: piece.LSN, Data: piece.Data}); ok && e.Base >= c.inRuns {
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
	c.open, c.state, c.begun = append(c.open, span), emptyState(), true
	return span
}

// check reports whether the record is the next entry, and whether its batch decodes.
func (c *partitionCheck) check(record wal.Record) (e entry.Entry, ok bool) {
	e, err := c.state.follow(c.place, record)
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
	if record.LSN == c.saved.lsn && c.state.position != c.saved.position {
		problem := fmt.Sprintf("%s does not match the entry at LSN %d: it is of another copy of the log", c.checkpointFile(), record.LSN)
		if c.group == nil {
			c.badCheckpoint(problem)
		} else {
			c.report.add(Finding{Verdict: Damaged, Problem: problem})
		}
	}
	for _, err := range entry.Records(e) {
		if err != nil {
			c.report.add(findingOf(c.damaged(record.LSN, err), &Span{e.Base, new(e.Next())}))
			return e, false
		}
	}
	return e, true
}

func (c *partitionCheck) badCheckpoint(problem string) {
	c.report.add(Finding{
		Verdict: Doubtful, Problem: problem,
		Advice: "No record is lost. The next start reads all entries instead, and writes a new checkpoint.",
	})
}
