package main

import (
	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/transfer"
)

var recoverCommand = command{
	name: "recover", args: "DIR OUT", min: 2, max: 2,
	short: "save every record that can still be read, whatever is damaged",
	long: `
Writes every record of the log in DIR whose checksum is right to the file OUT, or to
the standard output if OUT is "-". It reads on after each damage, and does without a
lost FRONT, lost segments and lost headers. Files may have wrong names. It writes
nothing to DIR, and never replaces a file.

OUT is a stream with the LSNs, the batches and the metas. It says which LSNs are
missing. "walctl import" makes a log of it. With -json it has a line for each record,
{"lsn":N,"data":"BASE64"}, and a line for each gap, {"lost":[FIRST,LAST],"why":"..."}.
Its first and last lines, {"next":N,"export":...}, let import notice a stream that
was cut off. If the log is that of an etcdraft node, OUT has its snapshot file too.

Compressed and encrypted records stay as they are, so recover needs no key. With
-json their lines have "stored" in the place of "data".

If a whole segment is missing, records that were truncated may be back. If a program
truncates records before recover has read them, they are in a gap.

The exit code is 0 if nothing is missing, and 2 if something is. The output then
lists what. recover also saves whole records after an interrupted write, which Open
cuts off.`,
	examples: []example{
		{"walctl recover /var/lib/db/wal saved.wal", "saves what can be read"},
		{"walctl recover -json /var/lib/db/wal - | jq -r 'select(.data) | .data | @base64d'", "prints the records as text"},
	},
	prints: []any{savedRecord{}, savedMeta{}, savedEncoded{}, savedGap{}, savedSnapshot{}, savedEnd{}},
	setup: func(t *tool, _ *cli.Command) action {
		return func(args []string) (int, error) {
			return runSave(t.ctx, t.out, transfer.Recover, t.log(args[0]), args[1])
		}
	},
}
