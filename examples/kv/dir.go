package main

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/examples/kv/internal/migrate"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/machine"
)

var errNoStore = errors.New("no kv store")

// openStore opens the store in dir. It creates none among other files. on is the disk of o.FS.
func openStore(on files.FS, dir string, o wal.Options) (engine.Store, error) {
	list, err := on.ReadDir(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist) && o.MustExist:
		err = fmt.Errorf("%w in %s: it does not exist", errNoStore, dir)
	case errors.Is(err, fs.ErrNotExist):
		err = nil
	case err != nil || slices.ContainsFunc(list, isLog):
	case has(list, restoringName):
		err = fmt.Errorf("%w in %s: a restore has not finished; if it has stopped, run restore again", errNoStore, dir)
	case len(list) > 0:
		err = fmt.Errorf("%w in %s: it has %s, and no directory %s", errNoStore, dir, list[0].Name(), migrate.LogName)
	case o.MustExist:
		err = fmt.Errorf("%w in %s: it is empty", errNoStore, dir)
	}
	if err != nil {
		return engine.Store{}, err
	}
	return migrate.Open(on, dir, machine.Options{Log: o})
}

func isLog(e fs.DirEntry) bool { return e.Name() == migrate.LogName && e.IsDir() }

func has(list []fs.DirEntry, name string) bool {
	return slices.ContainsFunc(list, func(e fs.DirEntry) bool { return e.Name() == name })
}
