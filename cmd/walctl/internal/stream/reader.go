package stream

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/tidemark/tidemark/cmd/walctl/internal/text"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// ErrCutOff means that the stream lacks its end or its beginning.
var ErrCutOff = errors.New("the stream is cut off")

// Reader reads a stream in either form.
type Reader struct {
	// Snapshot gets the bytes of the snapshot file, if the stream has one. The default drops them.
	Snapshot io.Writer

	next LSN

	// The binary form.
	in  *bufio.Reader
	off int64
	buf bytes.Buffer

	// JSON.
	lines   *lines
	objects *json.Decoder // nil: it is no JSON
	begun   bool          // the first line of an export was read, and its last line was not
}

// NewReader returns a Reader for in. The error is that of in, or says that in is no stream. JSON may
// be in any encoding that [text.Reader] reads.
func NewReader(in io.Reader) (*Reader, error) {
	r := &Reader{Snapshot: io.Discard, in: bufio.NewReader(in), off: int64(len(magic))}
	head, err := r.in.Peek(len(magic))
	if string(head) == magic {
		_, err = r.in.Discard(len(magic))
		return r, err
	}
	if err != nil && err != io.EOF {
		return nil, err
	}
	r.lines = &lines{in: bufio.NewReader(text.Reader(r.in)), mostData: mostData}
	r.objects = json.NewDecoder(r.lines)
	switch head, err = r.lines.first(); {
	case err == io.EOF:
		return nil, fmt.Errorf("%w: it is empty", ErrCutOff)
	case err != nil:
		return nil, err
	case bytes.IndexByte(head[:min(len(head), 2)], 0) >= 0:
		return nil, errors.New("this is no stream of a log, or is JSON in an unknown encoding: want UTF-8, or UTF-16 with a byte-order mark")
	case head[0] == '{':
		return r, nil
	case head[0] == '[':
		return nil, errors.New("this is an array of JSON, want one object a line: convert it with jq -c '.[]'")
	case bytes.HasPrefix(head, []byte(magic)):
		return nil, errors.New(`the binary stream was saved as text, as ">" of PowerShell does, and that has changed its bytes: ` +
			`export it again, and pass the name of the file as OUT`)
	}
	return nil, fmt.Errorf("this is no stream of a log: it begins with %q, want %q or an object of JSON", head[:min(len(head), len(magic))], magic)
}

// Read returns the next piece. Its data is valid until the next call. At the end the error is
// io.EOF, and [Reader.Next] says which LSN comes next.
func (r *Reader) Read() (p recovery.Piece, err error) {
	read := r.readItem
	if r.objects != nil {
		read = r.readObject
	}
	for isPiece := false; !isPiece && err == nil; {
		p, isPiece, err = read()
	}
	if err == nil && (!p.Codec.Suits(segment.TypeRecord) || p.Kind == recovery.PieceMeta && !p.Codec.Suits(segment.TypeMeta)) {
		err = fmt.Errorf("data with the codec %d, which this version does not know", p.Codec)
	}
	switch {
	case err == nil || err == io.EOF:
		return p, err
	case r.objects != nil:
		return p, fmt.Errorf("line %d: %w", r.lines.number, err)
	}
	return p, fmt.Errorf("at %d of the stream: %w", r.off, err)
}

// Next returns the LSN after the last record. It is 0 if that is not known.
func (r *Reader) Next() LSN { return r.next }

func (r *Reader) readItem() (p recovery.Piece, isPiece bool, err error) {
	b, err := r.verified()
	if err != nil {
		return p, false, err
	}
	lsn, data := LSN(binary.LittleEndian.Uint64(b[8:])), b[headSize:]
	p = recovery.Piece{LSN: lsn, Data: data, More: b[5]&flagMore != 0}
	kind := b[4]
	if kind == kindEncodedRecord || kind == kindEncodedMeta {
		p.Codec = segment.Codec(b[5] >> codecShift)
	}
	switch {
	case kind == kindRecord, kind == kindEncodedRecord:
		lsn++
	case kind == kindMeta, kind == kindEncodedMeta:
		p.Kind = recovery.PieceMeta
	case kind == kindGap && len(data) >= 8:
		p.Kind, p.Last, p.Data = recovery.PieceGap, LSN(binary.LittleEndian.Uint64(data)), nil
		p.Why = errors.New(string(data[8:]))
	case kind == kindSnapshot:
		_, err = r.Snapshot.Write(data)
		return p, false, err
	case kind == kindEnd:
		err = io.EOF
		if r.hasSecondStream() {
			err = errors.New("a second stream follows the end of the first: import one at a time")
		}
	default:
		return p, false, fmt.Errorf("an item of kind %d, which this version does not know", kind)
	}
	r.next = lsn
	return p, err == nil, err
}

