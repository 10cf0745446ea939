package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/metadb"
)

// This file notices from the files around a store that it is only a part of its node.

// checkOneStore refuses a directory in which raft-wal has begun a store beside one of hashiraft.
func checkOneStore(old string) error {
	if !exists(filepath.Join(old, metadb.FileName)) || !exists(filepath.Join(old, "FRONT")) {
		return nil
	}
	return fmt.Errorf("raft-wal has run on a store of hashiraft, so the directory has two stores. Move %s and *.wal to a new directory. "+
		"Each store may lack entries and votes of the other. If the node has taken part in its group on both, add it with a new ID", metadb.FileName)
}

// checkAlone refuses a store without entries if another one lies beside it. A snapshot proves nothing
// here: the other store may have later entries, or the vote.
func checkAlone(old string, src store) error {
	last, err := src.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	self, err := os.Stat(old)
	if err != nil {
		return err
	}
	home := filepath.Join(old, "..")
	entries, err := os.ReadDir(home)
	for _, e := range entries {
		path := filepath.Join(home, e.Name())
		if info, err := os.Stat(path); err == nil && !os.SameFile(info, self) && isStore(path, info) {
			return fmt.Errorf("it has no entries, and %s is another store. If the node has both, call hashiraft.Import with both in one struct. "+
				"If not, set ImportOptions.AcceptNoEntries, or pass -accept-no-entries to hashiraft-migrate", path)
		}
	}
	return err
}

// isStore reports whether raft-wal or raft-boltdb has made path.
func isStore(path string, info fs.FileInfo) bool {
	if !info.Mode().IsRegular() {
		return exists(filepath.Join(path, metadb.FileName))
	}
	err := eachKey(path, boltKeys, func(_, _ []byte) error { return nil })
	return err == nil || errors.Is(err, ErrInUse)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
