# Alert rules for a Tidemark server or cluster. Name this file under rule_files in prometheus.yml.
# More metrics to alert on are in
# https://github.com/tidemark/tidemark/blob/main/docs/server/monitoring.md#alerts
groups:
  - name: tidemark-server
    rules:
      # Raise the 300 s if your transactions are meant to last longer, as with rare checkpoints in Flink.
      - alert: TidemarkTransactionOpenTooLong
        expr: tidemark_oldest_transaction_age_seconds > 300
        labels: {severity: warning}
        annotations:
          summary: A transaction on {{ $labels.instance }} has been open for {{ $value | humanizeDuration }}, and its readers wait.
          description: Run "tidemark transactions list". If it is Ongoing, restart its producer, or abort it. Otherwise run "tidemark status".
          runbook_url: https://github.com/tidemark/tidemark/blob/main/docs/server/monitoring.md#an-old-open-transaction
      - alert: TidemarkDiskFull
        expr: tidemark_disk_ok == 0
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.instance }} lacks bytes or inodes, or has reached a quota.
          description: Run "tidemark status". Free space, or trim or delete a log that is not compacted.
          runbook_url: https://github.com/tidemark/tidemark/blob/main/docs/server/promises.md#a-full-disk
