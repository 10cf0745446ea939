package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"math/bits"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/machinefmt"
	"github.com/tidemark/tidemark/internal/queuefmt"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

var statsCommand = command{
	name: "stats", args: "DIR", min: 1, max: 1,
	short: "count: sizes of records and groups, bytes by kind, rate over time",
	long: `
Reads the whole log, and prints how many records it has, how large they are, how many
the log has written at once (a group), what the bytes of the files are used for, and
how fast records came. The kinds of bytes:

  records    data of the records, as it is stored: compressed or encrypted
  metas      data of the metas
  framing    headers, checksums, padding, seals; also damaged bytes
  truncated  records that are no longer in the log, in a file that is still needed
  unused     reserved for later records, or cut off
  other      files that are not part of the log: made in advance, or left over

Each row of the last table is the time of one segment or of several ones. A rate is
an average over that time, with its pauses.

If the log is a set of streams, these tables describe its log. stats then lists the 20
streams with the most bytes, as "walctl help ls" describes. With -stream it reads only
that stream, and counts the sizes of its records.

If the log or that stream has a state machine, the last line describes its snapshot.

If records are damaged or missing, stats counts the others. The exit code is then 2.`,
	examples: []example{
		{"walctl stats DIR", "prints all tables"},
		{"walctl stats -json DIR | jq 'select(.seconds) | .records / .seconds'", "prints the records a second over time"},
	},
	keys:   keysForStreams,
	prints: []any{statsLine{}, periodLine{}, setLine{}, streamLine{}, sizesLine{}, machineLine{}, isQueueLine{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		var stream string
		streamFlag(flags, &stream, "count only the stream with this `NAME`")
		return func(args []string) (int, error) {
			if stream != "" {
				return t.streamStats(args[0], stream)
			}
			s := &statistics{tool: t}
			return s.run(args[0])
		}
	},
}

// statistics is one run of stats.
type statistics struct {
	*tool
	statsLine
	sizes, perGroup [65]int64 // by the number of bits
	periods         []periodLine
}

type statsLine struct {
	_        struct{}    `doc:"the log; this comes first"`
	First    segment.LSN `json:"first" doc:"its first record or, if it has none, the next one"`
	Last     segment.LSN `json:"last" doc:"its last record; below first if it has none"`
	Durable  segment.LSN `json:"durable,omitempty" doc:"the newest record that the watermarks prove durable"`
	Records  int64       `json:"records" doc:"how many records were read"`
	Damaged  string      `json:"damaged,omitempty" doc:"the first damage"`
	Segments int         `json:"segments" doc:"how many segments it has"`
	Groups   int64       `json:"groups" doc:"how many groups have records"`
	Marks    int64       `json:"marks" doc:"how many groups only say how far the log is durable"`
	Metas    int64       `json:"metas" doc:"how many metas were set, as far as the log still has them"`
	Meta     []byte      `json:"meta,omitzero" doc:"the one in force, in base64"`
	Hidden   bool        `json:"meta_encrypted,omitempty" doc:"true: there is no key for it, and meta has only its visible start"`
	Bytes    bytesByKind `json:"bytes" doc:"bytes of the files of segments by kind, as described above"`
	Sizes    []bucket    `json:"record_sizes" doc:"how many records (count) have at least \"from\" bytes, and fewer than twice that"`
	PerGroup []bucket    `json:"records_per_group" doc:"how many groups (count) have at least \"from\" records, and fewer than twice that"`

	hasMeta bool
}

type bytesByKind struct {
	Records   int64 `json:"records"`
	Metas     int64 `json:"metas"`
	Framing   int64 `json:"framing"`
	Truncated int64 `json:"truncated"`
	Unused    int64 `json:"unused"`
	Other     int64 `json:"other"`
}

// bucket is a row of a histogram.
type bucket struct {
	From  uint64 `json:"from"`
	Count int64  `json:"count"`
}

// buckets returns the rows that are not empty. Row n counts the numbers with n bits.
func buckets(counts *[65]int64) []bucket {
	list := []bucket{}
	for n, c := range counts {
		if c > 0 {
			list = append(list, bucket{From: 1 << n >> 1, Count: c})
		}
	}
	return list
}

func (s *statistics) run(dir string) (int, error) {
	log, err := s.look(dir)
	if err != nil {
		return exitError, err
	}
	s.First = log.first()
	s.Last, s.Segments = s.First-1, len(log.live())
	if log.plan != nil {
		s.Durable = log.plan.Report.Durable
	}
	progress := s.progress("stats", log.size())
	r := &reader{tool: s.tool, dir: dir, s: log, all: true}
	r.group = func(g segment.Group, before int64) {
		progress.at(before)
		switch {
		case g.Records > 0:
			s.Groups++
			s.perGroup[bits.Len32(g.Records)]++
		case g.Kind == segment.KindMark:
			s.Marks++
		}
	}
	var at *segmentFile
	for p, err := range r.pieces() {
		if err != nil {
			progress.end()
			return exitError, err
		}
		if r.at != at && r.at != nil && r.at.begun() {
			at = r.at
			s.periods = append(s.periods, periodLine{Segments: 1, from: at.First.Time})
		}
		s.add(p)
	}
	progress.end()
	if err := s.count(log); err != nil {
		return exitError, err
	}
	s.statsLine.Sizes, s.statsLine.PerGroup = buckets(&s.sizes), buckets(&s.perGroup)
	exit := exitSound
	if s.Damaged != "" {
		exit = exitCorrupt
	}
	if err := s.print(); err != nil {
		return exit, err
	}
	if queuefmt.IsLedger(s.Meta) {
		return exit, s.put(isQueueLine{Queue: true})
	}
	if err := s.putMachine(s.Meta); err != nil || !s.isSet(dir, log.plan) {
		return exit, err
	}
	return exit, s.listSet(dir, largest, "none has more bytes")
}

// add counts p.
func (s *statistics) add(p piece) {
	switch n := int64(len(p.data)); p.kind {
	case pieceRecord:
		now := &s.periods[len(s.periods)-1]
		now.Records++
		now.Bytes += n
		if p.lsn < s.First {
			s.Bytes.Truncated += int64(segment.FrameSize(len(p.data)))
			return
		}
		s.Records++
		s.Last = p.lsn
		s.Bytes.Records += n
		s.sizes[bits.Len64(uint64(n))]++
	case pieceMeta:
		s.Metas++
		s.Bytes.Metas += n
		p, _ = s.decoded(p) // stats needs no key
		s.Meta, s.hasMeta, s.Hidden = append(s.Meta[:0], codec.Visible(p.codec, p.data)...), true, p.codec != 0
	case pieceLost:
		if s.Damaged == "" {
			s.Damaged = p.whyText()
		}
	}
}

// count sets the bytes that are in no record, and the end of the last period.
func (s *statistics) count(log *survey) error {
	b := &s.Bytes
	for _, p := range log.segments {
		l, err := s.describe(p)
		if errors.Is(err, fs.ErrNotExist) {
			continue // a writer removed it meanwhile
		}
		if err != nil {
			return err
		}
		if p.dead || p.foreign || !p.begun() {
			b.Other += p.size
			continue
		}
		b.Framing += l.Used
		if l.State == "sealed" {
			b.Framing += p.size - l.Used
		} else {
			b.Unused += p.size - l.Used
		}
	}
	b.Framing = max(0, b.Framing-b.Records-b.Metas-b.Truncated)
	live := log.live()
	if len(live) == 0 || len(s.periods) == 0 {
		return nil
	}
	file, err := s.fsys.Open(live[len(live)-1].Path, vfs.ReadOnly)
	if err != nil {
		return nil // only the end of the last period is not known
	}
	defer file.Close()
	if info, err := file.Stat(); err == nil && !info.Written.IsZero() {
		s.periods[len(s.periods)-1].to = info.Written.UnixNano()
	}
	return nil
}

// mostPeriods limits the rows of the table of rates.
const mostPeriods = 12

// joined returns the periods, several in one if there are too many.
func (s *statistics) joined() (list []periodLine) {
	each := (len(s.periods) + mostPeriods - 1) / mostPeriods
	for i, p := range s.periods {
		if i+1 < len(s.periods) {
			p.to = s.periods[i+1].from
		}
		if i%each == 0 {
			list = append(list, p)
			continue
		}
		now := &list[len(list)-1]
		now.Segments += p.Segments
		now.Records += p.Records
		now.Bytes += p.Bytes
		now.to = p.to
	}
	for i := range list {
		list[i].finish()
	}
	return list
}

func (s *statistics) print() error {
	if s.hasMeta && s.Meta == nil {
		s.Meta = []byte{}
	}
	if err := s.put(s.statsLine); err != nil {
		return err
	}
	table := tabwriter.NewWriter(s.stdout, 0, 8, 2, ' ', 0)
	if !s.json && len(s.periods) > 0 {
		fmt.Fprintln(table, "\nbegin\ttime\tsegments\trecords\ta second\tdata a second")
	}
	for _, p := range s.joined() {
		var err error
		if s.json {
			err = s.put(p)
		} else {
			_, err = fmt.Fprint(table, p)
		}
		if err != nil {
			return err
		}
	}
	return table.Flush()
}

// String returns the tables.
func (l statsLine) String() string {
	var s strings.Builder
	if l.Damaged != "" {
		fmt.Fprintf(&s, "damaged: %s: see \"walctl verify\"\n", l.Damaged)
	}
	fmt.Fprintf(&s, "%s", recordsIn(l.First, l.Last, l.Segments))
	if l.Records > 0 {
		fmt.Fprintf(&s, "; %s of data, %s a record", bytesText(l.Bytes.Records), bytesText(l.Bytes.Records/l.Records))
	}
	if l.Durable >= l.First {
		fmt.Fprintf(&s, "; proved durable up to %d", l.Durable)
	}
	fmt.Fprintln(&s)
	if l.Hidden {
		fmt.Fprintf(&s, "metas: %d; the one in force is encrypted\n", l.Metas)
	} else if machinefmt.IsRoot(l.Meta) || queuefmt.IsLedger(l.Meta) {
		fmt.Fprintf(&s, "metas: %d\n", l.Metas)
	} else if l.hasMeta {
		fmt.Fprintf(&s, "metas: %d; in force%s", l.Metas, dataText(l.Meta, false))
	}
	if l.Segments == 0 {
		return s.String()
	}
	table := tabwriter.NewWriter(&s, 0, 8, 2, ' ', 0)
	fmt.Fprintln(table, "\nbytes by kind\tsize")
	for _, k := range []struct {
		name string
		n    int64
	}{
		{"records", l.Bytes.Records}, {"metas", l.Bytes.Metas}, {"framing", l.Bytes.Framing},
		{"truncated", l.Bytes.Truncated}, {"unused", l.Bytes.Unused}, {"other", l.Bytes.Other},
	} {
		if k.n > 0 {
			fmt.Fprintf(table, "%s\t%s\n", k.name, bytesText(k.n))
		}
	}
	histogram(table, "size of a record", "records", l.Sizes, func(n uint64) string { return bytesText(int64(n)) })
	histogram(table, "records in a group", "groups", l.PerGroup, func(n uint64) string { return fmt.Sprint(n) })
	_ = table.Flush() // a strings.Builder returns no error
	return s.String()
}

func histogram(w io.Writer, title, counted string, rows []bucket, text func(uint64) string) {
	if len(rows) == 0 {
		return
	}
	all := int64(0)
	for _, b := range rows {
		all += b.Count
	}
	fmt.Fprintf(w, "\n%s\t%s\tshare\n", title, counted)
	for _, b := range rows {
		name := text(b.From)
		if b.From > 1 {
			name = "from " + name
		}
		fmt.Fprintf(w, "%s\t%d\t%.1f %%\n", name, b.Count, 100*float64(b.Count)/float64(all))
	}
}

type periodLine struct {
	_        struct{} `doc:"a time, from the oldest to the newest"`
	From     string   `json:"from" doc:"when it began"`
	Seconds  float64  `json:"seconds,omitempty" doc:"how long it was; left out if not known"`
	Segments int      `json:"segments" doc:"how many segments were begun"`
	Records  int64    `json:"records" doc:"how many records these have"`
	Bytes    int64    `json:"bytes" doc:"bytes of their data"`

	from, to int64 // nanoseconds since 1970; to 0: not known
}

// finish sets the fields that follow from the others.
func (p *periodLine) finish() {
	p.From = stamp(p.from)
	if p.to > p.from {
		p.Seconds = float64(p.to-p.from) / float64(time.Second)
	}
}

// String returns the cells of a table.
func (p periodLine) String() string {
	took, rate, byteRate := "-", "-", "-"
	if p.Seconds > 0 {
		took = time.Duration(p.Seconds * float64(time.Second)).Round(time.Millisecond).String()
		rate, byteRate = fmt.Sprintf("%.1f", float64(p.Records)/p.Seconds), bytesText(int64(float64(p.Bytes)/p.Seconds))
	}
	return fmt.Sprintf("%s\t%s\t%d\t%d\t%s\t%s\n", p.From, took, p.Segments, p.Records, rate, byteRate)
}
