package server

import (
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// gatherer adds the series of the partitions to those of a registry. The registry would check and
// sort them, and keep the labels of each. With 10,000 partitions that is over a third of a scrape.
type gatherer struct {
	registry *prometheus.Registry

	// It must send only constant metrics, no series twice, and no name that the registry has.
	partitions prometheus.Collector
}

// Gather sorts the families by name. The series of the partitions stay in the collector's order.
func (g gatherer) Gather() ([]*dto.MetricFamily, error) {
	families, err := g.registry.Gather()
	if err != nil {
		return nil, err
	}
	all := map[*prometheus.Desc][]*dto.Metric{}
	var labels []*dto.LabelPair
	eachSeries(g.partitions, func(s series) {
		if slices.EqualFunc(s.value.Label, labels, sameLabel) {
			s.value.Label = labels // the garbage collector can free the copy during the scrape
		}
		labels = s.value.Label
		all[s.desc] = append(all[s.desc], s.value)
	})
	for desc, values := range all {
		family, err := familyOf(series{desc, values[0]})
		if err != nil {
			return nil, err
		}
		family.Metric = values
		families = append(families, family)
	}
	slices.SortFunc(families, func(a, b *dto.MetricFamily) int { return strings.Compare(*a.Name, *b.Name) })
	return families, nil
}

func sameLabel(a, b *dto.LabelPair) bool { return *a.Name == *b.Name && *a.Value == *b.Value }

// familyOf asks a registry, since a description does not export its name and help.
func familyOf(s series) (*dto.MetricFamily, error) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.CollectorFunc(func(ch chan<- prometheus.Metric) { ch <- s }))
	families, err := registry.Gather()
	if err != nil {
		return nil, err
	}
	return families[0], nil
}

// eachSeries calls visit for each constant metric of c, in order. Collect runs in the caller's
// goroutine, so a panic in it ends only the scrape.
func eachSeries(c prometheus.Collector, visit func(series)) {
	var visitor sync.WaitGroup
	defer visitor.Wait()
	ch := make(chan prometheus.Metric, 1024)
	defer close(ch)
	visitor.Go(func() {
		for metric := range ch {
			s := series{metric.Desc(), new(dto.Metric)}
			metric.Write(s.value) // never fails for a constant metric
			visit(s)
		}
	})
	c.Collect(ch)
}
