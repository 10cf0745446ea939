// Package decompress lets another program decompress records. So walctl, which is in the module of
// the log, depends on no library for that.
//
// The program, in adapter/compress, reads requests from its standard input: the method in one byte,
// the plain and the compressed size as little-endian u32, and the compressed bytes. It answers each
// with the plain bytes. If it cannot, it prints why, and exits with 3.
package decompress

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/segment"
)

// Name is that of the program.
const Name = "walctl-decompress"

// Install is the command that installs it.
const Install = "go install github.com/tidemark/tidemark/adapter/compress/cmd/" + Name + "@latest"

// exitInvalid is the exit code of the program for data that it cannot decompress. It is not 2: Go
// exits with that after a crash, or without memory, which says nothing about the data.
const exitInvalid = 3

// Program is a [codec.Compressor] that only decompresses. It starts the program when it needs it. The
// zero value is ready to use.
type Program struct {
	mu      sync.Mutex
	cmd     *exec.Cmd // nil: it does not run
	in      io.WriteCloser
	out     io.Reader
	says    bytes.Buffer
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
	if err := p.start(); err != nil {
		return fmt.Errorf("%w: the data is compressed, which needs the executable file %s beside walctl or in the PATH (%v). To get it: %s",
			codec.ErrCodec, Name, err, Install)
	}
	p.request = binary.LittleEndian.AppendUint32(append(p.request[:0], byte(method)), uint32(len(dst)))
	p.request = append(binary.LittleEndian.AppendUint32(p.request, uint32(len(src))), src...)
	_, err := p.in.Write(p.request)
	if err == nil {
		_, err = io.ReadFull(p.out, dst)
	}
	if err == nil {
		return nil
	}
	ended, exit := p.end(), new(exec.ExitError)
	says := strings.TrimSpace(p.says.String())
	if errors.As(ended, &exit) && exit.ExitCode() == exitInvalid {
		return errors.New(says)
	}
	return fmt.Errorf("%w: %s has failed: %v %s", codec.ErrCodec, Name, errors.Join(err, ended), says)
}

// start starts the program, unless it runs. Requires mu.
func (p *Program) start() (err error) {
	if p.cmd != nil {
		return nil
	}
	cmd := exec.Command(Name)
	if self, err := os.Executable(); err == nil {
		if beside, err := exec.LookPath(filepath.Join(filepath.Dir(self), Name)); err == nil {
			cmd = exec.Command(beside)
		}
	}
	p.says.Reset()
	cmd.Stderr = &p.says
	if p.in, err = cmd.StdinPipe(); err == nil {
		p.out, err = cmd.StdoutPipe()
	}
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		p.cmd = cmd
	}
	return err
}

// end waits for the program, which ends with its input. Requires mu.
func (p *Program) end() error {
	cmd := p.cmd
	p.cmd = nil
	_ = p.in.Close() // Wait says more
	return cmd.Wait()
}

// Close ends the program, if it runs.
func (p *Program) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil {
		_ = p.end() // it has answered all requests
	}
}
