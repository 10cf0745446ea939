package human

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

// ErrTooLong is the error for a line above [Lines.Max].
var ErrTooLong = errors.New("the line is too long")

// Form says what the lines of an input are.
type Form int

const (
	// Plain lines are decoded as by [Decode], and lose a leading byte-order mark. If all lines end
	// in CRLF, they lose the CR. Otherwise each CR is data.
	Plain Form = iota
	// Raw lines keep all bytes except for the newline.
	Raw
	// JSON lines are like Plain ones. A CR is white space to them, so they may keep it.
	JSON
)

// Lines splits an input into lines. It holds one line and a few buffers of 64 KiB in memory.
//
// The end of a pipe is not known. So the lines that have arrived with the first one decide whether
// it is Windows text. If a later line proves that wrong, Next returns an error.
type Lines struct {
	In   io.Reader
	File *os.File // the file that In reads, if any; a regular file is searched ahead for its line ends
	Form Form
	Max  int          // bytes of a line, without its end
	Note func(string) // gets a sentence, once, for each kind of change and each doubt

	text    *bufio.Reader // nil before the first line
	windows bool
	line    []byte
	noted   map[string]bool
}

// Next returns the next line without its end, or io.EOF after the last one. The line is valid until
// the next call. After an error, do not call Next again.
func (l *Lines) Next() ([]byte, error) {
	if l.text == nil {
		if err := l.start(); err != nil {
			return nil, err
		}
	}
	if err := l.read(); err != nil {
		return nil, err
	}
	line, ended := bytes.CutSuffix(l.line, []byte{'\n'})
	if l.windows && ended {
		var found bool
		if line, found = bytes.CutSuffix(line, []byte{'\r'}); !found {
			return nil, formError("the line ends in LF, but the earlier lines ended in CRLF and have lost their CR")
		}
	}
	if l.Form != Raw {
		line = l.inspect(line, ended)
	}
	if len(line) > l.Max {
		return nil, ErrTooLong
	}
	return line, nil
}

// read fills l.line, with its newline.
func (l *Lines) read() error {
	for l.line = l.line[:0]; ; {
		part, err := l.text.ReadSlice('\n')
		l.line = append(l.line, part...)
		switch {
		case len(l.line) > l.Max+len(mark+"\r\n"):
			return ErrTooLong
		case err == io.EOF && len(l.line) > 0:
			l.text.Reset(failing{io.EOF}) // a terminal would wait for more
			return nil
		case err != bufio.ErrBufferFull:
			return err
		}
	}
}

// inspect drops the mark of a joined file, and notes the bytes that the user may not expect.
func (l *Lines) inspect(line []byte, ended bool) []byte {
	line, found := bytes.CutPrefix(line, []byte(mark))
	switch {
	case found:
		l.note("dropped a byte-order mark at the start of a line")
	case l.Form == JSON:
	case likeUTF16(line):
		l.note("a line looks like UTF-16, unlike the first one: kept its bytes")
	case ended && bytes.HasSuffix(line, []byte{'\r'}):
		l.note("only some lines end in CRLF, or a line has a second CR: kept the CR in the record")
	case !ended && bytes.IndexByte(line, '\r') >= 0:
		l.note("a CR alone does not end a line: kept it in the record")
	}
	return line
}

func (l *Lines) note(text string) {
	if !l.noted[text] {
		l.noted[text] = true
		l.Note(text)
	}
}

func (l *Lines) start() error {
	if l.Form == Raw {
		l.text = bufio.NewReaderSize(l.In, 64<<10)
		return nil
	}
	l.noted = make(map[string]bool)
	ahead := l.ahead() // before Decode moves the file's position
	text, found, err := Decode(l.In)
	if err != nil {
		return err
	}
	if l.text = text; found != "" {
		l.note("read as " + found + "; the records are in UTF-8, without the mark")
	}
	if l.Form == JSON {
		return nil
	}
	if ahead == nil {
		ahead = l.arrived()
	} else if ahead, _, err = Decode(ahead); err != nil {
		return err
	}
	if l.windows = allCRLF(ahead); l.windows {
		l.note("the lines end in CRLF, as in Windows text: dropped the CR")
	}
	return nil
}

// ahead returns a second reader of the input, or nil if it is not a regular file.
func (l *Lines) ahead() io.Reader {
	info, err := l.File.Stat() // fails for nil
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return nil
	}
	off, err := l.File.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil
	}
	return io.NewSectionReader(l.File, off, info.Size()-off)
}

// arrived waits for the first line, and returns a reader of all the text that is there by then. Next
// will read the same text.
func (l *Lines) arrived() io.Reader {
	err := l.read()
	rest, _ := l.text.Peek(l.text.Buffered())
	head := append(bytes.Clone(l.line), rest...)
	var more io.Reader = failing{err}
	if err == nil {
		_, _ = l.text.Discard(len(rest)) // they are buffered
		more = l.text
	}
	l.text = bufio.NewReaderSize(io.MultiReader(bytes.NewReader(head), more), 64<<10)
	return bytes.NewReader(head)
}

// allCRLF reports whether text has a newline, and a CR before each. It stops at an error of text,
// which Next meets again and reports with its line.
func allCRLF(text io.Reader) (all bool) {
	r := bufio.NewReaderSize(text, 64<<10)
	for last := byte(0); ; {
		part, err := r.ReadSlice('\n')
		if err == nil {
			part = part[:len(part)-1]
		} else if err != bufio.ErrBufferFull {
			return all
		}
		if len(part) > 0 {
			last = part[len(part)-1]
		}
		if err == nil {
			if last != '\r' {
				return false
			}
			all, last = true, 0
		}
	}
}

// Advise adds the way out to an error that matches [ErrForm]. flag is the flag that keeps all bytes.
func Advise(err error, flag string) error {
	if errors.Is(err, ErrForm) {
		return fmt.Errorf("%w; %s keeps the exact bytes", err, flag)
	}
	return err
}
