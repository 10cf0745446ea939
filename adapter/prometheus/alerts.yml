# Alert rules for Tidemark logs. Name this file under rule_files in prometheus.yml.
# They need a scrape at least once a minute. Each description says what to do. More is in
# https://github.com/tidemark/tidemark/blob/main/docs/library/operating.md
groups:
  - name: tidemark
    rules:
      - alert: TidemarkLogFailed
        expr: tidemark_wal_state{state="failed"} == 1
        labels: {severity: critical}
        annotations:
          summary: Log {{ $labels.log }} on {{ $labels.instance }} has failed and takes no appends.
          description: Look for disk errors in the messages of the operating system. Then start the program again.

      # The counter finds a disk that was full only between two scrapes, or only for large appends.
      - alert: TidemarkDiskFull
        expr: |
          max without (state) (tidemark_wal_state{state="no_space"}) == 1
          or increase(tidemark_wal_no_space_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: Log {{ $labels.log }} on {{ $labels.instance }} has run out of space.
          description: Free disk space, and appends succeed again. Never delete files of the log.

      - alert: TidemarkLogNotReady
        expr: tidemark_wal_state{state="not_ready"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Log {{ $labels.log }} on {{ $labels.instance }} cannot make or read a file.
          description: The program's error has the cause. Often too many files are open.

      # A sync that never ends is in no histogram. Its age shows it even if no append waits. The
      # second part finds appends that wait for anything else. sgn joins both parts into one alert.
      # It fires a minute or two after a sync begins to hang. Hooks.Stuck tells the program after 5 s.
      - alert: TidemarkAppendsStuck
        expr: |
          sgn(tidemark_wal_sync_age_seconds > 5)
          or sgn(tidemark_wal_queued_bytes > 0 and rate(tidemark_wal_written_bytes_total[2m30s]) == 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Log {{ $labels.log }} on {{ $labels.instance }} waits for a disk that does not answer.
          description: A write or a sync hangs. Check the disk, and the network if the disk is remote.

      # Not increase(): the scrub starts at Open, and may find the damage before the first scrape.
      - alert: TidemarkLogDamaged
        expr: tidemark_wal_scrub_damaged_files_total > 0
        labels: {severity: critical}
        annotations:
          summary: Log {{ $labels.log }} on {{ $labels.instance }} has a damaged or missing file.
          description: Keep your backups, and run walctl verify. The alert lasts until the log is opened again.

      # Not increase(): Open may meet the sector before the first scrape. The alert ends an hour after the
      # last failed read. If the log had as many before an Open, the reset of a counter shows that Open.
      - alert: TidemarkLogUnreadable
        expr: |
          tidemark_wal_read_errors_total > 0 unless (
            last_over_time(tidemark_wal_read_errors_total[1h] offset 1h) == tidemark_wal_read_errors_total
            unless (resets(tidemark_wal_written_bytes_total[1h]) > 0 or changes(tidemark_wal_read_errors_total[1h]) > 0)
          )
        labels: {severity: warning}
        annotations:
          summary: The disk has failed a read of log {{ $labels.log }} on {{ $labels.instance }}.
          description: >-
            The log's Logger and Stats.ReadErr name the file, and so does walctl verify. Keep your backups, and check the disk.
            If the error lasts, stop the program and run walctl repair. With a copy of the log, run walctl repair -from.
          runbook_url: https://github.com/tidemark/tidemark/blob/main/docs/library/operating.md#bad-sectors

      # Not increase(): both may happen before the first scrape.
      - alert: TidemarkSetLostData
        expr: tidemark_wal_set_damaged_records_total + tidemark_wal_set_lost_changes > 0
        labels: {severity: critical}
        annotations:
          summary: Set {{ $labels.log }} on {{ $labels.instance }} has lost {{ $value }} records or changes.
          description: Keep your backups, and run walctl verify. The alert lasts until the set is opened again.

      # A failed or closed log has its own alert.
      - alert: TidemarkReclaimFailing
        expr: |
          tidemark_wal_set_reclaim_failing == 1
          unless ignoring (state) tidemark_wal_state{state=~"failed|closed"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Set {{ $labels.log }} on {{ $labels.instance }} cannot give back space.
          description: >-
            The disk will fill up. The set's Logger and Stats.ReclaimErr have the cause. After a read error they name the file
            and the streams. Truncate or delete these streams, or stop the program and run walctl repair. If a key is missing, add it.
          runbook_url: https://github.com/tidemark/tidemark/blob/main/docs/library/operating.md#bad-sectors

      - alert: TidemarkLogClosed
        expr: tidemark_wal_state{state="closed"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Log {{ $labels.log }} on {{ $labels.instance }} is closed.
          description: Look for an error of Open. If the program no longer needs the log, it must call Collector.Remove.

      # For another limit, choose a bound of the histogram: 0.017, 0.068, 0.27, 1.1 or 4.3 seconds.
      - alert: TidemarkSyncsSlow
        expr: histogram_quantile(0.99, rate(tidemark_wal_sync_duration_seconds_bucket[5m])) > 0.27
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 1 % of the syncs of log {{ $labels.log }} on {{ $labels.instance }} are slow.
          description: The disk is overloaded, throttled or worn out. Look for other programs that write to it.

      # It fires at more than 16 new segments in 5 hours, which is 1 GiB by default. To find slower
      # growth, or if the program truncates less often than every 6 hours, make the offset and the
      # second range longer.
      - alert: TidemarkLogGrowing
        expr: min_over_time(tidemark_wal_segments[1h]) > max_over_time(tidemark_wal_segments[6h] offset 6h) + 16
        labels: {severity: warning}
        annotations:
          summary: Log {{ $labels.log }} on {{ $labels.instance }} has grown to {{ $value }} segments or more.
          description: The program drops too few old records, or a hold keeps them. Run walctl holds.

      # The gauge stays until the next Open. The alert ends after an hour. If the gauge was already 1
      # before an Open, the reset of a counter shows that Open.
      - alert: TidemarkRecoveryAmbiguous
        expr: |
          tidemark_wal_recovery_ambiguous == 1 unless (
            last_over_time(tidemark_wal_recovery_ambiguous[1h] offset 1h) == 1
            unless resets(tidemark_wal_written_bytes_total[1h]) > 0
          )
        labels: {severity: info}
        annotations:
          summary: Log {{ $labels.log }} on {{ $labels.instance }} had an ambiguous end when it was opened.
          description: This is common after a power loss. Without one, the disk may have damaged the newest records.

      # A stopped Archiver has its own alert. The limit must be well above archive.Options.Interval.
      - alert: TidemarkArchiveLagging
        expr: tidemark_wal_archive_lag_seconds > 300 unless tidemark_wal_archive_stopped == 1
        labels: {severity: warning}
        annotations:
          summary: The archive of log {{ $labels.log }} on {{ $labels.instance }} lags by {{ $value | humanizeDuration }}.
          description: >-
            A restore would lack the newest records, and the log's disk may fill up. The Archiver's Logger has the cause.
            Check the space, credentials and network of the archive's store. Uploads resume without a restart.
          runbook_url: https://github.com/tidemark/tidemark/blob/main/docs/library/archive.md#when-it-fails

      - alert: TidemarkArchiveDamaged
        expr: tidemark_wal_archive_lost_objects > 0
        labels: {severity: critical}
        annotations:
          summary: The archive of log {{ $labels.log }} on {{ $labels.instance }} has lost objects.
          description: >-
            Some points cannot be restored. Status.Err names an object. Look for a rule of the bucket that deletes objects.
            Then put the objects back, or begin another archive.
          runbook_url: https://github.com/tidemark/tidemark/blob/main/docs/library/archive.md#when-it-fails

      # A closed log has its own alert.
      - alert: TidemarkArchiveStopped
        expr: |
          tidemark_wal_archive_stopped == 1
          unless ignoring (state) tidemark_wal_state{state="closed"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Log {{ $labels.log }} on {{ $labels.instance }} is no longer archived.
          description: >-
            The Archiver's Logger and Status.Err have the cause. Often another program writes the same archive, or the
            archive belongs to another log. Give each log its own archive. Then start the program again.
          runbook_url: https://github.com/tidemark/tidemark/blob/main/docs/library/archive.md#when-it-fails

      # Not increase(): a gap may come before the first scrape. The alert ends after an hour. If an
      # earlier Archiver had as many gaps, the reset of a counter shows the new Archiver.
      # A restart ends the alert too. Until the archive has a new snapshot, tidemark_wal_archive_snapshot_lsn stays 0.
      - alert: TidemarkArchiveGap
        expr: |
          tidemark_wal_archive_gaps_total > 0 unless (
            last_over_time(tidemark_wal_archive_gaps_total[1h] offset 1h) == tidemark_wal_archive_gaps_total
            unless resets(tidemark_wal_archive_uploaded_bytes_total[1h]) > 0
          )
        labels: {severity: critical}
        annotations:
          summary: The archive of log {{ $labels.log }} on {{ $labels.instance }} has a new gap.
          description: >-
            The log has dropped records that the archive lacks. Make the program store a new snapshot in the archive, and
            rehearse a restore. Then find the cause: an outage longer than MaxHeld allows, or a run after archive.End.
          runbook_url: https://github.com/tidemark/tidemark/blob/main/docs/library/archive.md#when-it-fails

      # Set the seconds to the longest wait that is usual for your items.
      - alert: TidemarkConsumerLagging
        expr: tidemark_wal_consumer_oldest_age_seconds > 3600
        labels: {severity: warning}
        annotations:
          summary: >-
            Consumer {{ $labels.consumer }} of queue {{ $labels.log }} on {{ $labels.instance }}
            lags by {{ $value | humanizeDuration }}.
          description: >-
            The queue keeps all later items, and may fill up. The consumer's receiver is down, or one item fails each time.
            If the consumer no longer runs, stop the program and run walctl drop -consumer.

      # The second part finds a consumer that does not run, and a sector that takes too long to fail for a scrape.
      - alert: TidemarkQueueUnreadable
        expr: |
          sgn(max without (consumer) (tidemark_wal_consumer_unreadable_items) > 0)
          or tidemark_wal_queue_stats_failing == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Queue {{ $labels.log }} on {{ $labels.instance }} cannot read some items.
          description: >-
            The queue keeps them and all later items, and may fill up. The queue's Logger and ConsumerStats.ReadErr name the file.
            If a key is missing, add it. For a bad sector, stop the program and run walctl repair, with -from if you have a copy.
            Or let the program give the items up: pass ReadError.IDs to Ack.
          runbook_url: https://github.com/tidemark/tidemark/blob/main/docs/library/queue.md#a-bad-sector-or-a-missing-key

      # These counters survive a restart, so only a rise is news. The alert ends after an hour.
      - alert: TidemarkQueueLostItems
        expr: |
          increase(tidemark_wal_queue_dropped_items_total[1h]) > 0
          or max without (consumer) (increase(tidemark_wal_consumer_damaged_items_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: Queue {{ $labels.log }} on {{ $labels.instance }} has lost items.
          description: >-
            Run walctl consumers. If items were dropped, help the slowest consumer, or raise MaxBytes or MaxAge.
            If they were damaged, check the disk. The queue's Logger has their IDs.
