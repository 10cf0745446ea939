package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/wal"
)

// manifest reads the manifest that counts for the write-ahead log.
func (c *partitionCheck) manifest() (compact.Manifest, error) {
	m, err := c.store.manifest(c.runsDir())
	return m.For(c.first), err
}

// checkManifest reports a manifest that does not fit the write-ahead log. A running server changes
// both. So the caller reads the manifest before it examines that log, and passes it as before.
func (c *partitionCheck) checkManifest(before compact.Manifest, plan *recovery.Plan, owner string) {
	m, err := c.manifest()
	switch marked := owner == c.owner+withRuns; {
	case errors.Is(err, fs.ErrNotExist):
		if !marked || plan.Report.First <= 1 {
			return
		}
		err = fmt.Errorf("the compacted records are missing: %w", err)
	case err != nil || plan.Refusal() != nil:
	case !marked:
		err = c.checkNoRuns(before, nil)
	default:
		before.Owner, before.Tail = c.owner, max(before.Tail, 1)
		err = cmp.Or(m.Check(c.runsDir(), c.owner, plan.Report.First, math.MaxUint64), before.Check(c.runsDir(), c.owner, 1, plan.Report.Last))
	}
	if err != nil {
		c.report.add(findingOf(err, nil))
		c.begun, c.noRuns = true, m.Owner != c.owner // begun: the missing offsets are not trimmed
	}
}

// walkRuns checks the runs from offset clean on. If a server replaces one meanwhile, it goes on
// in the new ones.
func (c *partitionCheck) walkRuns(ctx context.Context, visit func(wal.LSN, entry.Entry) error) error {
	for !c.noRuns {
		m, err := c.manifest()
		if c.noRuns = err != nil && !errors.Is(err, fs.ErrNotExist); c.noRuns {
			c.report.add(findingOf(err, nil))
		}
		if err != nil {
			break
		}
		c.report.Start, c.begun = max(c.report.Start, m.Start), c.begun || len(m.Runs) > 0
		i := slices.IndexFunc(m.Runs, func(r compact.Run) bool { return r.End > c.clean })
		if i < 0 {
			break
		}
		run := &runCheck{partitionCheck: c, run: m.Runs[i], found: Report{Dir: filepath.Join(c.runsDir(), m.Runs[i].Name)}}
		if err := run.walk(ctx, visit); err != nil {
			return err
		}
		if len(run.found.Findings) == 0 || run.isCurrent() {
			for _, f := range run.found.Findings {
				c.report.add(f)
			}
			c.clean = run.run.End
		}
		c.report.Next, c.inRuns = max(c.report.Next, c.clean), c.clean
	}
	return nil
}

// runCheck is one pass over a run. Its findings count only if the run has not been replaced.
type runCheck struct {
	*partitionCheck
	run   compact.Run
	found Report
}

func (c *runCheck) isCurrent() bool {
	m, err := c.manifest()
	return err != nil || slices.Contains(m.Runs, c.run)
}

func (c *runCheck) walk(ctx context.Context, visit func(wal.LSN, entry.Entry) error) error {
	dir := c.found.Dir
	plan := c.found.examine()
	if plan == nil {
		return ctx.Err()
	} else if plan.Refusal() == nil {
		if err := c.run.Check(dir, plan.Meta, plan.Report.First, plan.Report.Last); err != nil {
			c.found.add(findingOf(err, nil))
			return ctx.Err()
		}
	}
	next, lost := c.run.First, new(uint64) // lost is the end of the last damage, which the next entry sets
	for piece, err := range recovery.Rescue(recovery.Config{Dir: dir, Live: true}) {
		var e entry.Entry
		if err == nil && piece.Kind == recovery.PieceRecord {
			e, err = c.decode(piece)
		} else if err == nil && piece.Kind == recovery.PieceGap {
			err = piece.Why
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			lost = new(c.run.End)
			f := findingOf(err, &Span{next, lost})
			if piece.Kind == recovery.PieceGap && f.Verdict == Damaged {
				f.Advice = repairAdvice(dir)
			}
			if c.found.add(f); !c.isCurrent() {
				return nil
			}
		case piece.Kind == recovery.PieceRecord:
			*lost, lost, next = e.Base, new(uint64), e.Next()
			if e.Base >= c.clean {
				if err := visit(0, e); err != nil {
					return err
				}
				c.clean = next
			}
		}
	}
	if refusal := plan.Refusal(); refusal != nil && c.found.Verdict != Damaged {
		c.found.add(Finding{Verdict: Damaged, Problem: refusal.Error(), Advice: repairAdvice(dir)})
	}
	return ctx.Err()
}

func (c *runCheck) decode(piece recovery.Piece) (e entry.Entry, err error) {
	r, err := c.run.Decode(wal.Record{LSN: piece.LSN, Data: piece.Data})
	if err == nil {
		e, err = stretched(r)
	}
	if err == nil {
		for _, err = range entry.Records(e) { // an error is the last step
		}
	}
	if err != nil {
		return e, fmt.Errorf("LSN %d in %s: %w", piece.LSN, c.found.Dir, err)
	}
	return e, nil
}
