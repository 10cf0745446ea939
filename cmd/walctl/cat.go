package main

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"time"

	"github.com/tidemark/tidemark/internal/human"
	"github.com/tidemark/tidemark/internal/queuefmt"
	"github.com/tidemark/tidemark/internal/streamop"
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

In a queue, the LSN is the ID of an item. cat writes the item as it was put, without
the time that its record begins with.`,
	examples: []example{
		{"walctl cat DIR 4711 > record", "saves one record"},
		{"walctl cat -json DIR 4711 4712", "prints two records as JSON"},
		{"walctl cat -stream orders DIR 12", "prints record 12 of the stream \"orders\""},
	},
	keys:   keysToRead,
	prints: []any{catLine{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		var stream string
		streamFlag(flags, &stream, "read the stream with this `NAME`")
		return func(args []string) (int, error) { return t.cat(args[0], stream, args[1:]) }
	},
}

type catLine struct {
	_    struct{}    `doc:"a record"`
	LSN  segment.LSN `json:"lsn" doc:"number of the record"`
	Data []byte      `json:"data" doc:"its bytes in base64"`
	Time time.Time   `json:"time,omitzero" doc:"in a queue: of the Put"`
}

func (l catLine) String() string { return string(l.Data) }

func (t *tool) cat(dir, stream string, args []string) (int, error) {
	lsns := make([]segment.LSN, len(args))
	for i, arg := range args {
		n, err := human.Uint(arg, math.MaxUint64)
		if err != nil || n == 0 {
			return exitError, fmt.Errorf("cat: %q is no LSN: want a number from 1 on", arg)
		}
		lsns[i] = segment.LSN(n)
	}
	if stream != "" {
		set, st, err := t.openStream(dir, stream)
		if err != nil {
			return exitError, err
		}
		defer set.Close()
		return t.catRecords(lsns, func(lsn segment.LSN) (catLine, error) {
			data, err := st.Read(lsn, []byte{})
			return catLine{LSN: lsn, Data: data}, err
		})
	}
	read := func(lsn segment.LSN) ([]byte, error) { return t.readDamaged(dir, lsn) }
	l, err := wal.Open(dir, &wal.Options{FS: t.fsys, ReadOnly: true, Codec: (*wal.Codec)(t.codec)})
	if err == nil {
		defer l.Close()
		if streamop.IsRoot(l.Meta()) {
			fmt.Fprintf(t.stderr, "walctl: %s is a set of streams: without -stream, cat writes the ops in its log\n", dir)
		}
		read = func(lsn segment.LSN) ([]byte, error) {
			data, err := l.Read(lsn, []byte{})
			if errors.Is(err, segment.ErrCorrupt) { // the damage may be on the way to the record
				if found, ferr := t.readDamaged(dir, lsn); ferr == nil {
					return found, nil
				}
			}
			return data, err
		}
	} else if !errors.Is(err, segment.ErrCorrupt) {
		return exitError, t.notOpen(dir, err)
	} else if _, err := t.readFiles(dir); err != nil {
		return exitError, err
	}
	isQueue := err == nil && queuefmt.IsLedger(l.Meta()) || err != nil && t.isQueue(dir, nil)
	return t.catRecords(lsns, func(lsn segment.LSN) (catLine, error) {
		data, err := read(lsn)
		line := catLine{LSN: lsn, Data: data}
		if err == nil && isQueue {
			line.Time, line.Data, err = itemOf(data)
		}
		return line, err
	})
}

func (t *tool) catRecords(lsns []segment.LSN, read func(segment.LSN) (catLine, error)) (int, error) {
	exit := exitSound
	for _, lsn := range lsns {
		line, err := read(lsn)
		if err == nil {
			err = t.put(line)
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
			fmt.Fprintf(t.stderr, "walctl: record %d: %s\n", lsn, plain(err))
		}
	}
	return exit, nil
}

// readDamaged returns the data of a record of a damaged log.
func (t *tool) readDamaged(dir string, lsn segment.LSN) ([]byte, error) {
	r := &reader{tool: t, dir: dir, from: lsn, rescue: true}
	for p, err := range r.pieces() {
		switch {
		case err != nil:
			return nil, err
		case p.kind == pieceRecord && p.lsn == lsn:
			p, err = t.decoded(p)
			return append([]byte{}, p.data...), err
		case p.kind == pieceLost && p.lsn <= lsn && lsn <= p.last:
			return nil, p.why
		case p.kind == pieceRecord && p.lsn > lsn:
			return nil, wal.ErrTruncated
		}
	}
	return nil, wal.ErrNotFound
}
