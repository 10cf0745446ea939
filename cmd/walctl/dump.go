package main

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"iter"

	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/queuefmt"
	"github.com/tidemark/tidemark/internal/streamop"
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
last 10 records, unless -from or -last says otherwise. It prints a record as soon as
the log has written it, so a power loss may still take the record. If the log's
program truncates records, dump says so and goes on.

-raw prints only the data of the records, each with a newline after it, or with a
zero byte if you add -0. Everything else goes to the standard error. To get the exact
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

An encrypted log needs -keys, and a compressed one the program walctl-decompress:
see "walctl help keys". -groups needs neither, and prints the stored bytes.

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
		{"walctl dump -decode 'while read x; do echo $x | xxd -r -p | protoc --decode_raw | tr \"\\n\" \" \"; echo; done' DIR", "decodes protocol buffers"},
		{"walctl dump -stream orders -follow DIR", "follows one stream of a set"},
		{"walctl dump DIR/FRONT", "prints both slots of FRONT, also if one is damaged"},
	},
	keys:   keysToRead,
	prints: []any{recordLine{}, opLine{}, metaLine{}, nextLine{}, lostLine{}, droppedLine{}, failedLine{}, logLine{}, segmentHead{}, groupLine{}, restLine{}, slotLine{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		d := &dumper{tool: t}
		flags.Uint64Var((*uint64)(&d.from), "from", 0, "start at the record with this `LSN`")
		flags.Uint64Var((*uint64)(&d.to), "to", 0, "end after the record with this `LSN`")
		flags.IntVar(&d.left, "n", -1, "print at most `N` records; -1 means all")
		flags.Uint64Var(&d.last, "last", 0, "start `N` records before the end")
		flags.BoolVar(&d.follow, "follow", false, "wait for new records")
		flags.BoolVar(&d.hex, "x", false, "print all data in hexadecimal, not only the first 64 bytes")
		flags.BoolVar(&d.raw, "raw", false, "print only the data of the records, each with a newline")
		flags.BoolVar(&d.zero, "0", false, "with -raw: a zero byte instead of the newline")
		flags.StringVar(&d.decode, "decode", "", "let `CMD` turn the data of the records into text")
		flags.BoolVar(&d.groups, "groups", false, "show how the records lie in the files")
		streamFlag(flags, &d.stream, "print the stream with this `NAME`")
		return func(args []string) (int, error) { return d.run(args[0]) }
	},
}

// dumper is one run of dump.
type dumper struct {
	*tool
	from, to segment.LSN // to 0: to the end
	left     int         // records still to print; negative: all
	last     uint64
	follow   bool
	hex      bool
	raw      bool
	zero     bool
	decode   string
	groups   bool
	stream   string

	decoder  *decoder    // nil: no -decode
	names    streamNames // nil: the records are no ops
	first    segment.LSN // of the log; 0: not known
	hasItems bool        // the records are those of a queue
	exit     int
}

// tailRecords is how many records -follow prints at first.
const tailRecords = 10

// check refuses flags that exclude each other.
func (d *dumper) check() error {
	for _, c := range []struct {
		both  bool
		names string
	}{
		{d.raw && d.json, "-raw and -json"},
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
		return errors.New("dump: -0 is only for -raw")
	}
	return nil
}

func (d *dumper) run(path string) (int, error) {
	if err := d.check(); err != nil {
		return exitError, err
	}
	if d.follow && d.from == 0 && d.last == 0 {
		d.last = tailRecords
	}
	if d.stream != "" {
		return d.dumpStream(path)
	}
	var s *survey
	var err error
	if _, listErr := d.fsys.List(path); listErr == nil {
		s, err = d.look(path)
	} else if front, err := d.isFront(path); err != nil {
		return exitError, err
	} else if d.follow {
		return exitError, fmt.Errorf("dump: -follow needs the directory of a log, and %s is a file", path)
	} else if front {
		return d.slots(path)
	} else if s, err = d.single(path); err != nil {
		return exitError, err
	}
	if err != nil {
		return exitError, err
	}
	if !d.groups && !s.single && d.isSet(path, s.plan) {
		if d.raw || d.decode != "" {
			return exitError, errors.New("dump: the records of a set of streams are its ops, so -raw and -decode need -stream")
		}
		d.names = d.namesIn(path)
	}
	if d.last != 0 {
		if d.from, err = d.newest(path, s); err != nil {
			return exitError, err
		}
	}
	if d.groups {
		return exitSound, d.layout(s)
	}
	r := &reader{tool: d.tool, dir: path, s: s, from: d.from, follow: d.follow, rescue: !d.follow && !s.single}
	if !s.single {
		d.first = s.first()
		d.hasItems = d.isQueue(path, s.plan)
	}
	return d.records(r.pieces())
}

