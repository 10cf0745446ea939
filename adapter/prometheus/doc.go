// Package walprom reports Tidemark logs, sets of streams and queues to Prometheus.
//
// A program makes one [Collector], registers it, and adds each log under a name. It may add and
// remove logs at any time. The package registers nothing by itself, works only for scrapes, and needs
// none of the log's hooks.
//
// The directory of the package has alert rules in alerts.yml, and a Grafana dashboard in
// dashboard.json.
//
// # Metrics
//
// Each series has the label "log", with the name from [Collector.Add]. A log has 45 series.
// Counters and histograms start at 0 when the log is opened.
//
//	tidemark_wal_state                      1 for the current state, 0 for the other four
//	tidemark_wal_no_space_total             times that appends found no space
//	tidemark_wal_scrub_damaged_files_total  damaged or missing files; needs wal.Options.ScrubRate
//	tidemark_wal_read_errors_total          reads that the disk has failed; a bad sector counts at each try
//	tidemark_wal_recovery_ambiguous         1 if Open found an end that may be damage, otherwise 0
//	tidemark_wal_written_records_total      records written
//	tidemark_wal_written_bytes_total        bytes written, with frame headers and padding
//	tidemark_wal_queued_bytes               bytes of appends before or in a group commit
//	tidemark_wal_records                    records that the log has now
//	tidemark_wal_unsynced_records           visible records that a power loss may lose
//	tidemark_wal_held_records               records that holds protect from TruncateFront
//	tidemark_wal_segments                   segments that the log has now
//	tidemark_wal_live_bytes                 bytes in the segments from the first record on
//	tidemark_wal_disk_bytes                 bytes of the files, with reserved space; not for a read-only log
//	tidemark_wal_sync_age_seconds           how long the oldest write or sync that runs now has run
//	tidemark_wal_sync_duration_seconds      histogram of syncs
//	tidemark_wal_commit_duration_seconds    histogram of the longest wait in each group commit
//
// The label "state" follows [wal.Log.Err]:
//
//	ok         the log takes appends, or a read-only log can be read
//	no_space   the last append found the disk full
//	not_ready  the last append could not make or read a file, or a read-only log cannot be read
//	failed     the log takes no appends until it is opened again
//	closed     the log is closed, and the program has not removed or replaced it
//
// On a nearly full disk, small appends may succeed while large ones fail. The state is then "ok",
// and no_space_total rises.
//
// The series live_bytes follows [wal.Log.LiveBytes]. It is missing while the head of a segment cannot be
// read. Each scrape then tries to read that head again.
//
// # Sets
//
// A set from [Collector.AddSet] has the series of its log, and 9 more, however many streams it has.
// The records of that log are the changes of all streams.
// To see which streams keep old segments, run walctl map.
//
//	tidemark_wal_set_streams                streams that the set has now
//	tidemark_wal_set_live_records           records that all streams have now
//	tidemark_wal_set_live_bytes             bytes of data in these records
//	tidemark_wal_set_log_bytes              bytes in the segments, live or not
//	tidemark_wal_set_moved_records_total    live records copied to reclaim space
//	tidemark_wal_set_moved_bytes_total      bytes of data in these records
//	tidemark_wal_set_reclaim_failing        1 if the last background work has failed, otherwise 0
//	tidemark_wal_set_damaged_records_total  live records that could not be moved, and are lost
//	tidemark_wal_set_lost_changes           changes that Open gave up under AcceptLoss
//
// # Queues
//
// A queue from [Collector.AddQueue] has the series of its log. While it is open, it also has these:
//
//	tidemark_wal_queue_consumers            consumers that it has now
//	tidemark_wal_queue_backlog_bytes        bytes from the oldest needed item to the end of the log
//	tidemark_wal_queue_oldest_age_seconds   age of that item, or 0
//	tidemark_wal_queue_max_bytes            the limit for the backlog, or 0
//	tidemark_wal_queue_blocked_puts         calls of Put that wait for room now
//	tidemark_wal_queue_refused_puts_total   calls of Put that have returned ErrFull
//	tidemark_wal_queue_dropped_items_total  items that the limits have dropped
//	tidemark_wal_queue_stats_failing        1 if this scrape could not read the oldest items, otherwise 0
//
// Each consumer has these until it is deleted, with its name as the label "consumer":
//
//	tidemark_wal_consumer_lag_items            items that it has not acknowledged
//	tidemark_wal_consumer_pending_items        of those, the ones that it has got, or cannot read
//	tidemark_wal_consumer_delayed_items        of those, the ones whose delay after a Nack has not ended
//	tidemark_wal_consumer_unreadable_items     pending items that have a bad sector, or lack their key
//	tidemark_wal_consumer_backlog_bytes        bytes from its oldest item to the end of the log
//	tidemark_wal_consumer_oldest_age_seconds   age of that item, or 0
//	tidemark_wal_consumer_dropped_items_total  items that a limit or DropBefore has taken from it
//	tidemark_wal_consumer_damaged_items_total  items that it could not read, and has given up
//
// The counts of dropped and damaged items survive a restart. An age or a size that cannot be read has no series.
//
// # Archives
//
// A log, set or queue with an Archiver from [Collector.AddArchiver] has 9 further series. They follow
// [archive.Status]. The counters start at 0 with each Archiver.
//
//	tidemark_wal_archive_last_lsn              the archive has the log up to this record, except for gaps
//	tidemark_wal_archive_snapshot_lsn          last record in the snapshot that a restore would use, or 0
//	tidemark_wal_archive_lag_seconds           age of the newest state that the archive is known to have
//	tidemark_wal_archive_behind_bytes          bytes of the log that the archive lacks
//	tidemark_wal_archive_uploaded_bytes_total  bytes of segments and snapshots uploaded
//	tidemark_wal_archive_failures_total        uploads and runs of retention that have failed
//	tidemark_wal_archive_gaps_total            times that the log has dropped records that the archive lacked
//	tidemark_wal_archive_lost_objects          objects that the store lacked at the last audit
//	tidemark_wal_archive_stopped               1 if the Archiver uploads nothing more, otherwise 0
//
// # Histograms
//
// The histograms have ten bounds, from 66 µs to 17 s. Each is four times the one before. They are
// powers of two in nanoseconds, since [wal.Histogram] has these bounds too. So the counts are not
// interpolated. A duration that equals a bound to the nanosecond counts in the next bucket.
//
// A percentile that Prometheus computes is in the right bucket. Between the first and the last
// bound, it may be off by a factor of up to four. Outside them the error may be larger. The mean is
// exact.
//
// # Cost
//
// A scrape reads memory only, and returns even while the disk hangs. Read-only logs are the
// exception: they look at their directory for new records, and the scrape waits for that. So does
// a set with a segment that it cannot open: each scrape tries again.
//
// For a queue, a scrape reads the oldest item of each consumer, and waits at most a second for that. If
// the read takes longer, the queue has only stats_failing and the series of its log.
package walprom
