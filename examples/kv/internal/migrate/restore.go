package migrate

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"strings"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/machine"
)

// Restore is [archive.Restore] to the directory log. For a point of version 1, it also puts the snapshot file beside it.
// It first removes both, since an interrupted restore may have chosen another point.
//
// One archive may have points of both versions, and only the restored log tells which. So it fetches an old point twice.
func Restore(ctx context.Context, on files.FS, from archive.Store, log string, o archive.RestoreOptions) (archive.Point, error) {
	dir := filepath.Dir(log)
	snapshot := filepath.Join(dir, snapshotName)
	fetch := func() (archive.Point, error) {
		if err := errors.Join(on.RemoveAll(log), on.RemoveAll(snapshot), on.SyncDir(dir)); err != nil {
			return archive.Point{}, err
		}
		return archive.Restore(ctx, from, log, &o)
	}
	isOld := false
	o.Verify = func(log string) error {
		s, err := engine.Open(log, &machine.Options{Log: wal.Options{FS: o.FS, ReadOnly: true}})
		isOld = lacksMachine(err)
		if isOld {
			return nil
		}
		if err != nil {
			return err
		}
		return s.Close()
	}
	p, err := fetch()
	if err != nil {
		return p, err
	}
	if !isOld {
		return p, replace(on, snapshot, strings.NewReader(marker))
	}
	o.Snapshot = func(_ wal.LSN, r io.Reader) error { return replace(on, snapshot, r) }
	return fetch()
}
