// Walctl-decompress decompresses records for walctl, which runs it. Install it beside walctl, or in
// the PATH. Package cmd/walctl/internal/decompress describes what the two exchange.
package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/tidemark/tidemark/adapter/compress"
	"github.com/tidemark/tidemark/wal"
)

// maxSize is the most bytes of a record in a request, in both forms.
const maxSize = 1 << 30

// errInvalid is about the data in a request. Other errors are about the exchange.
var errInvalid = errors.New("cannot decompress")

const help = `walctl runs this program to read compressed records. It takes no arguments.
See: walctl help keys

Exit codes:
  0  the input has ended
  1  a request cannot be read or answered
  3  the data in a request is not valid
`

func main() {
	if len(os.Args) > 1 {
		fmt.Print(help)
		return
	}
	if err := serve(bufio.NewReader(os.Stdin), os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		if errors.Is(err, errInvalid) {
			os.Exit(3)
		}
		os.Exit(1)
	}
}

// serve answers requests until in ends.
func serve(in io.Reader, out io.Writer) error {
	var src, dst []byte
	for {
		var request struct {
			Method            wal.Compression
			Plain, Compressed uint32
		}
		if err := binary.Read(in, binary.LittleEndian, &request); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if max(request.Plain, request.Compressed) > maxSize {
			return fmt.Errorf("a request for %+v, want at most %d bytes", request, maxSize)
		}
		src, dst = resize(src, request.Compressed), resize(dst, request.Plain)
		if _, err := io.ReadFull(in, src); err != nil {
			return err
		}
		if err := compress.Off().Decompress(request.Method, dst, src); err != nil {
			return fmt.Errorf("%w: %w", errInvalid, err)
		}
		if _, err := out.Write(dst); err != nil {
			return err
		}
	}
}

func resize(b []byte, size uint32) []byte { return slices.Grow(b[:0], int(size))[:size] }
