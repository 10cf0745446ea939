// Walctl-s3 reads and writes a bucket for walctl, which runs it. Install it beside walctl, or in the
// PATH. Package cmd/walctl/internal/bucket describes what the two exchange.
package main

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"syscall"

	s3store "github.com/tidemark/tidemark/adapter/s3"
	"github.com/tidemark/tidemark/wal/archive"
)

const help = `walctl runs this program to reach an archive at s3://bucket/prefix. It takes no arguments.
See: walctl help archive

Exit codes:
  0  the input has ended
  1  a request cannot be read or answered
`

type request struct {
	URL, Method                   string
	Name, Replaces, Prefix, After string
	Limit                         int
	Data                          []byte
}

type reply struct {
	Data    []byte
	Version string
	Names   []string

	Err                string
	Conflict, NotExist bool
	Unsupported        bool
	Status             int
}

func main() {
	if in, err := os.Stdin.Stat(); len(os.Args) > 1 || err == nil && in.Mode()&fs.ModeCharDevice != 0 {
		fmt.Print(help)
		return
	}
	// A terminal or a service manager signals walctl and this program together. Then walctl still
	// uploads its last records. Unlike Ignore, Notify also protects a process on Windows.
	signal.Notify(make(chan os.Signal, 1), os.Interrupt, syscall.SIGTERM)
	if err := serve(os.Stdin, os.Stdout); err != io.EOF {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// serve answers requests until in ends. That also ends a running call, so the program does not
// outlive a walctl that was killed.
func serve(in io.Reader, out io.Writer) error {
	ctx, end := context.WithCancelCause(context.Background())
	defer end(nil)
	requests := make(chan request)
	go func() {
		defer close(requests)
		for decoder := gob.NewDecoder(in); ; {
			var q request
			if err := decoder.Decode(&q); err != nil {
				end(err)
				return
			}
			requests <- q
		}
	}()
	var s session
	replies := gob.NewEncoder(out)
	for q := range requests {
		r, err := s.call(ctx, q)
		if err != nil {
			r = reply{Err: err.Error(), Conflict: errors.Is(err, archive.ErrConflict), NotExist: s.store != nil && errors.Is(err, fs.ErrNotExist)}
			r.Unsupported = errors.Is(err, errors.ErrUnsupported)
			var answer interface{ HTTPStatusCode() int }
			if errors.As(err, &answer) {
				r.Status = answer.HTTPStatusCode()
			}
		}
		if err := replies.Encode(r); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// session is the state between calls. All requests have the same URL.
type session struct {
	store  archive.Store // nil until the URL is open
	buffer []byte
}

func (s *session) call(ctx context.Context, q request) (r reply, err error) {
	if s.store == nil {
		if s.store, err = s3store.Open(ctx, q.URL); err != nil {
			return r, err
		}
	}
	switch q.Method {
	case "Put":
		r.Version, err = s.store.Put(ctx, q.Name, q.Data, q.Replaces)
	case "Get":
		r.Data, r.Version, err = s.store.Get(ctx, q.Name, q.Limit, s.buffer[:0])
		s.buffer = r.Data
	case "List":
		r.Names, err = s.store.List(ctx, q.Prefix, q.After)
	case "Delete":
		err = s.store.Delete(ctx, q.Name)
	default:
		err = fmt.Errorf("walctl-s3 lacks the method %q: install it from the same release as walctl", q.Method)
	}
	return r, err
}
