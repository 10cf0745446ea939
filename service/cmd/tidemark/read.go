package main

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

// selection are the flags that choose records.
type selection struct {
	From  *place  `xor:"start" placeholder:"OFFSET" help:"Start at \"earliest\", or at this offset of one partition."`
	Since *moment `xor:"start" placeholder:"TIME" help:"Start at a time such as 2026-01-31T12:00:00Z, or so long ago, such as 15m or 2d."`
	Last  *uint64 `xor:"start" placeholder:"N" help:"Start with the last N records of each partition."`
	Limit *uint64 `short:"n" placeholder:"N" help:"Stop after N records in all."`
}

// check refuses an offset for several partitions.
func (s selection) check(log string, partitions []uint32) error {
	if s.From != nil && s.From.isOffset && len(partitions) > 1 {
		return needsPartition("an offset in --from", log, len(partitions))
	}
	return nil
}

// limit returns the most records to print.
func (s selection) limit() uint64 { return *cmp.Or(s.Limit, new(uint64(math.MaxUint64))) }

func (s selection) start(ctx context.Context, log *client.Log, fallback client.Start) (client.Start, error) {
	switch {
	case s.From != nil:
		return s.From.start, nil
	case s.Since != nil:
		return client.Since(s.Since.time), nil
	case s.Last != nil:
		return findLast(ctx, log, *s.Last)
	}
	return fallback, nil
}

// findLast returns the start of the last n records. Markers, aborts and compaction leave offsets without a
// record, so it counts the records, backward and in growing steps.
func findLast(ctx context.Context, log *client.Log, n uint64) (client.Start, error) {
	if n == 0 {
		return client.Last(0), nil
	}
	bounds, err := log.Offsets(ctx)
	if err != nil {
		return client.Start{}, err
	}
	missing, end := n, bounds.HighWatermark
	for step := n; end > bounds.StartOffset && end-bounds.StartOffset > missing; step *= 2 {
		from := end - min(step, end-bounds.StartOffset)
		offsets, err := recordOffsets(ctx, log, from, end)
		if reason.Of(err) == reason.Trimmed {
			return findLast(ctx, log, n)
		}
		if err != nil {
			return client.Start{}, err
		}
		found := uint64(len(offsets))
		if found >= missing {
			return client.From(offsets[found-missing]), nil
		}
		missing -= found
		end = from
	}
	return client.Earliest(), nil
}

func recordOffsets(ctx context.Context, log *client.Log, from, end uint64) (offsets []uint64, _ error) {
	for r, err := range log.Tail(ctx, client.From(from), &client.TailOptions{StopAt: &end}) {
		if err != nil {
			return nil, err
		}
		offsets = append(offsets, r.Offset)
	}
	return offsets, nil
}

// records yields the records of one partition from start on.
func (s selection) records(ctx context.Context, log *client.Log, start client.Start, options *client.TailOptions) iter.Seq2[*client.Record, error] {
	return func(yield func(*client.Record, error) bool) {
		isFirst := true
		for r, err := range log.Tail(ctx, start, options) {
			if isFirst && s.Last != nil && reason.Of(err) == reason.Trimmed { // a trim has come after findLast
				log.Tail(ctx, client.Earliest(), options)(yield)
				return
			}
			isFirst = false
			if !yield(r, err) {
				return
			}
		}
	}
}

// viewFlags say which records a reader sees.
type viewFlags struct {
	Uncommitted bool `help:"Include the records of open and aborted Kafka transactions."`
	Stale       bool `help:"Take what the member has, even without a majority. That may lack acknowledged records."`
}

func (f viewFlags) view(log *client.Log) *client.Log {
	if f.Uncommitted {
		log = log.Uncommitted()
	}
	if f.Stale {
		log = log.Stale()
	}
	return log
}

// adviseOnMajority names the way to read without a majority.
func (f viewFlags) adviseOnMajority(err error) error {
	if reason.Of(err) == reason.NotLeader && !f.Stale {
		return advise(err, "To see what one member has, add --stale. That may lack acknowledged records.")
	}
	return err
}

type readCommand struct {
	scopeFlags
	viewFlags
	selection
	recordFormat
	remote
}

func (*readCommand) Help() string {
	return "It prints all that was acknowledged before it began, from the oldest record on. Each line has the offset, the time, " +
		"the key in brackets, the value and the headers. Bytes that are not plain text are quoted.\n\n" +
		"It prints several partitions one after the other. A line then begins with PARTITION@OFFSET, and --json has the field \"partition\"."
}

func (c *readCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error { return c.adviseOnMajority(c.read(t, c.view(server.Log(c.Log)))) })
}

func (c *readCommand) read(t *tool, log *client.Log) error {
	partitions, err := c.find(t.ctx, log)
	if err := cmp.Or(err, c.check(c.Log, partitions)); err != nil {
		return err
	}
	left := c.limit()
	for _, n := range partitions {
		most := min(left, *cmp.Or(c.Last, &left)) // more records may arrive during the search
		printed, err := c.readPartition(t, log.Partition(n), label(n, partitions), most)
		left -= printed
		if err != nil || left == 0 {
			return err
		}
	}
	return nil
}

