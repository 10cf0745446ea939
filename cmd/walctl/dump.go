package main

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/segment"
)

var dumpCommand = command{
	name: "dump", args: "DIR|FILE", min: 1, max: 1,
	short: "print the records of a log or of one file, and follow a log",
	long: `
Prints the records and metas of the log in DIR, or of the segment in FILE, which may
have any name. If FILE is a FRONT, dump prints both of its slots. A record looks like
this:

  record 4711, 5 bytes: "alpha"

"more" means that the next record or meta belongs to the same batch. If records are
damaged or missing, dump says which and why, and goes on after them. The exit code is
then 2. To find every record that is still whole, dump then reads the log again from
its start, which may take a while. If a whole segment is missing, records that were
truncated may be back.

With -follow, dump waits for new records, until you press Ctrl-C. It begins with the
last 10 records, unless -from or -last says otherwise. It prints a record once the
files prove it durable. With -unsynced it prints a record as soon as the log has
written it, although a power loss may still take the record. If the log's program
truncates records, dump says so and goes on.

-raw prints only the data of the records, each with a newline after it, or with a
zero byte if you add -z. Everything else goes to the standard error. To get the exact
bytes of a record, use "walctl cat".

With -json, the lines for records, metas and gaps are those of "walctl recover -json",
and "walctl import" reads them. But it cannot notice if they are cut off, so use
"walctl export" to copy a log.

-decode runs CMD once, in the shell, to turn data into text. For each record, CMD
reads a line with the data in hexadecimal, and must print one line, in the same
order. It may print up to 65536 lines late, but with -follow it should flush each
one. Its standard error is that of walctl. If it prints too few lines or fails, so
does dump.

If the log is a set of streams, each record is an op, and dump decodes it:

  record 4711: append "orders", LSN 12, 5 bytes: "alpha"

If the log no longer says the name of a stream, dump prints its number. With -stream,
dump prints the meta and the records of that stream as if it were a log, and all LSNs
are those of the stream. In a set, -raw and -decode need -stream.

In a queue, dump prints the time of each item, and the consumers in each meta. -raw
and -decode get the items without their times.

An encrypted log needs -keys: see "walctl help keys". -groups needs none, and
prints the stored bytes.

-groups shows how the records lie in the files, also those that are no longer part of
the log. Each line then begins with an offset in bytes. A group is what the log has
written at once. Its watermark says how many bytes of the file were durable before
that. "dead" means that a later segment ends this one before the record. In each
segment, -groups stops at the first group or frame that does not verify, and prints
the error and a summary of the rest.`,
	examples: []example{
		{"walctl dump -last 10 DIR", "prints the newest 10 records"},
		{"walctl dump -from 4711 -n 3 DIR", "prints records 4711 to 4713"},
		{"walctl dump -follow DIR", "prints new records as they come"},
		{"walctl dump -follow -from 1 -json DIR | jq .lsn", "reads all records, then new ones"},
		{"walctl dump -decode 'while read x; do echo $x | xxd -r -p | protoc --decode_raw | tr \"\\n\" \" \"; echo; done' DIR",
			"decodes protocol buffers"},
		{"walctl dump -stream orders -follow DIR", "follows one stream of a set"},
		{"walctl dump DIR/FRONT", "prints both slots of FRONT, also if one is damaged"},
	},
	keys: keysToRead,
	prints: []any{recordLine{}, opLine{}, metaLine{}, nextLine{}, lostLine{}, droppedLine{}, failedLine{}, logLine{},
		segmentHead{}, groupLine{}, restLine{}, slotLine{}},
	setup: func(t *tool, c *cli.Command) action {
		d := &dumper{left: -1}
		c.Flags = []cli.Flag{
			valueFlag("from", &d.from, parseUint, "start at the record with this `LSN`"),
			valueFlag("to", &d.to, parseUint, "end after the record with this `LSN`"),
			valueFlag("n", &d.left, parseInt, "print at most `N` records; -1 means all"),
			valueFlag("last", &d.last, parseUint, "start `N` records before the end"),
			boolFlag("follow", &d.follow, "wait for new records"),
			boolFlag("unsynced", &d.unsynced, "with -follow: also print records that a power loss may still take"),
			boolFlag("x", &d.hex, "print all data in hexadecimal, not only the first 64 bytes"),
			boolFlag("raw", &d.raw, "print only the data of the records, each with a newline"),
			boolFlag("z", &d.zero, "with -raw: a zero byte instead of the newline"),
			textFlag("decode", &d.decode, "let `CMD` turn the data of the records into text"),
			boolFlag("groups", &d.groups, "show how the records lie in the files"),
			streamFlag(&d.stream, "print the stream with this `NAME`"),
		}
		return func(args []string) (int, error) {
			d.out = t.out
			d.log = t.log(args[0])
			d.log.ShowUnsynced = d.unsynced
			return d.run(t.ctx)
		}
	},
}

