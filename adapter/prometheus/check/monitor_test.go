package check

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/stretchr/testify/require"

	walprom "github.com/tidemark/tidemark/adapter/prometheus"
)

const instance = "db1:9100"

var promQL = parser.NewParser(parser.Options{})

// monitor scrapes a collector and answers queries, in a bubble of testing/synctest. It keeps the
// samples in a map, since package rules of Prometheus imports the SDKs of three clouds.
type monitor struct {
	t      *testing.T
	logs   *walprom.Collector
	began  time.Time
	every  time.Duration            // between two scrapes, and between two points of a result
	series map[string]promql.Series // by their labels
}

func newMonitor(t *testing.T, every time.Duration) *monitor {
	return &monitor{t, walprom.NewCollector(), time.Now(), every, map[string]promql.Series{}}
}

// watch lets d pass, and scrapes meanwhile.
func (m *monitor) watch(d time.Duration) {
	r := prometheus.NewRegistry()
	r.MustRegister(m.logs)
	for range d / m.every {
		time.Sleep(m.every)
		families, err := r.Gather()
		require.NoError(m.t, err)
		samples, err := expfmt.ExtractSamples(&expfmt.DecodeOptions{}, families...)
		require.NoError(m.t, err)
		for _, sample := range samples {
			pairs := []string{"job", "shop", "instance", instance}
			for name, value := range sample.Metric {
				pairs = append(pairs, string(name), string(value))
			}
			set := labels.FromStrings(pairs...)
			key, point := set.String(), promql.FPoint{T: time.Now().UnixMilli(), F: float64(sample.Value)}
			m.series[key] = promql.Series{Metric: set, Floats: append(m.series[key].Floats, point)}
		}
	}
}

// query evaluates expr over the whole time. Each selector must match a series, and the engine must
// have no remark, such as that about the rate of a gauge.
func (m *monitor) query(expr string) promql.Matrix {
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 1e7, Timeout: time.Minute, EnableAtModifier: true, Parser: promQL})
	store := &storage.MockQueryable{MockQuerier: &storage.MockQuerier{SelectMockFunction: m.selectSeries}}
	q, err := engine.NewRangeQuery(m.t.Context(), store, nil, expr, m.began, time.Now(), m.every)
	require.NoError(m.t, err, expr)
	result := q.Exec(m.t.Context())
	matrix, err := result.Matrix()
	require.NoError(m.t, err, expr)
	require.Empty(m.t, result.Warnings, expr)
	return matrix
}

func (m *monitor) selectSeries(_ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	var set seriesSet
	for _, key := range slices.Sorted(maps.Keys(m.series)) {
		if s := m.series[key]; labels.Selector(matchers).Matches(s.Metric) {
			set.series = append(set.series, s)
		}
	}
	require.NotEmpty(m.t, set.series, "no series matches %v", matchers)
	return &set
}

type seriesSet struct {
	series []promql.Series
	next   int
}

func (s *seriesSet) Next() bool                        { s.next++; return s.next <= len(s.series) }
func (s *seriesSet) At() storage.Series                { return promql.NewStorageSeries(s.series[s.next-1]) }
func (s *seriesSet) Err() error                        { return nil }
func (s *seriesSet) Warnings() annotations.Annotations { return nil }
