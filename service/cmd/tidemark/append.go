package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/alecthomas/kong"
	"github.com/schollz/progressbar/v3"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/internal/human"
	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	batchBytes = 2 << 20
	maxLine    = 6 * entry.MaxPayload // JSON may need six bytes for one of a value

	// answerGrace is how long an interrupted append waits for the answer to its last batch.
	answerGrace = 5 * time.Second
)

type appendCommand struct {
	Values []verbatim `arg:"" optional:"" name:"value" help:"One record each. All are appended, or none."`

	partitionFlags
	File     string    `short:"f" placeholder:"FILE" predictor:"file" help:"Append one record for each line of this file; - is stdin."`
	Key      *verbatim `short:"k" placeholder:"KEY" help:"The key of each record that has none."`
	Records  bool      `help:"Each value or line is a whole record in JSON, as \"read --json\" prints it."`
	Raw      bool      `help:"Keep the exact bytes of each line of --file, also a byte-order mark and a CR."`
	Expect   *uint64   `placeholder:"OFFSET" help:"Append only if the first record gets this offset, and only while nobody else appends."`
	Producer string    `placeholder:"NAME" help:"Write under this name. That ends all earlier writers with the name."`
	remote
}

func (*appendCommand) Help() string {
	return `It returns when the records are durable. With --file it stops at the first error, and says which lines are in the log. Those are always the first lines of the file, without a gap.

--file drops a byte-order mark, and turns UTF-16 into UTF-8. If all lines end in CRLF, it drops the CR. It reports each of these on stderr. In a pipe, the first lines decide: if they end in CRLF, a later line without CR is an error. See "tidemark help input".

With --records, it warns once if a timestamp_ms looks like seconds. With --json, a warning goes to stderr as {"warning": ...}.

Examples:

	tidemark append hello world
	tidemark append --log orders --key o-17 '{"item": "tea"}'
	tidemark read --log orders --json | tidemark append --log copy --records -f -`
}

// verbatim is an argument with its exact bytes. For a string, kong replaces invalid UTF-8.
type verbatim string

func (v *verbatim) Decode(ctx *kong.DecodeContext) error {
	token, err := ctx.Scan.PopValue("value")
	*v = verbatim(token.String())
	return err
}

// receipt says how far an append got.
type receipt struct {
	Count       uint64  `json:"count"` // of the records that are in the log
	FirstOffset *uint64 `json:"first_offset,omitempty"`
	LastOffset  *uint64 `json:"last_offset,omitempty"`
	Lines       uint64  `json:"lines,omitempty"`         // of the file that are done
	Unknown     uint64  `json:"unknown_lines,omitempty"` // after those, that may be in the log
}

func (c *appendCommand) Run(t *tool) error {
	if (c.File == "") == (len(c.Values) == 0) {
		return errors.New("append: give either values or --file; \"-f -\" reads stdin")
	}
	return c.callAs(c.Producer, func(server *client.Client) error {
		ctx, cancel := context.WithCancel(context.WithoutCancel(t.ctx))
		defer cancel()
		defer context.AfterFunc(t.ctx, func() { time.AfterFunc(answerGrace, cancel) })()
		a := &appender{ctx: ctx, log: c.of(server), expect: c.Expect, warn: t.warn}
		var err error
		if c.File != "" {
			err = c.appendFile(t, a)
		} else if err = c.appendValues(a); err != nil {
			return err
		}
		if err == nil || t.json || a.Count > 0 {
			t.put(a.receipt, "%s", c.describe(a.receipt)) // run reports an error of the output
		}
		return err
	})
}

func (c *appendCommand) describe(r receipt) string {
	text := fmt.Sprintf("Appended %s to %s", count(r.Count, "record"), c.partitionFlags)
	if r.Count == 0 {
		return text + "."
	}
	text += ": " + span("offset", *r.FirstOffset, *r.LastOffset-*r.FirstOffset+1)
	if *r.LastOffset-*r.FirstOffset >= r.Count {
		return text + ", among those of other writers."
	}
	return text + "."
}