// dumper is one run of dump.
type dumper struct {
	out printer
	log content.Log // its path may be that of a file

	// The flags.
	from, to segment.LSN // to 0: to the end
	left     int         // records still to print; negative: all
	last     uint64
	follow   bool
	unsynced bool
	hex      bool
	raw      bool
	zero     bool
	decode   string
	groups   bool
	stream   string

	decoder  *decoder            // nil: no -decode
	names    content.StreamNames // nil: the records are no ops
	first    segment.LSN         // of the log; 0: not known
	hasItems bool                // the records are those of a queue
	exit     int
}

// tailRecords is how many records -follow prints at first.
const tailRecords = 10

func (d *dumper) format() dataFormat {
	if d.hex {
		return inHex
	}
	return asExcerpt
}

// check refuses flags that exclude each other.
func (d *dumper) check() error {
	for _, c := range []struct {
		both  bool
		names string
	}{
		{d.raw && d.out.json, "-raw and -json"},
		{d.raw && d.decode != "", "-raw and -decode"},
		{d.groups && d.raw, "-groups and -raw"},
		{d.groups && d.decode != "", "-groups and -decode"},
		{d.groups && d.follow, "-groups and -follow"},
		{d.groups && d.stream != "", "-groups and -stream"},
		{d.from != 0 && d.last != 0, "-from and -last"},
	} {
		if c.both {
			return fmt.Errorf("dump: %s exclude each other", c.names)
		}
	}
	if d.zero && !d.raw {
		return errors.New("dump: -z is only for -raw")
	}
	return nil
}

func (d *dumper) run(ctx context.Context) (int, error) {
	if err := d.check(); err != nil {
		return exitError, err
	}
	if d.follow && d.from == 0 && d.last == 0 {
		d.last = tailRecords
	}
	if d.stream != "" {
		return d.dumpStream(ctx)
	}
	if _, err := d.log.FS.List(d.log.Path); err != nil {
		return d.dumpFile(ctx)
	}
	s, err := d.log.Examine()
	if err != nil {
		return exitError, err
	}
	if !d.groups && d.log.IsSet(ctx, s.Plan) {
		if d.raw || d.decode != "" {
			return exitError, errors.New("dump: the records of a set of streams are its ops, so -raw and -decode need -stream")
		}
		d.names = d.log.StreamNames()
	}
	return d.dumpSegments(ctx, s)
}

// dumpFile prints a FRONT or a segment.
func (d *dumper) dumpFile(ctx context.Context) (int, error) {
	isFront, err := logdir.IsFront(d.log.FS, d.log.Path)
	switch {
	case err != nil:
		return exitError, err
	case d.follow:
		return exitError, fmt.Errorf("dump: -follow needs the directory of a log, and %s is a file", d.log.Path)
	case isFront:
		return printSlots(d.out, d.log.FS, d.log.Path)
	}
	s, err := logdir.SurveyFile(d.log.FS, d.log.Path)
	if err != nil {
		return exitError, err
	}
	return d.dumpSegments(ctx, s)
}

// dumpSegments prints the records of s, or its groups.
func (d *dumper) dumpSegments(ctx context.Context, s *logdir.Survey) (exit int, err error) {
	if d.last != 0 {
		d.from, err = s.StartOfLast(d.last)
		if err != nil {
			return exitError, err
		}
	}
	if d.groups {
		g := &groupPrinter{out: d.out, survey: s, from: d.from, to: d.to, left: d.left, format: d.format()}
		return exitSound, g.printAll()
	}
	if !s.Single {
		d.first = s.First
		d.hasItems = d.log.IsQueue(ctx, s.Plan)
	}
	o := logdir.ReadOptions{From: d.from, Follow: d.follow, Rescue: !d.follow && !s.Single, OnIdle: d.flush}
	if d.follow && !d.unsynced {
		end := d.log.DurableEnd()
		defer end.Close()
		o.Durable = end.LSN
	}
	return d.records(ctx, s.Pieces(ctx, o))
}

// dumpStream prints the meta and the records of one stream.
func (d *dumper) dumpStream(ctx context.Context) (int, error) {
	set, st, err := d.log.ReadStream(d.stream)
	if err != nil {
		return exitError, err
	}
	defer set.Close()
	first, last := st.Bounds()
	d.first = first
	if d.last != 0 {
		d.from = logdir.CountBack(last, d.last)
	}
	return d.records(ctx, func(yield func(logdir.Piece, error) bool) {
		meta := st.Meta()
		if meta != nil && !yield(logdir.Piece{Kind: logdir.Meta, LSN: first, Data: meta, Repeated: true}, nil) {
			return
		}
		for p, err := range content.StreamPieces(ctx, st, logdir.ReadOptions{From: d.from, Follow: d.follow}) {
			if !yield(p, err) {
				return
			}
			if d.follow && d.decoder == nil { // the next record may be long in coming
				if err := d.out.stdout.Flush(); err != nil {
					return // the last flush reports the error
				}
			}
		}
	})
}

