package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/files"
)

// archived calls work, and copies the store to an archive meanwhile. If it returns nil, the archive
// can restore the store as it is now. The caller opens the store with options.awaitArchive, and
// closes it afterwards.
//
// If the archive refuses this store, archived does not call work. An archive that is only down
// does not stop the work. The error then says that the archive lacks it.
func (s *store) archived(ctx context.Context, to archive.Store, logger *slog.Logger, work func(*store) error) error {
	a, err := archive.Start(s.log, to, &archive.Options{AwaitSnapshot: true, Logger: logger})
	if err != nil {
		return err
	}
	if err := a.Sync(ctx); err != nil && a.Status().Stopped {
		_ = a.Close(ctx) // it returns the same error
		return fmt.Errorf("nothing was written: %w", err)
	}
	worked := work(s)
	err = s.uploadSnapshot(ctx, a)
	if cerr := a.Close(ctx); err == nil {
		err = cerr
	}
	if err != nil {
		err = fmt.Errorf("the archive may lack changes that the store has: %w", err)
	}
	return errors.Join(worked, err)
}

// uploadSnapshot copies the snapshot file to the archive, unless the archive has it.
//
// The file need not be new. If Status.Snapshot is 0 and the log begins after LSN 1, the archive
// cannot restore the store without it. That happens to a store that begins to archive late, after
// a gap, and after CoveredLSN has reset the log.
func (s *store) uploadSnapshot(ctx context.Context, a *archive.Archiver) error {
	s.snapshots.Lock()
	defer s.snapshots.Unlock()
	// Sync comes first: Status knows of a gap only after an upload.
	if err := a.Sync(ctx); err != nil || a.Status().Snapshot >= s.covered {
		return err
	}
	f, err := s.on.Open(filepath.Join(s.dir, snapshotName))
	if err != nil {
		return err
	}
	return errors.Join(a.Snapshot(ctx, s.covered, f), f.Close())
}

// restoringName is the lock file of a restore. It also marks the files beside it as leftovers,
// until the directory has a log.
const restoringName = "RESTORING"

// restoreStore makes the store in dir from an archive, at the point that o names. It returns when
// the store is durable. dir must be missing or empty, or have an interrupted restore.
//
// A directory is a store once it has a log. So the log gets its name last, and openStore refuses
// what an error or a crash leaves before that.
func restoreStore(ctx context.Context, on storage, from archive.Store, dir string, o archive.RestoreOptions) (p archive.Point, err error) {
	lock, err := beginRestore(on, dir)
	if err != nil {
		return p, err
	}
	defer func() { _ = lock.Close() }() // it has no data
	log, snap := filepath.Join(dir, logName), filepath.Join(dir, snapshotName)
	// An interrupted restore may have chosen another point, with another snapshot.
	if err := errors.Join(on.RemoveAll(log+files.TempSuffix), on.RemoveAll(snap), on.SyncDir(dir)); err != nil {
		return p, err
	}
	o.FS = on.log
	o.Snapshot = func(_ wal.LSN, r io.Reader) error {
		return files.Replace(on, snap, 0o666, func(w io.Writer) error {
			_, err := io.Copy(w, r)
			return err
		})
	}
	if p, err = archive.Restore(ctx, from, log+files.TempSuffix, &o); err != nil {
		return p, err
	}
	if err := on.Rename(log+files.TempSuffix, log); err != nil { // the commit point
		return p, err
	}
	if err := on.SyncDir(dir); err != nil {
		return p, err
	}
	_ = on.Remove(filepath.Join(dir, restoringName)) // beside a log it means nothing
	return p, nil
}

// beginRestore creates dir, locks it, and durably marks it as a restore.
func beginRestore(on files.FS, dir string) (io.Closer, error) {
	if err := on.MkdirAll(dir, 0o777); err != nil {
		return nil, err
	}
	if err := mayRestore(on, dir); err != nil { // the lock would add a file
		return nil, err
	}
	lock, err := on.Lock(filepath.Join(dir, restoringName))
	if err != nil {
		return nil, fmt.Errorf("restore to %s: %w", dir, err)
	}
	// Another restore may have ended since the first check.
	if err := errors.Join(mayRestore(on, dir), on.SyncDir(dir), on.SyncDir(filepath.Join(dir, ".."))); err != nil {
		_ = lock.Close() // it has no data
		return nil, err
	}
	return lock, nil
}

// mayRestore returns an error unless dir is empty, or has an interrupted restore.
func mayRestore(on files.FS, dir string) error {
	list, err := on.ReadDir(dir)
	if err == nil && len(list) > 0 && (has(list, logName) || !has(list, restoringName)) {
		err = fmt.Errorf("restore to %s: it has %s, want an empty or new directory", dir, list[0].Name())
	}
	return err
}

func has(list []fs.DirEntry, name string) bool {
	return slices.ContainsFunc(list, func(e fs.DirEntry) bool { return e.Name() == name })
}
