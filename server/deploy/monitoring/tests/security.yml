rule_files: [../rules/security.yml]
evaluation_interval: 1m

tests:
  - name: HoldfastCertificateExpiring
    interval: 1m
    input_series:
      - {series: 'holdfast_tls_certificate_expiry_timestamp_seconds{cluster="failing", instance="n1", port="peer"}', values: 1100000x6}
      - {series: 'holdfast_tls_certificate_expiry_timestamp_seconds{cluster="healthy", instance="n1", port="peer"}', values: 1300000x6}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastCertificateExpiring", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastCertificateExpiryImminent
    interval: 1m
    input_series:
      - {series: 'holdfast_tls_certificate_expiry_timestamp_seconds{cluster="failing", instance="n1", port="peer"}', values: 80000x6}
      - {series: 'holdfast_tls_certificate_expiry_timestamp_seconds{cluster="healthy", instance="n1", port="peer"}', values: 90000x6}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastCertificateExpiryImminent", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastCAExpiring
    interval: 1m
    input_series:
      - {series: 'holdfast_tls_ca_expiry_timestamp_seconds{cluster="failing", instance="n1", port="peer"}', values: 5000000x6}
      - {series: 'holdfast_tls_ca_expiry_timestamp_seconds{cluster="healthy", instance="n1", port="peer"}', values: 5300000x6}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastCAExpiring", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastCertificateReloadFailed
    interval: 1m
    input_series:
      - {series: 'holdfast_tls_reload_failed{cluster="failing", instance="n1", port="peer"}', values: 1x6}
      - {series: 'holdfast_tls_reload_failed{cluster="healthy", instance="n1", port="peer"}', values: 1 0x5}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastCertificateReloadFailed", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastInsecure
    interval: 1m
    input_series:
      - {series: 'holdfast_insecure{cluster="failing", instance="n1"}', values: 1x6}
      - {series: 'holdfast_insecure{cluster="healthy", instance="n1"}', values: 0x6}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastInsecure", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastAuditWriteFailing
    interval: 1m
    input_series:
      - {series: 'holdfast_audit_write_failing{cluster="failing", instance="n1"}', values: 1x2}
      - {series: 'holdfast_audit_write_failing{cluster="healthy", instance="n1"}', values: 1 0 1}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastAuditWriteFailing", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastAuditGap
    interval: 1m
    input_series:
      - {series: 'holdfast_audit_gaps_total{cluster="failing", instance="n1", category="locks"}', values: 1x2}
      - {series: 'holdfast_audit_gaps_total{cluster="healthy", instance="n1", category="locks"}', values: 1x2}
      - {series: 'process_start_time_seconds{cluster="failing", instance="n1", job="holdfast"}', values: 0x2}
      - {series: 'process_start_time_seconds{cluster="healthy", instance="n1", job="holdfast"}', values: -7200x2}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastAuditGap", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastAccessDenied
    interval: 1m
    input_series:
      - {series: 'holdfast_denials_total{cluster="failing", instance="n1", reason="unauthenticated"}', values: 0+120x15}
      - {series: 'holdfast_denials_total{cluster="healthy", instance="n1", reason="unauthenticated"}', values: 0+30x15}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastAccessDenied", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastOIDCKeysStale
    interval: 1m
    input_series:
      - {series: 'holdfast_oidc_key_refresh_timestamp_seconds{cluster="failing", instance="n1", provider="corp"}', values: 0x20}
      - {series: 'holdfast_oidc_key_refresh_timestamp_seconds{cluster="healthy", instance="n1", provider="corp"}', values: 0+60x20}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastOIDCKeysStale", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastEncryptionKeysNotRetired
    interval: 1m
    input_series:
      - {series: 'holdfast_encryption_data_keys{cluster="failing", instance="n1"}', values: 2x61}
      - {series: 'holdfast_encryption_data_keys{cluster="healthy", instance="n1"}', values: 2x30 1x30}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastEncryptionKeysNotRetired", alertstate="firing"})
        eval_time: 61m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastAPITokenExpiring
    interval: 1m
    input_series:
      - {series: 'holdfast_api_token_expiry_timestamp_seconds{cluster="failing", instance="n1"}', values: 1200000x6}
      - {series: 'holdfast_api_token_expiry_timestamp_seconds{cluster="healthy", instance="n1"}', values: 1300000x6}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastAPITokenExpiring", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]
