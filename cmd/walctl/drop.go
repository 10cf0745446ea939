package main

import (
	"fmt"
	"path/filepath"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/edit"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/wal/journal"
)

var dropCommand = command{
	name: "drop", args: "DIR", min: 1, max: 1,
	short: "give up records that only a journal has, or a consumer of a queue",
	long: `
After a crash, the newest records of a log may be only in its journal. If the two are
separated then, the journal waits for the log, and the log for its journal. If you can,
put them together again: drop loses acknowledged records.

If DIR is missing or cannot be written, drop makes the journal above it give up its
records for the logs in and below DIR. You can then restore a log there.

If logs in or below DIR were moved, or their journal is lost, drop lets them go on
without it. For a lost journal, pass its root. Then run "walctl verify" on each log: one
that had just begun a segment needs a repair. A state machine may lose its only
snapshot. It then does not open, and you must restore it. A raft node may lose its vote,
so drop marks these logs as restored.

For a Tidemark server, run drop only if "tidemark verify" says so, and as the server's
user. drop then names the logs that were not closed, and makes a new journal.

drop deletes no log, and takes nothing from a log that its journal can complete. The
program must not run.

With -consumer, drop deletes that consumer of the queue in DIR instead. The items that
no other consumer needs are gone for good. For the last consumer, these are all items.
drop asks no question, so look at "walctl consumers" first. If only "walctl archive"
archives the queue, run that first, or the archive gets a gap.`,
	examples: []example{
		{"walctl drop /var/lib/db/east", "lets the journal in /var/lib/db go on without the deleted log east"},
		{"walctl drop -consumer audit /var/lib/app/outbox", "frees the items that only the consumer audit needs"},
	},
	keys:   "with -consumer: write to an encrypted queue, with the keys in `FILE`",
	prints: []any{dropLine{}, deletedLine{}},
	setup: func(t *tool, c *cli.Command) action {
		var consumer string
		c.Flags = []cli.Flag{textFlag("consumer", &consumer, "delete the consumer with this `NAME` from a queue")}
		return func(args []string) (int, error) {
			if consumer != "" {
				lag, err := edit.DropConsumer(t.log(args[0]), consumer)
				if err != nil {
					return exitError, againWithSpace(err)
				}
				return exitSound, t.out.put(deletedLine{Consumer: consumer, Lag: lag})
			}
			server := kind.ServerOf(t.outside.FS(), args[0])
			if kind.IsServer(t.outside.FS(), args[0]) {
				server = args[0]
				t.nameOpenLogs(server)
			}
			dropped, err := t.outside.Drop(args[0])
			if err != nil {
				return exitError, fmt.Errorf("drop: %w", againWithSpace(err))
			}
			return exitSound, t.out.put(dropLine{Dir: args[0], Dropped: dropped, server: server})
		}
	},
}

// nameOpenLogs says which logs of a server were not closed and lack their journal, before drop gives it up.
func (t *tool) nameOpenLogs(root string) {
	for _, log := range kind.Journal.Dependents(t.outside.FS(), filepath.Join(root, journal.Dir)) {
		if _, err := t.outside.TiedTo(log); err != nil {
			fmt.Fprintf(t.out.stderr, "walctl: %s was not closed. Without its journal, it may lack acknowledged records\n", log)
		}
	}
}

type dropLine struct {
	_       struct{} `doc:"what was given up"`
	Dir     string   `json:"dir" doc:"directory of the log"`
	Dropped bool     `json:"dropped" doc:"false: there was nothing to give up"`

	server string // its data directory, if DIR is that or one of its logs
}

const lostVoteNote = "A raft node among them may have lost its vote. It must join its group again as a new node, " +
	"and refuses to start until you run walctl accept on its directory."

func (l dropLine) String() string {
	if l.Dropped && l.server != "" {
		return fmt.Sprintf("the server in %s goes on without the records that only its journal had\n"+
			"Before you start it, run: tidemark verify %s\n", l.server, shellquote.Word(l.server))
	}
	if l.Dropped {
		return fmt.Sprintf("gave up the records that only a journal had for %s\nIf it has logs, run walctl verify on each: "+
			"they may need a repair.\n%s\n", l.Dir, lostVoteNote)
	}
	return fmt.Sprintf("nothing to give up: no journal waits for %s, and it waits for none\n", l.Dir)
}

type deletedLine struct {
	_        struct{} `doc:"with -consumer: the deleted consumer"`
	Consumer string   `json:"consumer" doc:"its name"`
	Lag      *uint64  `json:"lag" doc:"how many items it had not acknowledged; null: the queue has no such consumer"`
}

func (l deletedLine) String() string {
	if l.Lag == nil {
		return fmt.Sprintf("nothing to drop: the queue has no consumer %.80q. \"walctl consumers\" lists them\n", l.Consumer)
	}
	return fmt.Sprintf("deleted the consumer %q, which had not acknowledged %s\n", l.Consumer, words.Count(*l.Lag, "item"))
}
