package archiving

import (
	"context"
	"fmt"
	"io/fs"
	"math"
	"time"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

// UploadOptions are the options of [Upload].
type UploadOptions struct {
	Archive  archive.Options // its Logger must be set
	Follow   bool            // go on until the context ends
	Perm     fs.FileMode     // see archive.SharedDir
	Progress progress.Display
	Warn     func(format string, args ...any)
}

// lastUpload is how long archive -follow goes on after Ctrl-C.
const lastUpload = 10 * time.Second

// Upload adds the durable records of the log to the archive at where. last is the last LSN of the log afterwards.
func Upload(ctx context.Context, log content.Log, where string, o UploadOptions) (s archive.Status, last wal.LSN, err error) {
	if !IsURL(where) && isWithin(log.FS, where, log.Path) {
		return s, 0, fmt.Errorf("archive: got the STORE %s, want one outside the log in %s", where, log.Path)
	}
	store, err := OpenStore(ctx, log.FS, where)
	if err != nil {
		return s, 0, err
	}
	if !IsURL(where) {
		store = archive.SharedDir(where, o.Perm)
	}
	l, err := wal.Open(log.Path, &wal.Options{FS: log.FS, ReadOnly: true, Codec: keyring.AsStored})
	if err != nil {
		return s, 0, log.Explain(err)
	}
	defer l.Close() // it has only read
	if log.RaftUse().IsRaft {
		o.Warn(raftWarning, log.Path)
	}
	l.Segments() // finds their sizes, for the progress
	archiver, err := archive.Start(l, store, &o.Archive)
	if err != nil {
		return s, 0, err
	}
	if err := drive(ctx, archiver, o); err != nil {
		return s, 0, fmt.Errorf("archive: %s: %w", where, err)
	}
	return archiver.Status(), l.LastLSN(), nil
}

const raftWarning = "%s has a raft node. Never start a node from a restored log: it has lost its votes, " +
	"and has entries that were never committed. An archive serves it for \"walctl repair -from\", and has no snapshot files"

// drive does the work, and closes the archiver.
func drive(ctx context.Context, archiver *archive.Archiver, o UploadOptions) error {
	err := catchUp(ctx, archiver, o.Progress)
	if o.Follow && ctx.Err() != nil { // the last upload follows
		err = nil
	}
	if err != nil && o.Archive.Keep > 0 { // the store may have been full
		if pruneErr := archiver.Prune(ctx); pruneErr == nil {
			err = catchUp(ctx, archiver, o.Progress)
		}
	}
	if err == nil && !o.Follow {
		err = archiver.Prune(ctx)
	}
	if err == nil && !o.Follow {
		return archiver.Close(ctx) // it ends the claim, so the next writer need not wait
	}
	if err != nil {
		now, cancel := context.WithCancel(ctx)
		cancel() // Close would upload once more
		_ = archiver.Close(now)
		return err
	}
	o.Archive.Logger.Info("archive: following the log", "archived", archiver.Status().Archived)
	_ = archiver.Wait(ctx, math.MaxUint64) // until the user or an error stops it; Close returns that error
	grace, cancel := context.WithTimeout(context.Background(), lastUpload)
	defer cancel()
	return archiver.Close(grace)
}

// catchUp uploads what the log has now, and shows the progress.
func catchUp(ctx context.Context, archiver *archive.Archiver, show progress.Display) error {
	bar := show.Start("archive", 0)
	defer bar.End()
	done := make(chan error, 1)
	go func() { done <- archiver.Sync(ctx) }()
	for tick := time.Tick(progress.Step); ; {
		select {
		case err := <-done:
			return err
		case <-tick:
			s := archiver.Status()
			bar.Of(int64(s.Uploaded), int64(s.Uploaded)+s.Behind)
		}
	}
}
