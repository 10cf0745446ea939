package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/edit"
	"github.com/tidemark/tidemark/cmd/walctl/internal/text"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/wal"
)

var appendCommand = command{
	name: "append", args: "DIR [FILE]", min: 1, max: 2,
	short: "append lines as records, durably",
	long: `
Appends each line of FILE, or of the standard input, as a record without its
newline. If there is no log in DIR, append creates one. It returns when all lines
are durable, and prints their LSNs and the rate. If it fails, it says how many
lines are durable. A line has at most 16 MiB.

A line ends in LF or CRLF. append drops a byte-order mark at the start, and turns
UTF-16 with that mark into UTF-8. All other bytes stay as they are. For binary
lines, pass -raw.

append opens the log for writing. So it repairs what a crash has left, and fails
if another program has the log open for writing. It refuses a set of streams, a
journal, a state machine, a queue, and the logs of all adapters except for tidwall.

An encrypted log needs -keys. With -keys, a new log is encrypted. append never
compresses.`,
	examples: []example{
		{"walctl append DIR < lines.txt", "appends each line as a record"},
		{"seq 1000 | walctl append -batch 10 DIR", "appends 100 batches of 10 records"},
	},
	keys:   "encrypt with the last key in `FILE`",
	prints: []any{appendedLine{}},
	setup: func(t *tool, c *cli.Command) action {
		f := appendFlags{AppendOptions: edit.AppendOptions{Batch: 1, SegmentSize: wal.DefaultSegmentSize}}
		c.Flags = []cli.Flag{
			valueFlag("batch", &f.Batch, parseInt, "write `N` lines as one batch: a crash keeps all of them or none"),
			valueFlag("segment-size", &f.SegmentSize, parseSize, "start a new segment after `BYTES`"),
			boolFlag("raw", &f.raw, "keep the exact bytes of each line, also a byte-order mark and a CR"),
		}
		return func(args []string) (int, error) {
			return exitSound, runAppend(t.ctx, t.out, t.log(args[0]), t.stdin, args[1:], f)
		}
	},
}

type appendFlags struct {
	edit.AppendOptions
	raw bool
}

// runAppend appends the lines of the first of files or, if there is none, those of stdin.
func runAppend(ctx context.Context, out printer, log content.Log, stdin *input, files []string, f appendFlags) error {
	if f.Batch < 1 {
		return fmt.Errorf("append: -batch is %d, want at least 1", f.Batch)
	}
	if err := edit.MayAppend(ctx, log); err != nil {
		return err
	}
	var in io.Reader = stdin
	f.Name = "standard input"
	if len(files) > 0 {
		f.Name = files[0]
		file, err := os.Open(f.Name)
		if err != nil {
			return err
		}
		defer file.Close()
		in = file
	}
	lines := text.Lines
	if f.raw {
		lines = text.RawLines
	}
	done, err := edit.Append(log, lines(in), f.AppendOptions)
	if done == nil {
		return err
	}
	soFar := fmt.Sprintf("durable so far: %s, %s", words.Count(done.Last+1-done.First, "line"), words.Span(done.First, done.Last))
	if ctx.Err() != nil {
		out.say("%s", soFar)
	}
	if err != nil {
		return fmt.Errorf("%w; %s", err, soFar)
	}
	return out.put(appendedLine(*done))
}

type appendedLine edit.Appended

func (l appendedLine) String() string {
	if l.Last < l.First {
		return "no lines to append\n"
	}
	took := time.Duration(l.Seconds * float64(time.Second))
	return fmt.Sprintf("durable: %s; %s in %v, %.0f lines a second\n",
		words.Span(l.First, l.Last), words.Bytes(l.Bytes), took.Round(time.Microsecond), float64(l.Last-l.First+1)/max(l.Seconds, 1e-6))
}
