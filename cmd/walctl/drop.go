package main

import (
	"flag"
	"fmt"
)

var dropCommand = command{
	name: "drop", args: "DIR", min: 1, max: 1,
	short: "give up the records that only a journal has for a log",
	long: `
After a crash, the newest records of a log may be only in its journal. If the two are
separated then, the journal waits for the log, and the log for its journal. If you can,
put them together again: drop loses acknowledged records.

If DIR is missing or cannot be written, drop makes the journal above it give up its
records for the logs in and below DIR. You can then restore a log there.

If logs in or below DIR were moved, or their journal is lost, drop lets them go on
without it. For a lost journal, pass its root. Then run "walctl verify" on each log: one
that had just begun a segment needs a repair. A state machine may lose its only
snapshot. It then does not open, and you must restore it.

drop deletes no log, and takes nothing from a log that its journal can complete. The
program must not run.`,
	examples: []example{{"walctl drop /var/lib/db/east", "lets the journal in /var/lib/db go on without the deleted log east"}},
	prints:   []any{dropLine{}},
	setup: func(t *tool, _ *flag.FlagSet) action {
		return func(args []string) (int, error) {
			dropped, err := t.outside.Drop(args[0])
			if err != nil {
				return exitError, fmt.Errorf("drop: %w", err)
			}
			return exitSound, t.put(dropLine{Dir: args[0], Dropped: dropped})
		}
	},
}

type dropLine struct {
	_       struct{} `doc:"what was given up"`
	Dir     string   `json:"dir" doc:"directory of the log"`
	Dropped bool     `json:"dropped" doc:"false: there was nothing to give up"`
}

func (l dropLine) String() string {
	if l.Dropped {
		return fmt.Sprintf("gave up the records that only a journal had for %s\nIf it has logs, run walctl verify on each: they may need a repair.\n", l.Dir)
	}
	return fmt.Sprintf("nothing to give up: no journal waits for %s, and it waits for none\n", l.Dir)
}
