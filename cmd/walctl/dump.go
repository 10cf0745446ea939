package main

import (
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"iter"
	"strings"

	"github.com/tidemark/tidemark/internal/streamop"
	"github.com/tidemark/tidemark/recovery"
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
	prints: []any{recordLine{}, opLine{}, metaLine{}, lostLine{}, droppedLine{}, logLine{}, segmentHead{}, groupLine{}, restLine{}, slotLine{}},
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

	decoder *decoder    // nil: no -decode
	names   streamNames // nil: the records are no ops
	exit    int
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
	for p, err := range pieces {
		if err != nil {
			return d.exit, err
		}
		done, err := d.piece(p)
		if done || err != nil {
			return d.exit, err
		}
	}
	return d.exit, nil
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
		if d.names == nil && d.stream == "" && d.decoder == nil && streamop.IsRoot(p.data) { // a single file of a set
			d.names = streamNames{}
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
func (d *dumper) record(p piece) error {
	if !d.raw {
		line := recordLine{LSN: p.lsn, Data: nonNil(p.data), More: p.more, hex: d.hex}
		if d.names != nil {
			line.Op = d.names.opOf(p.data)
		}
		return d.put(line)
	}
	end := byte('\n')
	if d.zero {
		end = 0
	}
	_, err := d.stdout.Write(p.data)
	if err == nil {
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

type recordLine struct {
	_       struct{}    `doc:"a record"`
	LSN     segment.LSN `json:"lsn" doc:"number of the record"`
	Data    []byte      `json:"data,omitzero" doc:"its bytes in base64; left out with -decode"`
	Decoded *string     `json:"decoded,omitempty" doc:"with -decode: the text for the data"`
	More    bool        `json:"more,omitempty" doc:"true: the next record or meta belongs to the same batch"`
	Offset  int64       `json:"offset,omitempty" doc:"with -groups: where it begins in the file, in bytes"`
	Dead    bool        `json:"dead,omitempty" doc:"with -groups, true: it is not part of the log any more"`
	Op      *opLine     `json:"op,omitempty" doc:"in a set of streams: the data, decoded"`

	hex bool
	why string // it is dead
}

func (l recordLine) String() string {
	label := at(l.Offset) + fmt.Sprintf("record %d%s%s", l.LSN, moreText(l.More), l.why)
	if l.Decoded != nil {
		return label + ": " + *l.Decoded + "\n"
	}
	if l.Op != nil {
		return label + ": " + l.Op.line(l.hex)
	}
	return label + dataText(l.Data, l.hex)
}

type metaLine struct {
	_      struct{}    `doc:"a meta; it replaces the one before"`
	Meta   []byte      `json:"meta" doc:"its bytes in base64"`
	Next   segment.LSN `json:"next" doc:"number of the next record"`
	More   bool        `json:"more,omitempty" doc:"true: the next record or meta belongs to the same batch"`
	Offset int64       `json:"offset,omitempty" doc:"with -groups: where it begins in the file, in bytes"`

	hex bool
	why string // it is dead
}

func (l metaLine) String() string {
	label := at(l.Offset) + "meta" + moreText(l.More) + l.why
	if root, err := streamop.DecodeRoot(l.Meta); err == nil && streamop.IsRoot(l.Meta) && !l.hex {
		return fmt.Sprintf("%s: the set starts at record %d; recaps repeat the records before %d\n", label, root.Start, root.Covered)
	}
	return label + dataText(l.Meta, l.hex)
}

type lostLine struct {
	_    struct{}        `doc:"records that are damaged or missing"`
	Lost [2]*segment.LSN `json:"lost" doc:"numbers of the first and the last one; the last is null if it is not known, and first - 1 if only a meta may be missing"`
	Why  string          `json:"why" doc:"the reason"`

	text string
}

func newLostLine(p piece) lostLine {
	l := lostLine{Lost: [2]*segment.LSN{&p.lsn, &p.last}, Why: plain(p.why), text: p.lostText()}
	if p.last == recovery.Unknown {
		l.Lost[1] = nil
	}
	return l
}

// lostText says what is missing, and why.
func (p piece) lostText() string {
	lost := recovery.Piece{LSN: p.lsn, Last: p.last, Why: p.why}
	var c *segment.CorruptError
	if !errors.As(p.why, &c) {
		return gapText(lost) + ": " + plain(p.why)
	}
	lost.Path, lost.Offset = c.Path, c.Offset
	return strings.TrimSuffix(damageOf(lost).String(), "\n")
}

// whyText says where and why records are lost, as verify does.
func (p piece) whyText() string {
	var c *segment.CorruptError
	if !errors.As(p.why, &c) {
		return plain(p.why)
	}
	return fmt.Sprintf("%s at %d: %s", c.Path, c.Offset, reason(c))
}

func (l lostLine) String() string { return l.text + "\n" }

type droppedLine struct {
	_       struct{}       `doc:"records that the log's program has truncated meanwhile"`
	Dropped [2]segment.LSN `json:"dropped" doc:"numbers of the first and the last one"`
	Again   bool           `json:"again" doc:"true: they were printed or dropped before, and other records get their numbers now"`
}

func (l droppedLine) String() string {
	if l.Again {
		return fmt.Sprintf("truncated: %s; the next record gets LSN %d again\n", lsnRange(l.Dropped), l.Dropped[0])
	}
	return fmt.Sprintf("truncated before they were read: %s\n", lsnRange(l.Dropped))
}

// lsnRange returns a range as text.
func lsnRange(r [2]segment.LSN) string {
	if r[0] == r[1] {
		return fmt.Sprintf("record %d", r[0])
	}
	return fmt.Sprintf("records %d to %d", r[0], r[1])
}

// at begins a line of -groups.
func at(off int64) string {
	if off == 0 {
		return ""
	}
	return fmt.Sprintf("    %d ", off)
}

func moreText(more bool) string {
	if more {
		return ", more"
	}
	return ""
}

// nonNil returns data, which is in JSON even if it is empty.
func nonNil(data []byte) []byte {
	if data == nil {
		return []byte{}
	}
	return data
}

const excerpt = 64 // bytes of a record that are printed without -x

// dataText ends a line with data.
func dataText(data []byte, inHex bool) string {
	size := ", " + count(len(data), "byte")
	switch {
	case len(data) == 0:
		return size + "\n"
	case inHex:
		return size + "\n      " + strings.ReplaceAll(strings.TrimSpace(hex.Dump(data)), "\n", "\n      ") + "\n"
	case len(data) > excerpt:
		return fmt.Sprintf("%s: %q...\n", size, data[:excerpt])
	}
	return fmt.Sprintf("%s: %q\n", size, data)
}
