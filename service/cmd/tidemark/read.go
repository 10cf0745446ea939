package main

import (
	"context"
	"fmt"
	"math"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

// selection are the flags that choose records.
type selection struct {
	From  *place  `xor:"start" placeholder:"OFFSET" help:"Start at this offset, or at \"earliest\"."`
	Since *moment `xor:"start" placeholder:"TIME" help:"Start at a time such as 2026-01-31T12:00:00Z, or so long ago, such as 15m or 2d."`
	Last  *uint64 `xor:"start" placeholder:"N" help:"Start with the last N records."`
	Limit *uint64 `short:"n" placeholder:"N" help:"Stop after N records."`
}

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

// each passes the records from start on to do, up to the limit.
func (s selection) each(t *tool, log *client.Log, start client.Start, options *client.TailOptions, do func(*client.Record) error) error {
	left := uint64(math.MaxUint64)
	if s.Limit != nil {
		left = *s.Limit
	}
	if left == 0 {
		return nil
	}
	isFirst := true
	for r, err := range log.Tail(t.ctx, start, options) {
		if isFirst && s.Last != nil && reason.Of(err) == reason.Trimmed { // a trim has come after findLast
			return selection{Limit: s.Limit}.each(t, log, client.Earliest(), options, do)
		}
		isFirst = false
		if err == nil {
			err = do(r)
		}
		if t.ctx.Err() != nil {
			return t.ctx.Err()
		} else if left--; err != nil || left == 0 {
			return err
		}
	}
	return nil
}

// isolationFlag is the flag of the commands that see only committed records by default.
type isolationFlag struct {
	Uncommitted bool `help:"Include the records of open and aborted Kafka transactions."`
}

func (f isolationFlag) view(log *client.Log) *client.Log {
	if f.Uncommitted {
		return log.Uncommitted()
	}
	return log
}

type readCommand struct {
	partitionFlags
	isolationFlag
	selection
	recordFormat
	remote
}

func (*readCommand) Help() string {
	return "It starts at the oldest record, unless a flag says otherwise. Each line has the offset, the time, " +
		"the key in brackets, the value and the headers. Bytes that are not plain text are quoted."
}

func (c *readCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		log := c.view(c.of(server))
		if c.Last != nil && (c.Limit == nil || *c.Limit > *c.Last) { // more records may arrive during the search
			c.Limit = c.Last
		}
		start, err := c.start(t.ctx, log, client.Earliest())
		if err != nil {
			return err
		}
		offsets, err := log.Offsets(t.ctx)
		if err != nil {
			return err
		}
		err = c.each(t, log, start, &client.TailOptions{StopAt: &offsets.HighWatermark}, c.printer(t))
		if err == nil && offsets.DurableEnd != nil {
			t.out.Flush() // the warning comes after the records
			t.warn(fmt.Sprintf("the records from offset %d on wait for an open transaction: see \"tidemark transactions list\", or use --uncommitted",
				offsets.HighWatermark))
		}
		return err
	})
}

type tailCommand struct {
	partitionFlags
	isolationFlag
	selection
	recordFormat
	remote
}

func (*tailCommand) Help() string {
	return "It starts 10 offsets before the end, unless a flag says otherwise. " +
		"It goes on across a restart of the server, and neither skips nor repeats a record. Ctrl-C ends it."
}

func (c *tailCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		log := c.view(c.of(server))
		start, err := c.start(t.ctx, log, client.Last(10))
		if err != nil {
			return err
		}
		show := c.printer(t)
		return c.each(t, log, start, nil, func(r *client.Record) error {
			show(r) // Flush returns its error
			return t.out.Flush()
		})
	})
}

type offsetsCommand struct {
	partitionFlags
	isolationFlag
	At *moment `placeholder:"TIME" help:"Also print the first offset with this time or a later one: 2026-01-31T12:00:00Z, or 15m for so long ago."`
	remote
}

func (c *offsetsCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		log := c.view(c.of(server))
		var at *uint64
		if c.At != nil {
			offset, err := log.OffsetAt(t.ctx, c.At.time)
			if err != nil {
				return err
			}
			at = &offset
		}
		o, err := log.Offsets(t.ctx)
		if err != nil {
			return err
		}
		rows := []string{
			fmt.Sprintf("Start\t%d\tthe oldest record", o.StartOffset),
			fmt.Sprintf("End\t%d\tthe high watermark: records below it are readable", o.HighWatermark),
		}
		if o.DurableEnd != nil {
			rows = append(rows, fmt.Sprintf("Durable\t%d\tthe records from the end up to here wait for an open transaction", *o.DurableEnd))
		}
		if o.OffsetAtTimestamp = at; at != nil {
			rows = append(rows, fmt.Sprintf("At\t%d\tearlier records are older than %s", *at, formatTime(c.At.time.UnixMilli())))
		}
		return t.put(o, "%s", columns(rows...))
	})
}

type trimCommand struct {
	partitionFlags
	Before uint64 `required:"" placeholder:"OFFSET" help:"The first offset to keep. \"tidemark offsets --at\" finds it for a time."`
	remote
}

func (c *trimCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		start, err := c.of(server).Trim(t.ctx, c.Before)
		if reason.Of(err) == reason.UnknownOutcome {
			return advise(err, "It is safe to run the command again.")
		} else if err != nil {
			return err
		}
		return t.put(map[string]uint64{"start_offset": start}, "Trimmed %s: it starts at offset %d.", c.partitionFlags, start)
	})
}
