# Alerts for Prometheus, for a job named `quorate-etcd` or `quorate`. docs/something-is-wrong.md explains each.
groups:
  - name: quorate
    rules:
      # The problems that nodes find themselves. `quorate status` shows the same ones, with their causes.
      - alert: QuorateCorrupt
        expr: quorate_problem{kind="corrupt"} == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} reports that the members may hold different data'
          description: >-
            While the alarm CORRUPT is active, every write is refused. `quorate status` names the cause. See
            docs/something-is-wrong.md#corrupt
      # Gateways have only etcd's metric.
      - alert: QuorateNoLeader
        expr: |-
          max without (kind) (quorate_problem{kind="no-quorum"}) == 1
          or (etcd_server_has_leader == 0 unless ignoring (kind) quorate_problem)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has no leader or no quorum'
          description: >-
            It serves no writes and no linearizable reads. `quorate status` says which members it lacks, and why. See
            docs/something-is-wrong.md#no-quorum
      - alert: QuorateDiskFull
        expr: quorate_problem{kind="disk-full"} == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full'
          description: >-
            Free space on it, but delete nothing in the data directory. See docs/something-is-wrong.md#disk-full
      - alert: QuorateStoreFull
        expr: quorate_problem{kind="store-full"} == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} refuses writes that need space'
          description: >-
            The alarm NOSPACE is active, for the quota, the memory or a disk. `quorate status` names the cause. See
            docs/something-is-wrong.md#store-full
      - alert: QuorateStoreOpen
        expr: quorate_problem{kind="store-open"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Every client of {{ $labels.instance }} can read and write all keys'
          description: >-
            A password for root is configured, but authentication is disabled. Give your clients their logins, and run `quorate
            auth enable`. See docs/something-is-wrong.md#store-open
      - alert: QuorateFaultyReplica
        expr: quorate_problem{kind="faulty-replica"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} knows of a faulty replica'
          description: >-
            `quorate status` names it. Stop it, and replace it. See docs/something-is-wrong.md#faulty-replica
      - alert: QuorateFileNotRepaired
        expr: quorate_problem{kind="file-damaged"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has a damaged file that it would need at its next start'
          description: >-
            Save a backup before the node stops, and check its disk. See docs/something-is-wrong.md#file-damaged
      - alert: QuorateSecondCluster
        expr: quorate_problem{kind="second-cluster"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has met a second cluster with the names of its own'
          description: >-
            Both may accept writes. Stop the one that you do not want. See docs/something-is-wrong.md#second-cluster
      - alert: QuorateMachineFailing
        expr: quorate_problem{kind="machine-failing"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The state machine of {{ $labels.instance }} fails to expire data'
          description: >-
            Find the error in the node's log. See docs/something-is-wrong.md#machine-failing
      - alert: QuorateNotJoined
        expr: quorate_problem{kind="not-joined"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports a member that has not joined the cluster'
          description: >-
            `quorate status` names the cause. See docs/something-is-wrong.md#not-joined
      - alert: QuoratePeerUnreachable
        expr: quorate_problem{kind="peer-unreachable"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot reach another member'
          description: >-
            `quorate status` names the member and the cause, such as a closed port, DNS or a certificate. See
            docs/something-is-wrong.md#peer-unreachable
      - alert: QuorateMemberBehind
        expr: quorate_problem{kind="member-behind"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} or one of its followers does not catch up'
          description: >-
            `quorate status` names it. See docs/something-is-wrong.md#member-behind
      - alert: QuorateReplicaNotVoting
        expr: quorate_problem{kind="replica-not-voting"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has left its view alone'
          description: >-
            Check its links, disk and clock. See docs/something-is-wrong.md#replica-not-voting
      - alert: QuorateSlowPrimary
        expr: quorate_problem{kind="slow-primary"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} finds that a primary delays or displaces requests'
          description: >-
            `quorate status` names it. See docs/something-is-wrong.md#slow-primary
      - alert: QuorateWrongClock
        expr: quorate_problem{kind="wrong-clock"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} finds that the clock of a replica is wrong'
          description: >-
            `quorate status` names the replica. See docs/something-is-wrong.md#wrong-clock
      - alert: QuorateTimeAhead
        expr: quorate_problem{kind="time-ahead"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports that leases do not expire, because the clocks were set back'
          description: >-
            `quorate status` shows for how long. See docs/something-is-wrong.md#time-ahead
      - alert: QuorateClientListsDiffer
        expr: quorate_problem{kind="client-lists-differ"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports that the replicas accept different client keys'
          description: >-
            `quorate status` names the replica. See docs/something-is-wrong.md#client-lists-differ
      - alert: QuorateClusterFileIgnored
        expr: quorate_problem{kind="cluster-file-ignored"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} ignores a change of its cluster file'
          description: >-
            `quorate status` shows the cause. See docs/something-is-wrong.md#cluster-file-ignored
      - alert: QuorateStoreAlmostFull
        expr: quorate_problem{kind="store-almost-full"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The store of {{ $labels.instance }} is almost full'
          description: >-
            Delete keys and compact, or raise the quota. See docs/something-is-wrong.md#store-almost-full
      - alert: QuorateOverloaded
        expr: quorate_problem{kind="overloaded"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Costly requests are queueing at {{ $labels.instance }}'
          description: >-
            The member's log names the busiest caller. See docs/something-is-wrong.md#overloaded
      - alert: QuorateBackupFailed
        expr: quorate_problem{kind="backup-failed"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports that the last backup has failed'
          description: >-
            `quorate status` names the cause. See docs/something-is-wrong.md#backup-failed
      - alert: QuorateBackupOverdue
        expr: quorate_problem{kind="backup-overdue"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} knows of no backup within --backup-max-age'
          description: >-
            Check the schedule, and run its command manually. See docs/something-is-wrong.md#backup-overdue
      - alert: QuorateArchiveBehind
        expr: quorate_problem{kind="archive-behind"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot keep the archive up to date'
          description: >-
            `quorate status` names the cause. See docs/something-is-wrong.md#archive-behind
      - alert: QuorateArchiveForked
        expr: quorate_problem{kind="archive-forked"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Another store has written to the archive of {{ $labels.instance }}'
          description: >-
            Give each store an archive of its own. See docs/something-is-wrong.md#archive-forked
      - alert: QuorateArchiveGap
        expr: quorate_problem{kind="archive-gap"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The archive of {{ $labels.instance }} lacks some moments'
          description: >-
            A new backup follows the gap. See docs/something-is-wrong.md#archive-gap
      - alert: QuorateCertificateEnds
        expr: quorate_problem{kind="certificate-ends"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A certificate of {{ $labels.instance }} expires soon, or has expired'
          description: >-
            `quorate status` names the file. Renew it. See docs/something-is-wrong.md#certificate-ends
      - alert: QuorateForeignCrl
        expr: quorate_problem{kind="foreign-crl"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'A revocation list of {{ $labels.instance }} is from an unknown CA, and revokes nothing'
          description: >-
            `quorate status` names the file. See docs/something-is-wrong.md#foreign-crl
      - alert: QuorateOtherCluster
        expr: quorate_problem{kind="other-cluster"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The peers of {{ $labels.instance }} belong to another cluster'
          description: >-
            Its data directory may have writes that they lack. See docs/something-is-wrong.md#other-cluster
      - alert: QuorateOtherMachine
        expr: quorate_problem{kind="other-machine"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has a peer that runs another state machine'
          description: >-
            Run the same program on all members. See docs/something-is-wrong.md#other-machine
      - alert: QuorateUpgradeUnfinished
        expr: quorate_problem{kind="upgrade-unfinished"} == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} lacks a protection until the upgrade is finished'
          description: >-
            Run quorate upgrade finish. See docs/something-is-wrong.md#upgrade-unfinished
      - alert: QuorateBootstrapSet
        expr: quorate_problem{kind="bootstrap-set"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has data, and still runs with --bootstrap'
          description: >-
            After a lost disk it may bootstrap a second cluster. See docs/something-is-wrong.md#bootstrap-set
      - alert: QuorateOpenToReads
        expr: quorate_problem{kind="open-to-reads"} == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} lets callers without a key read its data'
          description: >-
            Enable authentication, or require client certificates. See docs/something-is-wrong.md#open-to-reads
      - alert: QuorateProofOptional
        expr: quorate_problem{kind="proof-optional"} == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} accepts members without the secret'
          description: >-
            Remove --peer-auth=optional once all members have it. See docs/something-is-wrong.md#proof-optional

      # What only Prometheus can see: nodes that are gone, and trends.
      - alert: QuorateClusterDown
        expr: absent(up{job=~"quorate(-etcd)?"} == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: 'No node of the cluster answers'
          description: >-
            All nodes are down, or Prometheus finds none. Start them; their logs say why they have ended. See
            docs/something-is-wrong.md#no-answer
      - alert: QuorateNodeDown
        expr: up{job=~"quorate(-etcd)?"} == 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not answer'
          description: >-
            Start it; its log says why it exited. See docs/something-is-wrong.md#no-answer
      - alert: QuorateNoBackup
        expr: |-
          absent_over_time((0 < quorate_last_backup_age_seconds < 3600)[25h:5m])
          and on () count(count_over_time(quorate_build_info[1d] offset 26h))
        labels: { severity: warning }
        annotations:
          summary: 'No backup was saved for 26 hours'
          description: >-
            Check the schedule, and run its command manually. See docs/something-is-wrong.md#backup-overdue
      - alert: QuorateLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total[15m]) > 4
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} sees the leader change again and again'
          description: >-
            `quorate incident save` says why. See docs/something-is-wrong.md#trends
      - alert: QuorateSlowDisk
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is slow'
          description: >-
            One sync of its log in a hundred takes over 0.1 s. See docs/something-is-wrong.md#trends
      - alert: QuorateDiskDamagesFiles
        expr: increase(quorate_scrub_damaged_files_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} has damaged a file'
          description: >-
            The node repairs such files. Check the disk. See docs/something-is-wrong.md#trends
      - alert: QuorateFailedRequests
        expr: rate(etcd_server_proposals_failed_total[5m]) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Writes to {{ $labels.instance }} fail'
          description: >-
            They are refused or time out. Run `quorate status`, and check the load. See
            docs/something-is-wrong.md#trends
      - alert: QuorateConnectionsRejected
        expr: increase(quorate_connections_rejected_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} rejects connections'
          description: >-
            A port has its maximum. The log says what to raise. See docs/something-is-wrong.md#trends

      # Tables. Each node reports the same gauges, and so does `db.metrics()` of a program.
      - alert: QuorateDeadJobs
        expr: max by (prefix, queue) (quorate_tables_jobs{state="dead"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The queue {{ $labels.queue }} has {{ $value }} dead jobs'
          description: >-
            They have failed for good. Read their errors, and retry or cancel them. See
            docs/something-is-wrong.md#dead-jobs
      - alert: QuorateJobsWait
        expr: max by (prefix, queue) (quorate_tables_oldest_job_age_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A job of the queue {{ $labels.queue }} has been due for over ten minutes'
          description: >-
            No worker runs, or the workers do not keep up. See docs/something-is-wrong.md#waiting-jobs
      - alert: QuorateCronLate
        expr: max by (prefix, cron) (quorate_tables_late_cron_age_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The cron {{ $labels.cron }} has been due for over ten minutes'
          description: >-
            No instance runs it. Start one, or remove the cron. See docs/something-is-wrong.md#waiting-jobs
      - alert: QuorateOverdueRows
        expr: max by (prefix) (quorate_tables_overdue_row_age_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Expired rows below {{ $labels.prefix }} are not deleted'
          description: >-
            No instance has the tables open, or their deletions fail. See docs/something-is-wrong.md#overdue-rows
      # Only `db.metrics()` has these.
      - alert: QuorateStoreUnreachable
        expr: quorate_tables_store_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: 'The program {{ $labels.instance }} cannot read its tables'
          description: >-
            Its node has failed, is frozen or has no quorum. The errors of its calls say which. See
            docs/something-is-wrong.md#no-answer
      - alert: QuorateLostClaims
        expr: sum by (prefix, queue) (increase(quorate_tables_lost_claims_total[10m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'Workers of the queue {{ $labels.queue }} lose their jobs again and again'
          description: >-
            They crash, block their event loop, or lose the store. See docs/something-is-wrong.md#lost-claims
      - alert: QuorateWriteConflicts
        expr: |-
          sum by (prefix) (rate(quorate_tables_conflicts_total[5m]))
          > 1 + 0.5 * sum by (prefix) (rate(quorate_tables_writes_total[5m]))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'Many writes below {{ $labels.prefix }} conflict'
          description: >-
            Several processes keep changing the same rows. See docs/something-is-wrong.md#conflicts
