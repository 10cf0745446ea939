package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/wal/files"
)

// The names beside the directory of a store.
const (
	draftSuffix = ".draft"    // the store, until its import is complete
	noteSuffix  = ".imported" // an empty file: the store has come from an import
)

// Imported reports whether an [Import] into dir is complete and durable.
func Imported(on files.FS, dir string) (bool, error) {
	if noted, err := exists(on, dir+noteSuffix); !noted {
		return false, err
	}
	if err := on.SyncDir(filepath.Dir(dir)); err != nil { // the import may have been killed just after its rename
		return false, err
	}
	return exists(on, dir)
}

// IsNote reports whether an [Import] has made the file with that name.
func IsNote(name string) bool { return strings.HasSuffix(name, noteSuffix) }

// ImportedBefore reports whether an [Import] into dir has ended before t.
func ImportedBefore(on files.FS, dir string, t time.Time) bool {
	note, err := on.Stat(dir + noteSuffix)
	return err == nil && note.ModTime().Before(t)
}

// Import creates the store in dir. It sorts keys and strays, and calls get to fill in their values. It ignores
// MaxSize. After a crash or an error, dir is complete or missing. If dir exists, only an import of no keys succeeds.
//
// The numbered keys become one run. strays are lower numbered keys that must stay out of it, since
// [Store.Numbers] would yield all the unused keys after them.
func Import(on files.FS, dir string, opts Options, keys, strays []string, get func([]Op) error) error {
	inUse, err := exists(on, dir)
	switch {
	case err != nil:
		return err
	case inUse && len(keys)+len(strays) > 0:
		return fmt.Errorf("%s: %w", dir, fs.ErrExist)
	case inUse:
		return writeNote(on, dir)
	}

	draft := dir + draftSuffix
	if err := on.RemoveAll(draft); err != nil {
		return err
	}
	s, err := Open(draft, opts)
	if err != nil {
		return err
	}
	if err := errors.Join(s.fillAll(keys, strays, get), s.Close()); err != nil {
		return errors.Join(err, on.RemoveAll(draft))
	}
	if err := writeNote(on, dir); err != nil {
		return err
	}
	if err := on.Rename(draft, dir); err != nil { // the commit point
		return err
	}
	return on.SyncDir(filepath.Dir(dir))
}

// fillAll writes the highest numbered key before the strays. They then are no items, and join no run.
func (s *Store) fillAll(keys, strays []string, get func([]Op) error) error {
	slices.SortFunc(strays, compareKeys)
	highest := max(len(strays)-1, 0)
	for _, part := range [][]string{keys, strays[highest:], strays[:highest]} {
		if err := s.fill(part, get); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) fill(keys []string, get func([]Op) error) error {
	slices.SortFunc(keys, compareKeys)         // so the numbered ones become one run
	for some := range slices.Chunk(keys, 32) { // file_storage may sync for each call
		ops := make([]Op, len(some))
		for i, key := range some {
			ops[i] = Op{Verb: Set, Key: key}
		}
		if err := get(ops); err != nil {
			return err
		}
		if err := s.Stage(ops); err != nil {
			return err
		}
		if int64(s.pending.size) < s.opts.SegmentSize/8 {
			continue
		}
		if err := s.write(changes{}, freeSpace, atOnce); err != nil {
			return err
		}
	}
	return s.write(changes{}, freeSpace, atOnce)
}

func writeNote(on files.FS, dir string) error {
	return files.Replace(on, dir+noteSuffix, 0o600, func(io.Writer) error { return nil })
}

func exists(on files.FS, path string) (bool, error) {
	_, err := on.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
