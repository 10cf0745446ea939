package main

import (
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/repair"
	"github.com/tidemark/tidemark/internal/vfs"
)

var repairCommand = command{
	name: "repair", args: "DIR", min: 1, max: 1,
	short: "repair what can be repaired without any loss",
	long: `
Repairs the damage to the log in DIR that can be repaired without any loss:

  - a damaged copy of a header, slot of FRONT, seal or index: it is written again
  - a single flipped bit: it is flipped back if the checksum is right then
  - files with swapped or wrong names: they get their names back
  - a lost FRONT, if the segments say all that it had
  - a bad sector that hides nothing which the program needs: a new file replaces its file

repair changes nothing else, and no program may have the log open. It first saves
the bytes that it writes over in a file .repaired-TIME in DIR, which the log ignores.

With -from, repair also takes damaged or unreadable groups, the end of a file that was cut
short, and missing segments from COPY. That is a backup, a restored archive or any other
copy of the log. The log gets only its own bytes back, and no record that a truncation has
dropped. So -from is safe for a raft node. It needs no key, and never changes COPY. If COPY
does not help, repair says why. You can then run it again with another copy.
If repair is interrupted, run it again too. -from has these limits:

  - If FRONT is lost, or nothing is left of the newest segment, COPY cannot help.
    Use "walctl recover", or restore the whole backup.
  - If the log was restored, use a copy that was made after the restore.
  - After a crash, nothing says where the newest segment ended. If that file is cut
    short, COPY gives records back. But the log stays damaged until you accept the
    loss of any later records.
  - A backup lacks the mark that ends its newest segment. If the log has gone on and
    then loses that mark, all records come back. But only "walctl recover" and
    "walctl import" make a whole log of them.

If durable records stay lost, repair prints what you can still do. It prints no command
that loses more than a start of the program would, or whose result the program refuses.

If a bad sector hides records or the newest meta, repair leaves its file as it is, since
the disk may return the bytes later. It lists what the sector hides, and prints the command
that gives that up. For a log that can have gaps, this is -accept-loss RANGES alone. It
puts zeros in the place of the sector, and all other records keep their LSNs. RANGES is
"none" if the sector hides no record. Pass -from again if COPY has a part of the bytes. If
the end of the log or its newest meta may be lost, the log is marked as restored.

A new file needs as much space as the old one, and gets its mode. The old file stays in DIR
as .unreadable-NAME, which the log ignores. That keeps other files off the bad sector.

A point-in-time recovery ends the log before the first damage. It needs -accept-loss
with exactly the range that repair has printed, and one of these:

  -reuse-lsns     new records get the LSNs of the lost ones. Use it if no snapshot,
                  replica or consumer refers to the lost records
  -drop-all       the log is empty, and goes on after the last lost LSN. That deletes
                  the records before the damage too. Use it if a snapshot has them all

Run "walctl recover" before that. It saves the records after the damage too.

The log is then marked as restored. A raft node may have lost its vote, so it refuses
that log until you run "walctl accept".

repair refuses such a recovery if the owner of the log would refuse the result, as a state
machine does after damage to its snapshot. For a machine in a set of streams, also pass
-stream. repair refuses it for a queue and for a collector's storage, which
lose only their damaged items without it.

repair refuses it for a whole set too, because that would undo the later
truncations of all streams. "walctl recover" and "walctl import" keep all that can be
read. If a set has no copy of a change, Open refuses it. -accept-lost-changes then lets
it open again. After that, any stream may lack records or have truncated ones again, and
the set is marked as restored. repair prints what each stream has, and exits with 0. The
flag changes nothing while "walctl recover" would save more.

The exit code is 0 if the log is whole now, or as a crash leaves it. It is 0 too if
repair has replaced all files with bad sectors, and the log opens again. It is 1 if a
bad sector is left in a segment, and 2 if damage is.`,
	examples: []example{
		{"walctl repair -n /var/lib/db/wal", "shows what it would do"},
		{"walctl repair -from /backup/db-wal /var/lib/db/wal", "takes what is damaged from a backup"},
		{"walctl repair -accept-loss 4711-4790 -reuse-lsns /var/lib/db/wal", "gives up these records"},
	},
	keys:   keysForStreams,
	prints: []any{repairLine{}, leftLine{}, repairedLine{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		var o repair.Options
		flags.BoolVar(&o.DryRun, "n", false, "change nothing; print what repair would do")
		flags.StringVar(&o.From, "from", "", "take damaged groups and missing segments from the copy of the log in the "+
			"directory `COPY`")
		flags.Int64Var(&o.Search, "search", 64<<10, "look for a flipped bit in records of up to `BYTES`; "+
			"512 KiB and more take a minute each")
		flags.StringVar(&o.AcceptLoss, "accept-loss", "", "give up the records `FIRST-LAST`; \"FIRST-\" means all from FIRST on. "+
			"For bad sectors, commas join several ranges")
		flags.BoolVar(&o.ReuseLSNs, "reuse-lsns", false, "with -accept-loss: give the lost LSNs to new records")
		flags.BoolVar(&o.DropAll, "drop-all", false, "with -accept-loss: drop all records, and go on after the last lost LSN")
		flags.BoolVar(&o.AcceptLostChanges, "accept-lost-changes",
			false, "in a set of streams: go on without the changes of which no copy can be read")
		streamFlag(flags, &o.Stream, "with -accept-loss, give up records of the state machine with this `NAME`")
		return func(args []string) (int, error) { return runRepair(t.ctx, t.out, t.log(args[0]), o) }
	},
}

func runRepair(ctx context.Context, out printer, log content.Log, o repair.Options) (int, error) {
	o.OnChange = func(c repair.Change) error { return out.put(repairLine(c)) }
	o.OnLeft = func(l repair.Left) error { return out.put(leftLine(l)) }
	result, err := repair.Run(ctx, log, o)
	if err != nil {
		return exitError, againWithSpace(err)
	}
	exit := exitCorrupt
	switch {
	case result.ReadErr:
		exit = exitError
	case result.Whole, result.Accepted:
		exit = exitSound
	}
	return exit, out.put(repairedLine(result))
}

// againWithSpace adds the remedy to the error of a command that can be repeated.
func againWithSpace(err error) error {
	if vfs.IsNoSpace(err) {
		return fmt.Errorf("%w: free space on that disk, and run this command again", err)
	}
	return err
}

type repairLine repair.Change

func (l repairLine) String() string {
	what := map[bool]string{true: "repaired", false: "would repair"}[l.Done]
	return fmt.Sprintf("%s: %s at %d: %s: %s\n", what, l.Path, l.Offset, l.Damage, l.Action)
}

type leftLine repair.Left

func (l leftLine) String() string {
	return fmt.Sprintf("not repaired: %s at %d: %s\n", l.Path, l.Offset, l.Why)
}

type repairedLine repair.Result

func (l repairedLine) String() string {
	lines := append([]string{l.Summary}, l.Advice...)
	if l.Saved != "" {
		lines = append(lines, "the bytes that were written over are in "+l.Saved)
	}
	return strings.Join(lines, "\n") + "\n"
}
