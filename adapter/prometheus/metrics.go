package walprom

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidemark/tidemark/wal"
)

// metric is a family of series. send cannot panic, since Add has checked the name of the log.
type metric struct {
	desc *prometheus.Desc
	send func(chan<- prometheus.Metric, *snapshot)
}

const (
	counter = prometheus.CounterValue
	gauge   = prometheus.GaugeValue
)

var metrics = []metric{
	stateSet("state", "1 for the current state of the log, 0 for the others."),
	number(counter, "no_space_total", "Times that appends found no space.",
		func(s *snapshot) uint64 { return s.stats.NoSpace }),
	number(counter, "scrub_damaged_files_total", "Damaged or missing files. Each pass of the scrub counts them again.",
		func(s *snapshot) uint64 { return s.stats.Damaged }),
	number(counter, "read_errors_total", "Reads that the disk has failed. A bad sector counts again at each try.",
		func(s *snapshot) uint64 { return s.stats.Unreadable }),
	number(gauge, "recovery_ambiguous", "1 if Open found an end that is an interrupted write or damage, otherwise 0.",
		func(s *snapshot) uint64 { return s.ambiguous }),

	number(counter, "written_records_total", "Records written.",
		func(s *snapshot) uint64 { return s.stats.Records }),
	number(counter, "written_bytes_total", "Bytes written, with frame headers and padding.",
		func(s *snapshot) uint64 { return s.stats.Bytes }),
	number(gauge, "queued_bytes", "Bytes of appends before or in a group commit.",
		func(s *snapshot) uint64 { return uint64(s.stats.QueuedBytes) }),

	number(gauge, "records", "Records that the log has now.",
		func(s *snapshot) uint64 { return s.retained }),
	number(gauge, "unsynced_records", "Visible records that a power loss may lose.",
		func(s *snapshot) uint64 { return s.unsynced }),
	number(gauge, "held_records", "Records that holds protect from TruncateFront.",
		func(s *snapshot) uint64 { return s.held }),
	number(gauge, "segments", "Segments that the log has now.",
		func(s *snapshot) uint64 { return uint64(s.stats.Segments) }),
	size("live_bytes", "Bytes in the segments from the first record on.",
		func(s *snapshot) int64 { return s.stats.LiveBytes }),
	size("disk_bytes", "Bytes of the log's files, with reserved space and recycled files.",
		func(s *snapshot) int64 { return s.stats.DiskBytes }),

	seconds("sync_age_seconds", "How long the oldest write or sync that runs now has run.",
		func(s *snapshot) time.Duration { return s.stats.SyncAge }),
	histogram("sync_duration_seconds", "Duration of each sync of a segment.",
		func(s *snapshot) *wal.Histogram { return &s.stats.SyncTime }),
	histogram("commit_duration_seconds", "Longest wait of a caller in each group commit.",
		func(s *snapshot) *wal.Histogram { return &s.stats.CommitTime }),
}

// setMetrics are the further metrics of a set.
var setMetrics = []metric{
	number(gauge, "set_streams", "Streams that the set has now.",
		func(s *snapshot) uint64 { return uint64(s.set.Streams) }),
	number(gauge, "set_live_records", "Records that all streams have now.",
		func(s *snapshot) uint64 { return uint64(s.set.Records) }),
	number(gauge, "set_live_bytes", "Bytes of data in the live records.",
		func(s *snapshot) uint64 { return uint64(s.set.Bytes) }),
	number(gauge, "set_log_bytes", "Bytes in the segments of the set, live or not.",
		func(s *snapshot) uint64 { return uint64(s.set.LogBytes) }),
	number(counter, "set_moved_records_total", "Live records that the set has copied to reclaim space.",
		func(s *snapshot) uint64 { return s.set.MovedRecords }),
	number(counter, "set_moved_bytes_total", "Bytes of data in the moved records.",
		func(s *snapshot) uint64 { return s.set.MovedBytes }),

	number(gauge, "set_reclaim_failing", "1 if the last background work of the set has failed, otherwise 0.",
		func(s *snapshot) uint64 { return s.reclaimFailing }),
	number(counter, "set_damaged_records_total", "Live records that could not be moved, and are lost.",
		func(s *snapshot) uint64 { return s.set.DamagedRecords }),
	number(gauge, "set_lost_changes", "Changes that Open could not read, and gave up under AcceptLoss.",
		func(s *snapshot) uint64 { return s.set.LostChanges }),
}

