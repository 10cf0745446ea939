package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/census"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/holdsfmt"
	"github.com/tidemark/tidemark/segment"
)

var holdsCommand = command{
	name: "holds", args: "DIR", min: 1, max: 1,
	short: "show what keeps old records in the log, and so fills the disk",
	long: `
A program can hold records that a follower or a backup still needs. Then the log keeps
them, although the program has asked it to drop them. holds shows which holds these
are, the oldest first, and how much space they keep.

The program says so itself, in the file HOLDS. It writes that file when a truncation
finds a hold in its way, at most every 10 seconds. So a hold may have moved since. The
file goes when no hold keeps anything back, and when the program closes the log.

Only the hold of an archive outlasts the program. holds shows it for a closed log too.`,
	examples: []example{{"walctl holds /var/lib/db/wal", "shows why old segments are still there"}},
	prints:   []any{keptLine{}, holdLine{}, archiveHoldLine{}},
	setup: func(t *tool, _ *cli.Command) action {
		return func(args []string) (int, error) { return exitSound, runHolds(t.out, t.dir(args[0])) }
	},
}

type keptLine struct {
	_     struct{}    `doc:"what the holds keep back, first"`
	Holds int         `json:"holds" doc:"how many holds keep records back; 0: none, as far as the log has said"`
	First segment.LSN `json:"first,omitempty" doc:"first LSN that they keep"`
	Last  segment.LSN `json:"last,omitempty" doc:"last LSN that the program has asked the log to drop"`
	Bytes int64       `json:"bytes,omitempty" doc:"bytes of the segments that could be removed without the holds"`
	At    *time.Time  `json:"at,omitempty" doc:"when the log said so"`
}

func (l keptLine) String() string {
	if l.Holds == 0 {
		return "no hold keeps records back, as far as the log has said\n"
	}
	return fmt.Sprintf("%s: %s kept, in segments with %s; as of %s\n",
		words.Count(l.Holds, "hold"), words.Span(l.First, l.Last), words.Bytes(l.Bytes), l.At.UTC().Format(time.RFC3339))
}

type holdLine struct {
	_     struct{}    `doc:"a hold"`
	Hold  string      `json:"hold" doc:"its name, as the program has given it"`
	First segment.LSN `json:"first" doc:"first LSN that it keeps"`
	Since time.Time   `json:"since" doc:"when it began"`
}

func (l holdLine) String() string {
	return fmt.Sprintf("%q needs the records from %d on, for %v now, since %s\n",
		l.Hold, l.First, time.Since(l.Since).Round(time.Second), l.Since.UTC().Format(time.RFC3339))
}

type archiveHoldLine struct {
	_     struct{} `doc:"if the log remembers an archive"`
	Bytes int64    `json:"archive_held" doc:"bytes of the dropped segments that it keeps for the archive"`
	Most  int64    `json:"archive_max_held,omitempty" doc:"the limit for those"`
}

func (l archiveHoldLine) String() string {
	s := fmt.Sprintf("the log remembers an archive, and keeps %s of dropped segments for it", words.Bytes(l.Bytes))
	if l.Most > 0 {
		s += fmt.Sprintf(", of at most %s", words.Bytes(l.Most))
	}
	if l.Bytes > 0 {
		s += "\nLet its archiver upload them. To give up the archive, run \"walctl archive -end DIR\"."
	}
	return s + "\n"
}

// printArchiveHold prints nothing for a log without an archive.
func printArchiveHold(out printer, h *logdir.ArchiveHold) error {
	if h == nil {
		return nil
	}
	return out.put(archiveHoldLine{Bytes: h.Bytes, Most: h.Most})
}

func runHolds(out printer, dir logdir.Dir) error {
	h, kept, err := census.Holds(dir)
	if err != nil {
		return err
	}
	a, err := dir.ArchiveHold()
	if err != nil {
		return err
	}
	if h != nil || a == nil || a.Bytes == 0 {
		err = printHolds(out, h, kept)
	}
	return errors.Join(err, printArchiveHold(out, a))
}

// printHolds prints the file HOLDS, which may be nil.
func printHolds(out printer, h *holdsfmt.Holds, kept int64) error {
	if h == nil {
		return out.put(keptLine{})
	}
	line := keptLine{Bytes: kept, Holds: len(h.List), Last: h.Asked - 1, At: &h.At}
	if len(h.List) > 0 {
		line.First = h.List[0].LSN
	}
	err := out.put(line)
	for _, hold := range h.List {
		err = errors.Join(err, out.put(holdLine{Hold: hold.Name, First: hold.LSN, Since: hold.Since}))
	}
	return err
}
