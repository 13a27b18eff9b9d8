rule_files: [../rules/consensus.yml]
evaluation_interval: 1m

tests:
  - name: HoldfastSplitBrain
    interval: 1m
    input_series:
      - {series: 'holdfast_cluster_info{cluster="failing", instance="n1", cluster_id="a"}', values: 1x2}
      - {series: 'holdfast_cluster_info{cluster="failing", instance="n2", cluster_id="b"}', values: 1x2}
      - {series: 'holdfast_cluster_info{cluster="healthy", instance="n1", cluster_id="c"}', values: 1x2}
      - {series: 'holdfast_cluster_info{cluster="healthy", instance="n2", cluster_id="c"}', values: 1x2}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastSplitBrain", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastMixedEpochs
    interval: 1m
    input_series:
      - {series: 'holdfast_epoch{cluster="failing", instance="n1"}', values: 0x2}
      - {series: 'holdfast_epoch{cluster="failing", instance="n2"}', values: 31687200x2}
      - {series: 'holdfast_epoch{cluster="healthy", instance="n1"}', values: 31687200x2}
      - {series: 'holdfast_epoch{cluster="healthy", instance="n2"}', values: 31687200x2}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastMixedEpochs", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastStateDiverged
    interval: 1m
    input_series:
      - {series: 'holdfast_state_hash_mismatches_total{cluster="failing", instance="n1"}', values: 0 0 1}
      - {series: 'holdfast_state_hash_mismatches_total{cluster="healthy", instance="n1"}', values: 0 0 0}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastStateDiverged", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastRollbackDetected
    interval: 1m
    input_series:
      - {series: 'holdfast_rollback_findings{cluster="failing", instance="n1"}', values: 1 1 1}
      - {series: 'holdfast_rollback_findings{cluster="healthy", instance="n1"}', values: 1 0 0}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastRollbackDetected", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastNodeDown
    interval: 1m
    input_series:
      - {series: 'up{cluster="failing", instance="n1", job="holdfast"}', values: 0x3}
      - {series: 'up{cluster="healthy", instance="n1", job="holdfast"}', values: 0 0 1 0}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastNodeDown", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastNodeNotReady
    interval: 1m
    input_series:
      - {series: 'holdfast_ready{cluster="failing", instance="n1"}', values: 0x6}
      - {series: 'holdfast_ready{cluster="healthy", instance="n1"}', values: 0x3 1x2}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastNodeNotReady", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastPeerUnreachable
    interval: 1m
    input_series:
      - {series: 'holdfast_peer_reachable{cluster="failing", instance="n1", peer="n3"}', values: 0x6}
      - {series: 'holdfast_peer_reachable{cluster="healthy", instance="n1", peer="n3"}', values: 1x6}
      - {series: 'holdfast_peer_reachable{cluster="failing", instance="n2", peer="n3"}', values: 1x6}
      - {series: 'holdfast_peer_reachable{cluster="healthy", instance="n2", peer="n3"}', values: 1x6}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastPeerUnreachable", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastNoFailureTolerance
    interval: 1m
    input_series:
      - {series: 'holdfast_failure_tolerance{cluster="failing", instance="n1"}', values: 0x11}
      - {series: 'holdfast_leader{cluster="failing", instance="n1"}', values: 1x11}
      - {series: 'holdfast_voters{cluster="failing", instance="n1"}', values: 3x11}
      - {series: 'holdfast_failure_tolerance{cluster="healthy", instance="n1"}', values: 1x11}
      - {series: 'holdfast_leader{cluster="healthy", instance="n1"}', values: 1x11}
      - {series: 'holdfast_voters{cluster="healthy", instance="n1"}', values: 3x11}
      - {series: 'holdfast_failure_tolerance{cluster="single", instance="n1"}', values: 0x11}
      - {series: 'holdfast_leader{cluster="single", instance="n1"}', values: 1x11}
      - {series: 'holdfast_voters{cluster="single", instance="n1"}', values: 1x11}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastNoFailureTolerance", alertstate="firing"})
        eval_time: 11m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastMixedVersions
    interval: 1m
    input_series:
      - {series: 'holdfast_node_info{cluster="failing", instance="n1", version="v1"}', values: 1x121}
      - {series: 'holdfast_node_info{cluster="failing", instance="n2", version="v2"}', values: 1x121}
      - {series: 'holdfast_node_info{cluster="healthy", instance="n1", version="v2"}', values: 1x121}
      - {series: 'holdfast_node_info{cluster="healthy", instance="n2", version="v2"}', values: 1x121}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastMixedVersions", alertstate="firing"})
        eval_time: 121m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastFrequentElections
    interval: 1m
    input_series:
      - {series: 'holdfast_leader_changes_total{cluster="failing", instance="n1"}', values: 0+1x20}
      - {series: 'holdfast_leader_changes_total{cluster="healthy", instance="n1"}', values: 0x8 1 2 3x10}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastFrequentElections", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastReplicationLag
    interval: 1m
    input_series:
      - {series: 'holdfast_replication_lag_entries{cluster="failing", instance="n1", peer="n2"}', values: 2000x6}
      - {series: 'holdfast_replication_lag_entries{cluster="healthy", instance="n1", peer="n2"}', values: 1000x6}
      - {series: 'holdfast_peer_reachable{cluster="failing", instance="n1", peer="n2"}', values: 1x6}
      - {series: 'holdfast_peer_reachable{cluster="healthy", instance="n1", peer="n2"}', values: 1x6}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastReplicationLag", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastCommitLatencyHigh
    interval: 1m
    input_series:
      - {series: 'holdfast_commit_duration_seconds_bucket{cluster="failing", instance="n1", le="0.128"}', values: 0+900x20}
      - {series: 'holdfast_commit_duration_seconds_bucket{cluster="healthy", instance="n1", le="0.128"}', values: 0+995x20}
      - {series: 'holdfast_commit_duration_seconds_bucket{cluster="failing", instance="n1", le="0.512"}', values: 0+1000x20}
      - {series: 'holdfast_commit_duration_seconds_bucket{cluster="healthy", instance="n1", le="0.512"}', values: 0+1000x20}
      - {series: 'holdfast_commit_duration_seconds_bucket{cluster="failing", instance="n1", le="+Inf"}', values: 0+1000x20}
      - {series: 'holdfast_commit_duration_seconds_bucket{cluster="healthy", instance="n1", le="+Inf"}', values: 0+1000x20}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastCommitLatencyHigh", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastClockSkew
    interval: 1m
    input_series:
      - {series: 'holdfast_peer_clock_offset_seconds{cluster="failing", instance="n1", peer="b"}', values: -60x6}
      - {series: 'holdfast_peer_clock_offset_seconds{cluster="healthy", instance="n1", peer="b"}', values: 0.1x6}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastClockSkew", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastTokensAheadOfClock
    interval: 1m
    input_series:
      - {series: 'holdfast_token_lead_seconds{cluster="failing", instance="n1"}', values: 3600x6}
      - {series: 'holdfast_token_lead_seconds{cluster="failing", instance="n2"}', values: 3600x6}
      - {series: 'holdfast_token_lead_seconds{cluster="failing", instance="n3"}', values: 0x6}
      - {series: 'holdfast_token_lead_seconds{cluster="healthy", instance="n1"}', values: 3600x6}
      - {series: 'holdfast_token_lead_seconds{cluster="healthy", instance="n2"}', values: 0x6}
      - {series: 'holdfast_token_lead_seconds{cluster="healthy", instance="n3"}', values: 0x6}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastTokensAheadOfClock", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastSnapshotsFailing
    interval: 1m
    input_series:
      - {series: 'holdfast_snapshot_failures_total{cluster="failing", instance="n1"}', values: 0+10x15}
      - {series: 'holdfast_snapshot_failures_total{cluster="healthy", instance="n1"}', values: 0x11 1x3}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastSnapshotsFailing", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: Two leaders are a split brain, except during a handover
    interval: 1m
    input_series:
      - {series: 'holdfast_leader{cluster="failing", instance="n1"}', values: 1x2}
      - {series: 'holdfast_leader{cluster="healthy", instance="n1"}', values: 1 1 1}
      - {series: 'holdfast_leader{cluster="failing", instance="n2"}', values: 1x2}
      - {series: 'holdfast_leader{cluster="healthy", instance="n2"}', values: 0 0 1}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastSplitBrain", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: A divergence before the first scrape is reported
    interval: 1m
    input_series:
      - {series: 'holdfast_state_hash_mismatches_total{cluster="failing", instance="n1"}', values: 1x2}
      - {series: 'holdfast_state_hash_mismatches_total{cluster="healthy", instance="n1"}', values: 1x2}
      - {series: 'process_start_time_seconds{cluster="failing", instance="n1", job="holdfast"}', values: 0x2}
      - {series: 'process_start_time_seconds{cluster="healthy", instance="n1", job="holdfast"}', values: -7200x2}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastStateDiverged", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastVotersMissing
    interval: 1m
    input_series:
      - {series: 'holdfast_expected_voters{cluster="failing", instance="n1"}', values: 3x11}
      - {series: 'holdfast_voters{cluster="failing", instance="n1"}', values: 1x11}
      - {series: 'holdfast_leader{cluster="failing", instance="n1"}', values: 1x11}
      - {series: 'holdfast_expected_voters{cluster="healthy", instance="n1"}', values: 3x11}
      - {series: 'holdfast_voters{cluster="healthy", instance="n1"}', values: 5x11}
      - {series: 'holdfast_leader{cluster="healthy", instance="n1"}', values: 1x11}
      - {series: 'holdfast_expected_voters{cluster="single", instance="n1"}', values: 1x11}
      - {series: 'holdfast_voters{cluster="single", instance="n1"}', values: 1x11}
      - {series: 'holdfast_leader{cluster="single", instance="n1"}', values: 1x11}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastVotersMissing", alertstate="firing"})
        eval_time: 11m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]
