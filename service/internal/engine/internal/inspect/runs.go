package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/ondisk"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// walkRuns checks the runs from offset clean on. If a server replaces one meanwhile, it goes on in the new ones.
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
		run := &runCheck{partitionCheck: c, run: m.Runs[i], found: Report{Dir: filepath.Join(c.RunsDir(), m.Runs[i].Name)}}
		if err := run.walk(ctx, visit); err != nil {
			return err
		}
		if run.isSound() || run.isCurrent() {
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
	last  wal.LSN // of the last record that the pass has come to
}

func (c *runCheck) isSound() bool { return len(c.found.Findings) == 0 && c.last == c.run.Records }

// isReplaced reports whether an earlier run has the place of these records. A server may be deleting them.
func (c *runCheck) isReplaced(piece recovery.Piece) bool {
	return piece.LSN <= c.run.Replaced && (piece.Kind != recovery.PieceGap || piece.Last <= c.run.Replaced)
}

func (c *runCheck) isCurrent() bool {
	m, err := c.manifest()
	return err != nil || slices.Contains(m.Runs, c.run)
}

func (c *runCheck) walk(ctx context.Context, visit func(wal.LSN, entry.Entry) error) error {
	dir := c.found.Dir
	plan := c.found.examine(c.directory.FS())
	if plan == nil {
		return ctx.Err()
	} else if plan.Refusal() == nil && !c.found.hasBadSector() {
		name, err := c.directory.metaOf(plan)
		if c.lacksKey(err) {
			name, err = []byte(c.run.Name), nil
		}
		if err = cmp.Or(err, c.run.Check(dir, name, plan.Report.First, plan.Report.Last)); err != nil {
			c.found.add(findingOf(err, nil))
			return ctx.Err()
		}
	}
	next, lost := c.run.First, new(uint64) // lost is the end of the last damage, which the next entry sets
	c.last = c.run.Replaced
	for piece, err := range recovery.Rescue(recovery.Config{FS: c.directory.FS(), Dir: dir, Live: true}) {
		if err == nil && c.isReplaced(piece) {
			continue
		}
		var e entry.Entry
		if err == nil && piece.Kind == recovery.PieceRecord {
			if piece.LSN != c.last+1 && !c.isCurrent() { // Rescue skips the segments that a small step drops meanwhile
				return nil
			}
			c.last = piece.LSN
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
		case piece.Kind == recovery.PieceRecord && c.missingKey == nil:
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
	record, err := c.decrypt(piece)
	if err != nil || c.missingKey != nil {
		return e, err
	}
	r, err := c.run.Decode(record)
	if err == nil {
		e, err = ondisk.Stretched(r)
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