// newest returns the first of the last d.last records.
func (d *dumper) newest(dir string, s *survey) (segment.LSN, error) {
	for {
		live := s.live()
		if len(live) == 0 {
			return s.first(), nil
		}
		last, err := d.lastOf(live[len(live)-1])
		if !errors.Is(err, fs.ErrNotExist) || s.single {
			return d.firstOfLast(last), err
		}
		if s, err = d.readFiles(dir); err != nil { // the writer has dropped that segment
			return 0, err
		}
	}
}

// firstOfLast returns the first of the d.last records that end with record last.
func (d *dumper) firstOfLast(last segment.LSN) segment.LSN {
	return max(last+1, segment.LSN(d.last)+1) - segment.LSN(d.last)
}

// records prints the records and metas.
func (d *dumper) records(pieces iter.Seq2[piece, error]) (exit int, err error) {
	if d.decode != "" {
		if d.decoder, err = d.startDecoder(d.decode); err != nil {
			return exitError, err
		}
		defer func() {
			if err = d.decoder.end(err); err != nil {
				exit = exitError
			}
		}()
	}
	if d.left == 0 {
		return exitSound, nil
	}
	placed := false // a line tells import where the log goes on
	for p, err := range pieces {
		placed = placed || p.kind != pieceMeta || p.lsn == d.first
		if err == nil && d.wants(p) {
			p, err = d.decodedOrLost(p)
		}
		done := false
		if err == nil {
			done, err = d.piece(p)
		}
		if d.json && (errors.Is(err, codec.ErrKey) || errors.Is(err, codec.ErrCodec)) {
			_ = d.put(failedLine{Failed: plain(err)}) // err is the one to report
		}
		if done || err != nil {
			return d.exit, err
		}
	}
	if !placed && d.json && d.first != 0 && d.from == 0 && d.to == 0 {
		return d.exit, d.put(nextLine{Next: d.first})
	}
	return d.exit, nil
}

type nextLine struct {
	_    struct{}    `doc:"the end of a log without records"`
	Next segment.LSN `json:"next" doc:"LSN of the next record"`
}

func (l nextLine) String() string { return span(l.Next, l.Next-1) + "\n" }

// wants reports whether dump prints the data of p. Other data needs no key.
func (d *dumper) wants(p piece) bool {
	return p.lsn >= d.from && (p.kind == pieceMeta || d.to == 0 || p.lsn <= d.to)
}

// piece prints p. It returns true after the last record that it should print.
func (d *dumper) piece(p piece) (done bool, err error) {
	switch p.kind {
	case pieceRecord:
		if d.to != 0 && p.lsn > d.to {
			return true, nil
		}
		if p.lsn < d.from {
			return false, nil
		}
		if d.left > 0 {
			d.left--
		}
		return d.left == 0 || p.lsn == d.to, d.record(p)
	case pieceMeta:
		if d.names == nil && d.stream == "" && d.decoder == nil && streamop.IsRoot(codec.Visible(p.codec, p.data)) { // a single file of a set
			d.names = streamNames{}
		}
		if d.stream == "" && queuefmt.IsLedger(codec.Visible(p.codec, p.data)) { // also in a single file
			d.hasItems = true
		}
		if p.lsn < d.from || p.old && d.from != 0 || d.raw {
			return false, nil
		}
		return false, d.put(metaLine{Meta: p.data, Next: p.lsn, More: p.more, hex: d.hex})
	case pieceLost:
		if p.last < d.from || d.to != 0 && p.lsn > d.to {
			return false, nil
		}
		d.exit = exitCorrupt
		return false, d.note(newLostLine(p))
	}
	if p.last < d.from {
		return false, nil
	}
	return false, d.note(droppedLine{Dropped: [2]segment.LSN{p.lsn, p.last}, Again: p.kind == pieceRewound})
}

// record prints a record in the form that the flags ask for.
func (d *dumper) record(p piece) (err error) {
	line := recordLine{LSN: p.lsn, Data: nonNil(p.data), More: p.more, hex: d.hex}
	if d.hasItems {
		line.Time, _, _ = itemOf(p.data) // a record that is no item is printed as it is
	}
	if !d.raw {
		if d.names != nil {
			if line.Op, err = d.names.opOf(p.data, d.codec); err != nil {
				return fmt.Errorf("record %d: %w", p.lsn, err)
			}
		}
		return d.put(line)
	}
	end := byte('\n')
	if d.zero {
		end = 0
	}
	if _, err = d.stdout.Write(line.payload()); err == nil {
		err = d.stdout.WriteByte(end)
	}
	return err
}

// put prints v. With -decode it waits for its turn.
func (d *dumper) put(v fmt.Stringer) error {
	if d.decoder != nil {
		return d.decoder.put(v)
	}
	return d.tool.put(v)
}

// note prints a remark about the log, which -raw must keep out of the data.
func (d *dumper) note(v fmt.Stringer) error {
	if !d.raw {
		return d.put(v)
	}
	_, err := fmt.Fprint(d.stderr, v)
	return err
}
