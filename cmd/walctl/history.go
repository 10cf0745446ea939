package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/archiving"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal/archive"
)

var historyCommand = command{
	name: "history", args: "STORE", min: 1, max: 1,
	short: "list the points that an archive can restore",
	long: `
Lists the points of the archive in STORE, oldest first, as spans. In a span the log has
only grown, and dropped records at the front. Each span says why it begins:

  start       the archive began
  truncation  the log was truncated at the back
  reset       the log was reset
  gap         the log had dropped segments before they were archived
  timeline    a restored log has taken over

Each piece from the first to the last of a span is a point. history reads only these two.
If one of the newest 100,000 pieces is missing, it says so, and exits with 2.
"walctl restore -rehearse" checks that the objects of a point are sound.`,
	examples: []example{{"walctl history s3://backups/db", "shows how far back, and how recent, the archive is"}},
	prints:   []any{spanLine{}},
	setup: func(t *tool, _ *cli.Command) action {
		return func(args []string) (int, error) { return exitSound, runHistory(t.ctx, t.out, t.fsys, args[0]) }
	},
}

type spanLine struct {
	_     struct{}      `doc:"a span"`
	Cause archive.Cause `json:"cause" doc:"why it begins"`
	From  pointLine     `json:"from" doc:"its oldest point that is kept, with the fields of a point in restore"`
	To    pointLine     `json:"to" doc:"its newest point"`
}

func (l spanLine) String() string {
	why := "goes on after a " + string(l.Cause)
	if l.Cause == archive.CauseStart || l.Cause == archive.CauseTimeline {
		why = "begins"
	}
	return fmt.Sprintf("timeline %d %s\n  from %s\n  to   %s\n", l.To.Timeline, why, l.From, l.To)
}

func runHistory(ctx context.Context, out printer, fsys vfs.FS, where string) error {
	store, err := archiving.OpenStore(ctx, fsys, where)
	if err != nil {
		return err
	}
	spans, err := archive.History(ctx, store)
	if err != nil {
		err = fmt.Errorf("history: %s: %w", where, err)
	} else if len(spans) == 0 {
		out.say("nothing has been archived yet")
	}
	for _, s := range spans {
		err = errors.Join(err, out.put(spanLine{Cause: s.Cause, From: pointLine(s.From), To: pointLine(s.To)}))
	}
	return err
}
