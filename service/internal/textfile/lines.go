// Package textfile reads the text that people give to the server and its command: lines of records,
// and files of settings.
//
// A text is in UTF-8, or in UTF-16 with a byte-order mark. Its lines end in LF or CRLF, and the last
// one needs no end. The package detects no other encoding.
package textfile

import (
	"bufio"
	"bytes"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Lines returns a scanner of the lines of a text. It drops a leading byte-order mark and the line ends,
// and turns UTF-16 into UTF-8. All other bytes stay. A line of limit bytes or more is [bufio.ErrTooLong].
//
// After a read has failed, Scan may still return the start of a line. So check Err before you use a line.
func Lines(in io.Reader, limit int) *bufio.Scanner {
	return newScanner(transform.NewReader(in, unicode.BOMOverride(transform.Nop)), limit, bufio.ScanLines)
}

// RawLines is like [Lines], but keeps all bytes except for the LF.
func RawLines(in io.Reader, limit int) *bufio.Scanner { return newScanner(in, limit, splitAtLF) }

func splitAtLF(data []byte, _ bool) (advance int, line []byte, err error) {
	if len(data) == 0 {
		return 0, nil, nil
	}
	line, rest, _ := bytes.Cut(data, []byte("\n"))
	return len(data) - len(rest), line, nil
}

// newScanner calls split only with a whole line. A scanner would search a long line again after each read.
func newScanner(in io.Reader, limit int, split bufio.SplitFunc) *bufio.Scanner {
	lines := bufio.NewScanner(in)
	lines.Buffer(make([]byte, min(limit, 64<<10)), limit)
	searched := 0
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		if !atEOF && bytes.IndexByte(data[searched:], '\n') < 0 {
			searched = len(data)
			return 0, nil, nil
		}
		searched = 0
		return split(data, atEOF)
	})
	return lines
}
