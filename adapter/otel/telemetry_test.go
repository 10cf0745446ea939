package otel

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/component/componentstatus"
	"go.opentelemetry.io/collector/extension/xextension/storage"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/embedded"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/tidemark/tidemark/wal"
)

// These types record metrics, and save the module a dependency on the SDK.
type (
	provider struct {
		noop.MeterProvider
		meter *meter
	}
	meter struct {
		noop.Meter
		noop.Observer
		embedded.Registration
		collect metric.Callback // nil unless it is registered
		locked  bool            // a collection holds the SDK's mutex
		values  map[string]int64
		labels  attribute.Set // of the last value
	}
	instrument struct {
		noop.Int64ObservableCounter
		embedded.Int64ObservableGauge
		name string
	}
)

func (p provider) Meter(string, ...metric.MeterOption) metric.Meter { return p.meter }

func (*meter) Int64ObservableCounter(
	name string, _ ...metric.Int64ObservableCounterOption,
) (metric.Int64ObservableCounter, error) {
	return instrument{name: name}, nil
}

func (*meter) Int64ObservableGauge(name string, _ ...metric.Int64ObservableGaugeOption) (metric.Int64ObservableGauge, error) {
	return instrument{name: name}, nil
}

var errLocked = errors.New("the SDK would wait for the collection")

func (m *meter) RegisterCallback(collect metric.Callback, _ ...metric.Observable) (metric.Registration, error) {
	if m.locked {
		return nil, errLocked
	}
	m.collect = collect
	return m, nil
}

func (m *meter) Unregister() error {
	if m.locked {
		return errLocked
	}
	m.collect = nil
	return nil
}

func (m *meter) ObserveInt64(i metric.Int64Observable, value int64, opts ...metric.ObserveOption) {
	m.labels = metric.NewObserveConfig(opts).Attributes()
	m.values[strings.TrimPrefix(i.(instrument).name, metricPrefix)] = value
}

func TestNoClientWaitsForACollectionOfMetrics(t *testing.T) {
	m := new(meter)
	e := newMeteredExtension(t, Config{Directory: t.TempDir()}, provider{meter: m})
	m.locked = true
	defer func() { m.locked = false }()
	fill(t, e, "0", "item")
}

func TestTheExtensionNeedsNoMeterProvider(t *testing.T) {
	e := newMeteredExtension(t, Config{Directory: t.TempDir()}, nil)
	require.NoError(t, e.Start(ctx, new(host)))
}

func TestMetricsEndWithTheirClient(t *testing.T) {
	m := &meter{values: map[string]int64{}}
	e := newMeteredExtension(t, Config{Directory: t.TempDir()}, provider{meter: m})
	first := clientOf(t, e)
	second, err := e.GetClient(ctx, traces.kind, traces.id, "logs")
	require.NoError(t, err)
	require.NoError(t, second.Set(ctx, "0", []byte("item")))

	require.NoError(t, first.Close(ctx))
	require.NoError(t, m.collect(ctx, m))
	require.EqualValues(t, 5, m.values["size"])
	require.Equal(t, attribute.NewSet(attribute.String("client", "exporter otlp/eu/1 logs")), m.labels)

	require.NoError(t, second.Close(ctx))
	clear(m.values)
	require.NoError(t, m.collect(ctx, m))
	require.Empty(t, m.values)

	require.NoError(t, e.Shutdown(ctx))
	require.Nil(t, m.collect)
}

