package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v3"
	"github.com/xhit/go-str2duration/v2"

	"github.com/tidemark/tidemark/cmd/walctl/internal/archiving"
	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stage"
	"github.com/tidemark/tidemark/cmd/walctl/internal/transfer"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/segment"
)

var restoreCommand = command{
	name: "restore", args: "STORE [DIR]", min: 1, max: 2,
	short: "make a log from a backup, or from an archive at an LSN or a time",
	long: `
Makes DIR a copy of the backup in STORE, or the log as it was at a point of the archive
there. The log is whole, verified and durable, or restore fails and DIR is as before.
restore changes nothing in STORE. If it is stopped, Open refuses DIR until you have run it
again.

DIR must be missing or empty, unless you pass -replace. The files of the old log then go
to DIR/.replaced-N, and a FILE of -snapshot to FILE.replaced-N. Delete them once you no
longer need them. Until then the disk needs room for both logs. Other files in DIR stay,
unless the backup has one of the same name. No program may have the log open.

The other flags are for an archive. Without any, restore takes the newest point.

-time and -piece choose a point: see "walctl history". -lsn then ends the log with that
record, which must be the last of its batch. To reach records that a truncation at the
back, a reset or a restore has dropped, also name a time before that. For a set of streams,
a state machine or a queue, restore may refuse an LSN within the first upload or before
the oldest point.

If the program keeps its snapshots in the archive, -snapshot writes the one that
fits, and the log has all records after it. To go without, pass -log-only. An archive
lacks the snapshot files of etcdraft, so a log that names one needs -log-only too.
In an encrypted set, restore sees those names only with -keys. Such a log can serve as
the COPY of "walctl repair -from". A state machine with its snapshots in the log
needs neither flag.

A state machine with a store needs a copy of that store. Pass the LSN after its last one
in -first, and the timeline in which it was copied in -first-timeline. restore refuses
a point of another history. Without -first-timeline, it refuses if it cannot tell. For
a machine on a stream, pass only -first-timeline, and choose a point in that timeline.

If you pass keys, they must read the whole log. A set, a state machine or a queue must
have all its live records. -accept-loss restores what is there all the same.

-rehearse does all of that, and removes the log again. It verifies the snapshot too.
If the program also needs a store or Pebble's tables, it fails without -first or -log-only.
Without DIR it uses the temporary directory, which needs room for the log.

If you are root, the new files belong to the owner of DIR. So first create a missing DIR
for the user of the program.
A raft node refuses a restored log: see "walctl help accept".`,
	examples: []example{
		{"walctl restore -replace /backup/db-wal /var/lib/db/wal", "puts a backup in the place of the log"},
		{"walctl restore -rehearse s3://backups/db", "checks that the newest point can be restored"},
		{"walctl restore -time 2026-01-31T11:59:00Z /backup/db /var/lib/db/wal", "restores the log as it was before noon"},
	},
	prints: []any{restoredLine{}, putBackLine{}},
	keys:   "decrypt the snapshot, and check the log, with the keys in `FILE`",
	setup: func(t *tool, c *cli.Command) action {
		o := archiving.RestoreOptions{Progress: t.out.progress, Warn: t.out.warn}
		var replace bool
		c.Flags = []cli.Flag{
			valueFlag("time", &o.Archive.Time, parseMoment,
				"the newest point that is not later than `TIME`, such as 2026-01-31T12:00:00Z; 15m means so long ago"),
			valueFlag("piece", &o.Archive.Piece, parseUint, "the point with the number `N`"),
			valueFlag("lsn", &o.Archive.LSN, parseUint, "end the log with this `LSN`"),
			valueFlag("first", &o.Archive.First, parseUint, "begin the log with this `LSN` at the latest, even if it had been dropped"),
			valueFlag("first-timeline", &o.Archive.FirstTimeline, parseInt, "the program's state was copied in timeline `N`"),
			pathFlag("snapshot", &o.Snapshot, "write the program's snapshot to the new `FILE`"),
			boolFlag("log-only", &o.LogOnly, "leave out the program's snapshot"),
			boolFlag("accept-loss", &o.Archive.AcceptLoss, "go on although keys or live records are missing"),
			boolFlag("rehearse", &o.Rehearse, "remove the log again"),
			boolFlag("replace", &replace, "DIR may have a log: put the restored one in its place"),
		}
		return func(args []string) (_ int, err error) {
			for _, name := range []string{"piece", "lsn", "first", "first-timeline"} {
				if c.IsSet(name) && fmt.Sprint(c.Value(name)) == "0" { // it would mean the newest point
					return exitError, fmt.Errorf("restore: -%s is 0, want 1 or more", name)
				}
			}
			dir := ""
			o.InTemp = len(args) == 1
			if !o.InTemp {
				dir = args[1]
			}
			o.Target = t.target(dir)
			o.Target.Replace = replace
			if backup := t.log(args[0]); backup.Has(segment.FrontName) && !o.InTemp {
				err = runPutBack(t.ctx, t.out, c.LocalFlagNames(), backup, o.Target)
			} else {
				err = runRestore(t.ctx, t.out, args[0], t.log(dir), o)
			}
			if errors.Is(err, stage.ErrHasLog) {
				err = fmt.Errorf("%w. To put the restored log in its place, pass -replace", err)
			}
			return exitSound, againWithSpace(err)
		}
	},
}

