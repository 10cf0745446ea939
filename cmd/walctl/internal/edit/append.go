package edit

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// MayAppend refuses a log whose records are no lines. The caller of [Append] asks it before it opens the input.
func MayAppend(ctx context.Context, log content.Log) error {
	k := kindOf(ctx, log)
	if k.Grant != 0 {
		return fmt.Errorf("append: %s has %s: %s", log.Path, k.Name, words.For(k).NoAppend)
	}
	return nil
}

// AppendOptions are the options of [Append].
type AppendOptions struct {
	Name        string // of the input, for errors
	Batch       int    // lines in a batch; at least 1
	SegmentSize int64  // in bytes
}

// Appended is the result of [Append].
type Appended struct {
	_       struct{}    `doc:"what was appended"`
	Bytes   int64       `json:"bytes" doc:"bytes of their data"`
	First   segment.LSN `json:"first" doc:"first LSN, or the next one if there was no line"`
	Last    segment.LSN `json:"last" doc:"last LSN; first less one if there was no line"`
	Seconds float64     `json:"seconds" doc:"how long it took until all were durable"`
}

// Append appends each line of in as a record, and creates the log if there is none. The result has the durable
// records, also after an error. It is nil if the log could not be opened.
func Append(log content.Log, in *bufio.Scanner, o AppendOptions) (*Appended, error) {
	strict, err := log.Keys.StrictCodec()
	if err != nil {
		return nil, err
	}
	l, err := wal.Open(log.Path, &wal.Options{FS: log.FS, SegmentSize: o.SegmentSize, Codec: strict})
	if err != nil {
		return nil, log.Explain(err)
	}
	first := l.LastLSN() + 1
	start := time.Now()
	a := appender{log: l, opts: o}
	appendErr := a.appendLines(in)
	syncErr := l.Sync()
	result := &Appended{Bytes: a.bytes, First: first, Last: l.DurableLSN(), Seconds: time.Since(start).Seconds()}
	closeErr := l.Close()
	return result, cmp.Or(appendErr, syncErr, closeErr)
}

type appender struct {
	log  *wal.Log
	opts AppendOptions

	lines int // read so far
	bytes int64
}

// appendLines appends every line of in. It does not wait until they are durable.
func (a *appender) appendLines(in *bufio.Scanner) error {
	var b wal.Batch
	in.Buffer(make([]byte, 64<<10), wal.DefaultMaxRecordSize+len("\r\n"))
	for in.Scan() && in.Err() == nil { // after a failed read, Scan would return the part of a line
		line := in.Bytes()
		if len(line) > wal.DefaultMaxRecordSize {
			return a.tooLong()
		}
		a.lines++
		a.bytes += int64(len(line))
		b.Add(line)
		if b.Len() == a.opts.Batch {
			if err := a.appendBatch(&b); err != nil {
				return err
			}
		}
	}
	switch err := in.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return a.tooLong()
	case err != nil:
		return fmt.Errorf("append: %s, line %d: %w", a.opts.Name, a.lines+1, err)
	}
	if b.Len() > 0 {
		return a.appendBatch(&b)
	}
	return nil
}

func (a *appender) tooLong() error {
	return fmt.Errorf("append: %s, line %d: longer than %d bytes", a.opts.Name, a.lines+1, wal.DefaultMaxRecordSize)
}

func (a *appender) appendBatch(b *wal.Batch) error {
	if _, err := a.log.AppendBatchAsync(b); err != nil {
		return fmt.Errorf("append: %s, line %d: %w", a.opts.Name, a.lines, err)
	}
	b.Reset()
	return nil
}