// records prints the records and metas.
func (d *dumper) records(ctx context.Context, pieces iter.Seq2[logdir.Piece, error]) (exit int, err error) {
	if d.decode != "" {
		d.decoder, err = startDecoder(ctx, d.out, d.decode)
		if err != nil {
			return exitError, err
		}
		defer func() {
			err = d.decoder.end(err)
			if err != nil {
				exit = exitError
			}
		}()
	}
	if d.left == 0 {
		return exitSound, nil
	}
	placed := false // a line tells import where the log goes on
	for p, err := range pieces {
		placed = placed || p.Kind != logdir.Meta || p.LSN == d.first
		if err == nil && d.wants(p) {
			p, err = d.log.Keys.DecodeOrLose(p)
		}
		done := false
		if err == nil {
			done, err = d.printPiece(p)
		}
		if d.out.json && errors.Is(err, codec.ErrKey) {
			_ = d.put(failedLine{Failed: words.Undecoded(err)}) // err is the one to report
		}
		if done || err != nil {
			return d.exit, err
		}
	}
	if !placed && d.out.json && d.first != 0 && d.from == 0 && d.to == 0 {
		return d.exit, d.put(nextLine{Next: d.first})
	}
	return d.exit, nil
}

type nextLine struct {
	_    struct{}    `doc:"the end of a log without records"`
	Next segment.LSN `json:"next" doc:"LSN of the next record"`
}

func (l nextLine) String() string { return words.Span(l.Next, l.Next-1) + "\n" }

// wants reports whether dump prints the data of p. Other data needs no key.
func (d *dumper) wants(p logdir.Piece) bool {
	return p.LSN >= d.from && (p.Kind == logdir.Meta || d.to == 0 || p.LSN <= d.to)
}

// printPiece prints p. It returns true after the last record that it should print.
func (d *dumper) printPiece(p logdir.Piece) (done bool, err error) {
	switch p.Kind {
	case logdir.Record:
		if d.to != 0 && p.LSN > d.to {
			return true, nil
		}
		if p.LSN < d.from {
			return false, nil
		}
		if d.left > 0 {
			d.left--
		}
		return d.left == 0 || p.LSN == d.to, d.record(p)
	case logdir.Meta:
		meta := codec.Visible(p.Codec, p.Data)
		if d.names == nil && d.stream == "" && d.decoder == nil && streamop.IsRoot(meta) { // a single file of a set
			d.names = content.StreamNames{}
		}
		if d.stream == "" && queuefmt.IsLedger(meta) { // also in a single file
			d.hasItems = true
		}
		if p.LSN < d.from || p.Repeated && d.from != 0 || d.raw {
			return false, nil
		}
		return false, d.put(metaLine{Meta: p.Data, Next: p.LSN, More: p.More, format: d.format()})
	case logdir.Lost:
		if p.Last < d.from || d.to != 0 && p.LSN > d.to {
			return false, nil
		}
		d.exit = exitCorrupt
		return false, d.note(newLostLine(p))
	}
	if p.Last < d.from {
		return false, nil
	}
	return false, d.note(droppedLine{Dropped: [2]segment.LSN{p.LSN, p.Last}, Again: p.Kind == logdir.Rewound})
}

// record prints a record in the form that the flags ask for.
func (d *dumper) record(p logdir.Piece) (err error) {
	line := recordLine{LSN: p.LSN, Data: nonNil(p.Data), More: p.More, format: d.format()}
	if d.hasItems {
		line.Time, _, _ = content.ItemOf(p.Data) // a record that is no item is printed as it is
	}
	if !d.raw {
		if d.names != nil {
			line.Op, err = newOpLine(d.names, p.Data, (*codec.Codec)(d.log.Keys.Codec()))
			if err != nil {
				return fmt.Errorf("record %d: %w", p.LSN, err)
			}
		}
		return d.put(line)
	}
	end := byte('\n')
	if d.zero {
		end = 0
	}
	_, err = d.out.stdout.Write(line.payload())
	if err == nil {
		err = d.out.stdout.WriteByte(end)
	}
	return err
}

// put prints v. With -decode it waits for its turn.
func (d *dumper) put(v fmt.Stringer) error {
	if d.decoder != nil {
		return d.decoder.put(v)
	}
	return d.out.put(v)
}

// flush lets the output so far appear.
func (d *dumper) flush() error {
	if d.decoder != nil {
		return d.decoder.flush()
	}
	return d.out.stdout.Flush()
}

// note prints a remark about the log, which -raw must keep out of the data.
func (d *dumper) note(v fmt.Stringer) error {
	if !d.raw {
		return d.put(v)
	}
	_, err := fmt.Fprint(d.out.stderr, v)
	return err
}
