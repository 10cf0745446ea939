package main

import (
	"bufio"
	"bytes"
	"cmp"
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

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/internal/textfile"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	batchBytes = 2 << 20
	maxLine    = 6*entry.MaxKafkaExpanded + 32*entry.MaxItems // JSON may need six bytes for one of a value

	// answerGrace is how long an interrupted append waits for the answer to its last batch.
	answerGrace = 5 * time.Second
)

type appendCommand struct {
	Values []verbatim `arg:"" optional:"" name:"value" help:"One record each. All are appended, or none."`

	logFlag
	Partition *uint32   `short:"p" placeholder:"N" help:"The partition of all records. If the log has several, a record with a key needs it. The default is 0."`
	File      string    `short:"f" placeholder:"FILE" predictor:"file" help:"Append one record for each line of this file; - is stdin."`
	Key       *verbatim `short:"k" placeholder:"KEY" help:"The key of each record that has none."`
	Records   bool      `help:"Each value or line is a whole record in JSON, as \"read --json\" prints it."`
	Raw       bool      `help:"Keep the exact bytes of each line of --file, also a byte-order mark and a CR."`
	Expect    *uint64   `placeholder:"OFFSET" help:"Append only if the first record gets this offset, and only while nobody else appends."`
	Producer  string    `placeholder:"NAME" help:"Write under this name. That ends all earlier writers with the name."`
	remote
}

