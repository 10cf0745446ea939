package main

import (
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/edit"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/segment"
)

var truncateCommand = command{
	name: "truncate", args: "DIR", min: 1, max: 1,
	short: "drop the records before or after an LSN",
	long: `
Drops the oldest or the newest records of the log in DIR, durably, and prints which.
It asks no question, and the records are gone for good: run it with -n first, and
"walctl backup" if you may need them again.

  -before LSN  drops the records with lower LSNs. Drop only records that the program
               has saved elsewhere: it replays the rest at its next start
  -after LSN   drops the records with higher LSNs. The next record gets LSN+1, which
               another record had before. So reset all that refers to a dropped
               record, such as a replica, a consumer or a snapshot

The space comes back in whole segments, so -before may free less than you expect.

truncate opens the log for writing. So it repairs what a crash has left, and fails if
a program has the log open. That program can truncate its log itself. truncate
refuses a set of streams, a journal, a state machine, a queue, and the logs of all
adapters except for tidwall.`,
	examples: []example{
		{"walctl truncate -n -before 4711 /var/lib/db/wal", "shows what -before 4711 would drop"},
		{"walctl truncate -after 4710 /var/lib/db/wal", "makes record 4710 the last one"},
	},
	keys:   "learn whose log it is, if its meta is encrypted, with the keys in `FILE`",
	prints: []any{truncatedLine{}},
	setup: func(t *tool, c *cli.Command) action {
		var before, after segment.LSN
		var dry bool
		c.Flags = []cli.Flag{
			valueFlag("before", &before, parseUint, "drop the records before record `LSN`"),
			valueFlag("after", &after, parseUint, "drop the records after record `LSN`"),
			boolFlag("n", &dry, "change nothing; print what would be dropped"),
		}
		return func(args []string) (int, error) {
			front := c.IsSet("before")
			if front == c.IsSet("after") {
				return exitError, errors.New("truncate: want either -before or -after")
			}
			what := edit.Truncation{LSN: before + after, Front: front, DryRun: dry}
			done, err := edit.Truncate(t.ctx, t.log(args[0]), what)
			if err != nil {
				return exitError, err
			}
			return exitSound, t.out.put(truncatedLine(done))
		}
	},
}

type truncatedLine edit.Truncated

func (l truncatedLine) String() string {
	would := map[bool]string{false: "would be "}[l.Done]
	s := "nothing to drop\n"
	if l.Dropped != nil {
		s = fmt.Sprintf("%sdropped: %s", would, words.Span(l.Dropped[0], l.Dropped[1]))
		if l.Freed > 0 {
			s += fmt.Sprintf("; %sfreed: %s", would, words.Bytes(l.Freed))
		}
		s += "\n"
	}
	s += fmt.Sprintf("left: %s\n", words.Span(l.First, l.Last))
	if l.Consent != "" {
		s += l.Consent + "\n"
	}
	return s
}
