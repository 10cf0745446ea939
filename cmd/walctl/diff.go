package main

import (
	"context"
	"fmt"
	"iter"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/compare"
	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/segment"
)

var diffCommand = command{
	name: "diff", args: "A B", min: 2, max: 2,
	short: "compare two logs: replicas, or a copy and its origin",
	long: `
Compares the records, metas and batches of the logs in the directories A and B. The
first line says whether they are equal, or where the first difference is. Then there
is a line for each range of records that differs:

  only in A  B does not have these records, or they are damaged there
  only in B  the same, the other way round
  data       both have the records, but their data differs
  meta       the records are equal, but another meta was in force when they were
             written, or is in force after the last one
  batches    the records and metas are equal, but not which of them form a batch

How the records lie in files does not matter. Records that are missing in both logs
are no difference. The exit code is 6 if the logs differ, and 2 if they are equal as
far as they can be read, but one is damaged. It takes no lock, so a log to which a
program writes may have more records at its end.`,
	examples: []example{
		{"walctl diff /data/log /backup/log", "says what the backup lacks"},
	},
	keys:   keysToRead,
	prints: []any{firstDifference{}, differentRange{}, comparison{}},
	setup: func(t *tool, _ *cli.Command) action {
		return func(args []string) (int, error) { return runDiff(t.ctx, t.out, t.log(args[0]), t.log(args[1])) }
	},
}

func runDiff(ctx context.Context, out printer, a, b content.Log) (int, error) {
	s, err := a.Examine()
	if err != nil {
		return exitError, fmt.Errorf("log A: %w", err)
	}
	bar := out.progress.Start("diff", s.LiveSize())
	defer bar.End()
	onGroup := func(_ segment.Group, before int64) { bar.At(before) }
	inA := s.Pieces(ctx, logdir.ReadOptions{Rescue: true, OnGroup: onGroup})
	inB := b.Pieces(ctx, logdir.ReadOptions{Rescue: true})
	return printDiff(out, a.Keys.DecodeAll(inA), b.Keys.DecodeAll(inB))
}

func printDiff(out printer, a, b iter.Seq2[logdir.Piece, error]) (int, error) {
	r, err := compare.Logs(a, b, compare.Report{
		First: func(d compare.Difference) error { return out.put(firstDifference(d)) },
		Range: func(r compare.Range) error { return out.put(differentRange(r)) },
	})
	if err != nil {
		return exitError, err
	}
	exit := exitSound
	line := comparison{Equal: r.Equal, Same: r.Same, Differ: r.Differ, A: r.A.Records, B: r.B.Records}
	if r.A.Damage != nil {
		line.DamageA = lostText(*r.A.Damage)
		exit = exitCorrupt
	}
	if r.B.Damage != nil {
		line.DamageB = lostText(*r.B.Damage)
		exit = exitCorrupt
	}
	if !r.Equal {
		exit = exitDiffers
	}
	return exit, out.put(line)
}

type firstDifference compare.Difference

func (f firstDifference) String() string {
	s := fmt.Sprintf("the logs differ, first at LSN %d: %s\n", f.LSN, f.Kind)
	if f.A != nil {
		s += "  A" + asExcerpt.text(f.A)
	}
	if f.B != nil {
		s += "  B" + asExcerpt.text(f.B)
	}
	return s
}

type differentRange compare.Range

func (r differentRange) String() string { return fmt.Sprintf("%s: %s\n", r.Kind, words.Range(r.LSNs)) }

type comparison struct {
	_      struct{}       `doc:"the result; this comes last"`
	Equal  bool           `json:"equal" doc:"true: there is no difference"`
	Same   int64          `json:"same" doc:"how many records are equal"`
	Differ int64          `json:"different" doc:"how many differ, or are only in one log"`
	A      [2]segment.LSN `json:"a" doc:"the first and the last record of A; 0: there is none"`
	B      [2]segment.LSN `json:"b" doc:"the same of B"`

	DamageA string `json:"a_damaged,omitempty" doc:"the first damage in A"`
	DamageB string `json:"b_damaged,omitempty" doc:"the first damage in B"`
}

func (c comparison) String() string {
	s := "equal: " + rangeOrNone(c.A) + "\n"
	if !c.Equal {
		s = fmt.Sprintf("%d records are equal, %d differ; A has %s, B has %s\n", c.Same, c.Differ, rangeOrNone(c.A), rangeOrNone(c.B))
	}
	if c.DamageA != "" {
		s += "A: " + c.DamageA + "\n"
	}
	if c.DamageB != "" {
		s += "B: " + c.DamageB + "\n"
	}
	return s
}

func rangeOrNone(r [2]segment.LSN) string {
	if r[1] == 0 {
		return "no records"
	}
	return words.Range(r)
}
