package otel

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/extension"
	"go.opentelemetry.io/otel/metric/noop"
)

const defaultPermissions = "0750"

// NewFactory returns the factory of the extension tidemark_storage. Its configuration is a *[Config].
func NewFactory() extension.Factory {
	return extension.NewFactory(component.MustNewType("tidemark_storage"), defaultConfig, create, component.StabilityLevelAlpha)
}

// defaultConfig has the directory of file_storage. So the extension notices the old files if a user changes only the type.
func defaultConfig() component.Config {
	dir := "/var/lib/otelcol/file_storage"
	if runtime.GOOS == "windows" {
		dir = filepath.Join(os.Getenv("ProgramData"), "Otelcol", "FileStorage")
	}
	return &Config{Directory: dir, DirectoryPermissions: defaultPermissions, Compression: "none", Timeout: time.Second}
}

func create(_ context.Context, settings extension.Settings, config component.Config) (extension.Extension, error) {
	c := config.(*Config)
	if c.ImportFrom != nil && *c.ImportFrom == settings.ID {
		return nil, fmt.Errorf("import_from names %s itself, want the storage extension that has the old data", settings.ID)
	}
	if settings.MeterProvider == nil {
		settings.MeterProvider = noop.NewMeterProvider()
	}
	m, err := newMetrics(settings.MeterProvider.Meter(scope))
	if err != nil {
		return nil, err
	}
	return &storageExtension{
		config: *c, settings: settings.TelemetrySettings, prepare: sync.OnceValues(c.prepare), metrics: m,
		health: health{problems: map[owner]error{}}, clients: map[owner]*storageClient{}, claimed: map[string]bool{},
	}, nil
}
