package storage

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// This file notices a disk that refuses writes although it has free bytes: it lacks inodes, or has a quota.

const (
	newPartitionInodes = 8 // its directories and files, and a temporary one

	// A disk is short of inodes below the share that the default reserve has, within these bounds.
	minInodeReserve = 2 * newPartitionInodes
	maxInodeReserve = 32 * newPartitionInodes

	trialDir = "trial" // exists only during a trial; a crash may leave it, and the next trial removes it
)

// Inodes returns the number of free inodes and of all. Both are 0 if the file system has no such limit, or does not tell it.
func (s *Space) Inodes() (free, total int64) {
	if s.countInodes == nil {
		return 0, 0
	}
	free, total, err := s.countInodes(s.options.Path)
	switch {
	case err != nil || total <= 0: // btrfs has 0 of 0
		return 0, 0
	case free < 0 || free > total: // CephFS has -1 of the number of its files
		return 0, 0
	case free == 0 && s.tryToWrite(0, 0) == nil: // some that make inodes on demand always have 0
		return 0, 0
	}
	return free, total
}

func (s *Space) lackOfInodes() error {
	free, total := s.Inodes()
	if total == 0 || free >= min(max(total/reserveShare, minInodeReserve), maxInodeReserve) {
		return nil
	}
	return reason.New(reason.NoSpace, "the disk has only %d of %d inodes left, and new partitions and segments need some; "+
		"delete other files on it, or trim or delete a log that is not compacted", free, total)
}

// NoteFailure takes the error of a write, or nil. If the disk has refused that write although it seems to have room,
// [Space.Full] reports it until [Space.Recheck] finds room.
func (s *Space) NoteFailure(err error) {
	if err == nil || s.disk.Files == nil || ReasonOf(err) != reason.NoSpace {
		return
	}
	byDisk := errors.Is(err, wal.ErrNoSpace) || vfs.IsFull(err) // not by the reserve
	if byDisk && s.lackOfBytes() == nil && s.lackOfInodes() == nil {
		s.refused.Store(reason.New(reason.NoSpace, "the disk seems to have room, but has refused a write; "+
			"check its quotas, or trim or delete a log that is not compacted: %s", reason.InfoOf(err).Message))
	}
}

// Recheck forgets a refused write once the disk takes the files of a partition, and minRoom bytes. So the health
// recovers even if no client tries again.
func (s *Space) Recheck() {
	if refused := s.refused.Load(); refused != nil && s.tryToWrite(newPartitionInodes, minRoom) == nil {
		s.refused.CompareAndSwap(refused, nil)
	}
}

// tryToWrite makes a directory with so many files, which have size bytes together. It then removes all.
func (s *Space) tryToWrite(count int, size int64) error {
	s.trying.Lock()
	defer s.trying.Unlock()
	dir := filepath.Join(s.options.Path, trialDir)
	if err := s.disk.Remove(dir); err != nil {
		return err
	}
	defer s.disk.Remove(dir) // after an error, the next trial removes it
	if err := s.disk.Files.MkdirAll(dir, dirPerm); err != nil {
		return err
	}
	for i := range count {
		f, err := s.disk.Files.OpenFile(filepath.Join(dir, fmt.Sprint(i)), os.O_WRONLY|os.O_CREATE, 0o640)
		if err != nil {
			return err
		}
		noise := rand.NewChaCha8([32]byte{byte(i)}) // zeros take no space on a file system that compresses
		_, err = io.CopyN(f, noise, size/int64(count))
		if err := errors.Join(err, f.Sync(), f.Close()); err != nil { // NFS tells a quota only in the sync
			return err
		}
	}
	return nil
}
