// Package text reads the text that people and their programs pass to walctl.
package text

import (
	"bufio"
	"bytes"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Reader returns in without its byte-order mark. After the mark of UTF-16, it returns UTF-8.
// All other bytes stay as they are.
func Reader(in io.Reader) io.Reader {
	return transform.NewReader(bufio.NewReaderSize(in, 64<<10), unicode.BOMOverride(transform.Nop))
}

// Decode is [Reader] for a whole text.
func Decode(data []byte) ([]byte, error) { return io.ReadAll(Reader(bytes.NewReader(data))) }

// Lines returns a scanner of the lines of a [Reader]. A line ends in LF or CRLF.
func Lines(in io.Reader) *bufio.Scanner { return bufio.NewScanner(Reader(in)) }

// RawLines returns a scanner whose lines have all bytes of in, except for the LF.
func RawLines(in io.Reader) *bufio.Scanner {
	lines := bufio.NewScanner(in)
	lines.Split(func(data []byte, atEOF bool) (advance int, line []byte, err error) {
		advance, _, err = bufio.ScanLines(data, atEOF)
		if advance == 0 {
			return 0, nil, err
		}
		return advance, bytes.TrimSuffix(data[:advance], []byte("\n")), err
	})
	return lines
}
