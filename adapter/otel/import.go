package otel

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"go.opentelemetry.io/collector/extension/xextension/storage"
	"go.uber.org/zap"

	"github.com/tidemark/tidemark/adapter/otel/internal/client"
	"github.com/tidemark/tidemark/adapter/otel/internal/store"
	"github.com/tidemark/tidemark/wal/files"
)

// takeOver imports the owner's old data once. It returns an error if a file of file_storage would be left behind.
func (e *storageExtension) takeOver(ctx context.Context, o owner, dir string, opts store.Options) error {
	for _, name := range o.fileStorageNames() {
		e.claimed[name] = true
	}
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
	_, isOurs := old.(*storageClient)
	leftovers, err := client.Import(files.OS(), dir, opts, client.Source{Keys: keys, SendsAll: isOurs, Get: func(ops []store.Op) error {
		gets := make([]*storage.Operation, len(ops))
		for i, op := range ops {
			gets[i] = storage.GetOperation(op.Key)
		}
		err := errors.Join(old.Batch(ctx, gets...), ctx.Err())
		for i, get := range gets {
			ops[i].Value = get.Value
		}
		return err
	}})
	switch {
	case errors.Is(err, fs.ErrExist):
		return fmt.Errorf("both storages have data. To import the old data, %s", howToImportAgain(dir))
	case err != nil:
		return err
	case len(keys) == 0:
		opts.Logger.Info("the old storage has no data under the name of this client")
		return nil
	case leftovers > 0:
		opts.Logger.Warn("the import has left out items that are no longer in the old queue", "items", leftovers)
	}
	opts.Logger.Info("the import is complete, and this client no longer needs the old storage")
	return nil
}

// fileStorageName matches the names of file_storage's files.
var fileStorageName = regexp.MustCompile(`^((receiver|processor|exporter|connector|extension)_.*|[0-9a-f]{64})$`)

// Ready warns of the files of file_storage that no component has asked for. The collector calls it once all components have started.
func (e *storageExtension) Ready() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	entries, _ := os.ReadDir(e.config.Directory) // each client reports a directory that cannot be read
	for _, entry := range entries {
		name := entry.Name()
		if !entry.IsDir() && fileStorageName.MatchString(name) && !store.IsNote(name) && !e.claimed[name] {
			e.settings.Logger.Warn("no component has claimed this file of file_storage, so it may have data that was not imported. "+
				"If you have renamed its component, start with the old name and import_from, and let its queue drain",
				zap.String("file", filepath.Join(e.config.Directory, name)))
		}
	}
	return nil
}

// NotReady completes the collector's interface PipelineWatcher.
func (e *storageExtension) NotReady() error { return nil }
