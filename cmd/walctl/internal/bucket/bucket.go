// Package bucket lets another program talk to S3. So walctl, which is in the module of the log, does
// not depend on Amazon's SDK.
//
// The program, in adapter/s3, reads requests from its standard input, and answers each with a reply.
// Both are streams of package gob. The two sides may be of different releases, so never rename or
// remove a field.
package bucket

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io/fs"
	"sync"

	"github.com/tidemark/tidemark/cmd/walctl/internal/program"
	"github.com/tidemark/tidemark/wal/archive"
)

// Name is that of the program.
const Name = "walctl-s3"

// Install is the command that installs it.
var Install = program.Install("s3", Name)

// maxProcesses is the most calls that run at once. A process serves one call at a time.
const maxProcesses = 8

// request is a call of a method of [archive.Store], with its arguments.
type request struct {
	URL, Method                   string
	Name, Replaces, Prefix, After string
	Limit                         int
	Data                          []byte
}

// reply has the results of a call.
type reply struct {
	Data    []byte
	Version string
	Names   []string

	Err                string // "" after success
	Conflict, NotExist bool   // Err is archive.ErrConflict, or fs.ErrNotExist
	Unsupported        bool   // Err is errors.ErrUnsupported
	Status             int    // of HTTP, in Err; 0: none
}

// failure is the error in a reply.
type failure struct{ *reply }

func (f failure) Error() string { return f.Err }

func (f failure) HTTPStatusCode() int { return f.Status }

func (f failure) Is(target error) bool {
	return f.Conflict && target == archive.ErrConflict || f.NotExist && target == fs.ErrNotExist || f.Unsupported && target == errors.ErrUnsupported
}

// Store is an [archive.Store] in a bucket.
type Store struct {
	url   string
	calls chan struct{} // has an element for each running call

	mu   sync.Mutex
	idle []*process
}

type process struct {
	*program.Process
	requests *gob.Encoder
	replies  *gob.Decoder
}

// Open returns the store at a URL of the form s3://bucket/prefix. It starts and checks nothing. If
// the program is missing or the URL is wrong, each call fails.
func Open(url string) *Store {
	return &Store{url: url, calls: make(chan struct{}, maxProcesses)}
}

// Put implements [archive.Store].
func (s *Store) Put(ctx context.Context, name string, data []byte, replaces string) (string, error) {
	var r reply
	err := s.call(ctx, request{Method: "Put", Name: name, Data: data, Replaces: replaces}, &r)
	return r.Version, err
}

// Get implements [archive.Store].
func (s *Store) Get(ctx context.Context, name string, limit int, dst []byte) ([]byte, string, error) {
	r := reply{Data: dst[len(dst):]} // gob uses this room, if it is enough
	if err := s.call(ctx, request{Method: "Get", Name: name, Limit: limit}, &r); err != nil {
		return dst, "", err
	}
	return append(dst, r.Data...), r.Version, nil
}

// List implements [archive.Store].
func (s *Store) List(ctx context.Context, prefix, after string) ([]string, error) {
	var r reply
	err := s.call(ctx, request{Method: "List", Prefix: prefix, After: after}, &r)
	return r.Names, err
}

// Delete implements [archive.Store].
func (s *Store) Delete(ctx context.Context, name string) error {
	return s.call(ctx, request{Method: "Delete", Name: name}, new(reply))
}

// Close ends the processes. Call it after all other calls have returned.
func (s *Store) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.idle {
		_, _ = p.End() // it has answered all requests
	}
	s.idle = nil
}

// call lets a process answer q. If ctx ends first, it kills the process.
func (s *Store) call(ctx context.Context, q request, r *reply) error {
	select {
	case s.calls <- struct{}{}:
		defer func() { <-s.calls }()
	case <-ctx.Done():
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	p, err := s.take()
	if err != nil {
		return err
	}
	spare := context.AfterFunc(ctx, p.Kill)
	q.URL = s.url
	if err = p.requests.Encode(q); err == nil {
		err = p.replies.Decode(r)
	}
	if !spare() {
		_, _ = p.End() // it was killed
		return fmt.Errorf("%s: %s %s: %w", Name, q.Method, q.Name+q.Prefix, ctx.Err())
	}
	if err != nil {
		p.Kill() // it may still run, if its reply was not valid
		says, ended := p.End()
		return fmt.Errorf("%s has failed: %v %s", Name, errors.Join(err, ended), says)
	}
	s.mu.Lock()
	s.idle = append(s.idle, p)
	s.mu.Unlock()
	if r.Err != "" {
		return failure{r}
	}
	return nil
}

// take returns an idle process, or a new one.
func (s *Store) take() (*process, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := len(s.idle) - 1; last >= 0 {
		p := s.idle[last]
		s.idle = s.idle[:last]
		return p, nil
	}
	p, err := program.Start("s3", Name)
	if err != nil {
		return nil, fmt.Errorf("an archive in S3 needs %w", err)
	}
	return &process{p, gob.NewEncoder(p.In), gob.NewDecoder(p.Out)}, nil
}