func (c *appendCommand) record(data []byte) (r *client.Record, err error) {
	if !c.Records {
		r = &client.Record{Value: append([]byte{}, data...)}
	} else if r, err = plain.ParseRecord(data); err != nil {
		return nil, err
	}
	if r.Key == nil && c.Key != nil {
		r.Key = []byte(*c.Key)
	}
	return r, nil
}

func (c *appendCommand) appendValues(a *appender) error {
	var records []*client.Record
	for i, value := range c.Values {
		r, err := c.record([]byte(value))
		if err != nil {
			return fmt.Errorf("value %d: %w", i+1, err)
		}
		records = append(records, r)
	}
	return a.append(records)
}

// appendFile is a pipeline: it reads and gathers the next batch while the server stores one. It has
// only one batch in flight, because the client would go on with a second after the first had failed.
func (c *appendCommand) appendFile(t *tool, a *appender) error {
	input, total := t.stdin, int64(-1)
	if c.File != "-" {
		file, err := os.Open(c.File)
		if err != nil {
			return err
		}
		defer file.Close()
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
			total = info.Size()
		}
		input = file
	}
	bar := progressbar.NewOptions(-1, progressbar.OptionSetVisibility(false))
	if !isTerminal(input) { // a bar would write over the user's typing
		bar = t.progress("append", total)
	}
	defer bar.Finish()

	ctx, stop := context.WithCancel(t.ctx)
	defer stop()
	lines, batches := make(chan line, 16), make(chan []line)
	var failed error // set before lines is closed
	go func() {
		defer close(lines)
		failed = c.scan(ctx, input, lines)
	}()
	go gather(ctx, lines, batches)
	for batch := range batches {
		for _, l := range batch {
			for _, note := range l.notes {
				bar.Clear()
				t.warn(note + " (--raw keeps the exact bytes)")
			}
		}
		if err := a.appendLines(batch); err != nil {
			return a.explain(err)
		}
		bar.Set64(batch[len(batch)-1].end)
	}
	if t.ctx.Err() != nil {
		return a.explain(fmt.Errorf("interrupted: %w", t.ctx.Err()))
	}
	return a.explain(failed)
}

// line is a record of the input.
type line struct {
	record *client.Record
	number uint64   // from 1 on
	end    int64    // the bytes that were read from the input by then
	notes  []string // for the user, on the form of the text
}

// countingReader counts the bytes that it reads.
type countingReader struct {
	io.Reader
	n int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.n += int64(n)
	return n, err
}

