package server

import (
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
)

// A pedantic registry also makes the checks that a scrape leaves out.
func TestGathererAgreesWithARegistry(t *testing.T) {
	e, err := engine.Open(engine.Options{Memory: 1 << 26})
	require.NoError(t, err)
	defer e.Close()
	for name, config := range map[string]*pb.LogConfig{"wide": {Partitions: 12}, "keys": {Compact: true}} {
		_, err := e.CreateLog(name, config)
		require.NoError(t, err)
	}
	other := prometheus.NewGauge(prometheus.GaugeOpts{Name: "tidemark_tails"}) // sorts among those of the partitions
	for _, detail := range []MetricsDetail{PerPartition, PerLog, PerServer} {
		c := detail.apply(partitions{e, detail})
		all, rest := prometheus.NewPedanticRegistry(), prometheus.NewRegistry()
		all.MustRegister(other, c)
		rest.MustRegister(other)
		require.Equal(t, gathered(t, all), gathered(t, gatherer{rest, c}))
	}
}

func TestGathererSharesEqualLabelsOnly(t *testing.T) {
	families, err := gatherer{prometheus.NewRegistry(), prometheus.CollectorFunc(func(ch chan<- prometheus.Metric) {
		for _, m := range [][3]string{{"a", "log", "x"}, {"b", "log", "x"}, {"c", "wal", "x"}, {"d", "wal", "y"}} {
			ch <- prometheus.MustNewConstMetric(prometheus.NewDesc(m[0], "", m[1:2], nil), prometheus.GaugeValue, 1, m[2])
		}
	})}.Gather()
	require.NoError(t, err)
	label := func(i int) *dto.LabelPair { return families[i].Metric[0].Label[0] }
	require.Same(t, label(0), label(1))
	require.Equal(t, "wal", label(2).GetName())
	require.Equal(t, "y", label(3).GetValue())
}

// gathered returns a text for each family and each series. It ignores the order within a family.
func gathered(t *testing.T, g prometheus.Gatherer) (texts []string) {
	families, err := g.Gather()
	require.NoError(t, err)
	for _, family := range families {
		var values []string
		for _, value := range family.Metric {
			values = append(values, prototext.Format(value))
		}
		slices.Sort(values)
		family.Metric = nil
		texts = append(append(texts, prototext.Format(family)), values...)
	}
	return texts
}
