package human

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf16"
	"unicode/utf8"
)

// mark is the byte-order mark in UTF-8.
const mark = "\xef\xbb\xbf"

// ErrForm matches the errors about the encoding or the line ends of a text.
var ErrForm = errors.New("text in an unclear form")

// ErrHalfCharacter means that a text in UTF-16 is cut off. It matches [ErrForm].
var ErrHalfCharacter error = formError("the text is in UTF-16, and ends within a character")

type formError string

func (e formError) Error() string      { return string(e) }
func (formError) Is(target error) bool { return target == ErrForm }

// Decode returns a reader of the text of in, in UTF-8 and without a leading byte-order mark. It
// keeps the line ends, and any bytes that are not UTF-16. found names the encoding if in has a mark.
//
// Decode waits for the first line of in, but no longer. It refuses UTF-32, and UTF-16 that has no
// mark.
func Decode(in io.Reader) (text *bufio.Reader, found string, err error) {
	r := bufio.NewReaderSize(in, 64<<10)
	head, err := firstLine(r)
	if err != nil { // r reports an error only once
		r = bufio.NewReaderSize(io.MultiReader(bytes.NewReader(head), failing{err}), 64<<10)
	}
	has := func(prefix string) bool { return bytes.HasPrefix(head, []byte(prefix)) }
	var order binary.ByteOrder
	switch {
	case has("\xff\xfe\x00\x00"), has("\x00\x00\xfe\xff"):
		return nil, "", formError("the text is in UTF-32: save it as UTF-8")
	case has("\xff\xfe"):
		order = binary.LittleEndian
	case has("\xfe\xff"):
		order = binary.BigEndian
	case has(mark):
		_, err = r.Discard(len(mark))
		return r, "UTF-8 with a byte-order mark", err
	case likeUTF16(head):
		return nil, "", formError("the text looks like UTF-16 without a byte-order mark: save it as UTF-8")
	default:
		return r, "", nil
	}
	_, err = r.Discard(2)
	return bufio.NewReaderSize(&utf16Reader{in: r, order: order}, 64<<10), "UTF-16", err
}

// firstLine waits until r has a newline or is full, and returns all that r has. It consumes nothing.
func firstLine(r *bufio.Reader) ([]byte, error) {
	for seen := 0; ; {
		_, err := r.Peek(seen + 1)
		head, _ := r.Peek(r.Buffered())
		if err != nil || len(head) == r.Size() || bytes.IndexByte(head[seen:], '\n') >= 0 {
			return head, err
		}
		seen = len(head)
	}
}

type failing struct{ err error }

func (f failing) Read([]byte) (int, error) { return 0, f.err }

// likeUTF16 reports whether data is more likely text in UTF-16 than anything else. Such a text has
// no control characters. Half of it is ASCII, or it has another script and newlines of two bytes.
func likeUTF16(data []byte) bool {
	if bytes.IndexByte(data, 0) < 0 {
		return false
	}
	script := bytes.ContainsFunc(data, func(r rune) bool { return r > '~' || r != 0 && isControl(r) })
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		var ascii, newlines, controls int
		for i := 0; i+1 < len(data); i += 2 {
			switch r := rune(order.Uint16(data[i:])); {
			case isControl(r):
				controls++
			case r == '\n':
				newlines++
				fallthrough
			case r < utf8.RuneSelf:
				ascii++
			}
		}
		if controls == 0 && ascii >= 2 && (4*ascii >= len(data) || script && 2*newlines > bytes.Count(data, []byte{'\n'})) {
			return true
		}
	}
	return false
}

func isControl(r rune) bool { return r < ' ' && r != '\t' && r != '\n' && r != '\r' }

// utf16Reader turns UTF-16 into UTF-8.
type utf16Reader struct {
	in    *bufio.Reader
	order binary.ByteOrder
	out   bytes.Buffer
	last  rune
	err   error // follows out
}

// narrowCRLF is a CRLF of two bytes, read as little-endian UTF-16. Unicode has no such character.
const narrowCRLF = 0x0a0d

// Read waits for in only if it has nothing to return.
func (u *utf16Reader) Read(p []byte) (int, error) {
	for u.err == nil && (u.out.Len() == 0 || u.out.Len() < len(p) && u.hasRune()) {
		var r rune
		if r, u.err = u.next(); u.err == nil {
			u.out.WriteRune(r)
		}
	}
	if u.out.Len() == 0 {
		return 0, u.err
	}
	return u.out.Read(p)
}

func (u *utf16Reader) hasRune() bool {
	b, _ := u.in.Peek(min(4, u.in.Buffered()))
	return len(b) == 4 || len(b) >= 2 && !utf16.IsSurrogate(rune(u.order.Uint16(b)))
}

func (u *utf16Reader) next() (rune, error) {
	b, err := u.in.Peek(2)
	if err == nil && utf16.IsSurrogate(rune(u.order.Uint16(b))) {
		b, err = u.in.Peek(4)
	}
	if err == io.EOF && len(b) > 0 {
		return 0, ErrHalfCharacter
	} else if err == io.EOF && u.last == narrowCRLF && u.order == binary.LittleEndian {
		return 0, formError("the text begins in UTF-16, and ends in another encoding: save it as UTF-8")
	} else if err != nil {
		return 0, err
	}
	r := rune(u.order.Uint16(b))
	if len(b) == 4 {
		if r = utf16.DecodeRune(r, rune(u.order.Uint16(b[2:]))); r == utf8.RuneError {
			return 0, formError("the text is in UTF-16, and has half of a surrogate pair")
		}
	}
	u.last = r
	_, err = u.in.Discard(len(b))
	return r, err
}

// Text returns a file of settings or keys as UTF-8 whose lines end in "\n". No line starts with a
// byte-order mark, so the file may be several that were joined.
func Text(data []byte) ([]byte, error) {
	r, _, err := Decode(bytes.NewReader(data))
	if err == nil {
		data, err = io.ReadAll(r)
	}
	if err != nil {
		return nil, err
	}
	for _, end := range []string{"\r\n", "\r"} {
		data = bytes.ReplaceAll(data, []byte(end), []byte("\n"))
	}
	data = bytes.ReplaceAll(data, []byte("\n"+mark), []byte("\n"))
	if i := bytes.IndexByte(data, 0); i >= 0 {
		return nil, formError(fmt.Sprintf("line %d has a zero byte, so it is binary or in UTF-16: want text in one encoding", LineAt(data, int64(i))))
	}
	return data, nil
}

// ReadFile returns the [Text] of a file. An error names the path.
func ReadFile(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if data, err = Text(data); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return data, nil
}

// NextLine returns the bytes that add a line to the file data, in its encoding and with its line ends.
func NextLine(data []byte, line string) ([]byte, error) {
	text, err := Text(data)
	if err != nil {
		return nil, err
	}
	encode := func(s string) []byte { return []byte(s) }
	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		if bytes.HasPrefix(data, order.AppendUint16(nil, 0xfeff)) {
			encode = func(s string) (out []byte) {
				for _, unit := range utf16.Encode([]rune(s)) {
					out = order.AppendUint16(out, unit)
				}
				return out
			}
		}
	}
	end := "\n"
	if bytes.Contains(data, encode("\r\n")) {
		end = "\r\n"
	}
	if len(text) > 0 && text[len(text)-1] != '\n' {
		line = end + line
	}
	return encode(line + end), nil
}

// LineAt returns the number of the line that has the byte at off. The first line is 1.
func LineAt(text []byte, off int64) int {
	return 1 + bytes.Count(text[:max(0, min(off, int64(len(text))))], []byte{'\n'})
}
