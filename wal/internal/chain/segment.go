package chain

import (
	"container/list"
	"errors"
	"io/fs"
	"sync"
	"sync/atomic"

	"github.com/tidemark/tidemark/index"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Segment is a segment as readers see it: the records of one file up to End. If it is older than
// Open, its file is opened when a reader first needs it.
type Segment struct {
	segment.File       // its ReaderAt is this Segment; LoadHead sets Header and First
	size         int64 // of the file when its head was read or written

	lost *segment.CorruptError // set with Header: why nothing in the file verifies; nil: something may

	outline *segment.Outline // for the leader, while this is the newest segment; nil: not known

	// Set by the constructor, then read-only.
	ID      uint64
	Written bool // since Open; if it is the newest segment, it takes appends
	chain   *Chain

	isStandIn bool
	standIn   atomic.Pointer[standIn] // the newest one; nil: none

	End     atomic.Int64 // offset after the last visible group, stored by the publisher; 0: not known, see List.Load
	Sealed  atomic.Bool
	Suspect atomic.Bool // a read or a change of the file has failed: do not reuse it

	// users counts the calls that use file. While file is open and more calls may begin, users also
	// has fileOpen added to it. Only a holder of mu adds or subtracts fileOpen. After Drop has
	// subtracted it, the last user closes the file:
	//
	//	reader                         Drop
	//	users is fileOpen+1
	//	                               subtracts fileOpen: users is 1
	//	reads the file                 returns
	//	subtracts 1: users is 0
	//	closes the file and unread
	users atomic.Int64
	file  vfs.File // nil: not open
	mu    struct {
		sync.Mutex
		gone   bool          // the log has dropped the segment
		unread chan struct{} // with gone: closed once nobody uses file
	}

	// Under mender.mu. Any goroutine may load right.
	right atomic.Pointer[[]rightByte] // replaces the bytes with a flipped bit in each read; nil: there are none
	kept  []gap                       // the damaged records that are kept aside

	// Under Indexes.mu.
	indexed   *list.Element // its place in Indexes.list; nil: none
	indexSize int64         // its bytes in Indexes.bytes

	loaded      atomic.Bool                 // Header and First are set, and will not change
	headDamaged atomic.Bool                 // at the last LoadHead
	headHidden  atomic.Bool                 // by a bad sector, at the last LoadHead
	index       atomic.Pointer[index.Index] // nil: to be read, or built
	sealedAt    atomic.Pointer[LSN]         // the last LSN, if End is from the seal
}

// fileOpen is far above any number of users.
const fileOpen = 1 << 32

// NewSegment returns the segment with the given id. It does not read the file.
func (c *Chain) NewSegment(id uint64) *Segment {
	s := new(Segment)
	s.begin(c, id, segment.Path(c.dir, id))
	return s
}

func (s *Segment) begin(c *Chain, id uint64, path string) {
	s.chain = c
	s.ID = id
	s.File = segment.File{ReaderAt: s, Path: path}
}

// NewSegments returns the segments with the given ids. There may be many, so it allocates them in
// groups. The groups are small, since a segment in use keeps the memory of its group.
func (c *Chain) NewSegments(ids []uint64) List {
	const group = 32
	var made []Segment
	paths, all := segment.Paths(c.dir, ids), make(List, len(ids))
	for i, id := range ids {
		if i%group == 0 {
			made = make([]Segment, min(group, len(ids)-i))
		}
		all[i] = &made[i%group]
		all[i].begin(c, id, paths[i])
	}
	return all
}

// Writing returns the segment that w writes, and uses the file of w.
func (c *Chain) Writing(w *segment.Writer) *Segment {
	s := c.NewSegment(w.Header().ID)
	s.Written = true
	s.Header, s.First.Base = w.Header(), w.Base()
	s.First.End, s.First.Chain = w.OpeningEnd()
	s.size = w.Reserved()
	s.outline = w.Outline()
	s.index.Store(w.Index())
	s.loaded.Store(true)
	s.file = w.File()
	s.users.Store(fileOpen)
	return s
}

// Scanned returns the segment that scan has read.
func (c *Chain) Scanned(scan *recovery.Scan) *Segment {
	s := c.NewSegment(scan.ID)
	s.found(scan)
	return s
}

// found sets the fields of the last segment of the log to the results of scan.
func (s *Segment) found(scan *recovery.Scan) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if scan.HasOwnHead() {
		if !s.loaded.Load() {
			s.Header, s.First = scan.Header, scan.First
			s.size = scan.Size
			s.lost = scan.Lost
			s.loaded.Store(true)
		}
		s.index.Store(scan.Index)
		s.outline = scan.Outline()
	}
	s.End.Store(scan.Pin().Length)
}

