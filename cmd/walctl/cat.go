package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

var catCommand = command{
	name: "cat", args: "DIR LSN...", min: 2, max: math.MaxInt,
	short: "write the exact bytes of single records",
	long: `
Writes the data of the records with these LSNs to the standard output, and nothing
else: no newline either. If a record is damaged or not there, cat prints the error,
and goes on with the next one. The exit code is 2 if one is damaged, and 1 if one is
not there. To look at binary data on a terminal, use "walctl dump -x -from LSN -n 1".

In a set of streams, pass -stream and the LSNs of that stream. Without -stream, cat
writes records of the log, which are the ops of the set.

In a queue, pass the ID of an item. cat writes the item as it was put, without
the time that its record begins with.`,
	examples: []example{
		{"walctl cat DIR 4711 > record", "saves one record"},
		{"walctl cat -json DIR 4711 4712", "prints two records as JSON"},
		{"walctl cat -stream orders DIR 12", "prints record 12 of the stream \"orders\""},
	},
	keys:   keysToRead,
	prints: []any{catLine{}},
	setup: func(t *tool, c *cli.Command) action {
		var stream string
		c.Flags = []cli.Flag{streamFlag(&stream, "read the stream with this `NAME`")}
		return func(args []string) (int, error) { return runCat(t.ctx, t.out, t.log(args[0]), stream, args[1:]) }
	},
}

type catLine struct {
	_    struct{}    `doc:"a record"`
	LSN  segment.LSN `json:"lsn" doc:"number of the record"`
	Data []byte      `json:"data" doc:"its bytes in base64"`
	Time time.Time   `json:"time,omitzero" doc:"in a queue: of the Put"`
}

func (l catLine) String() string { return string(l.Data) }

func runCat(ctx context.Context, out printer, log content.Log, stream string, args []string) (int, error) {
	lsns := make([]segment.LSN, len(args))
	for i, arg := range args {
		n, err := strconv.ParseUint(arg, 10, 64)
		if err != nil || n == 0 {
			return exitError, fmt.Errorf("cat: %q is no LSN: want a number from 1 on", arg)
		}
		lsns[i] = segment.LSN(n)
	}
	if stream != "" {
		set, st, err := log.ReadStream(stream)
		if err != nil {
			return exitError, err
		}
		defer set.Close()
		return catRecords(out, lsns, func(lsn segment.LSN) (catLine, error) {
			data, err := st.Read(lsn, []byte{})
			return catLine{LSN: lsn, Data: data}, err
		})
	}
	records, err := log.Lookup(ctx)
	if err != nil {
		return exitError, err
	}
	defer records.Close()
	if records.IsSet {
		out.warn("%s is a set of streams: without -stream, cat writes the ops in its log", log.Path)
	}
	return catRecords(out, lsns, func(n segment.LSN) (catLine, error) {
		lsn, err := records.LSNOf(n)
		if err != nil {
			return catLine{}, err
		}
		data, err := records.Read(ctx, lsn)
		line := catLine{LSN: lsn, Data: data}
		if err == nil && records.IsQueue {
			line.Time, line.Data, err = content.ItemOf(data)
		}
		return line, err
	})
}

func catRecords(out printer, lsns []segment.LSN, read func(segment.LSN) (catLine, error)) (int, error) {
	exit := exitSound
	for _, lsn := range lsns {
		line, err := read(lsn)
		if err == nil {
			err = out.put(line)
		}
		switch {
		case err == nil:
		case errors.Is(err, segment.ErrCorrupt):
			exit = exitCorrupt
		case errors.Is(err, wal.ErrTruncated), errors.Is(err, wal.ErrNotFound):
			exit = max(exit, exitError)
		default:
			return exitError, err
		}
		if err != nil {
			out.warn("record %d: %s", lsn, err.Error())
		}
	}
	return exit, nil
}
