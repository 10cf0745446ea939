package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// Stats has counters since Open, and the current state of a log.
type Stats struct {
	Records   uint64 // records written
	Bytes     uint64 // bytes written: data, metas, frame headers and padding
	Groups    uint64 // groups written; a group has the records of one write
	Syncs     uint64 // syncs of segments, without those of FRONT, seals and headers
	Rotations uint64 // segments begun
	NoSpace   uint64 // times that appends found no space; appends that fail together count once

	Scrubbed uint64 // bytes that the scrub has read
	Passes   uint64 // passes that the scrub has finished
	Damaged  uint64 // damaged or missing files that the scrub has found; each pass counts them again

	Unreadable uint64 // reads that the disk has failed; a bad sector counts again at each try
	ReadErr    error  // the newest of them, an [UnreadableError]; nil: none

	DroppedCalls uint64 // calls of hooks and of the Logger's handler that were dropped, since too many waited

	QueuedBytes int // bytes of appends that wait for their group commit, or are in one now
	Segments    int // segments that the log has now
	Holds       int // holds that are not released

	// LiveBytes is the result of [Log.LiveBytes], or -1 if that would take I/O. Open reads no old
	// segments. Their sizes are known after a replay of all records, or one call of Log.LiveBytes.
	LiveBytes int64

	// DiskBytes is the result of [Log.DiskBytes], or -1 if that would take I/O: always in a read-only log, and otherwise
	// while the log has a segment that nobody has read since Open. After one call of Log.DiskBytes it is known.
	DiskBytes int64

	// HeldBytes is the size of the dropped segments that the log keeps because its archive lacks them. An upload
	// frees them, and so does archive.End. It is 0 in a read-only log.
	HeldBytes int64

	// SyncAge is how long the oldest write or sync that runs now has run; 0: none runs. It covers
	// all files in the log's directory, and the directory itself.
	SyncAge time.Duration

	// SyncTime has the duration of each sync in Syncs.
	SyncTime Histogram

	// CommitTime has the longest wait in each group commit: the time from when the first caller
	// began to wait until the log has told the outcome to all. It leaves out failed commits, and
	// those that nobody waited for. Under SyncAlways it has only commits with a sync.
	CommitTime Histogram
}

type statistics struct {
	mu    sync.Mutex
	stats Stats
}

// add counts what a leader has written. waited is the longest wait of a caller; -1: nobody waited.
func (s *statistics) add(c tail.Counts, waited time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := &s.stats
	t.Records += c.Records
	t.Bytes += c.Bytes
	t.Groups += c.Groups
	t.Rotations += c.Rotations
	t.Syncs += uint64(len(c.Syncs))
	for _, took := range c.Syncs {
		t.SyncTime.add(took)
	}
	if waited >= 0 { // the step of the clock may be longer than a commit
		t.CommitTime.add(waited)
	}
}

func (s *statistics) snapshot() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stats
}

// Stats returns the counters as they are now. It does no I/O and waits for none. It works after
// Close too.
func (l *Log) Stats() Stats {
	s := l.stats.snapshot()
	s.Segments = len(*l.chain.List())
	s.LiveBytes = l.chain.LiveBytes()
	s.HeldBytes = l.chain.HeldBytes()
	s.Unreadable, s.ReadErr = l.chain.Sectors.Stats()
	s.DroppedCalls = l.hooks.droppedCalls()
	s.DiskBytes = -1
	if l.disk != nil {
		s.DiskBytes = l.meter.Bytes()
		s.SyncAge = l.disk.Age()
	}
	if l.line != nil {
		now := l.line.Status()
		s.QueuedBytes = now.Queued
		s.Holds = now.Holds
		s.NoSpace = now.NoSpace
		s.Scrubbed = l.scrub.bytes.Load()
		s.Passes = l.scrub.passes.Load()
		s.Damaged = l.scrub.damaged.Load()
	}
	return s
}

