package machine

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/internal/machinefmt"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/source"
)

// reserve is a file without data in the log's directory. Unlike the space of KeepFree, no other program can take its space.
type reserve struct {
	log      *source.Log
	path     string
	keepFree int64
	swell    float64 // bytes that a snapshot takes on the disk, for each of its own

	renewed bool // this process has allocated the file. An older one may be a copy that has holes
	inPlace bool // the file system is known not to copy on write
	size    atomic.Int64
}

const (
	leastSwell    = 1.25
	chunkOverhead = 256      // bytes of headers, for a chunk in a group of its own
	overheadBytes = 96 << 10 // that a save may need in addition, for the heads of segments and for calls of Shrink
	appendRoom    = 32 << 10 // bytes that the reserve leaves to appends when it grows
)

func newReserve(log *wal.Log, o *Options) *reserve {
	inside := source.Of(log)
	r := &reserve{log: inside, path: filepath.Join(inside.Dir, segment.ReserveName), keepFree: o.Log.KeepFree, swell: swellOf(o)}
	if f, err := r.log.FS.Open(r.path, vfs.ReadOnly); err == nil {
		defer f.Close()     // it has no data
		info, _ := f.Stat() // without a size, the machine makes the file anew
		r.size.Store(info.Size)
	}
	return r
}

// swellOf returns reserve.swell. With small segments or chunks, the headers may take more than the data.
func swellOf(o *Options) float64 {
	chunks := (o.Log.SegmentSize - segment.HeaderSize - chunkOverhead) / int64(o.ChunkSize+chunkOverhead)
	data := chunks * int64(o.ChunkSize-machinefmt.ChunkHeaderSize)
	return max(leastSwell, float64(o.Log.SegmentSize)/float64(data))
}

// sizeFor returns the size of the file for saves of so many bytes.
func (r *reserve) sizeFor(bytes int64) int64 {
	if bytes == 0 {
		return 0
	}
	return int64(float64(bytes)*r.swell) + overheadBytes + r.keepFree
}

func (r *reserve) has(bytes int64) bool { return r.size.Load() >= r.sizeFor(bytes) }

// hold gives the file the size that saves of so many bytes need. Its errors are those of an append.
func (r *reserve) hold(bytes int64) error {
	size := r.sizeFor(bytes)
	err := r.resize(size)
	if vfs.IsNoSpace(err) {
		_ = r.log.Line.WithRoom(func() error { // an append reports a log that has failed
			err = r.resize(size)
			return err
		})
	}
	switch {
	case err == nil, errors.Is(err, wal.ErrClosed):
		return err
	case vfs.IsNoSpace(err):
		return fmt.Errorf("%w: hold %d bytes for the next save: %w", wal.ErrNoSpace, size, err)
	}
	return fmt.Errorf("%w: hold %d bytes for the next save: %w", wal.ErrNotReady, size, err)
}

// empty gives up the space for a save. btrfs frees it only with its next commit, so empty waits for that. Otherwise each save
// would come too early, and the reserve would take the space back before the next one.
func (r *reserve) empty() {
	had := r.size.Load()
	err := r.hold(0)
	if err != nil || r.inPlace { // the save reports a disk that is still full
		return
	}
	for began := time.Now(); time.Since(began) < commitWithin; time.Sleep(pollEvery) {
		if space, err := vfs.SpaceOf(r.log.FS, r.log.Dir); err != nil || space.Free >= had/2 {
			return
		}
	}
}

const commitWithin = 35 * time.Second // btrfs commits every 30 s by default

// holdMost is hold, but takes less if the disk has less. That may be enough after a Shrink. The next grant reports an error.
func (r *reserve) holdMost(bytes int64) {
	if isFull(r.hold(bytes)) {
		r.holdAllBut(0, r.sizeFor(bytes))
	}
}

// holdAllBut gives the file the largest size up to most that leaves room for an append of so many bytes.
func (r *reserve) holdAllBut(bytes, most int64) {
	var size int64
	if space, err := vfs.SpaceOf(r.log.FS, r.log.Dir); err == nil {
		size = r.size.Load() + space.Free - r.keepFree - appendRoom - bytes
	}
	_ = r.resize(min(max(0, size), most)) // the next relief tries again
}

func (r *reserve) resize(size int64) error {
	if r.renewed && size == r.size.Load() {
		return nil
	}
	if err := r.log.Line.Ended(); errors.Is(err, wal.ErrClosed) {
		return err // the directory may have another writer by now
	}
	f, err := r.log.FS.Open(r.path, vfs.ReadWrite)
	if errors.Is(err, fs.ErrNotExist) {
		r.size.Store(0)
		if size == 0 {
			return nil
		}
		f, err = r.log.FS.Create(r.path)
	}
	if err != nil {
		return err
	}
	defer f.Close() // it has no data
	r.inPlace = f.InPlace()
	if !r.renewed || size < r.size.Load() {
		kept := size
		if !r.renewed {
			kept = 0
		}
		if err := f.Truncate(kept); err != nil {
			return err
		}
		r.renewed = true
		r.size.Store(kept)
	}
	return r.grow(f, size)
}

func (r *reserve) grow(f vfs.File, size int64) error {
	had := r.size.Load()
	if size == had {
		return nil
	}
	want := size - had + r.keepFree + appendRoom
	if space, err := vfs.SpaceOf(r.log.FS, r.log.Dir); err == nil && space.Free < want {
		return fmt.Errorf("%s: the disk has %d bytes free, want %d: %w", r.path, space.Free, want, syscall.ENOSPC)
	}
	if err := extend(f, had, size); err != nil {
		return errors.Join(err, f.Truncate(had))
	}
	r.size.Store(size)
	return nil
}

// extend gives f the blocks from had to size. Allocate alone would take none on btrfs. On XFS it would need free space for
// the whole file.
func extend(f vfs.File, had, size int64) error {
	err := f.Spare(size - had)
	if errors.Is(err, errors.ErrUnsupported) {
		return f.Allocate(size)
	}
	if err != nil {
		return err
	}
	return f.Truncate(size)
}
