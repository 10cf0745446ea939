// Package stream reads and writes the records of a log as one stream of bytes, for a file or a
// pipe. There are two forms.
//
// # The stream
//
// All integers are little-endian. H is 64-bit xxHash with seed 0. The stream begins with 8 bytes,
// "TIDESTR1". Then come items:
//
//	off  name      type  meaning
//	0    length    u32   bytes of data, at most 2^30
//	4    kind      u8    1 record, 2 meta, 3 gap, 4 end, 5 snapshot,
//	                     6 encoded record, 7 encoded meta
//	5    flags     u8    bit 0 MORE: the next item belongs to the same batch;
//	                     bits 4 to 7 of kinds 6 and 7: the codec, as in a frame
//	6    -         u16   zero
//	8    lsn       u64   of the record; of a meta and of the end: the next LSN;
//	                     of a gap: its first LSN; of a snapshot: 0
//	16   data            of a record or a meta: its bytes. Of a gap: its last LSN as u64,
//	                     2^64-1 if it is not known, and then the reason as text
//	     checksum  u64   H(all bytes of the item before this one)
//
// LSNs rise by one from record to record, except for the gaps. A gap whose last LSN is the one
// before its first says that something is damaged, but no LSN is missing. The end is the last
// item. A stream without it was cut off.
//
// Encoded data has its own kinds and names, so that an older release refuses it.
//
// If the last meta names a snapshot file of etcdraft, the items before the end have the bytes of
// that file, in their order.
//
// # JSON
//
// Each line is an object:
//
//	{"next":7,"export":"begin"}                the first line, with the first LSN
//	{"lsn":7,"data":"dGlkZQ==","more":true}    a record, in base64
//	{"meta":"dm90ZQ==","next":8,"more":true}   a meta, in base64, and the next LSN
//	{"lsn":8,"stored":"…","codec":4}           an encoded record; "stored_meta" for a meta
//	{"lost":[8,9],"why":"..."}                 a gap; null for an LSN that is not known
//	{"snapshot":"ZXRjZA=="}                    bytes of the snapshot file, in base64
//	{"next":10}                                the next LSN; walctl dump writes it for a log without records
//	{"next":10,"export":"end"}                 the last line, with the next LSN
//
// "more" is there only if it is true. A stream with only one of the two "export" lines was cut
// off. A stream may have neither: people, filters and the first release write such streams. Both
// lines have "next", so that the first release reads them too.
//
// The reader refuses any other field or combination, except for the remarks of walctl dump. A
// field that is null or zero counts as absent.
//
// A field with the bytes of a record has at most 1.5 GiB of text. The rest of an object has at most
// 1 MiB, with the white space before it.
package stream

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"

	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// LSN is the number of a record.
type LSN = segment.LSN

const magic = "TIDESTR1"

// kinds of items.
const (
	kindRecord = 1 + iota
	kindMeta
	kindGap
	kindEnd
	kindSnapshot
	kindEncodedRecord
	kindEncodedMeta
)

// The values of "export" in the first and the last line of JSON.
const (
	markBegin = "begin"
	markEnd   = "end"
)

const (
	headSize   = 16
	flagMore   = 1
	codecShift = 4
)

// Writer writes a stream.
type Writer struct {
	out   *bufio.Writer
	json  bool
	began bool
	buf   []byte
}

// NewWriter returns a Writer for out, as JSON or not.
func NewWriter(out io.Writer, json bool) *Writer {
	return &Writer{out: bufio.NewWriter(out), json: json}
}

// Write writes a piece of a log.
func (w *Writer) Write(p recovery.Piece) error {
	if w.json {
		return w.line(p.LSN, lineOf(p))
	}
	flags, record, meta := byte(p.Codec)<<codecShift, byte(kindRecord), byte(kindMeta)
	if p.More {
		flags |= flagMore
	}
	if p.Codec != 0 {
		record, meta = kindEncodedRecord, kindEncodedMeta
	}
	switch p.Kind {
	case recovery.PieceRecord:
		return w.item(record, flags, p.LSN, p.Data)
	case recovery.PieceMeta:
		return w.item(meta, flags, p.LSN, p.Data)
	}
	return w.item(kindGap, 0, p.LSN, append(binary.LittleEndian.AppendUint64(nil, uint64(p.Last)), p.Why.Error()...))
}

// Snapshot writes the next bytes of the snapshot file. Call it after the last piece.
func (w *Writer) Snapshot(b []byte) error {
	if w.json {
		return w.line(0, line{Snapshot: b})
	}
	return w.item(kindSnapshot, 0, 0, b)
}

// End ends the stream. next is the LSN after the last record.
func (w *Writer) End(next LSN) error {
	var err error
	if w.json {
		err = w.line(next, line{Next: next, Export: markEnd})
	} else {
		err = w.item(kindEnd, 0, next, nil)
	}
	return errors.Join(err, w.out.Flush())
}

func (w *Writer) item(kind, flags byte, lsn LSN, data []byte) error {
	w.buf = w.buf[:0]
	if !w.began {
		w.began = true
		if _, err := w.out.WriteString(magic); err != nil {
			return err
		}
	}
	w.buf = binary.LittleEndian.AppendUint32(w.buf, uint32(len(data)))
	w.buf = append(w.buf, kind, flags, 0, 0)
	w.buf = binary.LittleEndian.AppendUint64(w.buf, uint64(lsn))
	w.buf = append(w.buf, data...)
	w.buf = binary.LittleEndian.AppendUint64(w.buf, segment.Hash(w.buf))
	_, err := w.out.Write(w.buf)
	return err
}

// line is a line of the JSON form.
type line struct {
	LSN  LSN     `json:"lsn,omitempty"`
	Data *[]byte `json:"data,omitempty"`
	Meta *[]byte `json:"meta,omitempty"`
	Next LSN     `json:"next,omitempty"`
	More bool    `json:"more,omitempty"`
	Lost *[2]any `json:"lost,omitempty"`
	Why  string  `json:"why,omitempty"`

	Stored     *[]byte       `json:"stored,omitempty"`
	StoredMeta *[]byte       `json:"stored_meta,omitempty"`
	Codec      segment.Codec `json:"codec,omitempty"`

	Snapshot []byte `json:"snapshot,omitempty"`
	Export   string `json:"export,omitempty"`
}

func lineOf(p recovery.Piece) line {
	data := append([]byte{}, p.Data...) // nil would be null
	switch {
	case p.Kind == recovery.PieceRecord && p.Codec != 0:
		return line{LSN: p.LSN, Stored: &data, Codec: p.Codec, More: p.More}
	case p.Kind == recovery.PieceMeta && p.Codec != 0: // with "next", an older release would pass the line
		return line{LSN: p.LSN, StoredMeta: &data, Codec: p.Codec, More: p.More}
	case p.Kind == recovery.PieceRecord:
		return line{LSN: p.LSN, Data: &data, More: p.More}
	case p.Kind == recovery.PieceMeta:
		return line{Meta: &data, Next: p.LSN, More: p.More}
	}
	lost := [2]any{p.LSN, nil}
	if p.Last != recovery.Unknown {
		lost[1] = p.Last
	}
	return line{Lost: &lost, Why: p.Why.Error()}
}

// line writes l. If the stream has no line yet, it begins at the LSN first.
func (w *Writer) line(first LSN, l line) error {
	enc := json.NewEncoder(w.out)
	enc.SetEscapeHTML(false)
	if !w.began {
		w.began = true
		if err := enc.Encode(line{Next: max(first, 1), Export: markBegin}); err != nil {
			return err
		}
	}
	return enc.Encode(l)
}
