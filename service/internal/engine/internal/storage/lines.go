package storage

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"

	"github.com/tidemark/tidemark/wal"
)

// These end the names of the files with the entries that a member's leader lacks.
const (
	DivergedSuffix  = ".diverged"
	UndecidedSuffix = ".undecided" // records of transactions without an outcome
)

// Such a file has an object of JSON on each line. With a codec, each line is encoded by itself,
// as wal.Codec.EncodeFile does it with lineLabel, and then in base64.
const lineLabel = "tidemark diverged"

// WriteLine writes an object of JSON as one line.
func (d *Dir) WriteLine(w io.Writer, object []byte) error {
	if d.Codec != nil {
		encoded, err := d.Codec.EncodeFile(nil, []byte(lineLabel), object)
		if err != nil {
			return err
		}
		object = base64.StdEncoding.AppendEncode(nil, encoded)
	}
	_, err := w.Write(append(object, '\n'))
	return err
}

// DecodeLines copies the lines that WriteLine has written, as objects of JSON.
func DecodeLines(w io.Writer, r io.Reader, codec *wal.Codec) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, 4*MaxMetaRecord) // JSON and base64 are larger than the record
	for n := 1; lines.Scan(); n++ {
		line := lines.Bytes()
		if !bytes.HasPrefix(line, []byte("{")) {
			encoded, err := base64.StdEncoding.AppendDecode(nil, line)
			if err != nil {
				err = fmt.Errorf("%w: it is neither JSON nor base64", wal.ErrCorrupt)
			} else {
				line, err = codec.DecodeFile([]byte(lineLabel), encoded)
			}
			if err != nil {
				return Translate(fmt.Sprint("line ", n), err)
			}
		}
		if _, err := fmt.Fprintf(w, "%s\n", line); err != nil {
			return err
		}
	}
	return lines.Err()
}