// hasSecondStream reports whether a stream in either form follows the end. Other bytes may be padding.
func (r *Reader) hasSecondStream() bool {
	after, _ := r.in.Peek(r.in.Size())
	after = bytes.TrimLeft(after, "\x00 \t\r\n\ufeff")
	return bytes.HasPrefix(after, []byte(magic)) || bytes.HasPrefix(after, []byte("{"))
}

// verified returns the next item, without its checksum.
func (r *Reader) verified() ([]byte, error) {
	const damaged = "the file is damaged, or was copied as text"
	r.buf.Reset()
	if err := r.fill(headSize); err != nil {
		return nil, err
	}
	n := binary.LittleEndian.Uint32(r.buf.Bytes())
	if n > segment.MaxData {
		return nil, fmt.Errorf("an item of %d bytes, want at most %d: %s", n, segment.MaxData, damaged)
	}
	if err := r.fill(headSize + int(n) + 8); err != nil {
		return nil, err
	}
	b := r.buf.Bytes()
	end := len(b) - 8
	if got, want := binary.LittleEndian.Uint64(b[end:]), segment.Hash(b[:end]); got != want {
		return nil, fmt.Errorf("checksum %016x, want %016x: %s", got, want, damaged)
	}
	r.off += int64(len(b))
	return b[:end], nil
}

// fill reads until buf has n bytes. So a wrong length takes no more memory than the stream has
// bytes.
func (r *Reader) fill(n int) error {
	_, err := io.CopyN(&r.buf, r.in, int64(n-r.buf.Len()))
	if err == io.EOF {
		return ErrCutOff
	}
	return err
}

func (r *Reader) readObject() (p recovery.Piece, isPiece bool, err error) {
	var l object
	r.lines.otherBytes = 0
	switch err := l.decode(r.objects, r.lines); {
	case err == io.ErrUnexpectedEOF:
		return p, false, ErrCutOff
	case err == io.EOF && r.begun:
		return p, false, fmt.Errorf("%w: the last line of the export is missing", ErrCutOff)
	case err != nil:
		return p, false, err
	}
	if err := l.check(); err != nil {
		return p, false, err
	}
	if l.Next != 0 {
		r.next = l.Next
	}
	if p, isPiece = r.pieceOf(l); !isPiece {
		err = r.note(l.line)
	}
	return p, isPiece, err
}

// pieceOf returns the record, the meta or the gap in l.
func (r *Reader) pieceOf(l object) (p recovery.Piece, ok bool) {
	if l.Data = cmp.Or(l.Data, l.Stored); l.StoredMeta != nil {
		l.Meta, r.next = l.StoredMeta, cmp.Or(l.LSN, r.next)
	}
	switch {
	case l.Data != nil:
		if l.LSN == 0 { // a program need not number its records
			l.LSN = max(r.next, 1)
		}
		r.next = l.LSN + 1
		return recovery.Piece{LSN: l.LSN, Data: *l.Data, More: l.More, Codec: l.Codec}, true
	case l.Meta != nil:
		return recovery.Piece{Kind: recovery.PieceMeta, LSN: r.next, Data: *l.Meta, More: l.More, Codec: l.Codec}, true
	case l.Lost != nil:
		p = recovery.Piece{Kind: recovery.PieceGap, LSN: *l.Lost[0], Last: recovery.Unknown, Why: errors.New(l.Why)}
		if last := l.Lost[1]; last != nil {
			p.Last = *last
			r.next = p.Last + 1
		}
		return p, true
	}
	return p, false
}

// note takes a line that has no piece.
func (r *Reader) note(l line) (err error) {
	switch {
	case l.Export == markBegin && r.begun:
		return fmt.Errorf("%w: another export begins before the last line of this one", ErrCutOff)
	case l.Export == markEnd && !r.begun:
		return fmt.Errorf("%w: the first line of the export is missing", ErrCutOff)
	case l.Export == markBegin, l.Export == markEnd:
		r.begun = !r.begun
	case l.Snapshot != nil:
		_, err = r.Snapshot.Write(l.Snapshot)
	}
	return err
}
