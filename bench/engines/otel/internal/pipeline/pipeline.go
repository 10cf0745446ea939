// Package pipeline runs the persistent queue of the OpenTelemetry collector on a storage extension, without a network.
package pipeline

import (
	"context"
	"crypto/rand"
	"errors"

	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/config/configoptional"
	"go.opentelemetry.io/collector/config/configstorage"
	"go.opentelemetry.io/collector/exporter"
	"go.opentelemetry.io/collector/exporter/exporterhelper"
	"go.opentelemetry.io/collector/extension"
	"go.opentelemetry.io/collector/pdata/plog"

	"github.com/tidemark/tidemark/adapter/otel"
)

// Storage is an extension with its configuration.
type Storage struct {
	Factory extension.Factory
	Config  component.Config
}

// Tidemark returns our extension with its defaults.
func Tidemark(dir string) Storage {
	factory := otel.NewFactory()
	config := factory.CreateDefaultConfig().(*otel.Config)
	config.Directory = dir
	return Storage{factory, config}
}

// Pipeline is an exporter with a queue.
type Pipeline struct {
	storage  extension.Extension
	exporter exporter.Logs
	item     plog.Logs
}

// Start starts a queue for items of itemSize random bytes. Its ten consumers call export for each item.
func Start(s Storage, itemSize int, export func()) (*Pipeline, error) {
	ctx := context.Background()
	id := component.NewID(s.Factory.Type())
	telemetry := componenttest.NewNopTelemetrySettings()
	storage, err := s.Factory.Create(ctx, extension.Settings{ID: id, TelemetrySettings: telemetry}, s.Config)
	if err != nil {
		return nil, err
	}

	queue := exporterhelper.NewDefaultQueueConfig()
	queue.StorageID = configoptional.Some(configstorage.ID(id))
	queue.QueueSize = 1 << 30
	push := func(context.Context, plog.Logs) error {
		export()
		return nil
	}
	settings := exporter.Settings{ID: component.MustNewID("bench"), TelemetrySettings: telemetry}
	logs, err := exporterhelper.NewLogs(ctx, settings, &queue, push, exporterhelper.WithQueue(configoptional.Some(queue)))
	if err != nil {
		return nil, err
	}

	for _, c := range []component.Component{storage, logs} {
		if err := c.Start(ctx, host{id: storage}); err != nil {
			return nil, err
		}
	}
	return &Pipeline{storage, logs, newItem(itemSize)}, nil
}

// Put returns once the queue has stored one more item.
func (p *Pipeline) Put() error { return p.exporter.ConsumeLogs(context.Background(), p.item) }

// Close stops the queue, and then its storage.
func (p *Pipeline) Close() error {
	return errors.Join(p.exporter.Shutdown(context.Background()), p.storage.Shutdown(context.Background()))
}

func newItem(size int) plog.Logs {
	body := make([]byte, size)
	rand.Read(body)
	item := plog.NewLogs()
	item.ResourceLogs().AppendEmpty().ScopeLogs().AppendEmpty().LogRecords().AppendEmpty().Body().SetEmptyBytes().FromRaw(body)
	item.MarkReadOnly()
	return item
}

type host map[component.ID]component.Component

func (h host) GetExtensions() map[component.ID]component.Component { return h }
