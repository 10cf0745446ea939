package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/census"
	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/format/queuefmt"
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
	setup: func(t *tool, c *cli.Command) action {
		var stream string
		c.Flags = []cli.Flag{streamFlag(&stream, "count only the stream with this `NAME`")}
		return func(args []string) (int, error) {
			if stream != "" {
				return runStreamStats(t.ctx, t.out, t.log(args[0]), stream)
			}
			return runStats(t.ctx, t.out, t.log(args[0]))
		}
	},
}

func runStats(ctx context.Context, out printer, log content.Log) (int, error) {
	s, err := log.Examine()
	if err != nil {
		return exitError, err
	}
	stats, err := census.Count(ctx, s, log.Keys, out.progress)
	if err != nil {
		return exitError, err
	}
	exit := exitSound
	if stats.Damaged != "" {
		exit = exitCorrupt
	}
	if err := printStats(out, stats); err != nil {
		return exit, err
	}
	if queuefmt.IsLedger(stats.Meta) {
		return exit, out.put(isQueueLine{Queue: true})
	}
	if err := printMachine(out, stats.Meta); err != nil || !log.IsSet(ctx, s.Plan) {
		return exit, err
	}
	return exit, printSet(out, log, census.Largest, "none has more bytes")
}

func printStats(out printer, stats census.Stats) error {
	if err := out.put(statsLine(stats)); err != nil {
		return err
	}
	var rows []periodLine
	for _, p := range stats.Periods {
		rows = append(rows, periodLine(p))
	}
	return putTable(out, "\nbegin\ttime\tsegments\trecords\ta second\tdata a second", rows)
}

func runStreamStats(ctx context.Context, out printer, log content.Log, name string) (int, error) {
	set, st, err := log.ReadStream(name)
	if err != nil {
		return exitError, err
	}
	defer set.Close()
	sizes, err := census.CountStream(ctx, st)
	if err != nil {
		return exitError, err
	}
	exit := exitSound
	if sizes.Lost > 0 {
		exit = exitCorrupt
	}
	if err := printStreams(out, census.DescribeStreams(set, census.Only(st))); err != nil {
		return exit, err
	}
	if err := out.put(sizesLine(sizes)); err != nil {
		return exit, err
	}
	return exit, printMachine(out, st.Meta())
}

type statsLine census.Stats

// String returns the tables.
func (l statsLine) String() string {
	var s strings.Builder
	if l.Damaged != "" {
		fmt.Fprintf(&s, "damaged: %s: see \"walctl verify\"\n", l.Damaged)
	}
	fmt.Fprintf(&s, "%s", recordsIn(l.First, l.Last, l.Segments))
	if l.Records > 0 {
		fmt.Fprintf(&s, "; %s of data, %s a record", words.Bytes(l.Bytes.Records), words.Bytes(l.Bytes.Records/l.Records))
	}
	if l.Durable >= l.First {
		fmt.Fprintf(&s, "; proved durable up to %d", l.Durable)
	}
	fmt.Fprintln(&s)
	if l.Hidden {
		fmt.Fprintf(&s, "metas: %d; the one in force is encrypted\n", l.Metas)
	} else if machinefmt.IsRoot(l.Meta) || queuefmt.IsLedger(l.Meta) {
		fmt.Fprintf(&s, "metas: %d\n", l.Metas)
	} else if l.Meta != nil {
		fmt.Fprintf(&s, "metas: %d; in force%s", l.Metas, asExcerpt.text(l.Meta))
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
			fmt.Fprintf(table, "%s\t%s\n", k.name, words.Bytes(k.n))
		}
	}
	histogram(table, "size of a record", "records", l.Sizes, func(n uint64) string { return words.Bytes(int64(n)) })
	histogram(table, "records in a group", "groups", l.PerGroup, func(n uint64) string { return fmt.Sprint(n) })
	_ = table.Flush() // a strings.Builder returns no error
	return s.String()
}

func histogram(w io.Writer, title, counted string, rows []census.Bucket, text func(uint64) string) {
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

type periodLine census.Period

// String returns the cells of a table.
func (p periodLine) String() string {
	took := "-"
	rate := "-"
	byteRate := "-"
	if p.Seconds > 0 {
		took = time.Duration(p.Seconds * float64(time.Second)).Round(time.Millisecond).String()
		rate = fmt.Sprintf("%.1f", float64(p.Records)/p.Seconds)
		byteRate = words.Bytes(int64(float64(p.Bytes) / p.Seconds))
	}
	return fmt.Sprintf("%s\t%s\t%d\t%d\t%s\t%s\n", p.From, took, p.Segments, p.Records, rate, byteRate)
}

type sizesLine census.StreamSizes

func (l sizesLine) String() string {
	var s strings.Builder
	table := tabwriter.NewWriter(&s, 0, 8, 2, ' ', 0)
	histogram(table, "size of a record", "records", l.Sizes, func(n uint64) string { return words.Bytes(int64(n)) })
	_ = table.Flush() // a strings.Builder returns no error
	if l.Lost > 0 {
		fmt.Fprintf(&s, "damaged: %s cannot be read: see \"walctl verify\"\n", words.Count(l.Lost, "record"))
	}
	return s.String()
}
