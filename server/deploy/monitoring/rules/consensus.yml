groups:
  - name: holdfast-consensus
    rules:
      - alert: HoldfastSplitBrain
        expr: |
          count by (cluster) (count by (cluster, cluster_id) (holdfast_cluster_info)) > 1
          or sum by (cluster) (holdfast_leader) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The nodes have different cluster IDs or several leaders, so locks may not exclude each other.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastsplitbrain

      # The second condition covers a mismatch before a node's first scrape.
      - alert: HoldfastMixedEpochs
        expr: max by (cluster) (holdfast_epoch) != min by (cluster) (holdfast_epoch)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'A node from before a recovery is still running, and may grant locks.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastmixedepochs

      - alert: HoldfastStateDiverged
        expr: |
          max by (cluster) (
            increase(holdfast_state_hash_mismatches_total[1h]) > 0
            or holdfast_state_hash_mismatches_total > 0
            and on (cluster, instance) time() - process_start_time_seconds{job="holdfast"} < 3600
          )
        labels: {severity: critical}
        annotations:
          summary: 'Replicas disagree about the lock table.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfaststatediverged

      - alert: HoldfastRollbackDetected
        expr: holdfast_rollback_findings > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has found that data was reverted to an older copy.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastrollbackdetected

      - alert: HoldfastNodeDown
        expr: up{job="holdfast"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Prometheus cannot scrape {{ $labels.instance }}.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastnodedown

      - alert: HoldfastNodeNotReady
        expr: holdfast_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has no leader or is far behind it.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastnodenotready

      - alert: HoldfastPeerUnreachable
        expr: min by (cluster, peer) (holdfast_peer_reachable) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'At least one node cannot reach the member {{ $labels.peer }}.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastpeerunreachable

      - alert: HoldfastNoFailureTolerance
        expr: max by (cluster) (holdfast_failure_tolerance and holdfast_leader == 1 and holdfast_voters > 1) < 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The failure of one more voter would stop the cluster.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastnofailuretolerance

      - alert: HoldfastVotersMissing
        expr: max by (cluster) (holdfast_expected_voters) - max by (cluster) (holdfast_voters and holdfast_leader == 1) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The cluster lacks {{ $value }} of its expected voters.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastvotersmissing

      - alert: HoldfastMixedVersions
        expr: count by (cluster) (count by (cluster, version) (holdfast_node_info)) > 1
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: 'The nodes run {{ $value }} different versions.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastmixedversions

      - alert: HoldfastClockSkew
        expr: max by (cluster) (abs(holdfast_peer_clock_offset_seconds)) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The clocks of two members differ by {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastclockskew

      - alert: HoldfastTokensAheadOfClock
        expr: quantile by (cluster) (0.5, holdfast_token_lead_seconds) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Fencing tokens are {{ $value | humanizeDuration }} ahead of the clock.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfasttokensaheadofclock

      - alert: HoldfastFrequentElections
        expr: max by (cluster) (increase(holdfast_leader_changes_total[15m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The leader changed {{ $value | printf "%.0f" }} times in 15 minutes.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastfrequentelections

      - alert: HoldfastReplicationLag
        expr: max by (cluster, peer) (holdfast_replication_lag_entries and holdfast_peer_reachable == 1) > 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The member {{ $labels.peer }} is {{ $value | humanize }} entries behind the leader.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastreplicationlag

      - alert: HoldfastCommitLatencyHigh
        expr: histogram_quantile(0.99, sum by (cluster, le) (rate(holdfast_commit_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The p99 commit latency is {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastcommitlatencyhigh

      - alert: HoldfastSnapshotsFailing
        expr: increase(holdfast_snapshot_failures_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot write snapshots.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastsnapshotsfailing
