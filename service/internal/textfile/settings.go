package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

// Decode returns a file of settings in UTF-8, with an LF after each line. It refuses other encodings
// and line ends. No error quotes the file, which may have secrets.
func Decode(data []byte) ([]byte, error) {
	var text []byte
	lines := Lines(bytes.NewReader(data), math.MaxInt)
	for number := 1; lines.Scan(); number++ {
		line := bytes.TrimPrefix(lines.Bytes(), []byte("\uFEFF")) // a bundle of PEM files has the mark of each
		switch {
		case bytes.ContainsRune(line, 0):
			return nil, fmt.Errorf("line %d has a zero byte, so it is binary, in UTF-32, or in UTF-16 without a byte-order mark: save the file as UTF-8", number)
		case bytes.ContainsRune(line, utf8.RuneError):
			return nil, fmt.Errorf("line %d has an invalid character, so it is binary or in another encoding: save the file as UTF-8", number)
		case bytes.ContainsRune(line, '\r'): // a comment would hide the later lines
			return nil, fmt.Errorf("line %d has a CR without an LF: end each line with LF or CRLF", number)
		}
		text = append(text, line...)
		text = append(text, '\n')
	}
	return text, lines.Err()
}

// Read returns a file of settings as [Decode] does. An error names the path.
func Read(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, err := Decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// AppendLine adds a line to a file of settings, in the encoding of that file, and syncs the file. It creates
// a missing one. If the write fails, the file keeps its content.
func AppendLine(path, line string, perm fs.FileMode) error {
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	more, err := nextLine(old, line)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, perm)
	if err != nil {
		return err
	}
	n, err := file.Write(more)
	if err == nil {
		return errors.Join(file.Sync(), file.Close())
	}
	file.Close()
	if n > 0 { // a part of a line would spoil the file
		err = errors.Join(err, os.Truncate(path, int64(len(old))))
	}
	return err
}

// nextLine returns the bytes that add a line to the file old.
func nextLine(old []byte, line string) ([]byte, error) {
	if _, err := Decode(old); err != nil {
		return nil, err
	}
	encoder := encodingOf(old).NewEncoder()
	newline, err := encoder.Bytes([]byte("\n"))
	if err != nil {
		return nil, err
	}
	if len(old) > 0 && !bytes.HasSuffix(old, newline) {
		line = "\n" + line
	}
	return encoder.Bytes([]byte(line + "\n"))
}

func encodingOf(data []byte) encoding.Encoding {
	switch {
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	}
	return encoding.Nop
}
