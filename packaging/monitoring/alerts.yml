# Prometheus alerts for the job `quartet`. Each has a runbook in docs/operations/monitoring.md.
# For links, set the external label `runbook_base_url` to the address of your copy of that page.
#
# The label `cluster` is optional, and separates several clusters in one job.
# After a change, run `promtool test rules alerts.test.yml`.
groups:
  - name: quartet
    rules:
      - alert: QuartetClusterUnavailable
        # An isolated node sees no leaders, so one node that sees all of them is enough. The targets
        # of a cluster can also vanish, such as when all its pods are pending.
        expr: |
          (
            count by (job, cluster) (max_over_time(up{job="quartet"}[6h]))
            unless on (job, cluster)
            (quartet_shards_without_leader{job="quartet"} == 0 and quartet_shards{job="quartet"} > 0)
          )
          or absent(up{job="quartet"})
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Some or all shards have no leader"
          description: "No node that Prometheus can scrape sees a leader for every shard."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetclusterunavailable'

      - alert: QuartetRequestsFailing
        # Every stop of a node can cause `closed`.
        expr: |
          sum by (job, cluster, instance) (rate(quartet_request_failures_total{job="quartet", error!="closed"}[2m]))
          / sum by (job, cluster, instance) (rate(quartet_requests_total{job="quartet"}[2m]))
          > 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Requests fail on {{ $labels.instance }}"
          description: "{{ $value | humanizePercentage }} of the requests fail because the cluster cannot serve them."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetrequestsfailing'

      - alert: QuartetReplicasDiverged
        expr: |
          increase(quartet_state_differences_total{job="quartet"}[15m]) > 0
        labels:
          severity: critical
        annotations:
          summary: "A replica on {{ $labels.instance }} differs from another"
          description: "Two replicas had different data at the same log index."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetreplicasdiverged'

      - alert: QuartetNodeUnavailable
        # A member whose target has vanished shows only in its peers' metrics, under its ID.
        expr: |
          (up{job="quartet"} == 0 or quartet_ready{job="quartet"} == 0)
          or on (job, cluster) label_replace(
            max by (job, cluster, node) (quartet_peer_heard{job="quartet"}) == 0,
            "instance", "node $1", "node", "(.*)"
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is down or not ready"
          description: "The node cannot be scraped, /readyz returns 503, or no other node reaches it."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetnodeunavailable'

      - alert: QuartetNodeRestarting
        # Rotating the cluster secret takes two restarts of each node.
        expr: |
          changes(quartet_start_time_seconds{job="quartet"}[20m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} keeps restarting"
          description: "The node has restarted {{ $value }} times in a short time."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetnoderestarting'

      - alert: QuartetShardsUnderReplicated
        # A rolling restart can keep one node or another down for long, so each start resets `for`.
        expr: |
          min by (job, cluster) (quartet_shards_under_replicated{job="quartet"} and quartet_shards{job="quartet"} > 0) > 0
          unless
          max by (job, cluster) (quartet_start_time_seconds{job="quartet"})
          > max by (job, cluster) (quartet_start_time_seconds{job="quartet"} offset 2m)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Shards have too few reachable replicas"
          description: "{{ $value }} shards tolerate fewer failures than configured."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetshardsunderreplicated'

      - alert: QuartetRequestsSlow
        # The minimum rate keeps a few expensive commands on an idle node from firing this.
        expr: |
          histogram_quantile(0.9, rate(quartet_level_duration_seconds_bucket{job="quartet"}[2m])) > 0.25
          and rate(quartet_level_duration_seconds_count{job="quartet"}[2m]) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.level }} requests are slow on {{ $labels.instance }}"
          description: "A tenth of the requests take longer than {{ $value | humanizeDuration }}."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetrequestsslow'

      - alert: QuartetDiskSlow
        # The histogram does not have an fsync until it returns.
        expr: |
          histogram_quantile(0.9, rate(quartet_log_sync_duration_seconds_bucket{job="quartet"}[2m])) > 0.1
          or max without (state) (quartet_disk_state{job="quartet", state="stalled"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: "A tenth of the fsyncs of the write-ahead log take over 100 ms, or one hangs."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetdiskslow'

      - alert: QuartetDiskSpaceLow
        # The write-ahead log can grow by a quarter of the data's weight. A quota shows only in the state.
        expr: |
          quartet_disk_free_bytes{job="quartet"} < 2 ^ 30 + quartet_state_weight_bytes{job="quartet"} / 4
          or max without (state) (quartet_disk_state{job="quartet", state=~"low|out"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full"
          description: "Free space is below 1 GiB plus a quarter of the weight of the node's data, or the node cannot create files."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetdiskspacelow'

      - alert: QuartetMemoryHigh
        expr: |
          quartet_state_bytes{job="quartet"} / (quartet_memory_limit_bytes{job="quartet"} > 0) > 0.9
          unless quartet_can_evict{job="quartet"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is near its memory limit"
          description: "The data uses {{ $value | humanizePercentage }} of --memory-limit."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetmemoryhigh'

      - alert: QuartetConnectionLimitReached
        expr: |
          rate(quartet_connections_refused_total{job="quartet"}[2m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} rejects connections"
          description: "The node is at its connection limit."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetconnectionlimitreached'

      - alert: QuartetTlsHandshakesFailing
        expr: |
          rate(quartet_tls_handshake_failures_total{job="quartet"}[2m]) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "TLS handshakes fail on {{ $labels.instance }}"
          description: "Clients reject the node's certificate, or the node rejects theirs."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartettlshandshakesfailing'

      - alert: QuartetAuditRecordsDropped
        expr: |
          increase(quartet_audit_records_dropped_total{job="quartet"}[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "The audit log of {{ $labels.instance }} lacks records"
          description: "The node could not write its audit log, or not fast enough."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetauditrecordsdropped'

      - alert: QuartetWritesUnresolved
        expr: |
          quartet_oldest_unresolved_write_seconds{job="quartet"} > 30
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} holds unresolved writes"
          description: "A causal or eventual write has not been committed for {{ $value | humanizeDuration }}."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetwritesunresolved'

      - alert: QuartetWritesLost
        # Each replica records the same write.
        expr: |
          max by (job, cluster) (increase(quartet_conflict_records_written_total{job="quartet", kind="lost"}[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "Acknowledged writes were lost to conflicts"
          description: "Causal or eventual writes lost in the last 10 minutes. Run quartet conflicts --all."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetwriteslost'

      - alert: QuartetBackupOverdue
        # A restart resets the metric, so this compares the newest backup of two consecutive periods.
        expr: |
          max by (job, cluster) (max_over_time(quartet_last_backup_timestamp_seconds{job="quartet"}[26h]))
          <= max by (job, cluster) (max_over_time(quartet_last_backup_timestamp_seconds{job="quartet"}[26h] offset 26h))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "No backup has completed for over a day"
          description: "No node has reported a new backup in 26 hours."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartetbackupoverdue'

      - alert: QuartetHealthCheckFailing
        # The excluded kinds have their own alerts, are normal during an upgrade, or are notes.
        expr: |
          max by (job, cluster, kind) (
            quartet_finding{
              job="quartet",
              kind!~"shard_quorum_lost|no_leader|quorum_at_risk|under_replicated|mixed_versions",
              kind!~"causal_unprotected|migrating|leaders_spread|upgrade_held|upgrade_not_held",
              kind!~"workers_unused|writes_lost|memory_unlimited|slow_command|long_wait|order_costly",
              kind!~"node_avoided|disk_slower|connections_high|slow_reader|requests_failing",
              kind!~"handshakes_failing|writes_unresolved|replicas_diverged|node_restarting",
              kind!~"archiver_awaited|connections_full|disk_slow|leases_refused|clock_may_stop",
              kind!~"node_(down|not_ready|rebuilding)|memory_(low|full)|disk_(low|full|stalled)"
            }
          ) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "quartet doctor reports {{ $labels.kind }}"
          description: "Run quartet doctor for the affected nodes and the action to take."
          runbook_url: '{{ or $externalLabels.runbook_base_url "docs/operations/monitoring.md" }}#quartethealthcheckfailing'
