package otel

import (
	"context"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
)

const (
	scope        = "github.com/tidemark/tidemark/adapter/otel"
	metricPrefix = "otelcol_tidemark_storage_"
)

// observe exports the counters of a client, as metadata.yaml describes them.
func observe(provider metric.MeterProvider, o owner, c *store.Counters) (metric.Registration, error) {
	meter := provider.Meter(scope)
	size, err := meter.Int64ObservableGauge(metricPrefix+"size",
		metric.WithUnit("By"), metric.WithDescription("Bytes of the stored keys and values, as max_size counts them."))
	if err != nil {
		return nil, err
	}
	instruments := []metric.Observable{size}
	values := []*atomic.Int64{&c.Size}
	for _, sum := range []struct {
		name, unit, description string
		value                   *atomic.Int64
	}{
		{"syncs", "{sync}", "Syncs of the log's segments.", &c.Syncs},
		{"written", "By", "Bytes written to the log's segments.", &c.Written},
		{"damaged", "{value}", "Upper bound of the values that were lost to damage.", &c.Damaged},
		{"refused", "{batch}", "Batches that exceeded max_size, or that could not be written.", &c.Refused},
	} {
		counter, err := meter.Int64ObservableCounter(metricPrefix+sum.name,
			metric.WithUnit(sum.unit), metric.WithDescription(sum.description))
		if err != nil {
			return nil, err
		}
		instruments = append(instruments, counter)
		values = append(values, sum.value)
	}
	unreadable, err := meter.Int64ObservableGauge(metricPrefix+"unreadable", metric.WithUnit("{value}"),
		metric.WithDescription("Upper bound of the stored values that cannot be read. They keep all newer files on the disk."))
	if err != nil {
		return nil, err
	}
	client := attribute.Stringer("client", o)
	labels := metric.WithAttributes(client)
	return meter.RegisterCallback(func(_ context.Context, observer metric.Observer) error {
		for i, instrument := range instruments {
			observer.ObserveInt64(instrument.(metric.Int64Observable), values[i].Load(), labels)
		}
		for _, u := range c.Unreadable() {
			observer.ObserveInt64(unreadable, int64(u.Values),
				metric.WithAttributes(client, attribute.String("file", u.File), attribute.String("remedy", u.Remedy)))
		}
		return nil
	}, append(instruments, unreadable)...)
}
