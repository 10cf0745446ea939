package engine

import (
	"slices"
	"sync"

	"github.com/tidemark/tidemark/wal"
)

const maxIdleReaders = 16 // of all partitions together; each keeps about 1 MiB

// readers are the readers that cursors have used last. A consumer that catches up begins a cursor for
// each request, and a new reader would allocate its buffer each time.
type readers struct {
	mu   sync.Mutex
	idle []reader // oldest first
}

type reader struct {
	*wal.Reader
	log *wal.Log
}

// take returns a reader of log at lsn.
func (rs *readers) take(log *wal.Log, lsn wal.LSN) (reader, error) {
	if r, ok := rs.remove(log); ok {
		return r, r.Seek(lsn)
	}
	r, err := log.NewReader(lsn)
	return reader{r, log}, err
}

func (rs *readers) remove(log *wal.Log) (reader, bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for i, r := range slices.Backward(rs.idle) {
		if r.log == log {
			rs.idle = slices.Delete(rs.idle, i, i+1)
			return r, true
		}
	}
	return reader{}, false
}

func (rs *readers) put(r reader) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if len(rs.idle) == maxIdleReaders {
		rs.idle = slices.Delete(rs.idle, 0, 1)
	}
	rs.idle = append(rs.idle, r)
}

// forget drops the readers of a closed log. For a log in memory, they would keep all its records
// from being freed.
func (rs *readers) forget(log *wal.Log) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.idle = slices.DeleteFunc(rs.idle, func(r reader) bool { return r.log == log })
}