// Room returns about how many bytes the file of the newest segment has after its opening group, used or not.
func (s *Segment) Room() int64 {
	if !s.loaded.Load() { // a bad sector hides its opening
		return s.End.Load()
	}
	return max(s.size, s.End.Load()) - s.First.End
}

// Unused returns the bytes that the file had after its end, when its head was read.
func (s *Segment) Unused() int64 {
	if !s.loaded.Load() {
		return 0
	}
	return s.size - s.End.Load()
}

// MayBeginBefore reports whether the newest segment begins before record lsn, or a bad sector hides where it begins.
func (s *Segment) MayBeginBefore(lsn LSN) bool { return !s.loaded.Load() || s.Base() < lsn }

// ReadAt reads the file, as an [io.ReaderAt] does. It opens the file if necessary.
func (s *Segment) ReadAt(p []byte, off int64) (int, error) {
	file, err := s.acquire()
	if err != nil {
		return 0, err
	}
	defer s.release()
	n, err := s.chain.Sectors.read(file, s.Path, p, off)
	if err != nil && vfs.IsUnreadable(err) {
		s.Suspect.Store(true)
	}
	s.correct(p[:n], off)
	return n, err
}

// AllowsLateReads makes s a readahead.File. The log closes or reuses the file only after Unread.
func (s *Segment) AllowsLateReads() {}

// acquire counts a user of the file, and opens the file if it is not open. The caller must release
// it.
func (s *Segment) acquire() (vfs.File, error) {
	for n := s.users.Load(); n >= fileOpen; n = s.users.Load() {
		if s.users.CompareAndSwap(n, n+1) {
			return s.file, nil
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.gone {
		return nil, ErrGone
	}
	if s.users.Load() < fileOpen {
		file, err := s.chain.fs.Open(s.Path, vfs.ReadOnly)
		if s.chain.PassDamage && errors.Is(err, fs.ErrNotExist) {
			return nil, &segment.CorruptError{Path: s.Path, Reason: "the file is missing"}
		}
		if err != nil {
			return nil, err
		}
		s.file = file
		s.users.Store(fileOpen) // users was 0: only Drop subtracts fileOpen while there are users
	}
	s.users.Add(1)
	return s.file, nil
}

func (s *Segment) release() {
	if s.users.Add(-1) == 0 { // the segment was dropped, and this was the last user
		s.mu.Lock()
		defer s.mu.Unlock()
		s.chain.Indexes.forget(s) // Index may have stored one after Drop
		_ = s.close()             // it was only read
		close(s.mu.unread)
	}
}

// CloseIdle closes the file and returns true, unless somebody uses it. The next read opens the file
// that is at the path then.
func (s *Segment) CloseIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users.Load() != 0 && !s.users.CompareAndSwap(fileOpen, 0) {
		return false
	}
	_ = s.close() // it was only read
	return true
}

// Drop notes that the log has dropped the segment. Later reads return ErrGone. Reads in progress
// may finish: see Unread.
func (s *Segment) Drop() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.gone {
		return nil
	}
	s.mu.gone, s.mu.unread = true, make(chan struct{})
	s.chain.Indexes.forget(s)
	if s.users.Load() >= fileOpen && s.users.Add(-fileOpen) > 0 {
		return nil
	}
	close(s.mu.unread)
	return s.close()
}

// Unread returns a channel that is closed once nobody reads the file. It is valid after Drop.
func (s *Segment) Unread() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.unread
}

// IsGone reports whether Drop was called.
func (s *Segment) IsGone() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.gone
}

// close closes the file, which nobody uses. Requires mu, and releases it meanwhile: a file of a
// journal may have to sync first.
func (s *Segment) close() error {
	file := s.file
	s.file = nil
	if file == nil {
		return nil
	}
	s.mu.Unlock()
	defer s.mu.Lock()
	return file.Close()
}

// Trim cuts the file off at end if that frees at least 4 KiB. It does not change a file with
// another hard link, since that is a backup.
func (s *Segment) Trim(end int64) error {
	file, err := s.chain.fs.Open(s.Path, vfs.ReadWrite)
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err == nil && info.Size-end >= segment.HeaderSize && info.Links == 1 {
		err = file.Truncate(end)
	}
	if cerr := file.Close(); err == nil {
		err = cerr
	}
	return err
}
