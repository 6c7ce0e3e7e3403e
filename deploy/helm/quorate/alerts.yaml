# Written by `node scripts/chart.mjs` from docs/metrics.md.
groups:
  - name: quorate
    rules:
      - alert: QuorateNodeDown
        expr: up{job="quorate"} == 0
        for: 1m
      - alert: QuorateNoLeader
        expr: etcd_server_has_leader == 0
        for: 30s
      - alert: QuorateLeaderChanges           # over PBFT one change in ten minutes is normal
        expr: increase(etcd_server_leader_changes_seen_total[15m]) > 4
      - alert: QuorateStoreAlmostFull
        expr: etcd_mvcc_db_total_size_in_use_in_bytes / (etcd_server_quota_backend_bytes > 0) > 0.8
        for: 5m
      - alert: QuorateSlowDisk                # the 99th percentile of a sync
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 5m
      - alert: QuorateDiskDamagesFiles        # the node repairs them; check the disk
        expr: increase(quorate_scrub_damaged_files_total[1h]) > 0
      - alert: QuorateFileNotRepaired         # save a backup before the node stops; is the disk full?
        expr: quorate_scrub_unrepaired_files > 0
        for: 5m
      - alert: QuorateFailedRequests
        expr: rate(etcd_server_proposals_failed_total[5m]) > 1
        for: 5m
      - alert: QuorateConnectionsRejected     # the log says what to raise
        expr: increase(quorate_connections_rejected_total[5m]) > 0
      - alert: QuoratePeerUnreachable
        expr: etcd_network_active_peers == 0
        for: 5m
      - alert: QuorateNoBackup                # none was saved for 26 hours
        expr: absent_over_time((0 < quorate_last_backup_age_seconds < 3600)[25h:5m])
      - alert: QuorateCertificateEnds
        expr: quorate_certificate_days_left < 30
