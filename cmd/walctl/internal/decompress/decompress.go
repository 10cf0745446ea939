// Package decompress lets another program decompress records. So walctl, which is in the module of
// the log, depends on no library for that.
//
// The program, in adapter/compress, reads requests from its standard input: the method in one byte,
// the plain and the compressed size as little-endian u32, and the compressed bytes. It answers each
// with the plain bytes. If it cannot, it prints why, and exits with 3.
package decompress

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"sync"

	"github.com/tidemark/tidemark/cmd/walctl/internal/program"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/segment"
)

// Name is that of the program.
const Name = "walctl-decompress"

// Install is the command that installs it.
var Install = program.Install("compress", Name)

// exitInvalid is the exit code of the program for data that it cannot decompress. It is not 2: Go
// exits with that after a crash, or without memory, which says nothing about the data.
const exitInvalid = 3

// Program is a [codec.Compressor] that only decompresses. It starts the program when it needs it. The
// zero value is ready to use.
type Program struct {
	mu      sync.Mutex
	process *program.Process // nil: it does not run
	request []byte
}

// Method returns 0.
func (*Program) Method() segment.Codec { return 0 }

// Compress is never called, since Method returns 0.
func (*Program) Compress(dst, _ []byte) []byte { return dst }

// Decompress fills dst. If the program is missing or fails, the error is [codec.ErrCodec].
func (p *Program) Decompress(method segment.Codec, dst, src []byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.process == nil {
		var err error
		if p.process, err = program.Start("compress", Name); err != nil {
			return fmt.Errorf("%w: the data is compressed, which needs %w", codec.ErrCodec, err)
		}
	}
	p.request = binary.LittleEndian.AppendUint32(append(p.request[:0], byte(method)), uint32(len(dst)))
	p.request = append(binary.LittleEndian.AppendUint32(p.request, uint32(len(src))), src...)
	_, err := p.process.In.Write(p.request)
	if err == nil {
		_, err = io.ReadFull(p.process.Out, dst)
	}
	if err == nil {
		return nil
	}
	says, ended := p.process.End()
	p.process = nil
	if exit := new(exec.ExitError); errors.As(ended, &exit) && exit.ExitCode() == exitInvalid {
		return errors.New(says)
	}
	return fmt.Errorf("%w: %s has failed: %v %s", codec.ErrCodec, Name, errors.Join(err, ended), says)
}

// Close ends the program, if it runs.
func (p *Program) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.process != nil {
		_, _ = p.process.End() // it has answered all requests
		p.process = nil
	}
}
