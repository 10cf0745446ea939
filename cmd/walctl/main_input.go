package main

import (
	"context"
	"io"
	"os"

	"github.com/tidemark/tidemark/internal/vfs"
)

// input is the standard input. A terminal or a pipe may have nothing to read for ever, so a read ends
// when the user interrupts the program.
type input struct {
	ctx context.Context
	in  io.Reader
	buf [64 << 10]byte // a read that goes on after the interruption writes here
}

// Read implements [io.Reader].
func (i *input) Read(p []byte) (int, error) {
	type result struct {
		n   int
		err error
	}
	done := make(chan result, 1)
	go func() {
		n, err := i.in.Read(i.buf[:min(len(i.buf), len(p))])
		done <- result{n, err}
	}()
	select {
	case r := <-done:
		return copy(p, i.buf[:r.n]), r.err
	case <-i.ctx.Done():
		return 0, i.ctx.Err()
	}
}

// openInput opens the file at path, or the standard input for "-". size is 0 if it is not known.
func openInput(fsys vfs.FS, stdin *input, path string) (in io.ReadCloser, size int64, err error) {
	type readCloser struct {
		io.Reader
		io.Closer
	}
	if path == "-" {
		return io.NopCloser(stdin), 0, nil
	}
	if info, err := os.Stat(path); err == nil && info.Mode()&(os.ModeNamedPipe|os.ModeCharDevice) != 0 {
		pipe, err := os.Open(path) // as in: walctl import <(...) DIR
		return readCloser{&input{ctx: stdin.ctx, in: pipe}, pipe}, 0, err
	}
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Stat()
	if err != nil {
		_ = file.Close() // nothing was read
		return nil, 0, err
	}
	return readCloser{io.NewSectionReader(file, 0, info.Size), file}, info.Size, nil
}
