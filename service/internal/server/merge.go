package server

import (
	"math"
	"regexp"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// MetricsDetail says how many series /metrics has. With less detail, the metrics keep their names
// and labels. A label that stands for several logs or partitions has the value "*".
//
// Most merged values are sums. A metric whose name ends in _ok has the lowest value. One that ends in
// _info, _diverged, _ambiguous, _ratio or _age_seconds has the highest.
type MetricsDetail int

// The levels of detail.
const (
	PerPartition MetricsDetail = iota // each partition has its own series
	PerLog                            // the partitions of a log share their series
	PerServer                         // all partitions share their series
)

// labels returns the labels "log" and "partition" of partition n.
func (d MetricsDetail) labels(log string, n int) (string, string) {
	switch d {
	case PerLog:
		return log, "*"
	case PerServer:
		return "*", "*"
	}
	return log, strconv.Itoa(n)
}

// apply returns the collector for a scrape. c must take its labels from d.
func (d MetricsDetail) apply(c prometheus.Collector) prometheus.Collector {
	if d == PerPartition {
		return c
	}
	return merger{c}
}

// merger makes one series of all that have the same name and labels.
type merger struct{ prometheus.Collector }

func (m merger) Collect(ch chan<- prometheus.Metric) {
	type key struct {
		desc   *prometheus.Desc
		labels [3]string // no metric of a partition has more
	}
	all, rules := map[key]series{}, map[*prometheus.Desc]rule{}
	var ordered []series
	eachSeries(m.Collector, func(part series) {
		k := key{desc: part.desc}
		for i, label := range part.value.Label {
			k.labels[i] = label.GetValue()
		}
		if rules[k.desc] == nil {
			rules[k.desc] = ruleOf(k.desc)
		}
		if s, found := all[k]; found {
			s.add(part.value, rules[k.desc])
		} else {
			all[k], ordered = part, append(ordered, part)
		}
	})
	for _, s := range ordered {
		ch <- s
	}
}

// A rule merges two values of a gauge.
type rule func(a, b float64) float64

var (
	takesLowest  = regexp.MustCompile(`fqName: "\w+_ok"`)
	takesHighest = regexp.MustCompile(`fqName: "\w+_(info|diverged|ambiguous|ratio|age_seconds)"`)
)

// ruleOf goes by the name, since package walprom does not export its descriptions.
func ruleOf(desc *prometheus.Desc) rule {
	switch text := desc.String(); {
	case takesLowest.MatchString(text):
		return math.Min
	case takesHighest.MatchString(text):
		return math.Max
	}
	return func(a, b float64) float64 { return a + b }
}

// series is a metric that others can be added to.
type series struct {
	desc  *prometheus.Desc
	value *dto.Metric
}

func (s series) add(other *dto.Metric, merge rule) {
	switch v := s.value; {
	case v.Gauge != nil:
		*v.Gauge.Value = merge(*v.Gauge.Value, *other.Gauge.Value)
	case v.Counter != nil:
		*v.Counter.Value += *other.Counter.Value
	default:
		*v.Histogram.SampleCount += *other.Histogram.SampleCount
		*v.Histogram.SampleSum += *other.Histogram.SampleSum
		for i, bucket := range v.Histogram.Bucket { // they all have the same bounds
			*bucket.CumulativeCount += *other.Histogram.Bucket[i].CumulativeCount
		}
	}
}

func (s series) Desc() *prometheus.Desc { return s.desc }

func (s series) Write(out *dto.Metric) error {
	out.Label, out.Gauge, out.Counter, out.Histogram = s.value.Label, s.value.Gauge, s.value.Counter, s.value.Histogram
	return nil
}