func (*appendCommand) Help() string {
	return `It returns when the records are durable. With --file it stops at the first error, and says which lines are in the log. Those are always the first lines of the file, without a gap.

--file drops a leading byte-order mark, and the CR at the end of a line. It turns UTF-16 with a mark into UTF-8. All other bytes stay. For binary lines, or for the output of "tidemark read --values", pass --raw.

With --records and without --partition, a record goes to the partition in its field "partition". A record with an "offset" is a copy, and may be as large as that of a Kafka producer.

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
	Partitions  int     `json:"partitions,omitempty"`    // if they are several; there are no offsets then
}

func (c *appendCommand) Run(t *tool) error {
	if (c.File == "") == (len(c.Values) == 0) {
		return errors.New("append: give either values or --file; \"-f -\" reads stdin")
	}
	return c.callAs(c.Producer, func(server *client.Client) error {
		ctx, cancel := context.WithCancel(context.WithoutCancel(t.ctx))
		defer cancel()
		defer context.AfterFunc(t.ctx, func() { time.AfterFunc(answerGrace, cancel) })()
		a := &appender{ctx: ctx, name: c.Log, log: server.Log(c.Log), expect: c.Expect, warn: t.warn}
		var err error
		if c.File != "" {
			err = c.appendFile(t, a)
		} else if err = c.appendValues(a); err != nil {
			return err
		}
		if err == nil || t.json || a.Count > 0 {
			t.put(a.receipt, "%s", c.describe(a)) // run reports an error of the output
		}
		return err
	})
}

func (c *appendCommand) describe(a *appender) string {
	r := a.receipt
	if r.Partitions > 1 {
		return fmt.Sprintf("Appended %s to %d partitions of %s.", count(r.Count, "record"), r.Partitions, c.Log)
	}
	text := fmt.Sprintf("Appended %s to %s", count(r.Count, "record"), nameOf(c.Log, cmp.Or(a.last, c.Partition)))
	if r.Count == 0 {
		return text + "."
	}
	text += ": " + span("offset", *r.FirstOffset, *r.LastOffset-*r.FirstOffset+1)
	if *r.LastOffset-*r.FirstOffset >= r.Count {
		return text + ", among those of other writers."
	}
	return text + "."
}

func (c *appendCommand) record(data []byte) (r plain.Listed, err error) {
	if !c.Records {
		r.Record = &client.Record{Value: append([]byte{}, data...)}
	} else if r, err = plain.ParseListed(data); err != nil {
		return r, err
	}
	if r.Record.Key == nil && c.Key != nil {
		r.Record.Key = []byte(*c.Key)
	}
	r.Partition = cmp.Or(c.Partition, r.Partition)
	return r, nil
}

func (c *appendCommand) appendValues(a *appender) error {
	var batch []line
	for i, value := range c.Values {
		r, err := c.record([]byte(value))
		if err != nil {
			return fmt.Errorf("value %d: %w", i+1, err)
		}
		batch = append(batch, line{Listed: r})
		if !batch[0].sharesPartition(batch[i]) {
			return fmt.Errorf("value %d is for another partition than value 1, and only one partition can take all or none: use --file", i+1)
		}
	}
	return a.append(batch)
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
	plain.Listed
	number uint64 // from 1 on
	end    int64  // the bytes that were read from the input by then
}

func (l line) sharesPartition(other line) bool {
	if l.Partition == nil || other.Partition == nil {
		return l.Partition == other.Partition
	}
	return *l.Partition == *other.Partition
}

// hasTimeZero reports whether a Kafka producer has set that time. A plain append would replace it.
func (l line) hasTimeZero() bool { return l.IsCopy && l.Record.TimestampMs == 0 }

func (l line) mayJoin(first line) bool {
	return l.sharesPartition(first) && !l.hasTimeZero() && !first.hasTimeZero()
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
	newScanner := textfile.Lines
	if c.Raw {
		newScanner = textfile.RawLines
	}
	counted := &countingReader{Reader: input}
	text := newScanner(counted, maxLine)
	number := uint64(1)
	for ; text.Scan() && text.Err() == nil; number++ {
		if c.Records && len(bytes.TrimSpace(text.Bytes())) == 0 {
			continue
		}
		record, err := c.record(text.Bytes())
		if err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
		select {
		case lines <- line{Listed: record, number: number, end: counted.n}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	switch err := text.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return reason.New(reason.TooLarge, "line %d is longer than any record can be", number)
	case err != nil:
		return fmt.Errorf("line %d: %w", number, err)
	}
	return nil
}

// gather joins the lines for one partition that arrive while the receiver of batches is busy. It closes batches after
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
			lineSize, lineItems := proto.Size(l.Record), 1+len(l.Record.Headers)
			if len(batch) > 0 && (size+lineSize > batchBytes || items+lineItems > entry.MaxItems || !l.mayJoin(batch[0])) {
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
	name   string // of the log
	log    *client.Log
	expect *uint64 // of the next batch
	most   int     // lines in a batch, once a proxy has refused a larger one
	receipt

	used map[uint32]bool // the partitions that have got records
	last *uint32         // the partition of the last batch

	warn   func(text string)
	warned bool // of a timestamp in seconds
}

// append appends lines for one partition, all or none.
func (a *appender) append(batch []line) error {
	partition := batch[0].Partition
	n := *cmp.Or(partition, new(uint32))
	if a.expect != nil && len(a.used) > 0 && !a.used[n] {
		return reason.New(reason.Invalid, "--expect is for one partition, and line %d is for another", batch[0].number)
	}
	records := make([]*client.Record, len(batch))
	for i, l := range batch {
		records[i] = l.Record
	}
	offset, err := a.send(partitionOf(a.log, partition), batch[0], records)
	if reason.Of(err) == reason.NoSuchLog && batch[0].IsCopy && n > 0 {
		return advise(err, "The log needs as many partitions as the old one has: pass --partitions to \"tidemark logs create\" or \"tidemark logs update\". "+
			"Or put all records into one, with --partition.")
	} else if err != nil {
		return err
	}
	if warning := plain.SecondsWarning(records...); warning != "" && !a.warned {
		a.warn(warning)
		a.warned = true
	}
	a.note(n, offset, uint64(len(records)))
	return nil
}

// send appends the records of a batch that begins with the line first.
func (a *appender) send(log *client.Log, first line, records []*client.Record) (offset uint64, err error) {
	switch {
	case len(records) == 1 && first.hasTimeZero():
		return log.AppendCopy(a.ctx, a.expect, first.Record)
	case a.expect == nil:
		offset, err = log.Append(a.ctx, records...)
	default:
		offset, err = *a.expect, log.AppendAt(a.ctx, *a.expect, records...)
	}
	if len(records) == 1 && first.IsCopy && reason.Of(err) == reason.TooLarge {
		return log.AppendCopy(a.ctx, a.expect, first.Record)
	}
	return offset, err
}

// note adds so many records from an offset on to the receipt.
func (a *appender) note(partition uint32, offset, records uint64) {
	if a.used == nil {
		a.used = map[uint32]bool{}
		a.FirstOffset = &offset
	}
	a.used[partition] = true
	a.last = &partition
	a.Count += records
	a.LastOffset = new(offset + records - 1)
	if a.expect != nil {
		a.expect = new(offset + records)
	}
	if len(a.used) > 1 {
		a.Partitions = len(a.used)
		a.FirstOffset, a.LastOffset = nil, nil
	}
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
	err := a.append(batch)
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
		i := slices.IndexFunc(batch, func(l line) bool { return uint64(entry.RecordSize(l.Record)) > info.Expected })
		if i < 0 || len(batch[i].Record.Headers) >= entry.MaxItems {
			return err
		} else if len(batch) > 1 {
			return a.appendAround(batch, i)
		}
		size := uint64(entry.RecordSize(batch[0].Record))
		err = reason.New(reason.TooLarge, "the record in line %d has %d bytes, and the limit is %d",
			batch[0].number, size, info.Expected).WithExpected(info.Expected, size)
		if batch[0].IsCopy && size < entry.MaxKafkaBatch {
			return advise(err, "Raise it with \"tidemark logs update %s --max-record 16MiB\".", a.name)
		}
	}
	return err
}

// appendAround appends the lines before batch[i], that line alone, and the rest.
func (a *appender) appendAround(batch []line, i int) error {
	for _, part := range [][]line{batch[:i], batch[i : i+1], batch[i+1:]} {
		if len(part) == 0 {
			continue
		}
		if err := a.appendLines(part); err != nil {
			return err
		}
	}
	return nil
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
