package check

import (
	"context"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/archive"
)

// store is an archive in memory, since the stories upload for many hours.
type store struct {
	down atomic.Bool // puts fail

	mu       sync.Mutex
	objects  map[string]string
	versions map[string]string
	puts     int
}

func newStore() *store { return &store{objects: map[string]string{}, versions: map[string]string{}} }

func (s *store) Put(_ context.Context, name string, data []byte, replaces string) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.down.Load():
		return "", syscall.EIO
	case s.versions[name] != replaces:
		return "", archive.ErrConflict
	}
	s.puts++
	s.objects[name], s.versions[name] = string(data), strconv.Itoa(s.puts)
	return s.versions[name], nil
}

func (s *store) Get(_ context.Context, name string, limit int, dst []byte) ([]byte, string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	data, found := s.objects[name]
	if !found {
		return dst, "", fs.ErrNotExist
	}
	if limit > 0 {
		data = data[:min(limit, len(data))]
	}
	return append(dst, data...), s.versions[name], nil
}

func (s *store) List(_ context.Context, prefix, after string) ([]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := slices.Sorted(maps.Keys(s.objects))
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) || name <= after }), nil
}

func (s *store) Delete(_ context.Context, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.objects, name)
	delete(s.versions, name)
	return nil
}

// archive starts an Archiver, and waits for its first upload.
func (p *program) archive(maxHeld int64) *archive.Archiver {
	if p.store == nil {
		p.store = newStore()
	}
	a, err := archive.Start(p.log, p.store, &archive.Options{Interval: 20 * time.Second, MaxHeld: maxHeld, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(p.t, err)
	p.t.Cleanup(func() { _ = a.Close(context.Background()) }) // it may have stopped
	require.NoError(p.t, p.logs.AddArchiver(p.name, a))
	_ = a.Sync(p.t.Context()) // the monitor has to notice an error
	return a
}

// dropSegments writes three segments, and drops them.
func (p *program) dropSegments() {
	for range 3 {
		_, err := p.log.Append(record)
		require.NoError(p.t, err)
		require.NoError(p.t, p.log.Rotate())
	}
	lsn, err := p.log.Append(record)
	require.NoError(p.t, err)
	require.NoError(p.t, p.log.TruncateFront(lsn))
}

func archiveDownFor(p *program, maxHeld int64, d time.Duration) {
	_, err := p.log.Append(record)
	require.NoError(p.t, err)
	p.archive(maxHeld)
	p.watch(3 * time.Minute)
	p.store.down.Store(true)
	p.dropSegments()
	p.watch(d)
	p.store.down.Store(false)
}

// gap drops records between the end of an archive and the next Archiver, and returns that.
func gap(p *program) *archive.Archiver {
	_, err := p.log.Append(record)
	require.NoError(p.t, err)
	require.NoError(p.t, p.archive(0).Close(p.t.Context()))
	require.NoError(p.t, archive.End(p.log))
	p.dropSegments()
	return p.archive(0)
}

func archiveOfAnotherLog(p *program) {
	other := p.start("other", p.opts)
	other.archive(0)
	p.store = other.store
	p.archive(0)
	p.watch(10 * time.Minute)
	p.store = newStore()
	p.archive(0)
}
