package main

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file has the lines that dump prints.

type recordLine struct {
	_       struct{}      `doc:"a record"`
	LSN     segment.LSN   `json:"lsn" doc:"number of the record"`
	Data    []byte        `json:"data,omitzero" doc:"its bytes in base64; left out with -decode"`
	Decoded *string       `json:"decoded,omitempty" doc:"with -decode: the text for the data"`
	More    bool          `json:"more,omitempty" doc:"true: the next record or meta belongs to the same batch"`
	Offset  int64         `json:"offset,omitempty" doc:"with -groups: where it begins in the file, in bytes"`
	Dead    bool          `json:"dead,omitempty" doc:"with -groups, true: it is not part of the log any more"`
	Codec   segment.Codec `json:"codec,omitempty" doc:"with -groups: how data is stored; the sum of 1 for s2, 2 for zstd, and 4 for encrypted"`
	Op      *opLine       `json:"op,omitempty" doc:"in a set of streams: the data, decoded"`
	Time    time.Time     `json:"time,omitzero" doc:"in a queue: of the Put. The item is data without its first 8 bytes"`

	format dataFormat
	why    string // it is dead
}

func (l recordLine) String() string {
	label := at(l.Offset) + fmt.Sprintf("record %d%s%s%s", l.LSN, moreText(l.More), codecText(l.Codec), l.why)
	if !l.Time.IsZero() {
		label += ", put " + words.Time(l.Time.UnixNano())
	}
	if l.Decoded != nil {
		return label + ": " + *l.Decoded + "\n"
	}
	if l.Op != nil {
		return label + ": " + l.Op.line(l.format)
	}
	return label + l.format.text(l.payload())
}

// payload returns the data, without the time of an item.
func (l recordLine) payload() []byte {
	if l.Time.IsZero() {
		return l.Data
	}
	return l.Data[queuefmt.HeaderSize:]
}

type metaLine struct {
	_      struct{}      `doc:"a meta; it replaces the one before"`
	Meta   []byte        `json:"meta" doc:"its bytes in base64"`
	Next   segment.LSN   `json:"next" doc:"number of the next record"`
	More   bool          `json:"more,omitempty" doc:"true: the next record or meta belongs to the same batch"`
	Offset int64         `json:"offset,omitempty" doc:"with -groups: where it begins in the file, in bytes"`
	Codec  segment.Codec `json:"codec,omitempty" doc:"with -groups: as in a record"`

	format dataFormat
	why    string // it is dead
}

func (l metaLine) String() string {
	label := at(l.Offset) + "meta" + moreText(l.More) + codecText(l.Codec) + l.why
	if root, err := streamop.DecodeRoot(l.Meta); err == nil && streamop.IsRoot(l.Meta) && l.format == asExcerpt {
		return fmt.Sprintf("%s: the set starts at record %d; recaps repeat the records before %d\n", label, root.Start, root.Covered)
	}
	if machine, ok := describeMachine(l.Meta); ok && l.format == asExcerpt {
		return label + ": " + machine.String()
	}
	if ledger, err := queuefmt.ParseLedger(l.Meta); err == nil && l.format == asExcerpt {
		return label + ": " + ledgerText(ledger)
	}
	return label + l.format.text(l.Meta)
}

type lostLine struct {
	_    struct{}        `doc:"records that are damaged or missing"`
	Lost [2]*segment.LSN `json:"lost" doc:"numbers of the first and the last one; the last is null if it is not known, and first - 1 if only a meta may be missing"`
	Why  string          `json:"why" doc:"the reason"`

	text string
}

func newLostLine(p logdir.Piece) lostLine {
	l := lostLine{Lost: [2]*segment.LSN{&p.LSN, &p.Last}, Why: p.Why.Error(), text: lostText(p)}
	if p.Last == recovery.Unknown {
		l.Lost[1] = nil
	}
	return l
}

// lostText says what is missing, and why.
func lostText(p logdir.Piece) string {
	lost := recovery.Piece{LSN: p.LSN, Last: p.Last, Why: p.Why}
	var c *segment.CorruptError
	if !errors.As(p.Why, &c) {
		return words.Gap(lost) + ": " + p.Why.Error()
	}
	lost.Path = c.Path
	lost.Offset = c.Offset
	return strings.TrimSuffix(damageOf(lost).String(), "\n")
}

func (l lostLine) String() string { return l.text + "\n" }

type droppedLine struct {
	_       struct{}       `doc:"records that the log's program has truncated meanwhile"`
	Dropped [2]segment.LSN `json:"dropped" doc:"numbers of the first and the last one"`
	Again   bool           `json:"again" doc:"true: they were printed or dropped before, and other records get their numbers now"`
}

