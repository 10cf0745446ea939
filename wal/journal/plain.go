package journal

import (
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/redo"
)

// PlainFS returns Options.FS, for the logs below the root that do not use the journal. It only saves time.
// Before [wal.Open] creates a log, it must know that the journal keeps no records for that place. With
// PlainFS it asks j as long as that is open, and need not read the journal.
func (j *Journal) PlainFS() wal.FS { return plainFS{j.options.FS, j} }

type plainFS struct {
	vfs.FS
	journal *Journal
}

// Base returns the file system below the journal, for package savewatch.
func (p plainFS) Base() vfs.FS { return p.FS }

// Lock implements [vfs.FS].
func (p plainFS) Lock(name string) (vfs.LockedDir, error) {
	lock, err := p.FS.Lock(name)
	if err != nil || !p.isFree(filepath.Dir(name)) { // wal.Open then judges as usual
		return lock, err
	}
	return vfs.JournaledDir{LockedDir: lock}, nil
}

// isFree reports whether dir has no log, and certainly no journal waits for one there.
func (p plainFS) isFree(dir string) bool {
	return !vfs.HasFile(p.FS, filepath.Join(dir, segment.FrontName)) &&
		slices.Equal(redo.Roots(p.FS, dir), []string{p.journal.root}) &&
		len(p.journal.owedBelow(dir)) == 0 &&
		!p.journal.isClosed()
}

func (j *Journal) isClosed() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mu.closed
}
