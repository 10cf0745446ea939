package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidemark/tidemark/service/internal/engine"
)

var (
	groupBytes         = prometheus.NewDesc("tidemark_groups_size_bytes", "Bytes that all consumer groups take.", nil, nil)
	groupBytesLimit    = prometheus.NewDesc("tidemark_groups_limit_bytes", "At this size, new groups are refused.", nil, nil)
	producerNames      = prometheus.NewDesc("tidemark_producer_names", "Names of producers that the server keeps.", nil, nil)
	producerNamesLimit = prometheus.NewDesc("tidemark_producer_names_limit", "At this number, a new name replaces unused ones.", nil, nil)
	partitionCount     = prometheus.NewDesc("tidemark_partitions", "Partitions of all logs.", nil, nil)
	partitionLimit     = prometheus.NewDesc("tidemark_partitions_limit", "At this number, new partitions are refused.", nil, nil)

	transactionalIDBytes = prometheus.NewDesc("tidemark_transactional_ids_size_bytes",
		"Bytes that all transactional ids take, with their transactions.", nil, nil)
	transactionalIDBytesLimit = prometheus.NewDesc("tidemark_transactional_ids_limit_bytes",
		"At this size, a new transactional id replaces idle ones, or is refused.", nil, nil)
)

// usage collects the room that partitions, groups, producer names and transactional ids take.
type usage struct{ engine *engine.Engine }

func (u usage) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(u, ch) }

func (u usage) Collect(ch chan<- prometheus.Metric) {
	now := u.engine.Usage()
	for desc, value := range map[*prometheus.Desc]int{
		groupBytes: now.GroupBytes, groupBytesLimit: now.GroupBytesLimit,
		producerNames: now.ProducerNames, producerNamesLimit: now.ProducerNamesLimit,
		partitionCount: now.Partitions, partitionLimit: now.PartitionLimit,
		transactionalIDBytes: now.TransactionBytes, transactionalIDBytesLimit: now.TransactionBytesLimit,
	} {
		ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(value))
	}
}
