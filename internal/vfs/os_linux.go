package vfs

import (
	"bytes"
	"errors"
	"io/fs"
	"sync"

	"golang.org/x/sys/unix"
)

// osRenameNewAt asks the kernel not to replace a file. Some file systems cannot do that (EINVAL),
// and some systems lack the call (ENOSYS) or forbid it (EPERM).
func osRenameNewAt(fd int, from, to string) error {
	err := unix.Renameat2(fd, from, fd, to, unix.RENAME_NOREPLACE)
	switch err {
	case unix.EINVAL, unix.ENOSYS, unix.EPERM:
		return renameLookingAt(fd, from, to)
	}
	return err
}

// everySync has memory for the calls that every commit makes, so that they allocate nothing. The
// functions are made once, and set err.
type everySync struct {
	mu    sync.Mutex
	sync  func(fd uintptr)
	named func(fd uintptr)
	err   error
	stat  unix.Statx_t

	back      func(fd uintptr) // writes back size bytes at off
	off, size int64
	flags     int
}

// Sync is fdatasync, which skips the inode if only its times have changed.
func (f *osFile) Sync() error {
	s := &f.every
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sync == nil {
		s.sync = func(fd uintptr) { s.err = retry(func() error { return unix.Fdatasync(int(fd)) }) }
	}
	if err := f.each("sync", s.sync); err != nil {
		return err
	}
	return f.checkNamed()
}

// checkNamed returns an error if the file has no name. It asks the system for nothing else. After a
// program has read the time of a file, Linux changes the time at the next write, and the sync of
// that takes a third longer on ext4. Requires every.mu.
func (f *osFile) checkNamed() error {
	s := &f.every
	if s.named == nil {
		s.named = func(fd uintptr) {
			s.err = statLinks(fd, &s.stat)
			switch {
			case s.err == unix.ENOENT: // see staler
				s.err = errNameless
			case s.err == unix.ENOSYS, s.err == unix.EPERM: // no such call, or forbidden
				s.err = nil
			case s.err == nil && s.stat.Nlink == 0:
				s.err = ErrRemoved
			}
		}
	}
	return f.each("sync", s.named)
}

// each makes one of the calls of every. Requires every.mu.
func (f *osFile) each(op string, call func(fd uintptr)) error {
	if f.raw.Control(call) != nil {
		f.every.err = fs.ErrClosed // the only reason why it is not called
	}
	if err := f.every.err; err != nil {
		return PathError(op, f.Name(), err)
	}
	return nil
}

// copiesOnWrite reports whether the file system never writes in place. There fallocate does not
// help, and a file that is cut would keep the reserved space until all of it was written or freed.
func (f *osFile) copiesOnWrite() bool {
	switch f.system() {
	case unix.BTRFS_SUPER_MAGIC, bcachefsMagic, zfsMagic:
		return true
	}
	return false
}

// mayShareBlocks reports whether a copy of a file may have the same blocks. An overlay may lie on XFS.
func (f *osFile) mayShareBlocks() bool {
	magic := f.system()
	return magic == unix.XFS_SUPER_MAGIC || magic == unix.OVERLAYFS_SUPER_MAGIC || f.copiesOnWrite()
}

// Numbers that x/sys/unix lacks.
const (
	bcachefsMagic = 0xca451a4e
	zfsMagic      = 0x2fc12fc1
)

// Spare implements [File]. It reserves blocks past the end of the file, which no copy shares.
func (f *osFile) Spare(size int64) error {
	info, err := f.File.Stat()
	switch {
	case err != nil:
		return err
	case !f.mayShareBlocks():
		return errors.ErrUnsupported
	case size == 0:
		return f.File.Truncate(info.Size())
	}
	return f.control("allocate", func(fd uintptr) error {
		return retry(func() error { return unix.Fallocate(int(fd), unix.FALLOC_FL_KEEP_SIZE, info.Size(), size) })
	})
}

// allocate also reserves space for holes below the old size. Without holes it asks only for the new range, since XFS needs
// free space for all of a range, even for the blocks that the file has.
func (f *osFile) allocate(info fs.FileInfo, size int64) error {
	if f.copiesOnWrite() {
		return f.Truncate(size)
	}
	from := info.Size()
	if isSparse(info) {
		from = 0
	}
	err := f.control("allocate", func(fd uintptr) error {
		return retry(func() error { return unix.Fallocate(int(fd), 0, from, size-from) })
	})
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		f.zeroed = true
		return f.writeZeros(info.Size(), size)
	}
	return err
}

// Clear implements [File]. It writes to the block at off only if that is not zero from there on.
func (f *osFile) Clear(off int64) error {
	info, err := f.File.Stat()
	if err != nil {
		return f.named(err)
	}
	size := info.Size()
	next := min((off+clearAlign-1)/clearAlign*clearAlign, size)
	if next < size {
		err = f.control("clear", func(fd uintptr) error {
			return retry(func() error {
				return unix.Fallocate(int(fd), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, next, size-next)
			})
		})
		if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
			err = f.writeZeros(next, size)
		}
	}
	rest := make([]byte, max(0, next-off))
	if err == nil && len(rest) > 0 {
		_, err = f.ReadAt(rest, off)
	}
	if err != nil || bytes.Equal(rest, zeros[:len(rest)]) {
		return err
	}
	return f.writeZeros(off, next)
}

// clearAlign is the size of a block of most file systems.
const clearAlign = 4 << 10