// archiveMetrics are the further metrics of a log with an Archiver.
var archiveMetrics = []metric{
	number(gauge, "archive_last_lsn", "The archive has the log up to this record, except for gaps. 0 if none, or not known yet.",
		func(s *snapshot) uint64 { return uint64(s.archive.Archived) }),
	number(gauge, "archive_snapshot_lsn", "Last record in the snapshot that a restore would use. 0 if there is none.",
		func(s *snapshot) uint64 { return uint64(s.archive.Snapshot) }),
	seconds("archive_lag_seconds", "Age of the newest state of the log that the archive is known to have.",
		func(s *snapshot) time.Duration { return s.archive.Lag }),
	number(gauge, "archive_behind_bytes", "Bytes of the log that the archive lacks.",
		func(s *snapshot) uint64 { return uint64(s.archive.Behind) }),
	number(counter, "archive_uploaded_bytes_total", "Bytes of segments and snapshots uploaded.",
		func(s *snapshot) uint64 { return s.archive.Uploaded }),

	number(counter, "archive_failures_total", "Uploads and runs of retention that have failed.",
		func(s *snapshot) uint64 { return s.archive.Failures }),
	number(counter, "archive_gaps_total", "Times that the log has dropped records before the archive had them.",
		func(s *snapshot) uint64 { return s.archive.Gaps }),
	number(gauge, "archive_lost_objects", "Objects that the store lacked at the last audit.",
		func(s *snapshot) uint64 { return s.archive.Lost }),
	number(gauge, "archive_stopped", "1 if the Archiver uploads nothing more, otherwise 0.",
		func(s *snapshot) uint64 { return s.archiveStopped }),
}

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("tidemark_wal_"+name, help, labels, nil)
}

func number(kind prometheus.ValueType, name, help string, value func(*snapshot) uint64) metric {
	desc := describe(name, help, "log")
	return metric{desc, func(ch chan<- prometheus.Metric, s *snapshot) {
		ch <- prometheus.MustNewConstMetric(desc, kind, float64(value(s)), s.name)
	}}
}

func seconds(name, help string, value func(*snapshot) time.Duration) metric {
	desc := describe(name, help, "log")
	return metric{desc, func(ch chan<- prometheus.Metric, s *snapshot) {
		ch <- prometheus.MustNewConstMetric(desc, gauge, value(s).Seconds(), s.name)
	}}
}

// size has no series while the size is not known.
func size(name, help string, value func(*snapshot) int64) metric {
	desc := describe(name, help, "log")
	return metric{desc, func(ch chan<- prometheus.Metric, s *snapshot) {
		if value(s) >= 0 {
			ch <- prometheus.MustNewConstMetric(desc, gauge, float64(value(s)), s.name)
		}
	}}
}

// stateSet has a series for each state at all times, so that a count of failed logs is 0 rather
// than missing.
func stateSet(name, help string) metric {
	desc := describe(name, help, "log", "state")
	return metric{desc, func(ch chan<- prometheus.Metric, s *snapshot) {
		for _, state := range states {
			value := 0.0
			if state == s.state {
				value = 1
			}
			ch <- prometheus.MustNewConstMetric(desc, gauge, value, s.name, state)
		}
	}}
}

func histogram(name, help string, value func(*snapshot) *wal.Histogram) metric {
	desc := describe(name, help, "log")
	return metric{desc, func(ch chan<- prometheus.Metric, s *snapshot) {
		h := value(s)
		ch <- prometheus.MustNewConstHistogram(desc, h.Count, h.Sum.Seconds(), reduce(h), s.name)
	}}
}

// Each of these bounds is also one of wal.Histogram.
const (
	firstBound  time.Duration = 1 << 16 // 66 µs
	boundFactor               = 4
	boundCount                = 10 // the last one is 17 s
)

// reduce returns the cumulative counts of h by their bounds in seconds.
func reduce(h *wal.Histogram) map[float64]uint64 {
	buckets, next := make(map[float64]uint64, boundCount), firstBound
	for bound, n := range h.Buckets() {
		if bound == next && len(buckets) < boundCount {
			buckets[bound.Seconds()] = n
			next *= boundFactor
		}
	}
	return buckets
}
