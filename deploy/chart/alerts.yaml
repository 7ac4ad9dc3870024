# Prometheus alerting rules for Holdfast; see docs/guides/monitoring.md#alerts.
#
# The rules expect a job whose name contains "holdfast". Targets with the same job and namespace
# labels are treated as one cluster. Each runbook is a section of the troubleshooting guide.

groups:
  - name: holdfast
    rules:
      # Availability

      # Client agents and servers without data do not export holdfast_member_info. The range keeps
      # the alert firing when service discovery drops the targets.
      - alert: HoldfastAllMembersDown
        expr: |
          group by (job, namespace) (last_over_time(up{job=~".*holdfast.*"}[1h]))
          unless group by (job, namespace) (holdfast_member_info)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: No member of {{ $labels.job }} is responding to Prometheus.
          runbook: docs/guides/troubleshooting.md#holdfastallmembersdown

      - alert: HoldfastNoTargets
        expr: absent(up{job=~".*holdfast.*"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Prometheus has no Holdfast nodes to scrape.
          runbook: docs/guides/troubleshooting.md#holdfastnotargets

      - alert: HoldfastNoLeader
        expr: max by (job, namespace) (holdfast_raft_has_leader) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has no leader and cannot serve writes."
          runbook: docs/guides/troubleshooting.md#holdfastnoleader

      - alert: HoldfastNodeDown
        expr: up{job=~".*holdfast.*"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.instance }} is not responding to Prometheus.
          runbook: docs/guides/troubleshooting.md#holdfastnodedown

      # Without a leader, HoldfastNoLeader reports the problem once for the whole cluster.
      - alert: HoldfastNodeIsolated
        expr: |
          sum without (state) (holdfast_health{state=~"unhealthy|unknown"}) == 1
          and on (job, namespace) holdfast_raft_has_leader == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.instance }} is running but cannot reach its cluster's leader.
          runbook: docs/guides/troubleshooting.md#holdfastnodeisolated

      # A member with a stalled disk can alternate between "lagging" and "failed", so one alert covers both.
      # Dropping the leader's instance label keeps an election from resetting the alert.
      - alert: HoldfastMemberUnhealthy
        expr: max by (job, namespace, peer, peer_id) (holdfast_raft_peer_state{state="alive"}) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Member {{ or $labels.peer $labels.peer_id }} of {{ $labels.job }} is unreachable or lagging behind the leader.
          runbook: docs/guides/troubleshooting.md#holdfastmemberunhealthy

      # A rolling restart of five members can cause five elections.
      - alert: HoldfastFrequentElections
        expr: max by (job, namespace) (round(increase(holdfast_raft_leader_changes_total[15m]))) > 6
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has elected a leader {{ $value }} times in 15 minutes."
          runbook: docs/guides/troubleshooting.md#holdfastfrequentelections

      # The window is shorter than "for", so that a single burst does not trigger the alert.
      - alert: HoldfastWritesFailing
        expr: |
          sum by (job, namespace) (rate(holdfast_proposals_total{outcome!="applied"}[2m]))
          / sum by (job, namespace) (rate(holdfast_proposals_total[2m])) > 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of the writes to {{ $labels.job }} are failing."
          runbook: docs/guides/troubleshooting.md#holdfastwritesfailing

      # Data

      - alert: HoldfastMembersDiverged
        expr: max by (job, namespace) (holdfast_health{state="error"}) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The members of {{ $labels.job }} have conflicting data or logs.
          runbook: docs/guides/troubleshooting.md#holdfastmembersdiverged

      - alert: HoldfastQuotaNearlyFull
        expr: max by (job, namespace) (holdfast_kernel_size_bytes / (holdfast_kernel_quota_bytes > 0)) >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} is using {{ $value | humanizePercentage }} of its storage quota."
          runbook: docs/guides/troubleshooting.md#holdfastquotanearlyfull

      - alert: HoldfastQuotaNearlyFull
        expr: max by (job, namespace) (holdfast_kernel_size_bytes / (holdfast_kernel_quota_bytes > 0)) >= 0.95
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} is using {{ $value | humanizePercentage }} of its storage quota."
          runbook: docs/guides/troubleshooting.md#holdfastquotanearlyfull

      # Every member reports on all members, so the alert continues after the small member has crashed.
      - alert: HoldfastMemberTooSmall
        expr: max by (job, namespace, peer, resource) (holdfast_member_too_small) == 1
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.peer }} of {{ $labels.job }} may crash; restart it with more {{ $labels.resource }}."
          runbook: docs/guides/troubleshooting.md#holdfastmembertoosmall

      - alert: HoldfastHistoryCompactedEarly
        expr: max by (job, namespace) (increase(holdfast_v3_early_compactions_total[5m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has too little space to keep its v3 history for the retention period."
          runbook: docs/guides/troubleshooting.md#holdfasthistorycompactedearly

      # The grace period is one interval or one hour, whichever is shorter, as in "holdfast status".
      - alert: HoldfastBackupOverdue
        expr: |
          time() - max by (job, namespace) (holdfast_snapshot_last_success_timestamp_seconds)
          > max by (job, namespace) (
            (holdfast_snapshot_interval_seconds > 0) + clamp_max(holdfast_snapshot_interval_seconds, 3600)
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The scheduled snapshots of {{ $labels.job }} are overdue.
          runbook: docs/guides/troubleshooting.md#holdfastbackupoverdue

      # The limit is six intervals, as in "holdfast status". The lag restarts with each leader, so only
      # a leader that has caught up clears the alert. The ranges bridge elections and restarts.
      - alert: HoldfastBackupLagging
        expr: |
          group by (job, namespace) (
            max_over_time(holdfast_snapshot_log_interval_seconds[2m]) > 0
            and max_over_time(holdfast_raft_has_leader[2m]) == 1
          )
          unless group by (job, namespace) (
            holdfast_snapshot_log_lag_seconds <= 6 * holdfast_snapshot_log_interval_seconds
            and holdfast_snapshot_log_recoverable_timestamp_seconds > 0
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The continuous backup of {{ $labels.job }} is behind, so recent writes cannot be recovered.
          runbook: docs/guides/troubleshooting.md#holdfastbackuplagging

      - alert: HoldfastBackupStopped
        expr: max by (job, namespace) (holdfast_snapshot_stopped) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The backup of {{ $labels.job }} has stopped, because its location has writes that the cluster never had. Set a new snapshot-location.
          runbook: docs/guides/troubleshooting.md#holdfastbackupstopped

      # Access

      - alert: HoldfastAuthenticationDisabled
        expr: max by (job, namespace) (holdfast_auth_unexpectedly_disabled) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Every client of {{ $labels.job }} has full access, although its members have a root password file.
          runbook: docs/guides/troubleshooting.md#holdfastauthenticationdisabled

      # Nodes

      # For short-lived certificates, a lower --cert-expiry-warning shortens the periods of both rules.
      - alert: HoldfastCertificateExpiring
        expr: |
          holdfast_certificate_expiry_timestamp_seconds - time() < 28 * 86400
          unless holdfast_certificate_expiry_timestamp_seconds - time()
            >= ignoring (file) group_left () holdfast_certificate_expiry_warning_seconds
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.file }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          runbook: docs/guides/troubleshooting.md#holdfastcertificateexpiring

      - alert: HoldfastCertificateExpiring
        expr: |
          holdfast_certificate_expiry_timestamp_seconds - time() < 3 * 86400
          unless holdfast_certificate_expiry_timestamp_seconds - time()
            >= ignoring (file) group_left () holdfast_certificate_expiry_warning_seconds / 4
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.file }} on {{ $labels.instance }} has expired or expires within 3 days."
          runbook: docs/guides/troubleshooting.md#holdfastcertificateexpiring

      - alert: HoldfastSlowDisk
        expr: histogram_quantile(0.99, rate(holdfast_wal_fsync_seconds_bucket[5m])) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The 99th percentile of the fsync time on {{ $labels.instance }} is {{ $value | humanizeDuration }}.
          runbook: docs/guides/troubleshooting.md#holdfastslowdisk

      - alert: HoldfastLogCompactionFailing
        expr: increase(holdfast_raft_snapshots_failed_total[2m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.instance }} cannot write Raft snapshots, so its log keeps growing.
          runbook: docs/guides/troubleshooting.md#holdfastlogcompactionfailing

      # Every limit has its own counter of rejections. The label "limit" keeps the series distinct
      # after increase() has dropped their names.
      - alert: HoldfastLimitReached
        expr: |
          increase(
            label_replace({__name__=~"holdfast_.+_refused_total"}, "limit", "$1", "__name__", "holdfast_(.+)_refused_total")[3m:30s]
          ) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.instance }} is rejecting work at its {{ $labels.limit }} limit.
          runbook: docs/guides/troubleshooting.md#holdfastlimitreached

      # This rule covers the remaining causes, such as a stalled restore, and must be the last one.
      - alert: HoldfastDegraded
        expr: |
          max by (job, namespace) (holdfast_health{state="degraded"}) == 1
          unless on (job, namespace) ALERTS{alertname=~"Holdfast.+", alertname!="HoldfastDegraded", alertstate="firing"}
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} is degraded; run holdfast status to see the cause."
          runbook: docs/guides/troubleshooting.md#holdfastdegraded
