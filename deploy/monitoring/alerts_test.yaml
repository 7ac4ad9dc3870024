# Unit tests for alerts.yaml; run them with "make alerts". Samples are one minute apart.

rule_files: [alerts.yaml]

tests:
  - name: members stop one by one while a client agent keeps running
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", instance="n1"}', values: 1x1 0x20}
      - {series: 'holdfast_member_info{job="holdfast", instance="n1"}', values: 1x1 stale}
      - {series: 'up{job="holdfast", instance="n2"}', values: 1x9 0x12}
      - {series: 'holdfast_member_info{job="holdfast", instance="n2"}', values: 1x9 stale}
      - {series: 'up{job="holdfast", instance="agent"}', values: 1x20}
      - {series: 'up{job="node", instance="other"}', values: 0x20}
    alert_rule_test:
      - {eval_time: 6m, alertname: HoldfastNodeDown}
      - eval_time: 7m
        alertname: HoldfastNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: Node n1 is not responding to Prometheus.
              runbook: docs/guides/troubleshooting.md#holdfastnodedown
      - {eval_time: 10m, alertname: HoldfastAllMembersDown}
      - eval_time: 11m
        alertname: HoldfastAllMembersDown
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: No member of holdfast is responding to Prometheus.
              runbook: docs/guides/troubleshooting.md#holdfastallmembersdown
      - {eval_time: 11m, alertname: HoldfastNoTargets}

  - name: service discovery drops one of two clusters
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", instance="n1", namespace="a"}', values: 1x4 stale}
      - {series: 'holdfast_member_info{job="holdfast", instance="n1", namespace="a"}', values: 1x4 stale}
      - {series: 'up{job="holdfast", instance="n2", namespace="b"}', values: 1x30}
      - {series: 'holdfast_member_info{job="holdfast", instance="n2", namespace="b"}', values: 1x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: HoldfastAllMembersDown
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, namespace: a}
            exp_annotations:
              summary: No member of holdfast is responding to Prometheus.
              runbook: docs/guides/troubleshooting.md#holdfastallmembersdown

  - name: nothing is scraped
    interval: 1m
    input_series: []
    alert_rule_test:
      - {eval_time: 4m, alertname: HoldfastNoTargets}
      - eval_time: 5m
        alertname: HoldfastNoTargets
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Prometheus has no Holdfast nodes to scrape.
              runbook: docs/guides/troubleshooting.md#holdfastnotargets

  - name: one member is partitioned, and then the quorum is lost
    interval: 1m
    input_series:
      - {series: 'holdfast_raft_has_leader{job="holdfast", instance="n1"}', values: 0x20}
      - {series: 'holdfast_health{job="holdfast", instance="n1", state="unhealthy"}', values: 1x20}
      - {series: 'holdfast_health{job="holdfast", instance="n1", state="unknown"}', values: 0x20}
      - {series: 'holdfast_raft_has_leader{job="holdfast", instance="n2"}', values: 1x9 0x10}
    alert_rule_test:
      - {eval_time: 9m, alertname: HoldfastNoLeader}
      - eval_time: 9m
        alertname: HoldfastNodeIsolated
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: Node n1 is running but cannot reach its cluster's leader.
              runbook: docs/guides/troubleshooting.md#holdfastnodeisolated
      - {eval_time: 11m, alertname: HoldfastNodeIsolated}
      - eval_time: 11m
        alertname: HoldfastNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: holdfast has no leader and cannot serve writes.
              runbook: docs/guides/troubleshooting.md#holdfastnoleader

  - name: a member that has never started stays unhealthy across an election
    interval: 1m
    input_series:
      - {series: 'holdfast_raft_peer_state{job="holdfast", instance="n1", peer_id="c", state="alive"}', values: 0x2 stale}
      - {series: 'holdfast_raft_peer_state{job="holdfast", instance="n2", peer_id="c", state="alive"}', values: _x3 0x10}
      - {series: 'holdfast_raft_peer_state{job="holdfast", instance="n2", peer="n1", peer_id="a", state="alive"}', values: _x3 1x10}
    alert_rule_test:
      - {eval_time: 4m, alertname: HoldfastMemberUnhealthy}
      - eval_time: 5m
        alertname: HoldfastMemberUnhealthy
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, peer_id: c}
            exp_annotations:
              summary: Member c of holdfast is unreachable or lagging behind the leader.
              runbook: docs/guides/troubleshooting.md#holdfastmemberunhealthy

  - name: a rolling restart, and later an election every minute
    interval: 1m
    input_series:
      - {series: 'holdfast_raft_leader_changes_total{job="holdfast", instance="n1"}', values: 1x15 2 3 1 2 3x20 4+1x20}
    alert_rule_test:
      - {eval_time: 28m, alertname: HoldfastFrequentElections}
      - eval_time: 58m
        alertname: HoldfastFrequentElections
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: holdfast has elected a leader 15 times in 15 minutes.
              runbook: docs/guides/troubleshooting.md#holdfastfrequentelections

  - name: a burst of failed writes, and later persistent failures
    interval: 1m
    input_series:
      - {series: 'holdfast_proposals_total{job="holdfast", instance="n1", outcome="applied"}', values: 0+90x30}
      - {series: 'holdfast_proposals_total{job="holdfast", instance="n1", outcome="no_leader"}', values: 0 500x14 510+10x15}
    alert_rule_test:
      - {eval_time: 6m, alertname: HoldfastWritesFailing}
      - eval_time: 25m
        alertname: HoldfastWritesFailing
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: 10% of the writes to holdfast are failing.
              runbook: docs/guides/troubleshooting.md#holdfastwritesfailing

  - name: members diverge
    interval: 1m
    input_series:
      - {series: 'holdfast_health{job="holdfast", instance="n1", state="error"}', values: 0x4 1x5}
    alert_rule_test:
      - {eval_time: 5m, alertname: HoldfastMembersDiverged}
      - eval_time: 6m
        alertname: HoldfastMembersDiverged
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: The members of holdfast have conflicting data or logs.
              runbook: docs/guides/troubleshooting.md#holdfastmembersdiverged

  - name: the store fills up after the quota is set
    interval: 1m
    input_series:
      - {series: 'holdfast_kernel_quota_bytes{job="holdfast", instance="n1"}', values: 0x9 100x40}
      - {series: 'holdfast_kernel_size_bytes{job="holdfast", instance="n1"}', values: 79x19 80x9 96x10}
    alert_rule_test:
      - {eval_time: 9m, alertname: HoldfastQuotaNearlyFull}
      - {eval_time: 19m, alertname: HoldfastQuotaNearlyFull}
      - eval_time: 25m
        alertname: HoldfastQuotaNearlyFull
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: holdfast is using 80% of its storage quota.
              runbook: docs/guides/troubleshooting.md#holdfastquotanearlyfull
      - eval_time: 31m
        alertname: HoldfastQuotaNearlyFull
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: holdfast is using 96% of its storage quota.
              runbook: docs/guides/troubleshooting.md#holdfastquotanearlyfull
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: holdfast is using 96% of its storage quota.
              runbook: docs/guides/troubleshooting.md#holdfastquotanearlyfull

  - name: the store outgrows a member, which then crashes
    interval: 1m
    input_series:
      - {series: 'holdfast_member_too_small{job="holdfast", instance="n1", peer="n3", resource="memory"}', values: 0x9 1x20}
      - {series: 'holdfast_member_too_small{job="holdfast", instance="n3", peer="n3", resource="memory"}', values: 0x9 1 stale}
    alert_rule_test:
      - {eval_time: 9m, alertname: HoldfastMemberTooSmall}
      - eval_time: 20m
        alertname: HoldfastMemberTooSmall
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, peer: n3, resource: memory}
            exp_annotations:
              summary: Member n3 of holdfast may crash; restart it with more memory.
              runbook: docs/guides/troubleshooting.md#holdfastmembertoosmall

  - name: the history is compacted early during a burst of writes
    interval: 1m
    input_series:
      - {series: 'holdfast_v3_early_compactions_total{job="holdfast", instance="n1"}', values: 0x9 40x20}
    alert_rule_test:
      - {eval_time: 9m, alertname: HoldfastHistoryCompactedEarly}
      - eval_time: 11m
        alertname: HoldfastHistoryCompactedEarly
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: holdfast has too little space to keep its v3 history for the retention period.
              runbook: docs/guides/troubleshooting.md#holdfasthistorycompactedearly
      - {eval_time: 20m, alertname: HoldfastHistoryCompactedEarly}

  - name: snapshots every 10 minutes stop after the second one
    interval: 1m
    input_series:
      - {series: 'holdfast_snapshot_interval_seconds{job="holdfast", instance="n1"}', values: 600x40}
      - {series: 'holdfast_snapshot_last_success_timestamp_seconds{job="holdfast", instance="n1"}', values: 1x9 600x30}
      - {series: 'holdfast_snapshot_interval_seconds{job="holdfast-unscheduled", instance="n1"}', values: 0x40}
      - {series: 'holdfast_snapshot_last_success_timestamp_seconds{job="holdfast-unscheduled", instance="n1"}', values: 0x40}
    alert_rule_test:
      - {eval_time: 35m, alertname: HoldfastBackupOverdue}
      - eval_time: 36m
        alertname: HoldfastBackupOverdue
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: The scheduled snapshots of holdfast are overdue.
              runbook: docs/guides/troubleshooting.md#holdfastbackupoverdue

  - name: the grace period for snapshots is at most one hour
    interval: 1m
    input_series:
      - {series: 'holdfast_snapshot_interval_seconds{job="holdfast", instance="n1"}', values: 7200x190}
      - {series: 'holdfast_snapshot_last_success_timestamp_seconds{job="holdfast", instance="n1"}', values: 1x190}
    alert_rule_test:
      - {eval_time: 185m, alertname: HoldfastBackupOverdue}
      - eval_time: 186m
        alertname: HoldfastBackupOverdue
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: The scheduled snapshots of holdfast are overdue.
              runbook: docs/guides/troubleshooting.md#holdfastbackupoverdue

  - name: an idle cluster's log uploads fail for ten minutes, during which the leader keeps changing
    interval: 1m
    input_series:
      - {series: 'holdfast_raft_has_leader{job="holdfast", instance="n1"}', values: 1x12 0 1x7}
      - {series: 'holdfast_snapshot_log_interval_seconds{job="holdfast", instance="n1"}', values: 10x20}
      - {series: 'holdfast_snapshot_log_lag_seconds{job="holdfast", instance="n1"}', values: 9x9 69 0 30 0 30 0 30 0 30 0 9}
      - {series: 'holdfast_snapshot_log_recoverable_timestamp_seconds{job="holdfast", instance="n1"}', values: 1x10 0x8 1190}
      - {series: 'holdfast_raft_has_leader{job="holdfast", instance="n2"}', values: 1x12 0 1x7}
      - {series: 'holdfast_snapshot_log_interval_seconds{job="holdfast", instance="n2"}', values: 10x20}
      - {series: 'holdfast_snapshot_log_lag_seconds{job="holdfast", instance="n2"}', values: 0x10 30 0 0 0 30 0 30 0 30 0}
      - {series: 'holdfast_snapshot_log_recoverable_timestamp_seconds{job="holdfast", instance="n2"}', values: 0x20}
      - {series: 'holdfast_raft_has_leader{job="holdfast-log-off", instance="n1"}', values: 1x20}
      - {series: 'holdfast_snapshot_log_interval_seconds{job="holdfast-log-off", instance="n1"}', values: 0x20}
      - {series: 'holdfast_snapshot_log_lag_seconds{job="holdfast-log-off", instance="n1"}', values: 0x20}
      - {series: 'holdfast_snapshot_log_recoverable_timestamp_seconds{job="holdfast-log-off", instance="n1"}', values: 0x20}
      - {series: 'holdfast_raft_has_leader{job="holdfast-no-leader", instance="n1"}', values: 0x20}
      - {series: 'holdfast_snapshot_log_interval_seconds{job="holdfast-no-leader", instance="n1"}', values: 10x20}
      - {series: 'holdfast_snapshot_log_lag_seconds{job="holdfast-no-leader", instance="n1"}', values: 0x20}
      - {series: 'holdfast_snapshot_log_recoverable_timestamp_seconds{job="holdfast-no-leader", instance="n1"}', values: 0x20}
    alert_rule_test:
      - {eval_time: 9m, alertname: HoldfastBackupLagging}
      - {eval_time: 14m, alertname: HoldfastBackupLagging}
      - eval_time: 15m
        alertname: HoldfastBackupLagging
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: The continuous backup of holdfast is behind, so recent writes cannot be recovered.
              runbook: docs/guides/troubleshooting.md#holdfastbackuplagging
      - {eval_time: 20m, alertname: HoldfastBackupLagging}

  - name: a clone stops its backup, and its members get a new location in turn
    interval: 1m
    input_series:
      - {series: 'holdfast_snapshot_stopped{job="holdfast", instance="n1"}', values: 0 1 1 0 0}
      - {series: 'holdfast_snapshot_stopped{job="holdfast", instance="n2"}', values: 0 1 1 1 0}
    alert_rule_test:
      - {eval_time: 0m, alertname: HoldfastBackupStopped}
      - eval_time: 3m
        alertname: HoldfastBackupStopped
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: The backup of holdfast has stopped, because its location has writes that the cluster never had. Set a new snapshot-location.
              runbook: docs/guides/troubleshooting.md#holdfastbackupstopped
      - {eval_time: 4m, alertname: HoldfastBackupStopped}

  - name: an open cluster gets a root password file on one member, and later authentication
    interval: 1m
    input_series:
      - {series: 'holdfast_auth_unexpectedly_disabled{job="holdfast", instance="n1"}', values: 0 1 1 1 0}
      - {series: 'holdfast_auth_unexpectedly_disabled{job="holdfast", instance="n2"}', values: 0 0 0 0 0}
    alert_rule_test:
      - {eval_time: 0m, alertname: HoldfastAuthenticationDisabled}
      - eval_time: 3m
        alertname: HoldfastAuthenticationDisabled
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: Every client of holdfast has full access, although its members have a root password file.
              runbook: docs/guides/troubleshooting.md#holdfastauthenticationdisabled
      - {eval_time: 4m, alertname: HoldfastAuthenticationDisabled}

  - name: certificates expire in 2, 20 and 30 days, and are then renewed
    interval: 1m
    input_series:
      - {series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast", instance="n1", file="a.crt"}', values: 173100x9 31536000x5}
      - {series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast", instance="n1", file="b.crt"}', values: 1728300x9 31536000x5}
      - {series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast", instance="n1", file="c.crt"}', values: 2592300x15}
      - {series: 'holdfast_certificate_expiry_warning_seconds{job="holdfast", instance="n1"}', values: 2419200x15}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1, file: a.crt}
            exp_annotations:
              summary: a.crt on n1 expires in 2d 0h 0m 0s.
              runbook: docs/guides/troubleshooting.md#holdfastcertificateexpiring
          - exp_labels: {severity: critical, job: holdfast, instance: n1, file: a.crt}
            exp_annotations:
              summary: a.crt on n1 has expired or expires within 3 days.
              runbook: docs/guides/troubleshooting.md#holdfastcertificateexpiring
          - exp_labels: {severity: warning, job: holdfast, instance: n1, file: b.crt}
            exp_annotations:
              summary: b.crt on n1 expires in 20d 0h 0m 0s.
              runbook: docs/guides/troubleshooting.md#holdfastcertificateexpiring
      - {eval_time: 10m, alertname: HoldfastCertificateExpiring}

  - name: short-lived certificates expire in 1, 4 and 20 hours, with --cert-expiry-warning 6h
    interval: 1m
    input_series:
      - {series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast", instance="n1", file="a.crt"}', values: 3900x15}
      - {series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast", instance="n1", file="b.crt"}', values: 14700x15}
      - {series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast", instance="n1", file="c.crt"}', values: 72300x15}
      - {series: 'holdfast_certificate_expiry_warning_seconds{job="holdfast", instance="n1"}', values: 21600x15}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1, file: a.crt}
            exp_annotations:
              summary: a.crt on n1 expires in 1h 0m 0s.
              runbook: docs/guides/troubleshooting.md#holdfastcertificateexpiring
          - exp_labels: {severity: critical, job: holdfast, instance: n1, file: a.crt}
            exp_annotations:
              summary: a.crt on n1 has expired or expires within 3 days.
              runbook: docs/guides/troubleshooting.md#holdfastcertificateexpiring
          - exp_labels: {severity: warning, job: holdfast, instance: n1, file: b.crt}
            exp_annotations:
              summary: b.crt on n1 expires in 4h 0m 0s.
              runbook: docs/guides/troubleshooting.md#holdfastcertificateexpiring

  - name: one of two disks is slow
    interval: 1m
    input_series:
      - {series: 'holdfast_wal_fsync_seconds_bucket{job="holdfast", instance="n1", le="0.1"}', values: 0+98x20}
      - {series: 'holdfast_wal_fsync_seconds_bucket{job="holdfast", instance="n1", le="0.5"}', values: 0+100x20}
      - {series: 'holdfast_wal_fsync_seconds_bucket{job="holdfast", instance="n1", le="+Inf"}', values: 0+100x20}
      - {series: 'holdfast_wal_fsync_seconds_bucket{job="holdfast", instance="n2", le="0.1"}', values: 0+100x20}
      - {series: 'holdfast_wal_fsync_seconds_bucket{job="holdfast", instance="n2", le="0.5"}', values: 0+100x20}
      - {series: 'holdfast_wal_fsync_seconds_bucket{job="holdfast", instance="n2", le="+Inf"}', values: 0+100x20}
    alert_rule_test:
      - {eval_time: 10m, alertname: HoldfastSlowDisk}
      - eval_time: 15m
        alertname: HoldfastSlowDisk
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: The 99th percentile of the fsync time on n1 is 300ms.
              runbook: docs/guides/troubleshooting.md#holdfastslowdisk

  - name: one Raft snapshot fails, and later all of them
    interval: 1m
    input_series:
      - {series: 'holdfast_raft_snapshots_failed_total{job="holdfast", instance="n1"}', values: 0 1x9 60+60x10}
    alert_rule_test:
      - {eval_time: 6m, alertname: HoldfastLogCompactionFailing}
      - eval_time: 16m
        alertname: HoldfastLogCompactionFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: Member n1 cannot write Raft snapshots, so its log keeps growing.
              runbook: docs/guides/troubleshooting.md#holdfastlogcompactionfailing

  - name: one limit is reached briefly and another persistently
    interval: 1m
    input_series:
      - {series: 'holdfast_v3_watches_refused_total{job="holdfast", instance="n1"}', values: 0+5x10}
      - {series: 'holdfast_replica_queue_refused_total{job="holdfast", instance="n1"}', values: 0 9x10}
    alert_rule_test:
      - {eval_time: 5m, alertname: HoldfastLimitReached}
      - eval_time: 6m
        alertname: HoldfastLimitReached
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1, limit: v3_watches}
            exp_annotations:
              summary: Node n1 is rejecting work at its v3_watches limit.
              runbook: docs/guides/troubleshooting.md#holdfastlimitreached

  - name: two clusters are degraded, and another alert explains one of them
    interval: 1m
    input_series:
      - {series: 'holdfast_health{job="holdfast", instance="n1", state="degraded"}', values: 1x20}
      - {series: 'holdfast_health{job="holdfast-b", instance="n1", state="degraded"}', values: 1x20}
      - {series: 'up{job="holdfast-b", instance="n1"}', values: 0x20}
    alert_rule_test:
      - {eval_time: 14m, alertname: HoldfastDegraded}
      - eval_time: 15m
        alertname: HoldfastDegraded
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: holdfast is degraded; run holdfast status to see the cause.
              runbook: docs/guides/troubleshooting.md#holdfastdegraded
