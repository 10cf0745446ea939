package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/census"
	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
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
	prints: []any{logLine{}, segmentLine{}, archiveHoldLine{}, setLine{}, streamLine{}, isQueueLine{}},
	setup: func(t *tool, c *cli.Command) action {
		var stream string
		n := census.MostListed
		c.Flags = []cli.Flag{
			streamFlag(&stream, "list only the stream with this `NAME`"),
			valueFlag("n", &n, parseInt, "list at most `N` streams; -1 means all. The default is 20, and all with -json"),
		}
		return func(args []string) (int, error) {
			if stream != "" {
				return exitSound, runLsStream(t.out, t.log(args[0]), stream)
			}
			if t.out.json && !c.IsSet("n") {
				n = -1
			}
			return exitSound, runLs(t.ctx, t.out, t.log(args[0]), n)
		}
	},
}

func runLs(ctx context.Context, out printer, log content.Log, streams int) error {
	s, err := log.Examine()
	if err != nil {
		return err
	}
	var lines []segmentLine
	for _, h := range s.Segments {
		status, err := s.Status(h)
		if errors.Is(err, fs.ErrNotExist) {
			continue // a writer removed it meanwhile
		}
		if err != nil {
			status.State = logdir.Unreadable
			status.Why = err
		}
		lines = append(lines, newSegmentLine(h, status))
	}
	if err := out.put(logOf(s)); err != nil {
		return err
	}
	if err := putTable(out, "segment\trecords\tused\tsize\tstate\tcreated", lines); err != nil {
		return err
	}
	hold, err := log.ArchiveHold()
	if err == nil {
		err = printArchiveHold(out, hold)
	}
	if err != nil {
		return err
	}
	if s.PlanErr == nil && log.IsSet(ctx, s.Plan) {
		return printSet(out, log, census.Holders(streams), "none holds more of the log")
	}
	if s.PlanErr == nil && log.IsQueue(ctx, s.Plan) {
		return out.put(isQueueLine{Queue: true})
	}
	return s.PlanErr
}

// runLsStream is ls for one stream.
func runLsStream(out printer, log content.Log, name string) error {
	set, st, err := log.ReadStream(name)
	if err != nil {
		return err
	}
	defer set.Close()
	return printStreams(out, census.DescribeStreams(set, census.Only(st)))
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
func logOf(s *logdir.Survey) logLine {
	l := logLine{Log: s.LogID(), Segments: len(s.Live), front: frontText(s)}
	for _, h := range s.Segments {
		l.Size += h.Size
	}
	switch {
	case s.FrontErr != nil:
		l.FrontError = s.FrontErr.Error()
	case !s.FrontWhole:
		l.FrontError = "one of its two slots is damaged"
	}
	if s.FrontErr == nil {
		l.Oldest = s.Front.Oldest
		l.Newest = s.Front.Newest
		l.Checkpoint = s.Front.Ended
	}
	if s.Plan == nil {
		l.verdict = "not known: see the error"
		return l
	}
	if refusal := s.Plan.Refusal(); refusal != nil {
		l.Damaged = refusal.Error()
		l.verdict = fmt.Sprintf("damaged: %s: see \"walctl verify\"", l.Damaged)
		if l.FrontError == l.Damaged {
			l.FrontError = ""
			l.front = ""
		}
		return l
	}
	r := s.Plan.Report
	l.First = r.First
	l.Last = &r.Last
	l.Durable = r.Durable
	l.Segments = r.Segments
	l.Tail = r.Tail.String()
	l.verdict = fmt.Sprintf("%s, tail %s; the files have %s", recordsIn(r.First, r.Last, r.Segments), r.Tail, words.Bytes(l.Size))
	return l
}

func (l logLine) String() string { return l.verdict + "\n" + l.front }

func frontText(s *logdir.Survey) string {
	if s.FrontErr != nil {
		return fmt.Sprintf("FRONT: %s\n", s.FrontErr.Error())
	}
	f := s.Front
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
	if !s.FrontWhole {
		text += "; one of its two slots is damaged"
	}
	return text + "\n"
}

// recordsIn says which records are in how many segments.
func recordsIn(first, last segment.LSN, segments int) string {
	switch {
	case segments == 0:
		return words.Span(first, last)
	case last < first:
		return fmt.Sprintf("no records in %s, the next one gets LSN %d", words.Count(segments, "segment"), last+1)
	}
	return words.Span(first, last) + " in " + words.Count(segments, "segment")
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

func newSegmentLine(h *logdir.Head, status logdir.Status) segmentLine {
	l := segmentLine{Segment: h.ID, Path: h.Path, Size: h.Size, State: status.State, First: status.First, Used: status.Used}
	if h.HeaderErr == nil {
		l.Created = words.Time(h.Header.Created)
	}
	if status.First != 0 {
		l.Last = &status.Last
	}
	if status.Why != nil {
		l.Error = status.Why.Error()
	}
	return l
}

// String returns the cells of a table.
func (l segmentLine) String() string {
	records := "-"
	used := "-"
	created := "-"
	if l.First != 0 && l.Last != nil {
		records = fmt.Sprintf("%d..%d", l.First, *l.Last)
		if *l.Last < l.First {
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