// LiveBytes returns how many bytes the visible records keep on the disk. That is the sum of
// SegmentInfo.Size over the segment with record FirstLSN() and all later ones, or 0 for an empty log. So a
// TruncateFront lowers it by whole segments. It leaves out preallocated space, recycled files, and
// the segments that only an archive needs.
//
// LiveBytes reads the head of each segment that nobody has read since Open. After that, a log that is
// open for writing needs no I/O for it. If a head is damaged, the errors are those of [Log.Read].
func (l *Log) LiveBytes() (int64, error) {
	l.look()
	for {
		if size := l.chain.LiveBytes(); size >= 0 {
			return size, nil
		}
		list := l.chain.List()
		err := list.LoadFrom(l.chain.First.Load())
		if err != nil && l.viewer != nil {
			_ = l.viewer.Look() // the writer may have dropped the file
		}
		if l.isClosed() {
			return 0, ErrClosed
		}
		if err != nil && l.chain.List() == list {
			return 0, err
		}
	}
}

// DiskBytes returns how many bytes the log takes on the disk: the sizes of FRONT, of all segments with their reserved space,
// and of the files that wait for reuse or removal. It leaves out other files in the directory, such as quarantined ones. Unlike
// a walk over the directory, it is safe while the log renames and removes files.
//
// A log that is open for writing needs I/O only for the first call, and then has the result in [Stats] too. A read-only log
// looks at each file in each call. The errors are [ErrClosed], and those of the file system.
func (l *Log) DiskBytes() (int64, error) {
	const tries = 10 // a writer in another process may change the names during each one
	for try := 1; ; try++ {
		if l.isClosed() {
			return 0, ErrClosed
		}
		if l.meter != nil && l.meter.Bytes() >= 0 { // it stays known
			return l.meter.Bytes(), nil
		}
		size, isWhole, err := l.measure()
		if err != nil && !l.isClosed() {
			return 0, fmt.Errorf("wal: %w", err)
		}
		if err == nil && (isWhole || try == tries) {
			return size, nil
		}
	}
}

// measure adds up the sizes of the log's files. isWhole is false if one has lost its name meanwhile. It may have another now.
func (l *Log) measure() (size int64, isWhole bool, err error) {
	names, err := l.fs.List(l.dir)
	if err != nil {
		return 0, false, err
	}
	isWhole = true
	for _, name := range names {
		if !takesDiskBytes(name) {
			continue
		}
		n, err := sizeOf(l.fs, filepath.Join(l.dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, false, err
		}
		size += n
		isWhole = isWhole && err == nil
	}
	return size, isWhole, nil
}

func sizeOf(fsys FS, path string) (int64, error) {
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return 0, err
	}
	defer file.Close() // it was not even read
	info, err := file.Stat()
	return info.Size, err
}

// takesDiskBytes reports whether the file with that name counts in DiskBytes.
func takesDiskBytes(name string) bool {
	base, isTemp := strings.CutSuffix(name, segment.TempExt)
	if isTemp && base != segment.FrontName {
		base += segment.Ext
	}
	_, isSegment := segment.ParseName(base)
	return isSegment || base == segment.FrontName
}

// SegmentInfo describes one segment of the log.
type SegmentInfo struct {
	ID     uint64 // its number; a newer segment has a higher one
	Path   string // of its file
	First  LSN    // of its first record, even if a TruncateFront has dropped that; if it is empty, of the next one
	Size   int64  // bytes up to the end of its last record; 0: it has none yet, or could not be read
	Sealed bool   // it is complete, and ends with an index
}

// infoOf describes a segment without a look at its file.
func infoOf(s *chain.Segment) SegmentInfo {
	return SegmentInfo{ID: s.ID, Path: s.Path, First: s.Base(), Size: s.End.Load(), Sealed: s.Sealed.Load()}
}

// Segments returns the segments of the log, oldest first. It opens the files that nobody has read
// since Open, which may take long.
func (l *Log) Segments() []SegmentInfo {
	l.look()
	list := *l.chain.List()
	infos := make([]SegmentInfo, 0, len(list))
	for at, s := range list {
		info := SegmentInfo{ID: s.ID, Path: s.Path}
		if err := list.Load(at); err == nil {
			if !s.Sealed.Load() {
				_, _ = s.Index() // finds the seal
			}
			info = infoOf(s)
		}
		infos = append(infos, info)
	}
	return infos
}