// If a Sync follows, WriteAt splits a write of at least largeWrite bytes at multiples of
// writePiece. The disk gets each piece at once. So it has written most of them when the last one is
// in the page cache. The write and sync of 1 MiB takes a fifth less time.
const (
	largeWrite = 256 << 10
	writePiece = 128 << 10
)

// WriteAt implements [File].
func (f *osFile) WriteAt(b []byte, off int64) (n int, err error) {
	if len(b) < largeWrite || !f.syncsFollow {
		n, err := f.File.WriteAt(b, off)
		return n, f.named(err)
	}
	for n < len(b) {
		at := off + int64(n)
		piece := min(writePiece-int(at%writePiece), len(b)-n)
		wrote, err := f.File.WriteAt(b[n:n+piece], at)
		n += wrote
		if err = f.named(err); err == nil {
			err = f.writeBack(at, int64(wrote), unix.SYNC_FILE_RANGE_WRITE)
		}
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// noWriteBack are the errors of systems that lack sync_file_range or forbid it.
var noWriteBack = []error{unix.ENOSYS, unix.EINVAL, unix.ESPIPE, unix.EOPNOTSUPP, unix.EPERM}

// writeBack makes the system write a part of its page cache to the disk, as the flags of
// sync_file_range say.
func (f *osFile) writeBack(off, size int64, flags int) error {
	s := &f.every
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.back == nil {
		s.back = func(fd uintptr) {
			s.err = retry(func() error { return unix.SyncFileRange(int(fd), s.off, s.size, s.flags) })
		}
	}
	s.off, s.size, s.flags = off, size, flags
	err := f.each("writeback", s.back)
	for _, errno := range noWriteBack {
		if errors.Is(err, errno) {
			return nil // the next Sync writes it
		}
	}
	if err != nil {
		return &WriteBackError{err}
	}
	return nil
}

// Zero implements [File]. On ext4 and XFS, fallocate marks extents as not written. The first write
// to each block changes that in the journal, and its sync waits for the journal. On file systems
// that copy on write, zeros would use up the reserved space. Zero waits for the disk after each
// call, so that a concurrent sync waits for one piece at most.
func (f *osFile) Zero(off, end int64) (bool, error) {
	if f.zeroed || !f.marksExtents() {
		return false, nil
	}
	if err := f.writeZeros(off, end); err != nil {
		return true, err
	}
	const all = unix.SYNC_FILE_RANGE_WAIT_BEFORE | unix.SYNC_FILE_RANGE_WRITE | unix.SYNC_FILE_RANGE_WAIT_AFTER
	return true, f.writeBack(off, end-off, all)
}

// Forget implements [File].
func (f *osFile) Forget(off, end int64) {
	_ = f.control("fadvise", func(fd uintptr) error { return unix.Fadvise(int(fd), off, end-off, unix.FADV_DONTNEED) })
}

// largestFolio is the most bytes that the page cache reads as one unit, on a system with pages of 4 KiB.
const largestFolio = 2 << 20

// splitCache makes the next read from off to end take single pages. Readahead makes large folios, and one bad
// sector fails a whole folio. So splitCache drops these, and turns off readahead for this descriptor.
func (f *osFile) splitCache(off, end int64) {
	f.Forget(off/largestFolio*largestFolio, (end+largestFolio-1)/largestFolio*largestFolio)
	_ = f.control("fadvise", func(fd uintptr) error { return unix.Fadvise(int(fd), 0, 0, unix.FADV_RANDOM) })
}

// InPlace is true on ext4 and XFS. It ignores blocks that the file shares with a copy.
func (f *osFile) InPlace() bool { return f.marksExtents() }

// marksExtents reports whether the file is on ext4 or XFS.
func (f *osFile) marksExtents() bool {
	magic := f.system()
	return magic == unix.EXT4_SUPER_MAGIC || magic == unix.XFS_SUPER_MAGIC
}

// born returns the time at which the file was made, on ext4 and XFS. They reuse the inode number of
// a removed file, and the time tells the two files apart. On other file systems, some of which
// change that time, born returns 0. lasts is false if the inode number may change while the file is
// closed.
func (f *osFile) born() (at uint64, lasts bool, err error) {
	switch f.system() {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC:
	case unix.MSDOS_SUPER_MAGIC, unix.EXFAT_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC:
		return 0, false, nil
	default:
		return 0, true, nil
	}
	if at := f.birth.Load(); at != 0 {
		return at, true, nil
	}
	var st unix.Statx_t
	err = f.control("stat", func(fd uintptr) error {
		return retry(func() error { return unix.Statx(int(fd), "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &st) })
	})
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EPERM) { // no such call, or forbidden
		return 0, true, nil
	}
	f.birth.Store(uint64(st.Btime.Sec)*1e9 + uint64(st.Btime.Nsec))
	return f.birth.Load(), true, err
}

// system returns the magic number of the file system, or 0 if it is not known. An overlay on btrfs counts as btrfs.
func (f *osFile) system() uint32 {
	if kind := f.kind.Load(); kind != 0 {
		return uint32(kind)
	}
	var st unix.Statfs_t
	err := f.control("statfs", func(fd uintptr) error {
		return retry(func() error { return unix.Fstatfs(int(fd), &st) })
	})
	if err != nil {
		return 0
	}
	magic := uint32(st.Type)
	if magic == unix.OVERLAYFS_SUPER_MAGIC && st.Files == 0 { // the counts are those of the upper layer, and btrfs has none of inodes
		magic = unix.BTRFS_SUPER_MAGIC
	}
	f.kind.Store(uint64(magic))
	return magic
}