// parseMoment reads a time, or a duration that says how long ago it was.
func parseMoment(text string) (time.Time, error) {
	if ago, err := str2duration.ParseDuration(text); err == nil && ago >= 0 {
		return time.Now().Add(-ago), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return at, errors.New("want a time with seconds and a zone, such as 2026-01-31T12:00:00Z, or a duration such as 15m")
	}
	return at, nil
}

// runPutBack restores a backup. flags are the names of the flags on the command line.
func runPutBack(ctx context.Context, out printer, flags []string, backup content.Log, to stage.Target) error {
	for _, name := range flags {
		if !slices.Contains([]string{"replace", "keys", "json"}, name) {
			return fmt.Errorf("restore: -%s is for an archive, and %s has a backup", name, backup.Path)
		}
	}
	done, aside, err := transfer.PutBack(ctx, backup, to, out.progress)
	if err != nil {
		return fmt.Errorf("restore from %s: %w", backup.Path, err)
	}
	for _, warning := range done.Warnings {
		out.warn("restore: %s", warning)
	}
	restored := content.Log{Dir: to.Dir, Keys: backup.Keys}
	switch k := restored.Kind(ctx, nil); {
	case k.OnCopy == kind.Stops || k.HasStreams:
		out.warn("restore: %s", k.Refusal(to.Path))
	case k.Dependents != nil:
		out.warn("restore: %s", words.For(k).Loses)
	}
	if outside, _ := restored.Outside(ctx); outside != nil && outside != kind.GroupSnapshots {
		out.warn("restore: the program also needs %s, from the same backup", outside.What)
	}
	return out.put(putBackLine{Dir: to.Path, First: done.First, Last: done.Last, oldFiles: oldFiles{aside}})
}

type putBackLine struct {
	_     struct{}    `doc:"what was restored from a backup"`
	Dir   string      `json:"dir" doc:"directory of the log"`
	First segment.LSN `json:"first" doc:"first LSN, or the next one if there is no record"`
	Last  segment.LSN `json:"last" doc:"last LSN; first less one if there is no record"`
	oldFiles
}

func (l putBackLine) String() string {
	return fmt.Sprintf("restored in %s: %s\n%s", l.Dir, words.Span(l.First, l.Last), l.oldFiles)
}

type oldFiles struct {
	Aside string `json:"aside,omitempty" doc:"with -replace: directory with the files of the old log"`
}

func (o oldFiles) String() string {
	if o.Aside == "" {
		return ""
	}
	return "the files that were replaced are in " + o.Aside + "\n"
}

func runRestore(ctx context.Context, out printer, where string, log content.Log, o archiving.RestoreOptions) error {
	switch {
	case o.Snapshot != "" && (o.Rehearse || o.LogOnly):
		return errors.New("restore: -snapshot excludes -rehearse and -log-only")
	case o.Snapshot == "-":
		return errors.New("restore: -snapshot must be a path on this machine")
	case o.Archive.Piece != 0 && !o.Archive.Time.IsZero():
		return errors.New("restore: -time and -piece exclude each other")
	case o.Rehearse && o.Target.Replace:
		return errors.New("restore: -rehearse and -replace exclude each other")
	case !o.Rehearse && o.InTemp:
		return errors.New("restore: want a DIR, or -rehearse")
	}
	done, err := archiving.Restore(ctx, where, log, o)
	if err != nil {
		return err
	}
	line := restoredLine{pointLine: pointLine(done.Point), Took: done.Took.Seconds(), oldFiles: oldFiles{done.Aside}}
	if !o.Rehearse {
		line.Dir = log.Path
	}
	return out.put(line)
}

// pointLine describes a point of an archive.
type pointLine struct {
	Piece    uint64      `json:"piece" doc:"number of the point"`
	Time     time.Time   `json:"time" doc:"the log had all its records by then"`
	Timeline int         `json:"timeline" doc:"1, and one more for each restored log that has written the archive"`
	First    segment.LSN `json:"first" doc:"first LSN, or the next one if there is no record"`
	Last     segment.LSN `json:"last" doc:"last LSN; first less one if there is no record"`
	Snapshot segment.LSN `json:"snapshot" doc:"last LSN in the program's snapshot; 0: none"`
	Machine  bool        `json:"machine,omitempty" doc:"true: a state machine with its snapshots in the log, which needs no other"`
}

func (l pointLine) String() string {
	// The time is rounded up, so that -time finds this point by it.
	at := l.Time.Add(time.Millisecond - 1).UTC().Format("2006-01-02T15:04:05.000Z")
	s := fmt.Sprintf("piece %d of %s: %s", l.Piece, at, words.Span(l.First, l.Last))
	if l.Machine {
		s += ", a state machine"
	} else if l.Snapshot != 0 {
		s += fmt.Sprintf(", snapshot of LSN %d", l.Snapshot)
	}
	return s
}

type restoredLine struct {
	_   struct{} `doc:"what was restored"`
	Dir string   `json:"dir" doc:"directory of the log; empty after a rehearsal"`
	pointLine
	Took float64 `json:"seconds" doc:"how long it took"`
	oldFiles
}

func (l restoredLine) String() string {
	what := "restored in " + l.Dir
	if l.Dir == "" {
		what = "rehearsed"
	}
	return fmt.Sprintf("%s, in %.1f s: timeline %d, %s\n%s", what, l.Took, l.Timeline, l.pointLine, l.oldFiles)
}
