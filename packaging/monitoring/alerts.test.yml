# Unit tests of alerts.yml, with its real durations: promtool test rules alerts.test.yml
#
# Each check lists all alerts that fire at its time. A series has one sample a minute by default.
rule_files:
  - alerts.yml
evaluation_interval: 1m

tests:
  - name: An alert names its runbook section
    interval: 1m
    alert_rule_test:
      - eval_time: 3m
        alertname: QuartetClusterUnavailable
        exp_alerts:
          - exp_labels: {job: quartet, severity: critical}
            exp_annotations:
              summary: &summary Some or all shards have no leader
              description: &text No node that Prometheus can scrape sees a leader for every shard.
              runbook_url: docs/operations/monitoring.md#quartetclusterunavailable

  - name: An external label sets the address of the runbooks
    interval: 1m
    external_labels: {runbook_base_url: "http://localhost/monitoring.html"}
    alert_rule_test:
      - eval_time: 3m
        alertname: QuartetClusterUnavailable
        exp_alerts:
          - exp_labels: {job: quartet, severity: critical}
            exp_annotations:
              summary: *summary
              description: *text
              runbook_url: http://localhost/monitoring.html#quartetclusterunavailable

  - name: The cluster is unavailable while no node sees all leaders
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x4 3x9 0x15}
      - {series: 'up{job="quartet", instance="b"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="b"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="b"}', values: 0x4 32x9 0x15}
    promql_expr_test:
      - eval_time: 6m
        expr: &firing sum without (alertstate, job, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 7m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetClusterUnavailable"}', value: 1}
      - {eval_time: 15m, expr: *firing, exp_samples: []}

  - name: A node that has no shards yet does not hide an outage
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 32x30}
      - {series: 'up{job="quartet", instance="b"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="b"}', values: 0x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="b"}', values: 0x30}
    promql_expr_test:
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetClusterUnavailable"}', value: 1}

  - name: A cluster without running nodes is unavailable, although another cluster works
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a", cluster="x"}', values: 0x30}
      - {series: 'up{job="quartet", instance="b", cluster="y"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="b", cluster="y"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="b", cluster="y"}', values: 0x30}
    promql_expr_test:
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetClusterUnavailable", cluster="x"}', value: 1}

  - name: A job without targets is unavailable
    interval: 1m
    input_series:
      - {series: 'up{job="other"}', values: 1x30}
    promql_expr_test:
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetClusterUnavailable"}', value: 1}

  - name: An isolated node is the only one that is reported
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_ready{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_shards_under_replicated{job="quartet", instance="a"}', values: 32x30}
      - {series: 'up{job="quartet", instance="b"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="b"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="b"}', values: 0x30}
      - {series: 'quartet_ready{job="quartet", instance="b"}', values: 1x30}
      - {series: 'quartet_shards_under_replicated{job="quartet", instance="b"}', values: 0x30}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetNodeUnavailable", instance="a"}', value: 1}

  - name: A node that stays down leaves shards under-replicated
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_shards_under_replicated{job="quartet", instance="a"}', values: 0x4 32x14 0x10}
      - {series: 'quartet_start_time_seconds{job="quartet", instance="a"}', values: 100x30}
      - {series: 'up{job="quartet", instance="b"}', values: 1x4 0x14 1x10}
      - {series: 'quartet_start_time_seconds{job="quartet", instance="b"}', values: 200x4 stale _x14 1200x10}
    promql_expr_test:
      - {eval_time: 9m, expr: *firing, exp_samples: []}
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetNodeUnavailable", instance="b"}', value: 1}
      - eval_time: 15m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetNodeUnavailable", instance="b"}', value: 1}
          - {labels: '{alertname="QuartetShardsUnderReplicated"}', value: 1}
      - {eval_time: 20m, expr: *firing, exp_samples: []}

  - name: A rolling restart that always has one node down, each for four minutes, fires nothing
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x0 0x3 1x29}
      - {series: 'quartet_start_time_seconds{job="quartet", instance="a"}', values: 1x0 stale _x3 300x29}
      - {series: 'up{job="quartet", instance="b"}', values: 1x4 0x3 1x25}
      - {series: 'quartet_start_time_seconds{job="quartet", instance="b"}', values: 1x4 stale _x3 540x25}
      - {series: 'up{job="quartet", instance="c"}', values: 1x8 0x3 1x21}
      - {series: 'quartet_start_time_seconds{job="quartet", instance="c"}', values: 1x8 stale _x3 780x21}
      - {series: 'up{job="quartet", instance="d"}', values: 1x12 0x3 1x17}
      - {series: 'quartet_start_time_seconds{job="quartet", instance="d"}', values: 1x12 stale _x3 1020x17}
      - {series: 'up{job="quartet", instance="e"}', values: 1x16 0x3 1x13}
      - {series: 'quartet_start_time_seconds{job="quartet", instance="e"}', values: 1x16 stale _x3 1260x13}
      - {series: 'up{job="quartet", instance="f"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="f"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="f"}', values: 0x30}
      - {series: 'quartet_shards_under_replicated{job="quartet", instance="f"}', values: 0 32x19 0x10}
      - {series: 'quartet_start_time_seconds{job="quartet", instance="f"}', values: 1x30}
      - {series: 'quartet_finding{job="quartet", instance="f", kind="node_down"}', values: 0 1x19 0x10}
      - {series: 'quartet_finding{job="quartet", instance="f", kind="quorum_at_risk"}', values: 0 1x19 0x10}
      - {series: 'quartet_finding{job="quartet", instance="f", kind="mixed_versions"}', values: 0 1x19 0x10}
      - {series: 'quartet_request_failures_total{job="quartet", instance="f", error="closed"}', values: 0+600x30}
      - {series: 'quartet_requests_total{job="quartet", instance="f"}', values: 0+600x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count_over_time(ALERTS{alertstate="firing"}[30m])', exp_samples: []}

  - name: The fourth restart in twenty minutes fires
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_start_time_seconds{job="quartet", instance="a"}', values: 1 2 3 4 4 5x25}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetNodeRestarting", instance="a"}', value: 1}
      - {eval_time: 25m, expr: *firing, exp_samples: []}

  - name: Failures of different kinds add up
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_requests_total{job="quartet", instance="a"}', values: 0+1000x30}
      - {series: 'quartet_request_failures_total{job="quartet", instance="a", error="noquorum"}', values: 0+30x10 300x19}
      - {series: 'quartet_request_failures_total{job="quartet", instance="a", error="oom"}', values: 0+30x10 300x19}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing, exp_samples: []}
      - eval_time: 8m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetRequestsFailing", instance="a"}', value: 1}
      - {eval_time: 14m, expr: *firing, exp_samples: []}

  - name: Rare failures and the mistakes of clients fire nothing
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_requests_total{job="quartet", instance="a", outcome="ok"}', values: 0+1000x30}
      - {series: 'quartet_requests_total{job="quartet", instance="a", outcome="error"}', values: 0+9000x30}
      - {series: 'quartet_request_failures_total{job="quartet", instance="a", error="unknown"}', values: 0+10x30}
      - {series: 'quartet_login_failures_total{job="quartet", instance="a"}', values: 0+1000x30}
      - {series: 'quartet_acl_denials_total{job="quartet", instance="a"}', values: 0+1000x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count_over_time(ALERTS{alertstate="firing"}[30m])', exp_samples: []}

  - name: One difference between replicas fires at once
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_state_differences_total{job="quartet", instance="a"}', values: 0x4 1x25}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetReplicasDiverged", instance="a"}', value: 1}
      - {eval_time: 21m, expr: *firing, exp_samples: []}

  - name: Only a level that is both slow and in use fires
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_level_duration_seconds_bucket{job="quartet", instance="a", level="linearizable", le="0.0128"}', values: 0+300x30}
      - {series: 'quartet_level_duration_seconds_bucket{job="quartet", instance="a", level="linearizable", le="0.8192"}', values: 0+600x30}
      - {series: 'quartet_level_duration_seconds_bucket{job="quartet", instance="a", level="linearizable", le="+Inf"}', values: 0+600x30}
      - {series: 'quartet_level_duration_seconds_count{job="quartet", instance="a", level="linearizable"}', values: 0+600x30}
      - {series: 'quartet_level_duration_seconds_bucket{job="quartet", instance="a", level="sequential", le="0.0128"}', values: 0+0x30}
      - {series: 'quartet_level_duration_seconds_bucket{job="quartet", instance="a", level="sequential", le="0.8192"}', values: 0+6x30}
      - {series: 'quartet_level_duration_seconds_bucket{job="quartet", instance="a", level="sequential", le="+Inf"}', values: 0+6x30}
      - {series: 'quartet_level_duration_seconds_count{job="quartet", instance="a", level="sequential"}', values: 0+6x30}
      - {series: 'quartet_level_duration_seconds_bucket{job="quartet", instance="a", level="causal", le="0.0128"}', values: 0+590x30}
      - {series: 'quartet_level_duration_seconds_bucket{job="quartet", instance="a", level="causal", le="0.8192"}', values: 0+600x30}
      - {series: 'quartet_level_duration_seconds_bucket{job="quartet", instance="a", level="causal", le="+Inf"}', values: 0+600x30}
      - {series: 'quartet_level_duration_seconds_count{job="quartet", instance="a", level="causal"}', values: 0+600x30}
    promql_expr_test:
      - {eval_time: 10m, expr: *firing, exp_samples: []}
      - eval_time: 12m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetRequestsSlow", instance="a", level="linearizable"}', value: 1}

  - name: Slow fsyncs and a hanging fsync fire
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_log_sync_duration_seconds_bucket{job="quartet", instance="a", le="0.0128"}', values: 0+300x30}
      - {series: 'quartet_log_sync_duration_seconds_bucket{job="quartet", instance="a", le="0.4096"}', values: 0+600x30}
      - {series: 'quartet_log_sync_duration_seconds_bucket{job="quartet", instance="a", le="+Inf"}', values: 0+600x30}
      - {series: 'quartet_log_sync_duration_seconds_count{job="quartet", instance="a"}', values: 0+600x30}
      - {series: 'quartet_disk_state{job="quartet", instance="b", state="stalled"}', values: 1x30}
      - {series: 'quartet_disk_state{job="quartet", instance="c", state="stalled"}', values: 0x30}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - eval_time: 7m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetDiskSlow", instance="a"}', value: 1}
          - {labels: '{alertname="QuartetDiskSlow", instance="b"}', value: 1}

  - name: More data needs more free space, and a quota fires despite free space
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_disk_free_bytes{job="quartet", instance="a"}', values: 3e9x30}
      - {series: 'quartet_disk_free_bytes{job="quartet", instance="b"}', values: 3e9x30}
      - {series: 'quartet_disk_free_bytes{job="quartet", instance="c"}', values: 3e9x30}
      - {series: 'quartet_state_weight_bytes{job="quartet", instance="a"}', values: 8e9x30}
      - {series: 'quartet_state_weight_bytes{job="quartet", instance="b"}', values: 1e9x30}
      - {series: 'quartet_state_weight_bytes{job="quartet", instance="c"}', values: 1e9x30}
      - {series: 'quartet_disk_state{job="quartet", instance="c", state="out"}', values: 1x30}
      - {series: 'quartet_disk_free_bytes{job="quartet", instance="d"}', values: 3e9x30}
      - {series: 'quartet_state_bytes{job="quartet", instance="d"}', values: 2e9x30}
      - {series: 'quartet_state_weight_bytes{job="quartet", instance="d"}', values: 8e9x30}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetDiskSpaceLow", instance="a"}', value: 1}
          - {labels: '{alertname="QuartetDiskSpaceLow", instance="c"}', value: 1}
          - {labels: '{alertname="QuartetDiskSpaceLow", instance="d"}', value: 1}

  - name: Memory is high only on a node with a limit that cannot evict
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_state_bytes{job="quartet", instance="a"}', values: 89x4 91x9 50x15}
      - {series: 'quartet_memory_limit_bytes{job="quartet", instance="a"}', values: 100x30}
      - {series: 'quartet_state_bytes{job="quartet", instance="b"}', values: 91x30}
      - {series: 'quartet_memory_limit_bytes{job="quartet", instance="b"}', values: 0x30}
      - {series: 'quartet_state_bytes{job="quartet", instance="c"}', values: 95x30}
      - {series: 'quartet_memory_limit_bytes{job="quartet", instance="c"}', values: 100x30}
      - {series: 'quartet_can_evict{job="quartet", instance="c"}', values: 1x30}
    promql_expr_test:
      - {eval_time: 9m, expr: *firing, exp_samples: []}
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetMemoryHigh", instance="a"}', value: 1}
      - {eval_time: 15m, expr: *firing, exp_samples: []}

  - name: Rejected connections fire unless they are one burst
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_connections_refused_total{job="quartet", instance="a"}', values: 0+5x10 50x19}
      - {series: 'quartet_connections_refused_total{job="quartet", instance="b"}', values: 0 0 900x28}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetConnectionLimitReached", instance="a"}', value: 1}
      - {eval_time: 14m, expr: *firing, exp_samples: []}

  - name: Writes that stay unresolved fire
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_oldest_unresolved_write_seconds{job="quartet", instance="a"}', values: 0+60x10 1x19}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing, exp_samples: []}
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetWritesUnresolved", instance="a"}', value: 1}
      - {eval_time: 11m, expr: *firing, exp_samples: []}

  - name: A finding fires once, however many nodes report it
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_finding{job="quartet", instance="a", kind="clock_wrong"}', values: 1x14 0x15}
      - {series: 'quartet_finding{job="quartet", instance="b", kind="clock_wrong"}', values: 1x14 0x15}
    promql_expr_test:
      - {eval_time: 9m, expr: *firing, exp_samples: []}
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetHealthCheckFailing", kind="clock_wrong"}', value: 1}
      - {eval_time: 15m, expr: *firing, exp_samples: []}

  - name: A backup counts for 26 hours, also after its node restarts
    interval: 5m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x900}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x900}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x900}
      - {series: 'quartet_last_backup_timestamp_seconds{job="quartet", instance="a"}', values: 0x11 3600x11 0x876}
      - {series: 'quartet_last_backup_timestamp_seconds{job="quartet", instance="b"}', values: 0x359 108000x540}
    promql_expr_test:
      - {eval_time: 26h50m, expr: *firing, exp_samples: []}
      - eval_time: 28h30m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetBackupOverdue"}', value: 1}
      - {eval_time: 30h, expr: *firing, exp_samples: []}
      - {eval_time: 55h, expr: *firing, exp_samples: []}
      - eval_time: 56h30m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetBackupOverdue"}', value: 1}

  - name: A cluster without any backup fires after 26 hours
    interval: 5m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x900}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x900}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x900}
      - {series: 'quartet_last_backup_timestamp_seconds{job="quartet", instance="a"}', values: 0x900}
    promql_expr_test:
      - {eval_time: 25h, expr: *firing, exp_samples: []}
      - eval_time: 27h
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetBackupOverdue"}', value: 1}

  - name: A cluster whose targets have vanished is unavailable, although another cluster works
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a", cluster="x"}', values: 1 stale}
      - {series: 'up{job="quartet", instance="b", cluster="y"}', values: 1x400}
      - {series: 'quartet_shards{job="quartet", instance="b", cluster="y"}', values: 32x400}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="b", cluster="y"}', values: 0x400}
    promql_expr_test:
      - eval_time: 90m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetClusterUnavailable", cluster="x"}', value: 1}
      - {eval_time: 370m, expr: *firing, exp_samples: []}

  - name: A member whose target has vanished is reported by its ID
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_peer_heard{job="quartet", instance="a", node="2"}', values: 1x30}
      - {series: 'quartet_peer_heard{job="quartet", instance="a", node="5"}', values: 1 0x29}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing, exp_samples: []}
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetNodeUnavailable", instance="node 5", node="5"}', value: 1}

  - name: Dropped audit records fire at once, and failing handshakes if they last
    interval: 1m
    input_series:
      - {series: 'up{job="quartet", instance="a"}', values: 1x30}
      - {series: 'quartet_shards{job="quartet", instance="a"}', values: 32x30}
      - {series: 'quartet_shards_without_leader{job="quartet", instance="a"}', values: 0x30}
      - {series: 'quartet_audit_records_dropped_total{job="quartet", instance="a"}', values: 0 1x29}
      - {series: 'quartet_tls_handshake_failures_total{job="quartet", instance="a"}', values: 0+60x30}
    promql_expr_test:
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetAuditRecordsDropped", instance="a"}', value: 1}
      - eval_time: 15m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QuartetTlsHandshakesFailing", instance="a"}', value: 1}

  - name: The notes of a healthy cluster fire no alert
    interval: 1m
    input_series:
      - {series: 'quartet_finding{job="quartet", kind="causal_unprotected"}', values: 1x30}
      - {series: 'quartet_finding{job="quartet", kind="migrating"}', values: 1x30}
      - {series: 'quartet_finding{job="quartet", kind="archiver_awaited"}', values: 1x30}
      - {series: 'quartet_finding{job="quartet", kind="leaders_spread"}', values: 1x30}
      - {series: 'quartet_finding{job="quartet", kind="workers_unused"}', values: 1x30}
      - {series: 'quartet_finding{job="quartet", kind="writes_lost"}', values: 1x30}
      - {series: 'quartet_finding{job="quartet", kind="memory_unlimited"}', values: 1x30}
      - {series: 'quartet_finding{job="quartet", kind="upgrade_held"}', values: 1x30}
      - {series: 'quartet_finding{job="quartet", kind="upgrade_not_held"}', values: 1x30}
    alert_rule_test:
      - {eval_time: 20m, alertname: QuartetHealthCheckFailing, exp_alerts: []}

  - name: Lost writes fire once for the cluster, and routine records do not
    interval: 1m
    input_series:
      - {series: 'quartet_conflict_records_written_total{job="quartet", instance="a", kind="lost"}', values: 0x4 3x30}
      - {series: 'quartet_conflict_records_written_total{job="quartet", instance="b", kind="lost"}', values: 0x4 3x30}
      - {series: 'quartet_conflict_records_written_total{job="quartet", instance="a", kind="routine"}', values: 0+9x35}
    promql_expr_test:
      - {eval_time: 3m, expr: &lost 'count(ALERTS{alertname="QuartetWritesLost"})', exp_samples: []}
      - {eval_time: 6m, expr: *lost, exp_samples: [{labels: '{}', value: 1}]}
      - {eval_time: 20m, expr: *lost, exp_samples: []}
