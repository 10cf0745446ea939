package otel

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.opentelemetry.io/collector/extension/xextension/storage"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
	"github.com/tidemark/tidemark/wal/files"
)

// takeOver imports the owner's old data once. It returns an error if a file of file_storage would be left behind.
func (e *storageExtension) takeOver(ctx context.Context, o owner, dir string, opts store.Options) error {
	if done, err := store.Imported(files.OS(), dir); done || err != nil {
		return err
	}
	if e.config.ImportFrom == nil {
		return refuseFileStorage(e.config.Directory, o)
	}
	if e.source == nil {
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

func refuseFileStorage(dir string, o owner) error {
	for _, name := range o.fileStorageNames() {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			return fmt.Errorf("%s has data of file_storage. To take it over, keep that extension in the configuration, "+
				"and set import_from to its name. To give the data up, remove the file", path)
		}
	}
	return nil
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
		return fmt.Errorf("both storages have data. Let this one drain without import_from, then remove %s and try again", dir)
	}
	if err == nil {
		opts.Logger.Info("the import is complete, and this client needs the old storage no more")
	}
	return err
}
