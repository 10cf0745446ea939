package otel

import (
	"context"
	"errors"
	"maps"
	"sync"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
)

const (
	scope        = "github.com/tidemark/tidemark/adapter/otel"
	metricPrefix = "otelcol_tidemark_storage_"
)

// metrics exports the counters of the open clients, as metadata.yaml describes them.
//
// All clients share one callback, so that none has to call the SDK. An exporter's queue closes its client while it
// holds its mutex. A collection holds the SDK's mutex while it waits for that one, to read the size of the queue.
type metrics struct {
	registration metric.Registration

	mu      sync.Mutex
	clients map[owner]*store.Counters
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	size, sizeErr := meter.Int64ObservableGauge(metricPrefix+"size", metric.WithUnit("By"),
		metric.WithDescription("Bytes of the stored keys and values, as max_size counts them."))
	syncs, syncsErr := meter.Int64ObservableCounter(metricPrefix+"syncs", metric.WithUnit("{sync}"),
		metric.WithDescription("Syncs of the log's segments."))
	written, writtenErr := meter.Int64ObservableCounter(metricPrefix+"written", metric.WithUnit("By"),
		metric.WithDescription("Bytes written to the log's segments."))
	damaged, damagedErr := meter.Int64ObservableCounter(metricPrefix+"damaged", metric.WithUnit("{value}"),
		metric.WithDescription("Upper bound of the values that were lost to damage."))
	refused, refusedErr := meter.Int64ObservableCounter(metricPrefix+"refused", metric.WithUnit("{batch}"),
		metric.WithDescription("Batches that exceeded max_size, or that could not be written."))
	unreadable, unreadableErr := meter.Int64ObservableGauge(metricPrefix+"unreadable", metric.WithUnit("{value}"),
		metric.WithDescription("Upper bound of the stored values that cannot be read. They keep all newer files on the disk."))
	err := errors.Join(sizeErr, syncsErr, writtenErr, damagedErr, refusedErr, unreadableErr)
	if err != nil {
		return nil, err
	}

	m := &metrics{clients: map[owner]*store.Counters{}}
	m.registration, err = meter.RegisterCallback(func(_ context.Context, observer metric.Observer) error {
		for o, c := range m.current() {
			client := attribute.Stringer("client", o)
			labels := metric.WithAttributes(client)
			observer.ObserveInt64(size, c.Size.Load(), labels)
			observer.ObserveInt64(syncs, c.Syncs.Load(), labels)
			observer.ObserveInt64(written, c.Written.Load(), labels)
			observer.ObserveInt64(damaged, c.Damaged.Load(), labels)
			observer.ObserveInt64(refused, c.Refused.Load(), labels)
			for _, u := range c.Unreadable() {
				observer.ObserveInt64(unreadable, int64(u.Values),
					metric.WithAttributes(client, attribute.String("file", u.File), attribute.String("remedy", u.Remedy)))
			}
		}
		return nil
	}, size, syncs, written, damaged, refused, unreadable)
	if err != nil {
		return nil, err
	}
	return m, nil
}

func (m *metrics) add(o owner, c *store.Counters) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clients[o] = c
}

func (m *metrics) remove(o owner) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.clients, o)
}

func (m *metrics) current() map[owner]*store.Counters {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.clients)
}
