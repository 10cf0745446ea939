package main

import (
	"fmt"
	"io"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/transfer"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/wal"
)

var importCommand = command{
	name: "import", args: "IN DIR", min: 2, max: 2,
	short: "make a log from what recover or export has written",
	long: `
Makes a new log in DIR from the file IN, or from the standard input if IN is "-". DIR
must not exist, or be empty. The log gets the records with their LSNs, batches and metas.
IN is from "walctl recover" or "walctl export", with or without -json. If import fails,
it leaves no log. If it is stopped, Open refuses DIR until you have run it again.
If new records will get LSNs that the saved log had, import says so.

If records are missing in IN, import refuses it, unless you say what to do:

  -keep-to-gap        the log ends before the first gap
  -from N, -to N      the log has only these records, with their LSNs
  -renumber           the log has all records; those after a gap get lower LSNs.
                      LSNs that a program has stored are then wrong

A batch that is not complete is left out, unless you pass -renumber. If IN ends before
-from N, the log is empty, and its next record gets the LSN N. If IN begins after
-from N, so does the log, and import names the records that it lacks.

import refuses an IN that was cut off. JSON may lack both the first and the last line
of an export, but not just one. Then import cannot notice a cut. A filter must keep the
other lines without "data": they have the metas, the gaps, the snapshot, and compressed
or encrypted records. JSON may have CRLF, blank lines and a byte-order mark. With that
mark it may be in UTF-16. import refuses a field that it does not know, and a line
with more than one record, meta or gap.

A set of streams needs all its LSNs. So import refuses the flags above, and fills each
gap with empty records. The set takes them for damaged ones. Run "walctl verify" on the
new set: it says what the streams have lost.

A state machine needs its snapshot and all later records, with their LSNs. So import
refuses -renumber. It accepts the other flags if they leave a whole, earlier state.

A queue needs its LSNs too. Of those flags, import accepts only -to. It fills each gap
with empty records, which the consumers count as damaged items.

Compressed and encrypted records stay as they are, so import needs no key.

If the log is that of an etcdraft node, import also writes its snapshot file. It
refuses to make a log with which the node cannot start. If IN has no whole snapshot,
pass -snapshot with that file from the old directory or from a backup.

The new log is marked as a copy. A raft node refuses it until you run "walctl accept".

The files get their owner and mode from DIR, as after Open. If you are root, first
create DIR for the user of the program.`,
	examples: []example{
		{"walctl import saved.wal /var/lib/db/wal.new", "makes a log of what recover has saved"},
		{"walctl export DIR - | walctl import -from 4711 - NEW", "makes a log of the newest records"},
	},
	prints: []any{importedLine{}},
	setup: func(t *tool, c *cli.Command) action {
		o := transfer.ImportOptions{Progress: t.out.progress}
		o.To = transfer.NoEnd
		o.SegmentSize = wal.DefaultSegmentSize
		o.Open = func(path string) (io.ReadCloser, int64, error) { return openInput(t.fsys, t.stdin, path) }
		c.Flags = []cli.Flag{
			boolFlag("keep-to-gap", &o.KeepToGap, "end the log before the first gap"),
			boolFlag("renumber", &o.Renumber, "close the gaps: later records get other LSNs"),
			boolFlag("partial", &o.Partial, "accept an IN that was cut off, and import the records that it has"),
			pathFlag("snapshot", &o.Snapshot, "take the snapshot of an etcdraft node from this `FILE`, not from IN"),
			boolFlag("records-only", &o.RecordsOnly, "write no snapshot, and make the log even if its etcdraft node, state machine or queue cannot start with it"),
			valueFlag("from", &o.From, parseUint, "leave out the records before this `LSN`"),
			valueFlag("to", &o.To, parseUint, "leave out the records after this `LSN`"),
			valueFlag("segment-size", &o.SegmentSize, parseSize, "start a new segment after `BYTES`"),
		}
		return func(args []string) (int, error) {
			imported, err := transfer.Import(t.ctx, args[0], t.target(args[1]), o)
			if err != nil {
				return exitError, againWithSpace(err)
			}
			return exitSound, t.out.put(importedLine(imported))
		}
	},
}

type importedLine transfer.Imported

func (l importedLine) String() string {
	s := fmt.Sprintf("%s: %s", l.Dir, words.Span(l.First, l.Last))
	if l.LeftOut > 0 {
		s += fmt.Sprintf("; %s of the input left out", words.Count(l.LeftOut, "record"))
	}
	if l.Lacks != 0 {
		s += fmt.Sprintf("\nThe log begins after -from, because the input lacks %s.", words.Span(l.Lacks, l.First-1))
	}
	if l.Cut {
		s += "\nThe input was cut off. New records may get LSNs that the saved log had."
	}
	if l.Reuses != 0 {
		s += fmt.Sprintf("\nThe input or -to ends at LSN %d. New records get the LSNs from %d on.", l.Reuses, l.Last+1)
	}
	if l.Empty > 0 && !l.Kind.HasStreams {
		s += fmt.Sprintf("\nThe new log lacks %s. Its program counts one as damaged if it needs it.", words.Count(l.Empty, "item"))
	}
	if l.Empty > 0 && l.Kind.HasStreams {
		s += fmt.Sprintf("\nIn this set of streams, the gaps are filled with %s. To see what the streams have lost: "+
			"walctl verify %s", words.Count(l.Empty, "empty record"), shellquote.Word(l.Dir))
	}
	about := words.For(l.Kind)
	if l.OldMeta && about.LostMeta != "" {
		s += "\n" + about.LostMeta
	}
	switch {
	case l.Kind.OnCopy == kind.Stops, l.Kind.HasStreams:
		s += "\n" + l.Kind.Refusal(l.Dir)
	case l.HasLost && about.Consent != "":
		s += "\n" + about.Consent
	}
	if l.Kind != kind.Plain {
		s += "\nThis log has a new id. If it has an archive or a backup, begin a new one."
	}
	return s + "\n"
}
