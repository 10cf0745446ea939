package main

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/probe"
)

var doctorCommand = command{
	name: "doctor", args: "DIR", min: 1, max: 1,
	short: "check whether the log can rely on this disk; recommend options",
	long: `
Checks whether DIR, which has a log or will get one, meets the assumptions of the
log: the file system and its mount options, the write cache, free space, and limits
of this user. It also checks whether a sync costs any time. If not, the disk does
nothing, and a power loss takes records that were acknowledged.

The first line is the verdict. Then each check has a line: what was found, why it
matters, and what to do. The levels:

  ok       as the log needs it
  note     good to know
  warning  can hurt the log
  bad      breaks an assumption: records can be lost, or appends fail

At the end are the options that suit the disk, with a reason each.

For the syncs, doctor writes less than 1 MiB into a new directory in DIR, and
removes it. Its name begins with ".walctl-probe-", and a log ignores such names.
doctor works without privileges. If only root can find something out, it says so.
Run it as the user of the log, since it checks that user's permissions and limits.

The exit code is 1 if an assumption is broken, and 0 otherwise.`,
	examples: []example{
		{"walctl doctor /var/lib/app/log", "checks the directory of a log"},
		{"sudo -u app walctl doctor /var/lib/app/log", "checks it for the user of the log"},
	},
	prints: []any{diagnosis{}, probe.Finding{}, probe.Option{}},
	setup: func(t *tool, _ *cli.Command) action {
		return func(args []string) (int, error) {
			facts, err := probe.Examine(t.ctx, args[0])
			if err != nil {
				return exitError, fmt.Errorf("doctor: %w", err)
			}
			return diagnose(t.out, args[0], facts)
		}
	},
}

// diagnosis is the first line of doctor.
type diagnosis struct {
	_       struct{}    `doc:"the verdict, which comes first"`
	Dir     string      `json:"dir" doc:"the directory"`
	Verdict probe.Level `json:"verdict" doc:"the worst level: ok, warning or bad"`
	Checks  []string    `json:"checks,omitempty" doc:"the checks with that level, unless it is ok"`
}

func (d diagnosis) String() string {
	checks := strings.ReplaceAll(strings.Join(d.Checks, ", "), "_", " ")
	switch d.Verdict {
	case probe.Bad:
		return fmt.Sprintf("bad: %s breaks assumptions of the log: %s\n", d.Dir, checks)
	case probe.Warning:
		return fmt.Sprintf("warning: %s meets the assumptions of the log, but look at: %s\n", d.Dir, checks)
	}
	return fmt.Sprintf("ok: %s meets the assumptions of the log\n", d.Dir)
}

func diagnose(out printer, dir string, facts *probe.Facts) (int, error) {
	all := facts.Findings()
	d := diagnosis{Dir: dir}
	d.Verdict, d.Checks = probe.Worst(all)
	if d.Verdict == probe.Note || d.Verdict == probe.OK {
		d.Verdict = probe.OK
		d.Checks = nil
	}
	if err := out.put(d); err != nil {
		return exitError, err
	}
	for _, f := range all {
		if err := out.put(f); err != nil {
			return exitError, err
		}
	}
	out.say("\nwal.Options for this directory:")
	for _, o := range facts.Options() {
		if err := out.put(o); err != nil {
			return exitError, err
		}
	}
	if d.Verdict == probe.Bad {
		return exitError, nil
	}
	return exitSound, nil
}
