package stream

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/segment"
)

// The limits of an object of JSON. Package json keeps a whole value in memory, with the white space before it.
const (
	mostData  = segment.MaxData / 2 * 3 // bytes of a field that may have a record: its base64, and room for escapes
	mostOther = 1 << 20                 // bytes of all the rest. The longest part is a meta of 64 KiB
)

// lines passes on a text one line at a time. So its reader is in the line that it counted last. It ends with an error if an
// object exceeds a limit.
type lines struct {
	in     *bufio.Reader
	number int      // of the line that rest is in
	rest   []byte   // of a line, or of a part of a long one
	ahead  [][]byte // the parts of that line that follow rest
	more   bool     // the line goes on after these
	err    error    // follows these

	mostData   int    // tests lower it
	dataField  string // the field that is being read, if it may have a record
	dataBytes  int    // of dataField so far
	otherBytes int    // of the rest of the object, and of the white space before it
}

// fill reads until rest has bytes.
func (l *lines) fill() error {
	for len(l.rest) == 0 {
		switch {
		case len(l.ahead) > 0:
			l.rest = l.ahead[0]
			l.ahead[0] = nil // frees the part once it is read
			l.ahead = l.ahead[1:]
		case l.err != nil:
			return l.err
		default:
			l.readAhead()
		}
	}
	return nil
}

// readAhead reads the next part. In a long record it reads on to the closing quote. So package json gets no string that exceeds
// the limit: it is far slower, and would need twice the memory.
func (l *lines) readAhead() {
	for {
		beginsLine := !l.more
		part := l.readPart()
		if err := l.count(part); err != nil {
			l.ahead = nil
			l.err = err
			return
		}
		if beginsLine && !l.more && isBlank(part) { // package json would scan all blank lines again for each one
			return
		}
		if l.dataField == "" || !l.more || bytes.IndexByte(part, '"') >= 0 {
			l.ahead = append(l.ahead, part)
			return
		}
		l.ahead = append(l.ahead, bytes.Clone(part))
	}
}

// readPart returns the next line, or the next part of a long one.
func (l *lines) readPart() (part []byte) {
	part, l.err = l.in.ReadSlice('\n')
	if !l.more && len(part) > 0 {
		l.number++
	}
	l.more = l.err == bufio.ErrBufferFull
	if l.more {
		l.err = nil
	}
	return part
}

const space = " \t\r\n"

func isBlank(text []byte) bool { return len(bytes.TrimLeft(text, space)) == 0 }

// count adds text to the object, and returns an error if that exceeds a limit.
func (l *lines) count(text []byte) error {
	if l.dataField == "" || isBlank(text) {
		l.otherBytes += len(text)
	} else {
		l.dataBytes += len(text)
	}
	switch {
	case l.dataBytes > l.mostData:
		return fmt.Errorf("%q is too long, want at most %d MiB of text: a record has at most %d MiB", l.dataField, l.mostData>>20, segment.MaxData>>20)
	case l.otherBytes > mostOther:
		return fmt.Errorf("the object is too long, want at most %d MiB besides the bytes of its record, with all white space", mostOther>>20)
	}
	return nil
}

// beginField notes that the value of the field with that name follows. "" says that no value does.
func (l *lines) beginField(name string) {
	l.dataField = ""
	l.dataBytes = 0
	if slices.Contains(dataFields, name) {
		l.dataField = name
	}
}

// first skips white space, and returns the rest of the line after it.
func (l *lines) first() (rest []byte, err error) {
	for len(l.rest) == 0 && err == nil {
		err = l.fill()
		l.rest = bytes.TrimLeft(l.rest, space)
	}
	return l.rest, err
}

// Read implements [io.Reader].
func (l *lines) Read(p []byte) (int, error) {
	err := l.fill()
	n := copy(p, l.rest)
	l.rest = l.rest[n:]
	return n, err
}
