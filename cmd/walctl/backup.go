package main

import (
	"fmt"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/transfer"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
)

var backupCommand = command{
	name: "backup", args: "DIR OUT", min: 2, max: 2,
	short: "copy a log exactly, also while a program writes to it",
	long: `
Makes the directory OUT an exact copy of the log in DIR, as it is at one moment. A
program may write to the log meanwhile, and does not notice. The copy is durable when
backup returns, and can be opened as a log.

If OUT has an earlier backup of this log, backup brings it up to date: it adds what is
new, and then removes what the log has dropped. So OUT needs room for both. If it fails,
OUT has the earlier backup. If it is interrupted, OUT has the earlier or the new one.
backup refuses an OUT with records that the log has lost, for example in a restore. It
also refuses a set of streams that has given up damaged records: OUT may have them.

The backup of a node of etcdraft has its snapshot file. Other files in DIR are not
copied, and backup names them on stderr, except for the files .repaired-TIME.

` + aboutParts + `

If the log has a torn or ambiguous tail, the backup ends before it, and backup says so
on stderr.

OUT shares no file and no block with the log, so damage to the log's files does not reach
it. Only another disk protects it from the loss of the disk. Only their owner can read the
new files, whatever the permissions of OUT are. To share them, run chmod after each backup.

To restore a backup, stop the program, and run "walctl restore -replace OUT DIR".

Each run reads and verifies the whole backup, and replaces its damaged files. So it takes
about as long as "walctl verify OUT", plus the time to copy. If backup says that the log
is damaged, keep OUT, and run "walctl verify DIR". Damage to records that a truncation
has dropped does not stop a backup.`,
	examples: []example{
		{"walctl backup /var/lib/db/wal /backup/db-wal", "makes a backup, or brings it up to date"},
	},
	keys:   keysForWhole,
	prints: []any{backupLine{}},
	setup: func(t *tool, c *cli.Command) action {
		return t.wholeOrLogOnly(c, content.Log.RefusePart, func(args []string) (int, error) {
			done, err := transfer.Backup(t.ctx, t.log(args[0]), args[1], t.base, t.out.progress)
			if err != nil {
				return exitError, againWithSpace(err)
			}
			for _, warning := range done.Warnings {
				t.out.warn("backup: %s", warning)
			}
			return exitSound, t.out.put(backupLine(done))
		})
	},
}

type backupLine transfer.BackedUp

func (l backupLine) String() string {
	return fmt.Sprintf("saved in %s: %s\n%s; new: %d copied with %s\n",
		l.Out, words.Span(l.First, l.Last), words.Count(l.Segments, "segment"), l.Copied, words.Bytes(l.Bytes))
}
