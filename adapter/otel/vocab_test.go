package otel

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/component/componentstatus"
	"go.opentelemetry.io/collector/extension"
	"go.opentelemetry.io/collector/extension/xextension/storage"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/zap"
)

var (
	ctx    = context.Background()
	traces = owner{component.KindExporter, component.MustNewIDWithName("otlp", "eu/1"), "traces"}
	oldID  = component.MustNewID("file_storage")
)

type host struct {
	old    storage.Extension
	events []*componentstatus.Event
}

func (h *host) Report(e *componentstatus.Event) { h.events = append(h.events, e) }

func (h *host) GetExtensions() map[component.ID]component.Component {
	return map[component.ID]component.Component{oldID: h.old}
}

func newExtension(t *testing.T, c Config) *storageExtension {
	t.Helper()
	return newMeteredExtension(t, c, noop.NewMeterProvider())
}

func newMeteredExtension(t *testing.T, c Config, meters metric.MeterProvider) *storageExtension {
	t.Helper()
	telemetry := component.TelemetrySettings{Logger: zap.NewNop(), MeterProvider: meters}
	f := NewFactory()
	e, err := f.Create(ctx, extension.Settings{ID: component.NewID(f.Type()), TelemetrySettings: telemetry}, &c)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.Shutdown(ctx)) })
	return e.(*storageExtension)
}

func tryClient(e storage.Extension) (storage.Client, error) {
	return e.GetClient(ctx, traces.kind, traces.id, traces.name)
}

func clientOf(t *testing.T, e storage.Extension) storage.Client {
	t.Helper()
	c, err := tryClient(e)
	require.NoError(t, err)
	return c
}

// fill sets keys and values in turn, and closes the client.
func fill(t *testing.T, e storage.Extension, pairs ...string) {
	t.Helper()
	c := clientOf(t, e)
	for ; len(pairs) > 0; pairs = pairs[2:] {
		require.NoError(t, c.Set(ctx, pairs[0], []byte(pairs[1])))
	}
	require.NoError(t, c.Close(ctx))
}

func content(t *testing.T, e storage.Extension) map[string]string {
	t.Helper()
	c := clientOf(t, e)
	all := map[string]string{}
	require.NoError(t, c.(storage.Walker).Walk(ctx, func(key string, value []byte) ([]*storage.Operation, error) {
		all[key] = string(value)
		return nil, nil
	}))
	require.NoError(t, c.Close(ctx))
	return all
}

func keyFile(t *testing.T, digit string) string {
	path := filepath.Join(t.TempDir(), "keys")
	require.NoError(t, os.WriteFile(path, []byte(strings.Repeat(digit, 64)), 0o600))
	return path
}

func firstSegment(t *testing.T, c Config) (path string, data []byte) {
	paths, err := filepath.Glob(filepath.Join(c.Directory, "*", "*.seg"))
	require.NoError(t, err)
	data, err = os.ReadFile(paths[0])
	require.NoError(t, err)
	return paths[0], data
}
