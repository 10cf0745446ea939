package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/repair"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/internal/vfs"
)

var repairCommand = command{
	name: "repair", args: "DIR", min: 1, max: 1,
	short: "repair a log, and list what you can do if damage stays",
	long: `
Repairs the damage to the log in DIR that can be repaired without any loss:

  - a damaged copy of a header, slot of FRONT, seal or index: it is written again
  - a single flipped bit: it is flipped back if the checksum is right then
  - files with swapped or wrong names: they get their names back
  - a lost FRONT, if the segments say all that it had
  - a bad sector that hides nothing which the program needs: a new file replaces its file

No program may have the log open. repair then verifies the log. Its last line and its exit
code are the verdict: see "walctl help verify".

If damage stays, repair lists your choices, the safest first. Each says what it keeps, what
it loses and what its danger is, and has one command. repair gives up records only if
-accept-loss has exactly the value in such a command. It refuses a step whose result the
owner of the log would refuse.

With -from, repair also takes damaged or unreadable groups, the end of a file that was cut
short, and missing segments from COPY. That is a backup, a restored archive or any other
copy of the log. The log gets only its own bytes back, and no record that a truncation has
dropped. So -from is safe for a raft node. It needs no key, and never changes COPY. If COPY
does not help, repair says why. You can then try another copy. -from has these limits:

  - If FRONT is lost, or nothing is left of the newest segment, COPY cannot help.
  - If the log was restored, use a copy that was made after the restore.
  - After a crash, nothing says where the newest segment ended. If that file is cut
    short, COPY gives records back. But the log stays damaged until you accept the
    loss of any later records.
  - A backup lacks the mark that ends its newest segment. If the log has gone on and
    then loses that mark, all records come back. But only -rebuild makes a whole log
    of them.

repair keeps all that it changes in DIR, under names that the log ignores:

  .repaired-TIME    the bytes that it has written over
  .replaced-N       the log as it was before a choice. Delete it once you no longer need it
  .unreadable-NAME  a file with a bad sector. It keeps other files off that sector

-rebuild, -keep-later and -renumber need space for a copy of the log. The other steps need
space for a few segments.

If repair is stopped, or the disk is full, run the same command again. Until then the log
is as before, or Open refuses it and names the command.`,
	examples: []example{
		{"walctl repair -n /var/lib/db/wal", "shows what it would do"},
		{"walctl repair -from /backup/db-wal /var/lib/db/wal", "takes what is damaged from a backup"},
		{"walctl repair -accept-loss 4711-4790 -reuse-lsns /var/lib/db/wal", "gives up these records"},
	},
	keys:   keysForStreams,
	prints: []any{repairLine{}, leftLine{}, savedLine{}, damageLine{}, degradedLine{}, costLine{}, noteLine{}, choiceLine{}, verdictLine{}},
	setup: func(t *tool, c *cli.Command) action {
		o := repair.Options{Command: t.words, Progress: t.out.progress, Search: 64 << 10}
		c.Flags = []cli.Flag{
			boolFlag("n", &o.DryRun, "change nothing; print what repair would do"),
			pathFlag("from", &o.From, "take damaged groups and missing segments from the copy of the log in the "+
				"directory `COPY`"),
			valueFlag("search", &o.Search, parseSize, "look for a flipped bit in records of up to `BYTES`; "+
				"512 KiB and more take a minute each"),
			boolFlag("undo", &o.Undo, "first undo a repair or a restore that has not finished"),
		}
		consent := consentFlags(c)
		return func(args []string) (_ int, err error) {
			o.Consent, err = consent()
			if err != nil {
				return exitError, fmt.Errorf("repair: %w", err)
			}
			if o.DryRun && o.Consent.Step != "" {
				return exitError, errors.New("repair: -n and a step that gives something up exclude each other")
			}
			return runRepair(t.ctx, t.out, t.log(args[0]), o)
		}
	},
}

// consentFlags adds the flags that give something up to cmd. After parsing, the result returns what they ask for.
func consentFlags(cmd *cli.Command) func() (verify.Consent, error) {
	var c verify.Consent
	cmd.Flags = append(cmd.Flags,
		textFlag("accept-loss", &c.Loss, "give up the records `FIRST-LAST`, from FIRST on with \"FIRST-\", or \"none\"; "+
			"commas join ranges. Alone: put zeros in the place of bad sectors"),
		streamFlag(&c.Stream, "with -reuse-lsns, give up records of the state machine with this `NAME`"))
	usages := map[verify.Step]string{
		verify.ReuseLSNs:   "with -accept-loss: end the log before the damage; new records get the lost LSNs",
		verify.DropAll:     "with -accept-loss: drop all records, and go on after the last lost LSN",
		verify.Rebuild:     "with -accept-loss: make a new log of all records that can be read, with their LSNs",
		verify.KeepLater:   "with -accept-loss: make a new log of the records after the damage, with their LSNs",
		verify.Renumber:    "with -accept-loss: make a new log without the gaps; later records get lower LSNs",
		verify.LostChanges: "in a set of streams: go on without the changes of which no copy can be read",
	}
	steps := slices.Sorted(maps.Keys(usages))
	for _, step := range steps {
		cmd.Flags = append(cmd.Flags, &cli.BoolFlag{Name: string(step), Usage: usages[step]})
	}
	return func() (_ verify.Consent, err error) {
		for _, step := range steps {
			given := cmd.Bool(string(step))
			if given && c.Step != "" {
				return c, fmt.Errorf("-%s and -%s exclude each other", c.Step, step)
			}
			if given {
				c.Step = step
			}
		}
		c.Stream = content.StreamName(c.Stream)
		switch {
		case c.Stream != "" && c.Step != verify.ReuseLSNs:
			return c, errors.New("-stream is for a state machine in a set of streams, and needs -accept-loss with -reuse-lsns")
		case c.Step == verify.LostChanges && c.Loss != "":
			return c, errors.New("-accept-loss and -accept-lost-changes exclude each other")
		case c.Step == verify.LostChanges, c == verify.Consent{}:
			return c, nil
		case c.Loss == "":
			return c, fmt.Errorf("-%s needs -accept-loss", c.Step)
		}
		c.Step = cmp.Or(c.Step, verify.Gaps)
		c.Loss, err = verify.ParseLoss(c.Loss)
		if err != nil {
			return c, fmt.Errorf("-accept-loss: %w", err)
		}
		return c, nil
	}
}

func runRepair(ctx context.Context, out printer, log content.Log, o repair.Options) (int, error) {
	o.OnChange = func(c repair.Change) error { return out.put(repairLine(c)) }
	o.OnLeft = func(l repair.Left) error { return out.put(leftLine(l)) }
	o.OnKept = func(k repair.Kept) error { return out.put(savedLine(k)) }
	result, err := repair.Run(ctx, log, o)
	if err != nil {
		return exitError, againWithSpace(err)
	}
	if err := printFindings(out, result.Result, nil, result.Choices); err != nil {
		return exitError, err
	}
	line := newVerdictLine(log.Path, result.Result)
	line.isLast = true
	return verdictExits[line.Verdict], out.put(line)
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

type savedLine repair.Kept

func (l savedLine) String() (s string) {
	if l == (savedLine{}) {
		return "an earlier run has taken this choice\n"
	}
	if l.Saved != "" {
		return "the bytes that were written over are in " + l.Saved + "\n"
	}
	if l.Taken != nil {
		s = "done: " + l.Taken.Does + "\n" + costOf(*l.Taken)
	}
	return s + oldFiles{l.Aside}.String()
}
