package main

import (
	"errors"
	"flag"
	"fmt"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

var truncateCommand = command{
	name: "truncate", args: "DIR", min: 1, max: 1,
	short: "drop the records before or after an LSN",
	long: `
Drops the oldest or the newest records of the log in DIR, durably, and prints which.
It asks no question, and the records are gone for good: run it with -n first, and
"walctl backup" if you may need them again.

  -before LSN  drops the records with lower LSNs. Drop only records that the program
               has saved elsewhere: it replays the rest at its next start
  -after LSN   drops the records with higher LSNs. The next record gets LSN+1, which
               another record had before. So reset all that refers to a dropped
               record, such as a replica, a consumer or a snapshot

The space comes back in whole segments, so -before may free less than you expect.

truncate opens the log for writing. So it repairs what a crash has left, and fails if
a program has the log open. That program can truncate its log itself. truncate
refuses a set of streams, a state machine, and a queue.`,
	examples: []example{
		{"walctl truncate -n -before 4711 /var/lib/db/wal", "shows what -before 4711 would drop"},
		{"walctl truncate -after 4710 /var/lib/db/wal", "makes record 4710 the last one"},
	},
	prints: []any{truncatedLine{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		before := flags.Uint64("before", 0, "drop the records before record `LSN`")
		after := flags.Uint64("after", 0, "drop the records after record `LSN`")
		dry := flags.Bool("n", false, "change nothing; print what would be dropped")
		return func(args []string) (int, error) {
			given := map[string]bool{}
			flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
			if given["before"] == given["after"] {
				return exitError, errors.New("truncate: want either -before or -after")
			}
			c := &truncation{tool: t, dir: args[0], front: given["before"], lsn: segment.LSN(*before + *after), dry: *dry}
			return exitSound, c.run()
		}
	},
}

type truncatedLine struct {
	_       struct{}      `doc:"what was dropped"`
	Dropped []segment.LSN `json:"dropped" doc:"the first and the last LSN that was dropped; null: none"`
	First   segment.LSN   `json:"first" doc:"first LSN now, or the next one if there is no record"`
	Last    segment.LSN   `json:"last" doc:"last LSN now; first less one if there is no record"`
	Freed   int64         `json:"freed" doc:"bytes that the removed segments had"`
	Done    bool          `json:"done" doc:"false with -n"`
}

func (l truncatedLine) String() string {
	would := map[bool]string{false: "would be "}[l.Done]
	s := "nothing to drop\n"
	if l.Dropped != nil {
		s = fmt.Sprintf("%sdropped: %s", would, span(l.Dropped[0], l.Dropped[1]))
		if l.Freed > 0 {
			s += fmt.Sprintf("; %sfreed: %s", would, bytesText(l.Freed))
		}
		s += "\n"
	}
	return s + fmt.Sprintf("left: %s\n", span(l.First, l.Last))
}

// truncation is one run of truncate.
type truncation struct {
	*tool
	dir   string
	front bool // drop the records before lsn, not those after it
	lsn   segment.LSN
	dry   bool

	sizes map[uint64]int64 // of the segments in bytes, before the log was opened
}

func (c *truncation) run() error {
	s, err := c.readFiles(c.dir)
	if err != nil {
		return err
	}
	if err := c.refuseSet("truncate", c.dir, "that would lose records of any stream, or undo truncations. The program truncates the streams, and the set frees the space"); err != nil {
		return err
	}
	const remedy = "it frees space itself, at each save. For an earlier state, use walctl restore, or export and import -to"
	if err := c.refuseMachine("truncate", c.dir, remedy); err != nil {
		return err
	}
	if err := c.refuseQueue("truncate", c.dir, "it frees space itself. walctl consumers shows who keeps old items"); err != nil {
		return err
	}
	c.sizes = map[uint64]int64{}
	for _, p := range s.segments {
		c.sizes[p.id] = p.size
	}
	l, err := wal.Open(c.dir, &wal.Options{FS: c.fsys, MustExist: true, ReadOnly: c.dry, Codec: asStored})
	if err != nil {
		return c.notOpen(c.dir, err)
	}
	line, err := c.truncate(l)
	if err = errors.Join(err, l.Close()); err != nil {
		return err
	}
	return c.put(line)
}

// truncate truncates l, unless c.dry is set.
func (c *truncation) truncate(l *wal.Log) (line truncatedLine, err error) {
	first, last := l.Bounds()
	from, to := first, min(c.lsn, last+1)-1 // the records to drop
	if !c.front {
		from, to = max(c.lsn, first-1)+1, last
	}
	line = truncatedLine{First: first, Last: last, Done: !c.dry}
	switch {
	case c.front && c.lsn > last+1:
		return line, fmt.Errorf("truncate: -before %d: the last LSN is %d, so the highest for -before is %d", c.lsn, last, last+1)
	case !c.front && c.lsn < first-1:
		return line, fmt.Errorf("truncate: -after %d: the first LSN is %d, so the lowest for -after is %d", c.lsn, first, first-1)
	case c.lsn == 0 && c.front, to+1 <= from:
		return line, nil
	}
	line.Dropped = []segment.LSN{from, to}
	if c.front {
		line.First = c.lsn
	} else {
		line.Last = c.lsn
	}
	segments := l.Segments()
	for i, s := range segments {
		isGone := s.First > c.lsn
		if c.front {
			isGone = i+1 < len(segments) && segments[i+1].First <= c.lsn
		}
		if isGone {
			line.Freed += c.sizes[s.ID]
		}
	}
	switch {
	case c.dry:
		return line, nil
	case c.front:
		return line, l.TruncateFront(c.lsn)
	}
	return line, l.TruncateBack(c.lsn)
}

var rotateCommand = command{
	name: "rotate", args: "DIR", min: 1, max: 1,
	short: "end the newest segment, so that no record is added to it",
	long: `
Repairs what a crash has left of the log in DIR, and ends its newest segment. The next
record begins another file. So you can copy or archive the files that are there.

A program that opens the log does the same. A program that has the log open can call
Rotate itself: then this command fails.`,
	examples: []example{{"walctl rotate /var/lib/db/wal", "ends the newest segment"}},
	prints:   []any{rotatedLine{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		return func(args []string) (int, error) { return exitSound, t.rotate(args[0]) }
	},
}

type rotatedLine struct {
	_       struct{}    `doc:"the segment that has ended"`
	Segment uint64      `json:"segment" doc:"its id; 0: the log has no segment"`
	Path    string      `json:"path,omitempty" doc:"its file"`
	First   segment.LSN `json:"first" doc:"its first LSN, or the next one if it has no record"`
	Last    segment.LSN `json:"last" doc:"its last LSN; first less one if it has no record"`
}

func (l rotatedLine) String() string {
	if l.Segment == 0 {
		return "the log has no segment yet\n"
	}
	return fmt.Sprintf("ended: segment %d, %s: %s\n", l.Segment, l.Path, span(l.First, l.Last))
}

func (t *tool) rotate(dir string) error {
	o := wal.Options{FS: t.fsys, MustExist: true, Codec: asStored}
	owner.Grant(&o, owner.Sets|owner.Journals|owner.Machines|owner.Queues) // a new segment does them no harm
	l, err := wal.Open(dir, &o)
	if err != nil {
		return t.notOpen(dir, err)
	}
	line := rotatedLine{First: l.FirstLSN(), Last: l.LastLSN()}
	if list := l.Segments(); len(list) > 0 {
		s := list[len(list)-1]
		line.Segment, line.Path, line.First = s.ID, s.Path, max(s.First, line.First)
	}
	if err := errors.Join(l.Rotate(), l.Close()); err != nil {
		return err
	}
	return t.put(line)
}
