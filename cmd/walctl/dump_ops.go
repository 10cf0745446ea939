package main

import (
	"fmt"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/segment"
)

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

// line ends the line of a record with the op. data prints its body.
func (l *opLine) line(data dataFormat) string {
	if l.Body == nil {
		return l.text + "\n"
	}
	return l.text + data.text(l.Body)
}
