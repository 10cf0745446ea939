package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/tidemark/tidemark/cmd/walctl/internal/stream"
	"github.com/tidemark/tidemark/internal/streamop"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

var importCommand = command{
	name: "import", args: "IN DIR", min: 2, max: 2,
	short: "make a log from what recover or export has written",
	long: `
Makes a new log in DIR from the file IN, or from the standard input if IN is "-". DIR
must not exist, or be empty. The log gets the records with their LSNs, batches and metas.
IN is from "walctl recover" or "walctl export", with or without -json. If import fails,
it leaves no log. If new records will get LSNs that the saved log had, import says so.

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
or encrypted records. JSON may be in UTF-8 or UTF-16. It may have a byte-order mark,
CRLF and blank lines.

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

The files get their owner and mode from DIR, as after Open. If you are root, first
create DIR for the user of the program.`,
	examples: []example{
		{"walctl import saved.wal /var/lib/db/wal.new", "makes a log of what recover has saved"},
		{"walctl export DIR - | walctl import -from 4711 - NEW", "makes a log of the newest records"},
	},
	prints: []any{importedLine{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		i := &importer{tool: t}
		flags.BoolVar(&i.keep, "keep-to-gap", false, "end the log before the first gap")
		flags.BoolVar(&i.renumber, "renumber", false, "close the gaps: later records get other LSNs")
		flags.BoolVar(&i.partial, "partial", false, "accept an IN that was cut off, and import the records that it has")
		flags.StringVar(&i.snapshotFrom, "snapshot", "", "take the snapshot of an etcdraft node from this `FILE`, not from IN")
		flags.BoolVar(&i.recordsOnly, "records-only", false,
			"write no snapshot, and make the log even if its etcdraft node, state machine or queue cannot start with it")
		flags.Uint64Var((*uint64)(&i.from), "from", 0, "leave out the records before this `LSN`")
		flags.Uint64Var((*uint64)(&i.to), "to", math.MaxUint64, "leave out the records after this `LSN`")
		flags.Int64Var(&i.segmentSize, "segment-size", wal.DefaultSegmentSize, "start a new segment after `BYTES`")
		return func(args []string) (int, error) { return exitSound, i.run(args[0], args[1]) }
	},
}

type importedLine struct {
	_       struct{}    `doc:"the new log"`
	Dir     string      `json:"dir" doc:"its directory"`
	First   segment.LSN `json:"first" doc:"LSN of the first record"`
	Last    segment.LSN `json:"last" doc:"LSN of the last record; first less one if there is none"`
	LeftOut int         `json:"left_out" doc:"records of IN that the log does not have"`
	OldMeta bool        `json:"old_meta,omitempty" doc:"true: a newer meta may have been lost before the end of the log"`
	Reuses  segment.LSN `json:"reuses,omitempty" doc:"the log ends early: the saved log or -to has LSNs up to this one, which new records get again"`
	Lacks   segment.LSN `json:"lacks,omitempty" doc:"the log begins after -from: IN has no record from this LSN to the one before first"`
	Cut     bool        `json:"cut,omitempty" doc:"true: IN was cut off, and -partial has accepted it"`
	Empty   int         `json:"empty,omitempty" doc:"in a set of streams or a queue: empty records that stand for missing ones"`

	isMachine, isQueue bool
}

func (l importedLine) String() string {
	s := fmt.Sprintf("%s: %s", l.Dir, span(l.First, l.Last))
	if l.LeftOut > 0 {
		s += fmt.Sprintf("; %s of the input left out", count(l.LeftOut, "record"))
	}
	if l.Lacks != 0 {
		s += fmt.Sprintf("\nThe log begins after -from, because the input lacks %s.", span(l.Lacks, l.First-1))
	}
	if l.Cut {
		s += "\nThe input was cut off. New records may get LSNs that the saved log had."
	}
	if l.Reuses != 0 {
		s += fmt.Sprintf("\nThe saved log or -to goes up to LSN %d. New records get the LSNs from %d on.", l.Reuses, l.Last+1)
	}
	if l.isQueue {
		return s + l.queueText()
	}
	if l.Empty > 0 {
		s += fmt.Sprintf("\nIn this set of streams, the gaps are filled with %s. To see what the streams have lost: walctl verify %s", count(l.Empty, "empty record"), quoted(l.Dir))
	}
	if l.OldMeta {
		s += "\nIts meta may be an old one, since a newer one may be lost. Do not start a raft node with it."
	}
	if l.isMachine {
		s += "\n" + newArchiveAdvice
	}
	return s + "\n"
}

func (l importedLine) queueText() (s string) {
	if l.Empty > 0 {
		s += fmt.Sprintf("\nThe queue lacks %s. A consumer that needs one counts it as damaged.", count(l.Empty, "item"))
	}
	if l.OldMeta {
		s += "\n" + lostSaveNote
	}
	return s + "\nThis log has a new id. If the queue has an archive or a backup, begin a new one.\n"
}

// importer is one run of import.
type importer struct {
	*tool
	keep, renumber       bool
	partial, recordsOnly bool
	from, to             segment.LSN
	segmentSize          int64
	snapshotFrom         string

	shop    *workshop
	log     *wal.Log // nil: no record was taken yet
	early   []byte   // the meta in force before the first record; nil: none
	batch   wal.Batch
	filled  bool        // the batch has something
	open    bool        // the batch goes on
	next    segment.LSN // of the input; 0: no record was read
	read    int         // records
	end     segment.LSN // the LSN before which a gap or -to has ended the log; 0: none has
	oldMeta bool        // there was a gap after the last meta
	cut     bool        // the input was cut off
	written int

	codecs segment.Codec // the bits of all records and metas
	key    segment.KeyID // of the last encrypted one
	buf    []byte        // for stored

	root  *streamop.Root // the last one; nil: the log is no set of streams
	empty int            // records that fill its gaps

	isMachine bool // the input has the root of a machine
	isQueue   bool // the input has a ledger
}

func (i *importer) checkFlags() error {
	switch {
	case i.keep && i.renumber:
		return errors.New("import: -keep-to-gap and -renumber exclude each other")
	case i.recordsOnly && i.snapshotFrom != "":
		return errors.New("import: -snapshot and -records-only exclude each other")
	case i.from > wal.MaxFirstLSN:
		return fmt.Errorf("import: -from is %d, want at most %d", i.from, segment.LSN(wal.MaxFirstLSN))
	case max(i.from, 1)-1 > i.to:
		return fmt.Errorf("import: -to %d is before -from %d", i.to, i.from)
	}
	return nil
}

func (i *importer) run(path, dir string) error {
	if err := i.checkFlags(); err != nil {
		return err
	}
	in, size, closeIn, err := i.openIn(path)
	if err != nil {
		return err
	}
	defer closeIn()
	p := i.progress("import", size)
	defer p.end()
	r, err := stream.NewReader(&counter{Reader: in, progress: p})
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if i.shop, err = i.openWorkshop(dir); err != nil {
		return err
	}
	if err := i.shop.finish(i.make(r)); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	line := importedLine{Dir: dir, First: i.log.FirstLSN(), Last: i.log.LastLSN(), LeftOut: i.read - i.written, OldMeta: i.oldMeta && i.log.Meta() != nil, Cut: i.cut}
	if i.from < line.First {
		line.Lacks = i.from
	}
	line.Empty = i.empty
	line.isMachine = i.isMachine
	line.isQueue = i.isQueue
	wanted := i.to
	if wanted == math.MaxUint64 {
		wanted = max(r.Next(), 1) - 1
	}
	if wanted > line.Last {
		line.Reuses = wanted
	}
	return i.put(line)
}

// make makes the log in the workshop.
func (i *importer) make(r *stream.Reader) error {
	if err := i.fsys.Mkdir(i.shop.temp); err != nil {
		return err
	}
	snapshot := &importedSnapshot{shop: i.shop}
	defer snapshot.close()
	if i.snapshotFrom == "" && !i.recordsOnly {
		r.Snapshot = snapshot
	}
	err := i.fill(r)
	if i.log != nil {
		err = errors.Join(err, i.log.Close())
	}
	if err == nil && i.codecs != 0 {
		err = i.shop.declare(i.codecs, i.key)
	}
	if err != nil || i.recordsOnly {
		return err
	}
	if err := checkRemains(i.log.Meta(), i.log.FirstLSN(), i.log.LastLSN()); i.isMachine && err != nil {
		return fmt.Errorf("in the new log, %w. %s. To make a log that only tools can read, pass -records-only", err, restoreAdvice)
	}
	if err := checkLedger(i.log.Meta(), i.log.LastLSN()); i.isQueue && err != nil {
		return fmt.Errorf("the new queue would not open: %w. To make a log that only tools can read, pass -records-only", err)
	}
	return snapshot.complete(i.log, i.snapshotFrom)
}

// openIn opens the input. size is 0 if it is not known.
func (t *tool) openIn(path string) (in io.Reader, size int64, done func(), err error) {
	if path == "-" {
		return t.stdin, 0, func() {}, nil
	}
	if info, err := os.Stat(path); err == nil && info.Mode()&(os.ModeNamedPipe|os.ModeCharDevice) != 0 { // as in: walctl import <(...) DIR
		pipe, err := os.Open(path)
		return &input{ctx: t.ctx, in: pipe}, 0, func() { _ = pipe.Close() }, err
	}
	file, err := t.fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return nil, 0, nil, err
	}
	info, err := file.Stat()
	if err != nil {
		_ = file.Close() // nothing was read
		return nil, 0, nil, err
	}
	return io.NewSectionReader(file, 0, info.Size), info.Size, func() { _ = file.Close() }, nil
}

// counter shows the progress of a reader.
type counter struct {
	io.Reader
	progress *progress
	read     int64
}

func (c *counter) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.read += int64(n)
	c.progress.at(c.read)
	return n, err
}
