package wal

import (
	"cmp"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	tidemark "github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// checkOneLog returns an error if dir has a log of Tidemark beside files of tidwall/wal. That package begins a
// second log in a directory without a guard, as releases up to 1a442383 have left it.
//
// The error is no [ErrNotImported]: a program may answer that one by renaming the directory.
func checkOneLog(on files.FS, dir string) error {
	entries, _ := on.ReadDir(filepath.Clean(dir)) // the caller reports a directory that cannot be read
	var names []string
	var size int64
	for _, e := range entries {
		if _, _, ok := parseName(e); !ok {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		names = append(names, e.Name())
		size += info.Size()
	}
	if len(names) == 0 || !slices.ContainsFunc(entries, isOfTidemark) || isUnused(dir) {
		return nil
	}
	return fmt.Errorf("%s has two logs: tidwall/wal has written %d bytes beside a log of Tidemark. "+
		"Move these files to a new directory: %s. Open then accepts %[1]s, with the entries of Tidemark's log alone. "+
		"If you need the other entries, run tidwall-import on the new directory", dir, size, strings.Join(names, " "))
}

// frontName is a file that each log of Tidemark has.
const frontName = "FRONT"

func isOfTidemark(e fs.DirEntry) bool {
	return e.Name() == frontName || filepath.Ext(e.Name()) == ".seg"
}

// isUnused reports whether the log of Tidemark in dir has certainly never had an entry.
func isUnused(dir string) bool {
	log, err := tidemark.Open(dir, &tidemark.Options{ReadOnly: true})
	if err != nil {
		return false
	}
	defer log.Close() // it was only read
	return isNew(log) || log.LastLSN() == 0 && string(log.Meta()) == metaReady
}

// checkNotNested returns an error if the log that was at to has been moved into from. "mv data data.old" does that
// if an earlier import has left data.old.
func checkNotNested(on files.FS, from, to string) error {
	from, errFrom := filepath.Abs(from)
	to, errTo := filepath.Abs(to)
	nested := filepath.Join(from, filepath.Base(to))
	entries, _ := on.ReadDir(nested) // normally there is none
	if nested == to || !hasSegments(on, nested) && !slices.ContainsFunc(entries, isOfTidemark) {
		return cmp.Or(errFrom, errTo)
	}
	return fmt.Errorf("%s has a second log in %s, which may be the newer one: move that directory elsewhere, "+
		"and go on with the log that you need", from, nested)
}
