package main

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"text/tabwriter"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

var lsCommand = command{
	name: "ls", args: "DIR", min: 1, max: 1,
	short: "list the segments, and the streams of a set: LSNs, sizes, states",
	long: `
Prints a summary of the log, FRONT, and the segments in DIR from the oldest to the
newest. The columns "used" and "size" are in bytes. The log makes each file in its
full size, and cuts off the unused rest later. The states:

  active         the newest segment with records; the log appends to it or after it
  sealed         complete, as the seal at its end proves
  ended          the next segment says where it ends; it has no seal (yet)
  parted         the segment after it is missing or damaged, so its end is not known
  ready          made in advance, and not used yet
  dead           no longer part of the log: truncated, reset or cut off
  foreign        of another log, or another segment than the one that belongs here
  damaged        header or first group is damaged; see "walctl verify"
  newer version  written by a newer version of Tidemark
  unreadable     the file system returns an error

If the log is a set of streams, ls then lists the streams. Those that hold the most of
the log come first. "oldest" is the oldest record of the log that a stream needs, and
"holds" is the bytes from that segment on. The set cannot drop them until it has moved
that record, or the stream has dropped it. Names are in quotes, with the escapes of Go.
-stream takes a name with or without them.

ls reads only the active segment and the recaps of a set, and does not look for damage. It
writes nothing. The exit code is 0 unless DIR cannot be read or has no log.`,
	examples: []example{
		{"walctl ls DIR", "lists the segments"},
		{"walctl ls -json DIR | jq 'select(.state == \"damaged\").path'", "prints the files that are damaged at their beginning"},
		{"walctl ls -json DIR | jq -r 'select(.stream and .records == 0).stream'", "prints the empty streams of a set"},
	},
	keys:   keysForStreams,
	prints: []any{logLine{}, segmentLine{}, setLine{}, streamLine{}, isQueueLine{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		var stream string
		streamFlag(flags, &stream, "list only the stream with this `NAME`")
		n := flags.Int("n", mostListed, "list at most `N` streams; -1 means all. The default is 20, and all with -json")
		return func(args []string) (int, error) {
			if stream != "" {
				return exitSound, t.lsStream(args[0], stream)
			}
			given := false
			if flags.Visit(func(f *flag.Flag) { given = given || f.Name == "n" }); t.json && !given {
				*n = -1
			}
			return exitSound, t.ls(args[0], *n)
		}
	},
}

func (t *tool) ls(dir string, streams int) error {
	s, err := t.look(dir)
	if err != nil {
		return err
	}
	var lines []segmentLine
	for _, p := range s.segments {
		l, err := t.describe(p)
		if errors.Is(err, fs.ErrNotExist) {
			continue // a writer removed it meanwhile
		}
		if err != nil {
			l.State, l.Error = "unreadable", plain(err)
		}
		lines = append(lines, l)
	}
	if err := t.put(logOf(s)); err != nil {
		return err
	}
	table := tabwriter.NewWriter(t.stdout, 0, 8, 2, ' ', 0)
	if !t.json && len(lines) > 0 {
		fmt.Fprintln(table, "segment\trecords\tused\tsize\tstate\tcreated")
	}
	for _, l := range lines {
		if t.json {
			err = t.put(l)
		} else {
			_, err = fmt.Fprint(table, l)
		}
		if err != nil {
			return err
		}
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if s.err == nil && t.isSet(dir, s.plan) {
		return t.listSet(dir, holders(streams), "none holds more of the log")
	}
	if s.err == nil && t.isQueue(dir, s.plan) {
		return t.put(isQueueLine{Queue: true})
	}
	return s.err
}

// logLine describes a log as a whole.
type logLine struct {
	_          struct{}     `doc:"the log; this comes first"`
	Log        string       `json:"log,omitempty" doc:"its id"`
	First      segment.LSN  `json:"first,omitempty" doc:"its first record or, if it has none, the next one"`
	Last       *segment.LSN `json:"last,omitempty" doc:"its last record; first - 1 if it has none"`
	Durable    segment.LSN  `json:"durable,omitempty" doc:"the newest record that the files prove durable"`
	Segments   int          `json:"segments" doc:"how many segments it has"`
	Size       int64        `json:"size" doc:"bytes of all files of segments, also of those that are not part of it"`
	Tail       string       `json:"tail,omitempty" doc:"how it ends: clean, torn or ambiguous"`
	Oldest     uint64       `json:"oldest,omitempty" doc:"from FRONT: segments with a lower number are leftovers"`
	Newest     uint64       `json:"newest,omitempty" doc:"from FRONT: the newest segment when FRONT was written"`
	Checkpoint bool         `json:"checkpoint,omitempty" doc:"true: the log is a checkpoint that no writer has opened"`
	Damaged    string       `json:"damaged,omitempty" doc:"why Open refuses the log"`
	FrontError string       `json:"front_error,omitempty" doc:"why FRONT cannot be read, or which slot is damaged"`

	verdict, front string
}

// logOf describes the log of s. Without a plan, it has only what the files say.
func logOf(s *survey) logLine {
	l := logLine{Log: s.logID(), Segments: len(s.live()), front: frontText(s)}
	for _, p := range s.segments {
		l.Size += p.size
	}
	switch {
	case s.frontErr != nil:
		l.FrontError = plain(s.frontErr)
	case !s.whole:
		l.FrontError = "one of its two slots is damaged"
	}
	if s.frontErr == nil {
		l.Oldest, l.Newest, l.Checkpoint = s.front.Oldest, s.front.Newest, s.front.Ended
	}
	if s.plan == nil {
		l.verdict = "not known: see the error"
		return l
	}
	if refusal := s.plan.Refusal(); refusal != nil {
		l.Damaged = plain(refusal)
		l.verdict = fmt.Sprintf("damaged: %s: see \"walctl verify\"", l.Damaged)
		if l.FrontError == l.Damaged {
			l.FrontError, l.front = "", ""
		}
		return l
	}
	r := s.plan.Report
	l.First, l.Last, l.Durable, l.Segments, l.Tail = r.First, &r.Last, r.Durable, r.Segments, r.Tail.String()
	l.verdict = fmt.Sprintf("%s, tail %s; the files have %s", recordsIn(r.First, r.Last, r.Segments), r.Tail, bytesText(l.Size))
	return l
}

func (l logLine) String() string { return l.verdict + "\n" + l.front }

// logID returns the id of the log, or "" if it is not known.
func (s *survey) logID() string {
	if s.frontErr == nil {
		return s.front.Log.String()
	}
	if live := s.live(); len(live) > 0 {
		return live[len(live)-1].Header.Log.String()
	}
	return ""
}

func frontText(s *survey) string {
	if s.frontErr != nil {
		return fmt.Sprintf("FRONT: %s\n", plain(s.frontErr))
	}
	f := s.front
	text := fmt.Sprintf("FRONT of log %s: first LSN %d, ", f.Log, f.First)
	if f.Newest == 0 {
		text += "no segment"
	} else {
		text += fmt.Sprintf("oldest segment %d, newest %d", f.Oldest, f.Newest)
	}
	if f.Trimmed != 0 {
		text += fmt.Sprintf(", segment %d cut to %d bytes", f.Trimmed, f.Length)
	}
	if f.Ended && f.End.ID == 0 {
		text += "; a checkpoint"
	} else if f.Ended {
		text += fmt.Sprintf("; a checkpoint that ends at %d in segment %d", f.End.Length, f.End.ID)
	}
	if !s.whole {
		text += "; one of its two slots is damaged"
	}
	return text + "\n"
}

func span(first, last segment.LSN) string {
	if last == 0 && first == 0 { // nothing says which LSNs the log had
		return "no records"
	}
	if last < first {
		return fmt.Sprintf("no records, the next one gets LSN %d", last+1)
	}
	return lsnRange([2]segment.LSN{first, last})
}

// recordsIn says which records are in how many segments.
func recordsIn(first, last segment.LSN, segments int) string {
	switch {
	case segments == 0:
		return span(first, last)
	case last < first:
		return fmt.Sprintf("no records in %s, the next one gets LSN %d", count(segments, "segment"), last+1)
	}
	return span(first, last) + " in " + count(segments, "segment")
}

// count returns n and the noun, which gets an s unless n is 1.
func count[N int | uint32 | int64 | uint64 | segment.LSN](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// segmentLine describes a segment.
type segmentLine struct {
	_       struct{}     `doc:"a segment, from the oldest to the newest"`
	Segment uint64       `json:"segment" doc:"its number"`
	Path    string       `json:"path" doc:"its file"`
	State   string       `json:"state" doc:"see above"`
	First   segment.LSN  `json:"first,omitempty" doc:"its first record or, if it has none, the next one; left out if not known"`
	Last    *segment.LSN `json:"last,omitempty" doc:"its last record; first - 1 if it has none"`
	Used    int64        `json:"used,omitempty" doc:"where its records end in the file, in bytes"`
	Size    int64        `json:"size" doc:"bytes of the file"`
	Created string       `json:"created,omitempty" doc:"when the file was made"`
	Error   string       `json:"error,omitempty" doc:"why it is damaged or unreadable"`
}

// String returns the cells of a table.
func (l segmentLine) String() string {
	records, used, created := "-", "-", "-"
	if l.First != 0 && l.Last != nil {
		if records = fmt.Sprintf("%d..%d", l.First, *l.Last); *l.Last < l.First {
			records = "none"
		}
	}
	if l.Used != 0 {
		used = fmt.Sprint(l.Used)
	}
	if l.Created != "" {
		created = l.Created
	}
	return fmt.Sprintf("%016x\t%s\t%s\t%d\t%s\t%s\n", l.Segment, records, used, l.Size, l.State, created)
}

// describe opens the file of p again: a writer may have removed or changed it.
func (t *tool) describe(p *segmentFile) (segmentLine, error) {
	l := segmentLine{Segment: p.id, Path: p.Path, Size: p.size}
	if p.headerErr != nil {
		l.State, l.Error = notSound(p.headerErr), plain(p.headerErr)
		return l, nil
	}
	l.Created = stamp(p.Header.Created)
	file, err := t.fsys.Open(p.Path, vfs.ReadOnly)
	if err != nil {
		return l, err
	}
	defer file.Close()
	p.ReaderAt = file
	if p.openingErr != nil {
		c, err := new(segment.Scanner).Claims(&p.File, segment.HeaderSize, p.size)
		switch {
		case err != nil:
			return l, err
		case c.Zero:
			l.State, l.Used = "ready", segment.HeaderSize
		default:
			l.State, l.Error = notSound(p.openingErr), plain(p.openingErr)
		}
		return l, nil
	}
	sealed := false
	l.First, l.State = p.First.Base, "active"
	if p.end != nil {
		l.Last, l.Used, l.State = &p.end.Last, p.end.Length, "ended"
		_, _, sealed, err = p.ReadSeal(l.Used, p.size)
	} else {
		var last segment.LSN
		last, l.Used, sealed, err = scan(p)
		l.Last = &last
	}
	switch {
	case p.foreign:
		l.State = "foreign"
	case p.dead:
		l.State = "dead"
	case sealed:
		l.State = "sealed"
	case p.parted:
		l.State = "parted"
	}
	return l, err
}

// lastOf returns the last LSN of p.
func (t *tool) lastOf(p *segmentFile) (segment.LSN, error) {
	if p.end != nil {
		return p.end.Last, nil
	}
	file, err := t.fsys.Open(p.Path, vfs.ReadOnly)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	p.ReaderAt = file
	last, _, _, err := scan(p)
	return last, err
}

// scan reads the newest segment up to the first group that does not verify. It returns the last
// LSN, the offset of the end, and whether there is a seal.
func scan(p *segmentFile) (last segment.LSN, used int64, sealed bool, err error) {
	var sc segment.Scanner
	sc.Start(&p.File, p.size)
	last = p.First.Base - 1
	for step := sc.Next(); step != segment.StepEnd; step = sc.Next() {
		if step == segment.StepGroup && sc.Group().Kind == segment.KindSeal {
			return last, sc.GroupOff(), true, nil
		}
		if step == segment.StepFrame && sc.Frame().LSN != 0 {
			last = sc.Frame().LSN
		}
	}
	if stop := sc.Stop(); stop.Kind == segment.StopRead {
		return last, 0, false, stop.Err
	}
	return last, sc.Stop().Off, false, nil
}
