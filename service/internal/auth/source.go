package auth

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/tidemark/tidemark/service/internal/mounts"
	"github.com/tidemark/tidemark/service/internal/textfile"
)

// maxFileSize stops a wrong path from filling the memory, in bytes.
const maxFileSize = 16 << 20

// A source keeps the last good value parsed from a set of files. The files change together or not
// at all, so a new certificate never meets an old key.
type source[T any] struct {
	atomic.Pointer[T] // the value in force; only reload stores it

	// Set by init, then read-only.
	what   string
	paths  []string
	mounts []mounts.Watch // of the paths
	parse  func(contents [][]byte) (*T, error)

	// Under the owner's lock, reloading.
	contents [][]byte // of the value in force
	problem  string   // the error logged last; empty while the files on disk are in force
}

func (s *source[T]) init(what string, parse func([][]byte) (*T, error), paths ...string) {
	s.what, s.parse, s.paths = what, parse, paths
	for _, path := range paths {
		s.mounts = append(s.mounts, mounts.Of(path))
	}
}

func oneFile[T any](parse func([]byte) (*T, error)) func([][]byte) (*T, error) {
	return func(contents [][]byte) (*T, error) { return parse(contents[0]) }
}

func (s *source[T]) reload(logger *slog.Logger) error {
	if s.paths[0] == "" {
		return nil
	}
	before, paths := s.Load(), strings.Join(s.paths, " and ")
	err := s.read()
	for _, mount := range s.mounts {
		err = cmp.Or(err, mount.Err())
	}
	if err != nil {
		if err.Error() != s.problem {
			s.problem = err.Error()
			logger.Error("cannot use the "+s.what+"; the last good one stays in force",
				"file", paths, "error", err)
		}
		return fmt.Errorf("auth: %s %s: %w", s.what, paths, err)
	}
	if s.problem != "" {
		logger.Info("the "+s.what+" is good again, and in force", "file", paths)
	} else if s.Load() != before {
		logger.Info("reloaded the "+s.what, "file", paths)
	}
	s.problem = ""
	return nil
}

// read parses bad files again on every call: a certificate that is not valid yet becomes valid
// without a change.
func (s *source[T]) read() error {
	contents := make([][]byte, len(s.paths))
	for i, path := range s.paths {
		if first := slices.Index(s.paths, path); first < i { // a second read might meet a newer file
			contents[i] = contents[first]
			continue
		}
		var err error
		if contents[i], err = readFile(path); err != nil {
			return err
		}
	}
	if slices.EqualFunc(contents, s.contents, bytes.Equal) {
		return nil
	}
	value, err := s.parse(contents)
	if err != nil {
		return err
	}
	s.Store(value)
	s.contents = contents
	return nil
}

func readFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular(): // opening a pipe would block, and it can be read only once
		return nil, fmt.Errorf("%s is a directory, pipe or device, want a regular file", path)
	case info.Size() > maxFileSize:
		return nil, fmt.Errorf("%s is too large, want at most %d MiB", path, maxFileSize>>20)
	}
	return textfile.Read(path)
}
