package pebblewal

import (
	"cmp"

	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/vfs"
)

// This file gives a copy a new ID before it takes writes of its own. Those get LSNs that other copies have used for other
// batches. A replica keeps the mark of a copy in its log, so a promotion is the same case as a restore.

// adaptCopy is the last step of Open.
func (db *DB) adaptCopy() error {
	fsys, isCopy := cmp.Or(db.opts.Log.FS, vfs.OS()), db.log.Recovery().Copy
	switch {
	case db.opts.Replica && !isCopy:
		return restoremark.Set(fsys, db.opts.LogDir)
	case db.opts.Replica || !isCopy:
		return nil
	}
	db.feed.reader = nil // the replay has read records that go now
	db.loose = true
	if err := db.restartLog([]byte{}); err != nil {
		return err
	}
	if err := db.bind(db.Applied()); err != nil {
		return err
	}
	return restoremark.Clear(fsys, db.opts.LogDir)
}
