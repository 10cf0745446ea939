package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/tidemark/tidemark/internal/human"
	"github.com/tidemark/tidemark/segment"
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

append drops a byte-order mark, and turns UTF-16 into UTF-8. If all lines end in
CRLF, it drops the CR. It reports each of these on the standard error. In a pipe,
the first lines decide: if they end in CRLF, a later line without CR is an error.

append opens the log for writing. So it repairs what a crash has left, and fails
if another program has the log open for writing. It refuses a set of streams, a
state machine, and a queue.

An encrypted log needs -keys. With -keys, a new log is encrypted. append never
compresses.`,
	examples: []example{
		{"walctl append DIR < lines.txt", "appends each line as a record"},
		{"seq 1000 | walctl append -batch 10 DIR", "appends 100 batches of 10 records"},
	},
	keys:   "encrypt with the last key in `FILE`",
	prints: []any{appendedLine{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		a := &appender{tool: t}
		flags.IntVar(&a.batch, "batch", 1, "write `N` lines as one batch: a crash keeps all of them or none")
		flags.Int64Var(&a.segmentSize, "segment-size", wal.DefaultSegmentSize, "start a new segment after `BYTES`")
		flags.BoolVar(&a.raw, "raw", false, "keep the exact bytes of each line, also a byte-order mark and a CR")
		return func(args []string) (int, error) { return exitSound, a.run(args) }
	},
}

type appendedLine struct {
	_       struct{}    `doc:"what was appended"`
	Bytes   int64       `json:"bytes" doc:"bytes of their data"`
	First   segment.LSN `json:"first" doc:"first LSN, or the next one if there was no line"`
	Last    segment.LSN `json:"last" doc:"last LSN; first less one if there was no line"`
	Seconds float64     `json:"seconds" doc:"how long it took until all were durable"`
}

func (l appendedLine) String() string {
	if l.Last < l.First {
		return "no lines to append\n"
	}
	took := time.Duration(l.Seconds * float64(time.Second))
	return fmt.Sprintf("durable: %s; %s in %v, %.0f lines a second\n",
		span(l.First, l.Last), bytesText(l.Bytes), took.Round(time.Microsecond), float64(l.Last-l.First+1)/max(l.Seconds, 1e-6))
}

// appender is one run of append.
type appender struct {
	*tool
	batch       int
	segmentSize int64
	raw         bool

	log   *wal.Log
	lines int
	bytes int64
}

func (a *appender) run(args []string) (err error) {
	if a.batch < 1 {
		return fmt.Errorf("append: -batch is %d, want at least 1", a.batch)
	}
	if err := a.refuseSet("append", args[0], "a line is no op, and the set would no longer open"); err != nil {
		return err
	}
	if err := a.refuseMachine("append", args[0], "let its program make the change, with Machine.Do"); err != nil {
		return err
	}
	if err := a.refuseQueue("append", args[0], "let its program add the items, with Queue.Put"); err != nil {
		return err
	}
	in, name := &human.Lines{In: a.stdin, Max: wal.DefaultMaxRecordSize}, "standard input"
	if stdin, ok := a.stdin.(*input); ok {
		in.File, _ = stdin.in.(*os.File)
	}
	if len(args) == 2 {
		file, err := os.Open(args[1])
		if err != nil {
			return err
		}
		defer file.Close()
		in.In, in.File, name = file, file, args[1]
	}
	in.Note = func(text string) { fmt.Fprintf(a.stderr, "walctl: %s: %s (-raw keeps the exact bytes)\n", name, text) }
	if a.raw {
		in.Form = human.Raw
	}
	strict, err := a.newCodec(false) // or a mistaken -keys would lock the program of a plain log out
	if err != nil {
		return err
	}
	a.log, err = wal.Open(args[0], &wal.Options{FS: a.fsys, SegmentSize: a.segmentSize, Codec: (*wal.Codec)(strict)})
	if err != nil {
		return a.notOpen(args[0], err)
	}
	before, start := a.log.LastLSN(), time.Now()
	err = a.appendLines(in, name)
	if serr := a.log.Sync(); err == nil {
		err = serr
	}
	took := time.Since(start)
	durable := a.log.DurableLSN()
	if cerr := a.log.Close(); err == nil {
		err = cerr
	}
	if a.ctx.Err() != nil {
		a.say("durable so far: %s, %s", count(durable-before, "line"), span(before+1, durable))
	}
	if err != nil {
		return fmt.Errorf("%w; durable so far: %s, %s", err, count(durable-before, "line"), span(before+1, durable))
	}
	return a.put(appendedLine{Bytes: a.bytes, First: before + 1, Last: durable, Seconds: took.Seconds()})
}

// appendLines appends every line of in. It does not wait until they are durable.
func (a *appender) appendLines(in *human.Lines, name string) error {
	var b wal.Batch
	line, err := in.Next()
	for ; err == nil; line, err = in.Next() {
		a.lines++
		a.bytes += int64(len(line))
		b.Add(line)
		if b.Len() == a.batch {
			if err := a.appendBatch(&b, name); err != nil {
				return err
			}
		}
	}
	if errors.Is(err, human.ErrTooLong) {
		return fmt.Errorf("append: %s, line %d: longer than %d bytes", name, a.lines+1, wal.DefaultMaxRecordSize)
	} else if err != io.EOF {
		return fmt.Errorf("append: %s, line %d: %w", name, a.lines+1, human.Advise(err, "-raw"))
	}
	if b.Len() > 0 {
		return a.appendBatch(&b, name)
	}
	return nil
}

func (a *appender) appendBatch(b *wal.Batch, name string) error {
	if _, err := a.log.AppendBatchAsync(b); err != nil {
		return fmt.Errorf("append: %s, line %d: %w", name, a.lines, err)
	}
	b.Reset()
	return nil
}
