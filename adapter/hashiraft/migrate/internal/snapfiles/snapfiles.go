// Package snapfiles lists the snapshots of a raft.FileSnapshotStore. Raft's own constructor writes to
// the directory, which may be read-only during a migration.
package snapfiles

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
)

// In returns the snapshots of the node with the directory base. Only the method List works.
func In(base string) raft.SnapshotStore { return store{dir: filepath.Join(base, "snapshots")} }

type store struct {
	raft.SnapshotStore
	dir string
}

// List returns the newest snapshot first. Like raft, it leaves out unfinished ones, and those whose
// description is damaged.
func (s store) List() (list []*raft.SnapshotMeta, _ error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if !e.IsDir() || filepath.Ext(e.Name()) == ".tmp" {
			continue
		}
		text, err := os.ReadFile(filepath.Join(s.dir, e.Name(), "meta.json"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		meta := new(raft.SnapshotMeta)
		if err := json.Unmarshal(text, meta); err == nil {
			list = append(list, meta)
		}
	}
	slices.SortFunc(list, func(a, b *raft.SnapshotMeta) int {
		return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Index, a.Index))
	})
	return list, nil
}