func TestDamageAndRefusalsAreReported(t *testing.T) {
	m := &meter{values: map[string]int64{}}
	e := newMeteredExtension(t, Config{Directory: t.TempDir(), MaxSize: 100}, provider{meter: m})
	fill(t, e, "0", "first", "1", "second", "2", "third")
	path, data := firstSegment(t, e.config)
	require.NoError(t, os.WriteFile(path, bytes.Replace(data, []byte("second"), []byte("broken"), 1), 0o600))

	core, lines := observer.New(zap.WarnLevel)
	e.settings.Logger = zap.New(core)
	c := clientOf(t, e)
	value, err := c.Get(ctx, "1")
	require.NoError(t, err)
	require.Nil(t, value)
	require.NoError(t, c.Set(ctx, "3", nil))
	for range 2 {
		require.ErrorIs(t, c.Set(ctx, "4", make([]byte, 100)), storage.ErrStorageFull)
	}

	require.NoError(t, m.collect(ctx, m))
	require.Subset(t, m.values, map[string]int64{"size": 13, "damaged": 1, "refused": 2})
	require.Positive(t, m.values["syncs"])
	require.Greater(t, m.values["written"], m.values["syncs"])
	damage := lines.FilterMessageSnippet("stored data is damaged").All()
	require.Len(t, damage, 1)
	require.Len(t, lines.FilterMessageSnippet("max_size refuses").All(), 1)
	require.Equal(t, "exporter otlp/eu/1 traces", damage[0].ContextMap()["client"])

	described, err := os.ReadFile("metadata.yaml")
	require.NoError(t, err)
	for name := range m.values {
		require.Contains(t, string(described), NewFactory().Type().String()+"_"+name+":")
	}
}

func TestUnreadableItemIsReportedWithARemedyThatWorks(t *testing.T) {
	config := Config{Directory: t.TempDir(), MaxSize: 1 << 20, Encryption: EncryptionConfig{KeyFile: keyFile(t, "1")}}
	useKeys := func(digits ...string) {
		var lines string
		for _, digit := range digits {
			lines += strings.Repeat(digit, 64) + "\n"
		}
		require.NoError(t, os.WriteFile(config.Encryption.KeyFile, []byte(lines), 0o600))
	}
	large := strings.Repeat("x", 10_000) // a snapshot follows
	for i, key := range []string{"1", "2", "3"} {
		useKeys([]string{"1", "2", "3"}[:i+1]...)
		fill(t, newExtension(t, config), key+"0", large, key+"1", "small")
	}

	useKeys("1", "3")
	h, m := new(host), &meter{values: map[string]int64{}}
	e := newMeteredExtension(t, config, provider{meter: m})
	core, lines := observer.New(zap.ErrorLevel)
	e.settings.Logger = zap.New(core)
	require.NoError(t, e.Start(ctx, h))
	c := clientOf(t, e)
	_, err := c.Get(ctx, "20")
	require.ErrorIs(t, err, wal.ErrKey)
	require.NoError(t, m.collect(ctx, m))
	require.NoError(t, e.Shutdown(ctx))

	require.GreaterOrEqual(t, m.values["unreadable"], int64(2))
	file, _ := m.labels.Value("file")
	remedy, _ := m.labels.Value("remedy")
	require.FileExists(t, file.AsString())
	require.Contains(t, err.Error(), file.AsString()+": LSN")
	require.Equal(t, componentstatus.StatusRecoverableError, h.events[0].Status())
	for _, text := range []any{h.events[0].Err().Error(), lines.All()[0].ContextMap()["error"]} {
		require.Contains(t, text, file.AsString())
		require.Contains(t, text, remedy.AsString())
	}

	require.Contains(t, remedy.AsString(), "add the missing key to key_file")
	useKeys("1", "2", "3")
	require.Len(t, content(t, newExtension(t, config)), 6)

	useKeys("3")
	_, dir, _ := strings.Cut(remedy.AsString(), "and remove ")
	require.NoError(t, os.RemoveAll(dir))
	require.Empty(t, content(t, newExtension(t, config)))
}

func TestStatusIsOKOnlyIfAllClientsAre(t *testing.T) {
	h := new(host)
	e := newExtension(t, Config{Directory: t.TempDir()})
	require.NoError(t, e.Start(ctx, h))
	e.health.set(traces, fs.ErrPermission)
	e.health.set(owner{}, fs.ErrInvalid)
	e.health.set(traces, nil)
	require.Equal(t, componentstatus.StatusRecoverableError, h.events[2].Status())
	require.ErrorIs(t, h.events[2].Err(), fs.ErrInvalid)
	e.health.set(owner{}, nil)
	require.Equal(t, componentstatus.StatusOK, h.events[3].Status())
}
