package server

import (
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/klauspost/compress/gzhttp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	walprom "github.com/tidemark/tidemark/adapter/prometheus"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
)

type metrics struct {
	registry *prometheus.Registry
	handler  http.Handler
	damage   *metDamage

	appendTime       prometheus.Histogram
	appendedRecords  prometheus.Counter
	appendedBytes    prometheus.Counter
	duplicates       prometheus.Counter
	readRecords      prometheus.Counter
	rejected         *prometheus.CounterVec
	tails            prometheus.Gauge
	connections      prometheus.Gauge
	kafkaRequests    *prometheus.CounterVec
	produceRequests  func() prometheus.Counter // of kafkaRequests, without the search for its label
	kafkaConnections prometheus.Gauge
	backedUp         prometheus.Gauge
}

func newMetrics(s *Server) *metrics {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	with := promauto.With(registry)
	counter := func(name, help string) prometheus.Counter {
		return with.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	m := &metrics{
		damage:   &metDamage{config: &s.config},
		registry: registry,
		appendTime: with.NewHistogram(prometheus.HistogramOpts{
			Name: "tidemark_append_duration_seconds", Help: "Time from a decoded append to its answer.",
			Buckets: prometheus.ExponentialBuckets(125e-6, 2, 17),
		}),
		appendedRecords:  counter("tidemark_appended_records_total", "Records appended."),
		appendedBytes:    counter("tidemark_appended_bytes_total", "Bytes of the batches appended, after compression."),
		duplicates:       counter("tidemark_duplicate_appends_total", "Repeated appends that added nothing."),
		readRecords:      counter("tidemark_read_records_total", "Records read for reads and tails."),
		rejected:         with.NewCounterVec(prometheus.CounterOpts{Name: "tidemark_rejected_total", Help: "Errors sent to clients."}, []string{"reason"}),
		tails:            with.NewGauge(prometheus.GaugeOpts{Name: "tidemark_tails", Help: "Open tails."}),
		connections:      with.NewGauge(prometheus.GaugeOpts{Name: "tidemark_connections", Help: "Open connections of gRPC and HTTP."}),
		kafkaRequests:    with.NewCounterVec(prometheus.CounterOpts{Name: "tidemark_kafka_requests_total", Help: "Requests of Kafka clients."}, []string{"api"}),
		kafkaConnections: with.NewGauge(prometheus.GaugeOpts{Name: "tidemark_kafka_connections", Help: "Open connections of Kafka clients."}),
		backedUp: with.NewGauge(prometheus.GaugeOpts{
			Name: "tidemark_backup_timestamp_seconds", Help: "When the last whole backup began that has ended on this server; 0: none since the start.",
		}),
	}
	for number, name := range pb.ErrorInfo_Reason_name { // so that rate() sees the first error
		if reason.Reason(number) != reason.None {
			m.rejected.WithLabelValues(name)
		}
	}
	with.NewGauge(prometheus.GaugeOpts{
		Name: "tidemark_build_info", Help: "Always 1.", ConstLabels: prometheus.Labels{"version": s.config.Version},
	}).Set(1)
	with.NewCounterFunc(prometheus.CounterOpts{
		Name: "tidemark_refused_connections_total", Help: "Connections that were refused or closed at the limit.",
	}, func() float64 { return float64(s.slots.refused.Load()) })
	m.produceRequests = sync.OnceValue(func() prometheus.Counter { return m.kafkaRequests.WithLabelValues(produceAPI) })
	return m
}

// attach adds the metrics that a scrape reads from the server and its engine.
func (m *metrics) attach(s *Server) {
	detail := s.config.Metrics
	all := gatherer{m.registry, detail.apply(partitions{s.config.Engine, detail})}
	// This gzip takes half the time of the one in promhttp. The options are valid.
	compress, _ := gzhttp.NewWrapper(gzhttp.EnableZstd(false), gzhttp.AcceptWildcards(true))
	m.handler = compress(promhttp.HandlerFor(all, promhttp.HandlerOpts{MaxRequestsInFlight: 4, DisableCompression: true}))
	m.registry.MustRegister(lags{s.config.Engine}, openTransactions{s.config.Engine}, usage{s.config.Engine})
	if s.config.Engine.Clustered() {
		m.registry.MustRegister(detail.apply(clusterMetrics{s}))
	}
	with := promauto.With(m.registry)
	gauge := func(name, help string, value func() int64) {
		with.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	gauge("tidemark_max_connections", "Limit for the connections of both ports.", func() int64 { return int64(s.slots.limit) })
	gauge("tidemark_calls", "Running requests and streams.", func() int64 { return int64(len(s.calls())) })
	gauge("tidemark_request_memory_bytes", "Bytes that requests hold.", s.requests.Used)
	gauge("tidemark_answer_memory_bytes", "Bytes that answers hold.", s.answers.Used)
	for limit, rate := range map[string]*budget.Rate{"append": s.appendRate, "read": s.readRate} {
		with.NewCounterFunc(prometheus.CounterOpts{
			Name: "tidemark_throttled_total", Help: "Messages after which a caller had to pause for its limit in bytes a second.", ConstLabels: prometheus.Labels{"limit": limit},
		}, func() float64 { return float64(rate.Exceeded()) })
	}
	gauge("tidemark_ready", "1 if /readyz says so.", func() int64 { return boolToInt(s.unready() == "") })
	gauge("tidemark_auth_files_ok", "0 while a changed certificate, tokens file, ACL or key file is refused.", func() int64 { return boolToInt(s.authErr() == nil) })
	for i, c := range s.certificates() {
		gauge(c.metric, "When "+c.what+" expires.", func() int64 { return s.certificates()[i].NotAfter.Unix() })
	}
	gauge("tidemark_disk_ok", "0 while appends lack room: bytes, inodes or a quota.", func() int64 { return boolToInt(s.config.Engine.Full() == nil) })
	if _, total := s.config.Engine.Inodes(); total > 0 {
		gauge("tidemark_disk_free_inodes", "Free inodes on the disk.", func() int64 { free, _ := s.config.Engine.Inodes(); return free })
	}
	if _, total := s.config.Engine.Space(); total > 0 {
		gauge("tidemark_disk_free_bytes", "Free bytes on the disk, with the reserve.", func() int64 { free, _ := s.config.Engine.Space(); return free })
		gauge("tidemark_disk_size_bytes", "Size of the disk.", func() int64 { _, size := s.config.Engine.Space(); return size })
	}
}

func boolToInt(condition bool) int64 {
	if condition {
		return 1
	}
	return 0
}

func (m *metrics) Appended(records uint32, size int, r engine.Result, began time.Time) {
	m.appendTime.Observe(time.Since(began).Seconds())
	if r.Duplicate {
		m.duplicates.Inc()
		return
	}
	m.appendedRecords.Add(float64(records))
	m.appendedBytes.Add(float64(size))
}

func (m *metrics) Read(records int) { m.readRecords.Add(float64(records)) }

const produceAPI = "Produce"

func (m *metrics) KafkaRequest(api string) {
	if api == produceAPI {
		m.produceRequests().Inc()
		return
	}
	m.kafkaRequests.WithLabelValues(api).Inc()
}

func (m *metrics) KafkaConnections(change int) { m.kafkaConnections.Add(float64(change)) }

func (m *metrics) Rejected(err error) {
	m.rejected.WithLabelValues(reason.Of(err).String()).Inc()
	if e, ok := errors.AsType[*reason.Error](err); ok && e.Info.Reason == reason.Corrupt {
		m.damage.note(e)
	}
}

// partitions collects the metrics of the partitions that exist at the time of a scrape.
type partitions struct {
	engine *engine.Engine
	detail MetricsDetail
}

type partitionMetric struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(engine.Stats) float64
}

func perPartition(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("tidemark_partition_"+name, help, []string{"log", "partition"}, nil)
}

var (
	partitionOK      = perPartition("ok", "0 if the partition is damaged or has failed. In a cluster, a damaged replica has 0 while no leader can repair it.")
	partitionMetrics = []partitionMetric{
		{perPartition("high_watermark", "Offset after the last readable record."), prometheus.GaugeValue,
			func(s engine.Stats) float64 { return float64(s.HighWatermark) }},
		{perPartition("start_offset", "Offset of the oldest record."), prometheus.GaugeValue,
			func(s engine.Stats) float64 { return float64(s.Start) }},
		{perPartition("size_bytes", "Bytes on disk, without space that is only allocated."), prometheus.GaugeValue,
			func(s engine.Stats) float64 { return float64(s.Bytes) }},
		{perPartition("producers", "Producers that the partition remembers."), prometheus.GaugeValue,
			func(s engine.Stats) float64 { return float64(s.Producers) }},
		{perPartition("lost_appends_total", "Appends that failed after they had their place. With ack none, no client learns of it."), prometheus.CounterValue,
			func(s engine.Stats) float64 { return float64(s.Lost) }},
	}
	compactionMetrics = []partitionMetric{ // only for partitions with a Compaction
		{perPartition("compaction_ok", "0 if the last compaction has failed."), prometheus.GaugeValue,
			func(s engine.Stats) float64 { return float64(boolToInt(s.Compaction.Err == nil)) }},
		{perPartition("compaction_progress_ratio", "How far the running compaction is, up to 1. 0 if none runs."), prometheus.GaugeValue,
			func(s engine.Stats) float64 { return s.Compaction.Progress }},
		{perPartition("compaction_clean_offset", "Compaction has covered the offsets below it."), prometheus.GaugeValue,
			func(s engine.Stats) float64 { return float64(s.Compaction.Clean) }},
		{perPartition("compaction_dirty_bytes", "Bytes in the segments that compaction has not covered."), prometheus.GaugeValue,
			func(s engine.Stats) float64 { return float64(s.Compaction.Dirty) }},
		{perPartition("compaction_reclaimed_bytes_total", "Bytes that compaction has dropped."), prometheus.CounterValue,
			func(s engine.Stats) float64 { return float64(s.Compaction.Reclaimed) }},
	}
	allPartitionMetrics = slices.Concat(partitionMetrics, compactionMetrics)
)

// In tidemark_wal_*, the label "log" has the partition too, as in "orders/0". These two join both
// kinds of series through the label "wal".
var (
	walInfo       = prometheus.NewDesc("tidemark_wal_info", "Always 1. It has the labels of tidemark_wal_*.", []string{"log", "wal"}, nil)
	partitionInfo = prometheus.NewDesc("tidemark_partition_info", "Always 1. It has the labels of tidemark_partition_*.", []string{"log", "partition", "wal"}, nil)
)

func (partitions) Describe(ch chan<- *prometheus.Desc) {
	ch <- partitionOK
	ch <- partitionInfo
	ch <- walInfo
	for _, m := range allPartitionMetrics {
		ch <- m.desc
	}
	walprom.NewCollector().Describe(ch)
}

func (p partitions) Collect(ch chan<- prometheus.Metric) {
	var journal walprom.Collector
	defer journal.Collect(ch)
	var hasJournal bool
	for _, log := range p.engine.Logs() {
		for n, s := range log.Stats() {
			if s.Remote && s.Err == nil { // an error means that its own replica is damaged, and nobody leads
				continue
			}
			label, partition := p.detail.labels(log.Name, n)
			ch <- prometheus.MustNewConstMetric(partitionOK, prometheus.GaugeValue, float64(boolToInt(s.Err == nil)), label, partition)
			if s.WAL == nil {
				continue
			}
			if !hasJournal && s.Journal != nil {
				hasJournal = journal.Add("journal", s.Journal) == nil
			}
			metrics := partitionMetrics
			if s.Compaction != nil {
				metrics = allPartitionMetrics
			}
			for _, m := range metrics {
				ch <- prometheus.MustNewConstMetric(m.desc, m.kind, m.value(s), label, partition)
			}
			name := label + "/" + partition
			ch <- prometheus.MustNewConstMetric(partitionInfo, prometheus.GaugeValue, 1, label, partition, name)
			ch <- prometheus.MustNewConstMetric(walInfo, prometheus.GaugeValue, 1, name, name)
			var one walprom.Collector // a shared one would refuse equal names, and compare each log with all others
			one.Add(name, s.WAL)      // fails only if the log was deleted just now
			one.Collect(ch)
		}
	}
}