// scan sends the records of input to lines.
func (c *appendCommand) scan(ctx context.Context, input io.Reader, lines chan<- line) error {
	var l line
	counted := &countingReader{Reader: input}
	text := &human.Lines{In: counted, Max: maxLine, Note: func(note string) { l.notes = append(l.notes, note) }}
	if text.File, _ = input.(*os.File); c.Raw {
		text.Form = human.Raw
	} else if c.Records {
		text.Form = human.JSON
	}
	for l.number = 1; ; l.number++ {
		data, err := text.Next()
		switch {
		case err == io.EOF:
			return nil
		case errors.Is(err, human.ErrTooLong):
			return reason.New(reason.TooLarge, "line %d is longer than any record can be", l.number)
		case err != nil:
			return fmt.Errorf("line %d: %w", l.number, human.Advise(err, "--raw"))
		case c.Records && len(bytes.TrimSpace(data)) == 0:
			continue
		}
		if l.record, err = c.record(data); err != nil {
			return fmt.Errorf("line %d: %w", l.number, err)
		}
		l.end = counted.n
		select {
		case lines <- l:
			l.notes = nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// gather joins the lines that arrive while the receiver of batches is busy. It closes batches after
// the last line, or when ctx ends.
func gather(ctx context.Context, lines <-chan line, batches chan<- []line) {
	defer close(batches)
	var batch []line
	var size, items int
	for lines != nil || len(batch) > 0 {
		out := batches
		if len(batch) == 0 {
			out = nil
		}
		select {
		case out <- batch:
			batch, size, items = nil, 0, 0
		case l, ok := <-lines:
			if !ok {
				lines = nil
				continue
			}
			lineSize, lineItems := proto.Size(l.record), 1+len(l.record.Headers)
			if len(batch) > 0 && (size+lineSize > batchBytes || items+lineItems > entry.MaxItems) {
				select {
				case batches <- batch:
					batch, size, items = nil, 0, 0
				case <-ctx.Done():
					return
				}
			}
			batch, size, items = append(batch, l), size+lineSize, items+lineItems
		case <-ctx.Done():
			return
		}
	}
}

// appender appends batches, and keeps their receipt.
type appender struct {
	ctx    context.Context
	log    *client.Log
	expect *uint64 // of the next batch
	most   int     // lines in a batch, once a proxy has refused a larger one
	receipt

	warn   func(text string)
	warned bool // of a timestamp in seconds
}

func (a *appender) append(records []*client.Record) (err error) {
	var offset uint64
	if a.expect == nil {
		offset, err = a.log.Append(a.ctx, records...)
	} else {
		offset, err = *a.expect, a.log.AppendAt(a.ctx, *a.expect, records...)
	}
	if err != nil {
		return err
	}
	if warning := plain.SecondsWarning(records...); warning != "" && !a.warned {
		a.warn(warning)
		a.warned = true
	}
	next := offset + uint64(len(records))
	if a.FirstOffset == nil {
		a.FirstOffset = &offset
	}
	if a.expect != nil {
		a.expect = &next
	}
	a.Count, a.LastOffset = a.Count+uint64(len(records)), new(next-1)
	return nil
}

// appendLines appends a batch. If a line is too large, it appends the lines before that one.
// If a proxy refuses the batch, it goes on with smaller ones.
func (a *appender) appendLines(batch []line) error {
	for a.most > 0 && len(batch) > a.most {
		n := a.most
		if err := a.appendLines(batch[:n]); err != nil {
			return err
		}
		batch = batch[n:]
	}
	records := make([]*client.Record, len(batch))
	for i, l := range batch {
		records[i] = l.record
	}
	err := a.append(records)
	switch info := reason.InfoOf(err); {
	case err == nil:
		a.Lines = batch[len(batch)-1].number
	case info.GetReason() == reason.UnknownOutcome:
		a.Unknown = batch[len(batch)-1].number - a.Lines
	case info.GetReason() == reason.TooLarge && info.Expected == 0: // a proxy names no limit
		if len(batch) > 1 {
			a.most = len(batch) / 2
			return a.appendLines(batch)
		}
	case info.GetReason() == reason.TooLarge:
		i := slices.IndexFunc(records, func(r *client.Record) bool { return uint64(entry.RecordSize(r)) > info.Expected })
		if i < 0 || len(records[i].Headers) >= entry.MaxItems {
			return err
		} else if i > 0 {
			if err := a.appendLines(batch[:i]); err != nil {
				return err
			}
		}
		size := uint64(entry.RecordSize(records[i]))
		return reason.New(reason.TooLarge, "the record in line %d has %d bytes, and the limit is %d",
			batch[i].number, size, info.Expected).WithExpected(info.Expected, size)
	}
	return err
}

// explain adds to an error which lines are in the log.
func (a *appender) explain(err error) error {
	if err == nil {
		return nil
	}
	text := ""
	if a.Lines > 0 {
		text = fmt.Sprintf("In the log: %s. ", span("line", 1, a.Lines))
	}
	if a.Unknown > 0 {
		text += fmt.Sprintf("Maybe in the log, all or none: %s. ", span("line", a.Lines+1, a.Unknown))
	}
	return advise(err, "%sNot in the log: everything from line %d on.", text, a.Lines+a.Unknown+1)
}
