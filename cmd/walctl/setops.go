package main

import (
	"bytes"
	"fmt"

	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/streamop"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// This file is dump for a set of streams: the ops in its log, or the records of one stream.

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

// streamNames has the names of the streams by their numbers.
type streamNames map[uint64]string

// namesIn returns the names of the streams of the set in dir. It reads only the recaps and the ops
// after them. Damage makes it miss names.
func (t *tool) namesIn(dir string) streamNames {
	names := streamNames{}
	l, err := wal.Open(dir, &wal.Options{FS: t.fsys, ReadOnly: true, Codec: (*wal.Codec)(t.codec)})
	if err != nil {
		return names
	}
	defer l.Close()
	for meta := l.Meta(); !names.read(l, meta) && !bytes.Equal(meta, l.Meta()); meta = l.Meta() { // the writer has dropped recaps
	}
	return names
}

// read learns the names from the ops that the root in meta leads to. It reports whether it could read
// all since the start of the set.
func (n streamNames) read(l *wal.Log, meta []byte) bool {
	root, err := streamop.DecodeRoot(meta)
	if err != nil {
		return false
	}
	var o, recap streamop.Op
	whole := true
	for record, err := range l.Records(root.Covered) {
		if whole = err == nil; whole && o.Decode(record.Data) == nil {
			n.learn(&o)
		}
	}
	for pos := root.Recap; pos != 0; pos = recap.Arg {
		record, err := l.Read(pos, nil)
		if err != nil || recap.Decode(record) != nil || recap.Kind != streamop.Recap || recap.Arg >= pos {
			return whole && pos < root.Start
		}
		for ops := recap.Body; len(ops) > 0; n.learn(&o) {
			ops, _ = o.DecodeBrief(ops) // after an error there is no rest
		}
	}
	return whole
}

func (n streamNames) learn(o *streamop.Op) {
	if o.Kind != streamop.Describe {
		return
	}
	if d, err := streamop.DecodeDescription(o.Body); err == nil {
		n[o.Stream] = d.Name
	}
}

// opOf decodes a record of the log. The error is that of a compressed body.
func (n streamNames) opOf(record []byte, c *codec.Codec) (_ *opLine, err error) {
	var o streamop.Op
	if err := o.Decode(record); err != nil {
		return &opLine{Kind: "invalid", text: err.Error()}, nil
	}
	if o.Method != 0 {
		if o.Body, err = c.Decompress(nil, o.Method, o.Body); err != nil {
			return nil, err
		}
	}
	n.learn(&o)
	l := &opLine{Kind: o.Kind.String(), ID: o.Stream, Name: picture.NameOf(n[o.Stream]), LSN: o.LSN}
	if l.text = fmt.Sprintf("%v %q", o.Kind, l.Text); l.Text == "" {
		l.text = fmt.Sprintf("%v stream %d", o.Kind, o.Stream)
	}
	switch o.Kind {
	case streamop.Append:
		l.text, l.Body = fmt.Sprintf("%s, LSN %d", l.text, o.LSN), o.Body
	case streamop.Move:
		l.text, l.Body = fmt.Sprintf("%s, LSN %d, from record %d", l.text, o.LSN, o.Arg), o.Body
	case streamop.Meta:
		l.Body = o.Body
	case streamop.Front, streamop.Places:
		l.text += fmt.Sprintf(", first LSN %d", o.LSN)
	case streamop.Back, streamop.Reset:
		l.text += fmt.Sprintf(", next LSN %d", o.LSN)
	case streamop.Describe:
		l.text += fmt.Sprintf(", stream %d, first LSN %d, next LSN %d", o.Stream, o.LSN, o.Arg)
	case streamop.Recap:
		l.text, l.LSN = fmt.Sprintf("recap from record %d on, %s", o.LSN, count(o.Size, "byte")), 0
	case streamop.Pad, streamop.Lost:
		l.text = l.Kind
	}
	return l, nil
}

// line ends the line of a record with the op.
func (l *opLine) line(inHex bool) string {
	if l.Body == nil {
		return l.text + "\n"
	}
	return l.text + dataText(l.Body, inHex)
}

// dumpStream prints the meta and the records of one stream.
func (d *dumper) dumpStream(dir string) (int, error) {
	set, st, err := d.openStream(dir, d.stream)
	if err != nil {
		return exitError, err
	}
	defer set.Close()
	first, last := st.Bounds()
	d.first = first
	if d.last != 0 {
		d.from = d.firstOfLast(last)
	}
	r := &streamReader{tool: d.tool, stream: st, follow: d.follow}
	return d.records(func(yield func(piece, error) bool) {
		if meta := st.Meta(); meta != nil && !yield(piece{kind: pieceMeta, lsn: first, data: meta, old: true}, nil) {
			return
		}
		for p, err := range r.pieces(d.from) {
			if !yield(p, err) {
				return
			}
			if d.follow && d.decoder == nil && d.stdout.Flush() != nil { // the next record may be long in coming
				return // the caller sees the error when it flushes
			}
		}
	})
}
