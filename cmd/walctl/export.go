package main

import (
	"context"
	"fmt"
	"io"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/outfile"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stream"
	"github.com/tidemark/tidemark/cmd/walctl/internal/transfer"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
)

var exportCommand = command{
	name: "export", args: "DIR OUT", min: 2, max: 2,
	short: "write the records of a log to a file",
	long: `
Writes the log in DIR to the file OUT, or to the standard output if OUT is "-". It
works while a program writes to the log. OUT has the form that "walctl help recover"
describes. It has the whole log as it was when export began, or export fails and leaves
no file. export never replaces a file.

If a record is damaged, use "walctl recover". If the program truncates records before
export has read them, run export again, or export a copy that "walctl backup" has made.

With -json, each record is a line. The first and the last line let import notice a cut:

  {"next":3,"export":"begin"}
  {"lsn":3,"data":"dGhyZWU="}
  {"next":4,"export":"end"}

A program that reads the records should skip the lines without "data". To drop only the
first and the last line, use jq -c 'select(.export | not)'.

In PowerShell, pass a file name as OUT. Its > changes the bytes of the binary form, and
import refuses the result.

` + aboutParts,
	examples: []example{
		{"walctl export /var/lib/db/wal - | ssh backup 'walctl import - /srv/wal'", "copies the log to another machine"},
	},
	keys:   keysForWhole,
	prints: []any{savedRecord{}, savedMeta{}, savedEncoded{}, savedSnapshot{}, savedEnd{}},
	setup: func(t *tool, c *cli.Command) action {
		return t.wholeOrLogOnly(c, content.Log.RefusePart, func(args []string) (int, error) {
			return runSave(t.ctx, t.out, transfer.Export, t.log(args[0]), args[1])
		})
	},
}

// These describe the JSON of package stream for the help.
type (
	savedRecord struct {
		_    struct{} `doc:"in OUT: a record"`
		LSN  int      `json:"lsn" doc:"number of the record"`
		Data int      `json:"data" doc:"its bytes in base64"`
		More int      `json:"more" doc:"true: the next record or meta belongs to the same batch"`
	}
	savedMeta struct {
		_    struct{} `doc:"in OUT: a meta; it replaces the one before"`
		Meta int      `json:"meta" doc:"its bytes in base64"`
		Next int      `json:"next" doc:"number of the next record"`
		More int      `json:"more" doc:"as in a record"`
	}
	savedEncoded struct {
		_          struct{} `doc:"in OUT: a record or a meta that is compressed or encrypted"`
		LSN        int      `json:"lsn" doc:"number of the record; for a meta, of the next one"`
		Stored     int      `json:"stored" doc:"the stored bytes of a record, in base64"`
		StoredMeta int      `json:"stored_meta" doc:"the same of a meta"`
		Codec      int      `json:"codec" doc:"the sum of 1 for s2, 2 for zstd, and 4 for encrypted"`
		More       int      `json:"more" doc:"as in a record"`
	}
	savedGap struct {
		_    struct{} `doc:"in OUT: records that are damaged or missing"`
		Lost int      `json:"lost" doc:"numbers of the first and the last one; the last is null if it is not known, and first - 1 if only a meta may be missing"`
		Why  int      `json:"why" doc:"the reason"`
	}
	savedSnapshot struct {
		_        struct{} `doc:"in OUT, after the records: a part of the snapshot file of an etcdraft node"`
		Snapshot int      `json:"snapshot" doc:"its bytes in base64"`
	}
	savedEnd struct {
		_      struct{} `doc:"in OUT: the first and the last line"`
		Next   int      `json:"next" doc:"number of the next record"`
		Export int      `json:"export" doc:"begin or end"`
	}
)

// saveFunc is [transfer.Export] or [transfer.Recover].
type saveFunc func(context.Context, content.Log, *stream.Writer, progress.Display) (transfer.Saved, error)

// runSave writes the stream to the file at path, or to the standard output for "-".
func runSave(ctx context.Context, out printer, save saveFunc, log content.Log, path string) (int, error) {
	if path == "-" {
		saved, err := save(ctx, log, stream.NewWriter(out.stdout, out.json), out.progress)
		if err != nil {
			return exitError, err
		}
		return printSaved(ctx, out.stderr, log, saved), nil
	}
	file, err := outfile.Create(log.FS, path)
	if err != nil {
		return exitError, err
	}
	saved, err := save(ctx, log, stream.NewWriter(file, out.json), out.progress)
	if err := file.Finish(err); err != nil {
		return exitError, err
	}
	return printSaved(ctx, out.stdout, log, saved), nil
}

// printSaved prints what was written and what is missing.
func printSaved(ctx context.Context, w io.Writer, log content.Log, s transfer.Saved) (exit int) {
	if s.Records == 0 {
		fmt.Fprintf(w, "%s\n", words.Span(s.Next, s.Next-1))
	} else {
		fmt.Fprintf(w, "%s, %s, from LSN %d to %d\n", words.Count(s.Records, "record"), words.Count(s.Bytes, "byte"), s.First, s.Next-1)
	}
	for _, g := range s.Gaps {
		fmt.Fprint(w, damageOf(g))
		exit = exitCorrupt
	}
	switch outside, _ := log.Outside(ctx); outside {
	case nil:
	case kind.GroupSnapshots:
		fmt.Fprintf(w, "The snapshot files of the raft groups are not saved. "+
			"After import, copy snapshot-* from %s to the new set.\n", log.Path)
	default:
		fmt.Fprintf(w, "Only the log is saved, without %s.\n", outside.What)
	}
	if s.SnapshotErr != nil {
		fmt.Fprintf(w, "missing: %s\n", s.SnapshotErr.Error())
		exit = exitCorrupt
	}
	return exit
}
