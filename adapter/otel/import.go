package otel

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.opentelemetry.io/collector/extension/xextension/storage"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
	"github.com/tidemark/tidemark/wal/files"
)

// takeOver imports the owner's old data once. It returns an error if a file of file_storage would be left behind.
func (e *storageExtension) takeOver(ctx context.Context, o owner, dir string, opts store.Options) error {
	done, err := store.Imported(files.OS(), dir)
	file, changed := findFileStorage(e.config.Directory, o)
	switch {
	case err != nil:
		return err
	case done && file != "" && store.ImportedBefore(files.OS(), dir, changed):
		return fmt.Errorf("%s has changed since its import. If file_storage has not used it since, remove it. "+
			"Otherwise %s", file, howToImportAgain(dir))
	case done, e.config.ImportFrom == nil && file == "":
		return nil
	case e.config.ImportFrom == nil:
		return fmt.Errorf("%s has data of file_storage. To take it over, keep that extension in the configuration, "+
			"and set import_from to its name. To give the data up, remove the file", file)
	case e.source == nil:
		return errors.New("import_from works only after the start of this extension: list it earlier in service::extensions")
	}
	old, err := e.source.GetClient(ctx, o.kind, o.id, o.name)
	if err == nil {
		err = errors.Join(importClient(ctx, old, dir, opts), old.Close(ctx))
	}
	if err != nil {
		return fmt.Errorf("import from %s: %w", e.config.ImportFrom, err)
	}
	return nil
}

// findFileStorage returns the owner's file of file_storage, or "" if dir has none.
func findFileStorage(dir string, o owner) (path string, changed time.Time) {
	for _, name := range o.fileStorageNames() {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			return path, info.ModTime()
		}
	}
	return "", time.Time{}
}

func howToImportAgain(dir string) string {
	return fmt.Sprintf("remove %s, and start with import_from. If that directory has unsent items, send them first: "+
		"move the files of file_storage aside, and run without import_from", dir)
}

func importClient(ctx context.Context, old storage.Client, dir string, opts store.Options) error {
	walker, ok := old.(storage.Walker)
	if !ok {
		return errors.New("that extension cannot list its keys: let it drain its queues, and remove import_from")
	}
	var keys []string
	err := walker.Walk(ctx, func(key string, _ []byte) ([]*storage.Operation, error) {
		keys = append(keys, key)
		return nil, nil
	})
	if err != nil {
		return err
	}
	opts.Logger.Info("importing the old storage", "keys", len(keys))
	err = store.Import(files.OS(), dir, opts, keys, func(ops []store.Op) error {
		gets := make([]*storage.Operation, len(ops))
		for i, op := range ops {
			gets[i] = storage.GetOperation(op.Key)
		}
		err := errors.Join(old.Batch(ctx, gets...), ctx.Err())
		for i, get := range gets {
			ops[i].Value = get.Value
		}
		return err
	})
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("both storages have data. To import the old data, %s", howToImportAgain(dir))
	}
	if err == nil {
		opts.Logger.Info("the import is complete, and this client no longer needs the old storage")
	}
	return err
}
