package otel

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"sync"
	"time"

	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/extension/xextension/storage"
	"go.uber.org/zap"

	"github.com/tidemark/tidemark/adapter/otel/internal/client"
	"github.com/tidemark/tidemark/adapter/otel/internal/store"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// storageExtension opens a store for each client, and closes those that their owners leave open.
type storageExtension struct {
	config   Config
	settings component.TelemetrySettings
	prepare  func() (*wal.Codec, error) // runs once: another extension may ask for a client before Start
	health   health
	metrics  *metrics

	mu      sync.Mutex
	source  storage.Extension // of Config.ImportFrom
	clients map[owner]*storageClient
	claimed map[string]bool // the names of the old files of all clients so far
	stopped bool
}

var _ storage.Extension = (*storageExtension)(nil)

// Dependencies makes the collector start the old storage first.
func (e *storageExtension) Dependencies() []component.ID {
	if e.config.ImportFrom == nil {
		return nil
	}
	return []component.ID{*e.config.ImportFrom}
}

func (e *storageExtension) Start(_ context.Context, host component.Host) error {
	e.health.setHost(host)
	e.mu.Lock()
	defer e.mu.Unlock()
	if id := e.config.ImportFrom; id != nil {
		source, ok := host.GetExtensions()[*id].(storage.Extension)
		if !ok {
			return fmt.Errorf("import_from names %s, but service::extensions has no such storage extension", id)
		}
		e.source = source
	}
	_, err := e.prepare()
	return err
}

func (e *storageExtension) Shutdown(ctx context.Context) error {
	e.health.setHost(nil)
	e.mu.Lock()
	e.stopped = true
	clients := maps.Clone(e.clients)
	e.mu.Unlock()

	var errs []error
	for _, c := range clients {
		errs = append(errs, c.Close(ctx))
	}
	errs = append(errs, e.metrics.registration.Unregister())
	return errors.Join(errs...)
}

func (e *storageExtension) GetClient(
	ctx context.Context, kind component.Kind, id component.ID, name string,
) (storage.Client, error) {
	o := owner{kind, id, name}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.stopped {
		return nil, client.ErrClosed
	}
	if e.clients[o] != nil {
		return nil, fmt.Errorf("storage of %s: %w", o, wal.ErrLocked)
	}
	c, err := e.open(ctx, o)
	if errors.Is(err, wal.ErrKey) || errors.Is(err, wal.ErrCodec) {
		err = fmt.Errorf("%w. Under encryption, key_file needs all earlier keys, and data without a key needs accept_plain", err)
	}
	if err != nil {
		return nil, fmt.Errorf("storage of %s: %w", o, err)
	}
	e.clients[o] = c
	return c, nil
}

func (e *storageExtension) open(ctx context.Context, o owner) (*storageClient, error) {
	codec, err := e.prepare()
	if err != nil {
		return nil, err
	}
	if _, err := files.OS().Stat(e.config.Directory); err != nil { // the log would create it, and hide a missing volume
		return nil, err
	}
	dir := filepath.Join(e.config.Directory, o.directory())
	logger := e.settings.Logger.With(zap.Stringer("client", o))
	opts := store.Options{
		Codec: codec, Logger: slog.New(zapHandler{logger}), Counters: new(store.Counters), MaxSize: int64(e.config.MaxSize),
		SyncAll: e.config.FSync || o.kind == component.KindExporter, // nearly all writes of an exporter are new items
	}
	if err := e.takeOver(ctx, o, dir, opts); err != nil {
		return nil, err
	}
	c, err := openPatiently(ctx, e.config.Timeout, dir, opts, func(problem error) {
		if problem != nil {
			logger.Error("the storage has a problem", zap.Error(problem))
		} else {
			logger.Info("the storage works again")
		}
		e.health.set(o, problem)
	})
	if err != nil {
		return nil, err
	}
	e.metrics.add(o, opts.Counters)
	return &storageClient{client: c, close: sync.OnceValue(func() error {
		defer e.forget(o)
		return c.Close()
	})}, nil
}

// openPatiently waits up to timeout while another process has the log, such as a collector that is shutting down.
func openPatiently(ctx context.Context, timeout time.Duration, dir string, opts store.Options, report func(error)) (*client.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		c, err := client.Open(dir, opts, report)
		if !errors.Is(err, wal.ErrLocked) || ctx.Err() != nil {
			return c, err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (e *storageExtension) forget(o owner) {
	e.health.set(o, nil)
	e.metrics.remove(o)
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.clients, o)
}

// prepare creates the directory, and reads the keys.
func (c *Config) prepare() (*wal.Codec, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	perm, _ := c.permissions() // Validate has checked them
	if err := makeDurably(files.OS(), filepath.Clean(c.Directory), perm); err != nil {
		return nil, err
	}
	return c.codec()
}

// makeDurably creates dir and its parents if they are missing, so that a power loss does not take them.
func makeDurably(on files.FS, dir string, perm fs.FileMode) error {
	parent := filepath.Dir(dir)
	if _, err := on.Stat(dir); !errors.Is(err, fs.ErrNotExist) || parent == dir {
		return err
	}
	if err := makeDurably(on, parent, perm); err != nil {
		return err
	}
	if err := on.MkdirAll(dir, perm); err != nil {
		return err
	}
	return on.SyncDir(parent)
}