func (c *readCommand) readPartition(t *tool, log *client.Log, label *uint32, most uint64) (printed uint64, _ error) {
	start, err := c.start(t.ctx, log, client.Earliest())
	if err != nil {
		return 0, err
	}
	offsets, err := log.Offsets(t.ctx)
	if err != nil || most == 0 {
		return 0, err
	}
	show := c.printer(t, label)
	for r, err := range c.records(t.ctx, log, start, &client.TailOptions{StopAt: &offsets.HighWatermark}) {
		if err == nil {
			err = show(r)
		}
		if err := cmp.Or(t.ctx.Err(), err); err != nil {
			return printed, err
		}
		printed++
		if printed == most {
			break
		}
	}
	if offsets.DurableEnd != nil {
		where := ""
		if label != nil {
			where = fmt.Sprint(" of partition ", *label)
		}
		t.out.Flush() // the warning comes after the records
		t.warn(fmt.Sprintf("the records%s from offset %d on wait for an open transaction: see \"tidemark transactions list\", or use --uncommitted",
			where, offsets.HighWatermark))
	}
	return printed, nil
}

type offsetsCommand struct {
	scopeFlags
	viewFlags
	At *moment `placeholder:"TIME" help:"Also print the first offset with this time or a later one: 2026-01-31T12:00:00Z, or 15m for so long ago."`
	remote
}

func (*offsetsCommand) Help() string {
	return "For several partitions it prints a row each, and --json prints an object each, with the field \"partition\"."
}

func (c *offsetsCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error { return c.adviseOnMajority(c.print(t, c.view(server.Log(c.Log)))) })
}

func (c *offsetsCommand) print(t *tool, log *client.Log) error {
	partitions, err := c.find(t.ctx, log)
	if err != nil {
		return err
	}
	all := make([]*client.Offsets, len(partitions))
	for i, n := range partitions {
		if all[i], err = c.ask(t.ctx, log.Partition(n)); err != nil {
			return err
		}
	}
	switch {
	case t.json:
		for i, n := range partitions {
			putLabelled(t.out, label(n, partitions), all[i]) // run reports an error of the output
		}
		return nil
	case len(all) == 1:
		return t.put(nil, "%s", c.describe(all[0]))
	}
	return t.put(nil, "%s", c.table(all))
}

func (c *offsetsCommand) ask(ctx context.Context, log *client.Log) (*client.Offsets, error) {
	var at *uint64
	if c.At != nil {
		offset, err := log.OffsetAt(ctx, c.At.time)
		if err != nil {
			return nil, err
		}
		at = &offset
	}
	o, err := log.Offsets(ctx)
	if err != nil {
		return nil, err
	}
	o.OffsetAtTimestamp = at
	return o, nil
}

func (c *offsetsCommand) describe(o *client.Offsets) string {
	rows := []string{
		fmt.Sprintf("Start\t%d\tthe oldest record", o.StartOffset),
		fmt.Sprintf("End\t%d\tthe high watermark: records below it are readable", o.HighWatermark),
	}
	if o.DurableEnd != nil {
		rows = append(rows, fmt.Sprintf("Durable\t%d\tthe records from the end up to here wait for an open transaction", *o.DurableEnd))
	}
	if c.At != nil {
		rows = append(rows, fmt.Sprintf("At\t%d\tearlier records are older than %s", o.GetOffsetAtTimestamp(), formatTime(c.At.time.UnixMilli())))
	}
	return columns(rows...)
}

// table has a row for each partition of a log.
func (c *offsetsCommand) table(all []*client.Offsets) string {
	rows := []string{"PARTITION\tSTART\tEND\tDURABLE"}
	if c.At != nil {
		rows[0] += "\tAT " + formatTime(c.At.time.UnixMilli())
	}
	for n, o := range all {
		row := fmt.Sprintf("%d\t%d\t%d\t%d", n, o.StartOffset, o.HighWatermark, max(o.HighWatermark, o.GetDurableEnd()))
		if c.At != nil {
			row += fmt.Sprint("\t", o.GetOffsetAtTimestamp())
		}
		rows = append(rows, row)
	}
	return columns(rows...)
}

type trimCommand struct {
	logFlag
	Partition *uint32 `short:"p" placeholder:"N" help:"The partition. A log with several needs this flag."`
	Before    uint64  `required:"" placeholder:"OFFSET" help:"The first offset to keep. \"tidemark offsets --at\" finds it for a time."`
	remote
}

func (c *trimCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		start, err := partitionOf(server.Log(c.Log), c.Partition).Trim(t.ctx, c.Before)
		if reason.Of(err) == reason.UnknownOutcome {
			return advise(err, "It is safe to run the command again.")
		} else if err != nil {
			return err
		}
		return t.put(map[string]uint64{"start_offset": start}, "Trimmed %s: it starts at offset %d.", nameOf(c.Log, c.Partition), start)
	})
}
