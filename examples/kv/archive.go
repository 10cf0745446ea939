package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/files"
)

// archived calls work, and copies the log of a store to an archive meanwhile. The log has the snapshots
// too. So if archived returns nil, the archive can restore the store as it is now. The caller opens the
// store with AwaitArchive, and closes it afterwards.
//
// If the archive refuses this store, archived does not call work. An archive that is only down
// does not stop the work. The error then says that the archive lacks it.
func archived(ctx context.Context, log *wal.Log, to archive.Store, logger *slog.Logger, work func() error) error {
	a, err := archive.Start(log, to, &archive.Options{Logger: logger})
	if err != nil {
		return err
	}
	if err := a.Sync(ctx); err != nil && a.Status().Stopped {
		_ = a.Close(ctx) // it returns the same error
		return fmt.Errorf("nothing was written: %w", err)
	}
	worked := work()
	err = a.Close(ctx)
	if err != nil {
		err = fmt.Errorf("the archive may lack changes that the store has: %w", err)
	}
	return errors.Join(worked, err)
}

// restoringName is the lock file of a restore. It also marks the files beside it as leftovers,
// until the directory has a log.
const restoringName = "RESTORING"

// restoreStore makes the store in dir from an archive, at the point that o names. It returns when
// the store is durable. dir must be missing or empty, or have an interrupted restore.
//
// A directory is a store once it has a log. So the log gets its name last, and openStore refuses
// what an error or a crash leaves before that.
func restoreStore(ctx context.Context, on files.FS, from archive.Store, dir string,
	o archive.RestoreOptions) (p archive.Point, err error) {
	lock, err := beginRestore(on, dir)
	if err != nil {
		return p, err
	}
	defer func() { _ = lock.Close() }() // it has no data
	log := filepath.Join(dir, logName)
	if err := on.RemoveAll(log + files.TempSuffix); err != nil { // of an interrupted restore
		return p, err
	}
	o.Verify = func(restored string) error {
		s, err := openLog(restored, wal.Options{FS: o.FS, ReadOnly: true})
		if err != nil {
			return err
		}
		return s.Close()
	}
	p, err = archive.Restore(ctx, from, log+files.TempSuffix, &o)
	if err != nil {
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
