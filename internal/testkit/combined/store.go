package combined

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/archive"
)

// store is a bucket in memory that counts its requests, and can fail.
type store struct {
	down        atomic.Bool
	losesChunks atomic.Bool // a put of a snapshot's chunk takes effect, and its answer is lost

	requests, deletes atomic.Int64

	mu      sync.Mutex
	objects map[string][]byte
	fetched map[string]bool // the objects that were read whole
}

var errDown = errors.New("the store is down")

func newStore() *store { return &store{objects: map[string][]byte{}, fetched: map[string]bool{}} }

func versionOf(data []byte) string {
	if data == nil {
		return ""
	}
	return fmt.Sprint(segment.Hash(data))
}

// request runs do under the lock, unless the store is down.
func (s *store) request(do func() error) error {
	s.requests.Add(1)
	if s.down.Load() {
		return errDown
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return do()
}

func (s *store) Put(_ context.Context, name string, data []byte, replaces string) (string, error) {
	return versionOf(data), s.request(func() error {
		if versionOf(s.objects[name]) != replaces {
			return archive.ErrConflict
		}
		s.objects[name] = bytes.Clone(data)
		if s.losesChunks.Load() && strings.HasPrefix(name, "snapshot-") {
			return errDown
		}
		return nil
	})
}

func (s *store) Get(_ context.Context, name string, limit int, dst []byte) (_ []byte, version string, err error) {
	err = s.request(func() error {
		data, ok := s.objects[name]
		if !ok {
			return fs.ErrNotExist
		}
		if limit == 0 {
			limit = len(data)
			version = versionOf(data)
			s.fetched[name] = true
		}
		dst = append(dst, data[:min(limit, len(data))]...)
		return nil
	})
	return dst, version, err
}

func (s *store) List(_ context.Context, prefix, after string) (names []string, err error) {
	err = s.request(func() error {
		for name := range s.objects {
			if name > after && strings.HasPrefix(name, prefix) {
				names = append(names, name)
			}
		}
		return nil
	})
	slices.Sort(names)
	return names, err
}

func (s *store) Delete(_ context.Context, name string) error {
	return s.request(func() error {
		delete(s.objects, name)
		s.deletes.Add(1)
		return nil
	})
}

// clone returns a store with the same objects, no fault, and no requests so far.
func (s *store) clone() *store {
	s.mu.Lock()
	defer s.mu.Unlock()
	other := newStore()
	maps.Copy(other.objects, s.objects)
	return other
}
