package machine

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
	"github.com/tidemark/tidemark/wal/internal/reserve"
)

// saveRoom is the reserve of a log, measured in bytes of snapshots.
type saveRoom struct {
	*reserve.File
	keepFree int64
	swell    float64 // bytes that a snapshot takes on the disk, for each of its own
}

const (
	leastSwell    = 1.25
	chunkOverhead = 256      // bytes of headers, for a chunk in a group of its own
	overheadBytes = 96 << 10 // that a save may need in addition, for the heads of segments and for calls of Shrink
)

func newSaveRoom(log *inner.Log, o *Options) *saveRoom {
	return &saveRoom{File: reserve.New(log), keepFree: o.Log.KeepFree, swell: swellOf(o)}
}

// swellOf returns saveRoom.swell. With small segments or chunks, the headers may take more than the data.
func swellOf(o *Options) float64 {
	chunks := (o.Log.SegmentSize - segment.HeaderSize - chunkOverhead) / int64(o.ChunkSize+chunkOverhead)
	data := chunks * int64(o.ChunkSize-machinefmt.ChunkHeaderSize)
	return max(leastSwell, float64(o.Log.SegmentSize)/float64(data))
}

// sizeFor returns the size of the file for saves of so many bytes.
func (r *saveRoom) sizeFor(bytes int64) int64 {
	if bytes == 0 {
		return 0
	}
	return int64(float64(bytes)*r.swell) + overheadBytes + r.keepFree
}

func (r *saveRoom) has(bytes int64) bool { return r.Size() >= r.sizeFor(bytes) }

// take gives the file the size that saves of so many bytes need. Its errors are those of an append.
func (r *saveRoom) take(bytes int64) error {
	size := r.sizeFor(bytes)
	err := r.Take(size)
	switch {
	case err == nil, errors.Is(err, wal.ErrClosed):
		return err
	case vfs.IsNoSpace(err):
		return fmt.Errorf("%w: hold %d bytes for the next save: %w%s", wal.ErrNoSpace, size, err, r.HeldNote())
	}
	return fmt.Errorf("%w: hold %d bytes for the next save: %w", wal.ErrNotReady, size, err)
}

// takeMost is take, but accepts less if the disk has less. That may be enough after a Shrink. The next grant reports an error.
func (r *saveRoom) takeMost(bytes int64) {
	if isFull(r.take(bytes)) {
		r.TakeAllBut(0, r.sizeFor(bytes))
	}
}