func (l droppedLine) String() string {
	if l.Again {
		return fmt.Sprintf("truncated: %s; the next record gets LSN %d again\n", words.Range(l.Dropped), l.Dropped[0])
	}
	return fmt.Sprintf("truncated before they were read: %s\n", words.Range(l.Dropped))
}

type failedLine struct {
	_      struct{} `doc:"dump has ended early; import refuses this line"`
	Failed string   `json:"failed" doc:"why the next record cannot be decoded"`
}

func (l failedLine) String() string { return l.Failed + "\n" }

// at begins a line of -groups.
func at(off int64) string {
	if off == 0 {
		return ""
	}
	return fmt.Sprintf("    %d ", off)
}

func moreText(more bool) string {
	if more {
		return ", more"
	}
	return ""
}

func codecText(c segment.Codec) string {
	if c == 0 {
		return ""
	}
	return ", " + c.String()
}

// nonNil returns data, which is in JSON even if it is empty.
func nonNil(data []byte) []byte {
	if data == nil {
		return []byte{}
	}
	return data
}

// dataFormat is a way to print data for people.
type dataFormat uint8

const (
	asExcerpt dataFormat = iota
	inHex                // all of it
)

const excerpt = 64 // bytes of a record that are printed without -x

// text ends a line with data.
func (f dataFormat) text(data []byte) string {
	size := ", " + words.Count(len(data), "byte")
	switch {
	case len(data) == 0:
		return size + "\n"
	case f == inHex:
		return size + "\n      " + strings.ReplaceAll(strings.TrimSpace(hex.Dump(data)), "\n", "\n      ") + "\n"
	case len(data) > excerpt:
		return fmt.Sprintf("%s: %q...\n", size, data[:excerpt])
	}
	return fmt.Sprintf("%s: %q\n", size, data)
}

// opLine is the op in a record of the log.
type opLine struct {
	_    struct{} `doc:"the \"op\" of a record of a set of streams"`
	Kind string   `json:"kind" doc:"append, move, meta, front, back, reset, delete, describe, places, recap, pad or lost; \"invalid\": the record is no op"`
	ID   uint64   `json:"id,omitempty" doc:"number of the stream; a name that is used again has another one"`
	picture.Name
	LSN  segment.LSN `json:"lsn,omitempty" doc:"an LSN of the stream: of the record, the first one, or after back and reset the next one"`
	Body []byte      `json:"body,omitzero" doc:"the record of an append or a move, or the meta of the stream, in base64"`

	text string
}

// line ends the line of a record with the op. data prints its body.
func (l *opLine) line(data dataFormat) string {
	if l.Body == nil {
		return l.text + "\n"
	}
	return l.text + data.text(l.Body)
}

// newOpLine decodes a record of the log. The error is that of a compressed body.
func newOpLine(names content.StreamNames, record []byte, c *codec.Codec) (_ *opLine, err error) {
	var o streamop.Op
	if err := o.Decode(record); err != nil {
		return &opLine{Kind: "invalid", text: err.Error()}, nil
	}
	if o.Method != 0 {
		o.Body, err = c.Decompress(nil, o.Method, o.Body)
		if err != nil {
			return nil, err
		}
	}
	names.Learn(&o)
	l := &opLine{Kind: o.Kind.String(), ID: o.Stream, Name: picture.NameOf(names[o.Stream]), LSN: o.LSN}
	l.text = fmt.Sprintf("%v %q", o.Kind, l.Text)
	if l.Text == "" {
		l.text = fmt.Sprintf("%v stream %d", o.Kind, o.Stream)
	}
	switch o.Kind {
	case streamop.Append:
		l.text = fmt.Sprintf("%s, LSN %d", l.text, o.LSN)
		l.Body = o.Body
	case streamop.Move:
		l.text = fmt.Sprintf("%s, LSN %d, from record %d", l.text, o.LSN, o.Arg)
		l.Body = o.Body
	case streamop.Meta:
		l.Body = o.Body
	case streamop.Front, streamop.Places:
		l.text += fmt.Sprintf(", first LSN %d", o.LSN)
	case streamop.Back, streamop.Reset:
		l.text += fmt.Sprintf(", next LSN %d", o.LSN)
	case streamop.Describe:
		l.text += fmt.Sprintf(", stream %d, first LSN %d, next LSN %d", o.Stream, o.LSN, o.Arg)
	case streamop.Recap:
		l.text = fmt.Sprintf("recap from record %d on, %s", o.LSN, words.Count(o.Size, "byte"))
		l.LSN = 0
	case streamop.Pad, streamop.Lost:
		l.text = l.Kind
	}
	return l, nil
}
