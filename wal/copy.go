package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file makes a restored copy durable. FRONT says that all of a checkpoint was synced, but that holds only for
// the files that Checkpoint wrote. cp, tar and rsync sync nothing.

// syncCopy syncs each file in dir, and the names that lead to them. That includes the files of the log's owner, such as
// a snapshot. It must succeed before FRONT stops ending the log, since no later Open does it again.
func syncCopy(fsys FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := syncCopied(fsys, filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	if err := fsys.SyncDir(dir); err != nil {
		return err
	}
	for _, path := range slices.Compact([]string{dir, vfs.RealPath(fsys, dir)}) {
		if err := syncParents(fsys, path); err != nil {
			return err
		}
	}
	return nil
}

// syncCopied syncs the file at path. It skips what is no regular file, and another user's file that is no segment.
func syncCopied(fsys FS, path string) error {
	if filepath.Base(path) == segment.LockName || !vfs.IsRegular(fsys, path) {
		return nil
	}
	file, err := fsys.Open(path, vfs.ModeToSync())
	if filepath.Ext(path) != segment.Ext && (errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close() // nothing was written to it
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if err := file.Sync(); err != nil {
		file.Forget(0, info.Size) // the next sync may succeed and write nothing, so let reads show what the disk has
		return fmt.Errorf("the restored log is not durable. If it is a copy, move it away and restore it again: %w", err)
	}
	return nil
}
