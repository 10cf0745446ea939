package main

import (
	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/segment"
)

var verifyCommand = command{
	name: "verify", args: "DIR", min: 1, max: 1,
	short: "check everything; say what is damaged and what Open would do",
	long: `
Reads and checks the whole log in DIR. Open itself checks only the part that a crash
can have touched. verify writes nothing, and works while a program uses the log.

The first line is the verdict. It decides the exit code:

  sound      0  nothing is damaged, or only records that a truncation has dropped
  degraded   5  all records are whole. A second copy is damaged, or a file has a wrong
                name that Open does not need. "walctl repair" puts it right
  torn       3  a crash interrupted a write. The next Open cuts off that write. No
                acknowledged record is lost
  ambiguous  4  a crash interrupted a write, or the newest records are damaged. The
                files do not say which. The next Open cuts off the end, unless a
                flipped bit explains it. Or FRONT is that of a backup, and the
                segments have newer records, which the next Open sets aside
  corrupt    2  durable records are damaged or missing, or files are in disorder
  unknown    1  a file cannot be read
  unfinished 1  a command that changes DIR runs, or was stopped. Run it again

After a bad sector, verify goes on. It lists the records that the sector hides, and says
whether the log opens.

If the log is that of an etcdraft node, verify checks its snapshot file too. If that
is damaged or missing, the verdict is corrupt.

If the log is a set of streams, verify also opens the set and reads every record of
every stream. It lists the records that the streams have lost. The verdict is corrupt
if there are any, or if Open refuses the set. Only this needs -keys. Without them,
verify checks all checksums, and says that it has not checked the streams. In a set of
etcdraft groups, verify checks the snapshot files too.

The verdict is also corrupt if the owner of the log would refuse it. For example, a state
machine lacks a part of its snapshot, or a stream has lost its name.

A queue and a collector's storage pass most damage. The verdict is still corrupt, and
verify says if they open.

After that, verify lists all damage in the order of the LSNs, and what Open would do.
Last come the commands that lose nothing. "walctl repair" lists the others.

An ambiguous log is common after a power loss, and most often nothing is lost. Run
"walctl repair" before the next Open: it may bring back damaged records. If you know
an LSN that was durable, pass it in -expect. Then a log that ends before it is
corrupt.`,
	examples: []example{
		{"walctl verify /var/lib/db/wal", "checks a log"},
		{"walctl verify -json DIR | jq -r 'select(.verdict) | .verdict'", "prints the verdict for a script"},
	},
	keys:   keysForStreams,
	prints: []any{verdictLine{}, damageLine{}, degradedLine{}, costLine{}, noteLine{}, choiceLine{}},
	setup: func(t *tool, c *cli.Command) action {
		var expect segment.LSN
		c.Flags = []cli.Flag{valueFlag("expect", &expect, parseUint, "an `LSN` that was durable; a log that ends before it is corrupt")}
		return func(args []string) (int, error) {
			v, err := verify.Run(t.ctx, t.log(args[0]), verify.Options{Expect: expect, Progress: t.out.progress})
			if err != nil {
				return exitError, err
			}
			line := newVerdictLine(args[0], v)
			if err := t.out.put(line); err != nil {
				return exitError, err
			}
			return verdictExits[line.Verdict], printFindings(t.out, v, v.StepsOfOpen(), v.FirstChoices())
		}
	},
}

var verdictExits = map[verify.Verdict]int{
	verify.Sound:      exitSound,
	verify.Degraded:   exitDegraded,
	verify.Torn:       exitTorn,
	verify.Ambiguous:  exitAmbiguous,
	verify.Corrupt:    exitCorrupt,
	verify.Unknown:    exitError,
	verify.Unfinished: exitError,
}

// printFindings prints all but the verdict.
func printFindings(out printer, v *verify.Result, steps verify.Notes, choices []verify.Choice) error {
	for _, gap := range v.Gaps {
		if err := out.put(damageOf(gap)); err != nil {
			return err
		}
	}
	for _, r := range v.Repairs {
		if err := out.put(degradedLine{Degraded: r.Damage, Path: r.Path, Offset: r.Offset, Repair: r.Action}); err != nil {
			return err
		}
	}
	if v.Set != nil {
		for _, c := range v.Set.Costs {
			if err := out.put(costLine{Name: picture.NameOf(c.Stream), Lost: c.Lost, Why: c.Why.Error()}); err != nil {
				return err
			}
		}
	}
	notes, err := v.Notes()
	for _, note := range append(notes, steps...) {
		_ = out.put(noteLine{Note: note}) // the last flush reports the error
	}
	if len(choices) > 0 {
		out.say("\nYour choices, the safest first:\n")
	}
	for i, c := range choices {
		_ = out.put(choiceLine{Choice: c, number: i + 1})
	}
	return err
}
