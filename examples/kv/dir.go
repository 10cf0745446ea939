package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/machine"
)

// logName is the name of the log directory in the directory of a store.
const logName = "log"

var (
	errNoStore = errors.New("no kv store")
	errForeign = errors.New("this kv cannot read the data; if an older kv wrote it, convert it with \"kv snapshot\" of commit 1a442383")
)

// openStore opens the store in dir. It creates none among other files. on is the disk of o.FS.
func openStore(on files.FS, dir string, o wal.Options) (engine.Store, error) {
	if err := checkDir(on, dir, o.MustExist); err != nil {
		return engine.Store{}, err
	}
	return openLog(filepath.Join(dir, logName), o)
}

// openLog opens the engine. A read-only one has every acknowledged change, even if its writer was killed.
// It may also have changes that are still on their way to the disk.
func openLog(log string, o wal.Options) (engine.Store, error) {
	s, err := engine.Open(log, &machine.Options{Log: o, ShowUnsynced: true})
	if errors.Is(err, machine.ErrForeign) {
		return s, fmt.Errorf("%w: %w", err, errForeign)
	}
	return s, err
}

// checkDir returns an error unless dir has a store, or may get a new one.
func checkDir(on files.FS, dir string, mustExist bool) error {
	list, err := on.ReadDir(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist) && mustExist:
		return fmt.Errorf("%w in %s: it does not exist", errNoStore, dir)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case slices.ContainsFunc(list, isLog):
		return refuseSnapshotFile(on, filepath.Join(dir, "snapshot"))
	case has(list, restoringName):
		return fmt.Errorf("%w in %s: a restore has not finished; if it has stopped, run restore again", errNoStore, dir)
	case len(list) > 0:
		return fmt.Errorf("%w in %s: it has %s, and no directory %s", errNoStore, dir, list[0].Name(), logName)
	case mustExist:
		return fmt.Errorf("%w in %s: it is empty", errNoStore, dir)
	}
	return nil
}

// refuseSnapshotFile returns an error if the file has keys that the log may lack. One of version 2 has none.
func refuseSnapshotFile(on files.FS, name string) error {
	text, err := on.ReadFile(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !bytes.HasPrefix(text, []byte("KVSNAP2\n")):
		return fmt.Errorf("%s: %w", name, errForeign)
	}
	return nil
}

func isLog(e fs.DirEntry) bool { return e.Name() == logName && e.IsDir() }

func has(list []fs.DirEntry, name string) bool {
	return slices.ContainsFunc(list, func(e fs.DirEntry) bool { return e.Name() == name })
}
