groups:
  - name: holdfast-security
    rules:
      - alert: HoldfastCertificateExpiring
        expr: holdfast_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The {{ $labels.port }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastcertificateexpiring

      - alert: HoldfastCertificateExpiryImminent
        expr: holdfast_tls_certificate_expiry_timestamp_seconds - time() < 86400
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'The {{ $labels.port }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastcertificateexpiryimminent

      - alert: HoldfastCAExpiring
        expr: min by (cluster) (holdfast_tls_ca_expiry_timestamp_seconds) - time() < 60 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A trusted CA expires in {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastcaexpiring

      - alert: HoldfastCertificateReloadFailed
        expr: holdfast_tls_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot load its new {{ $labels.port }} TLS files.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastcertificatereloadfailed

      - alert: HoldfastAPITokenExpiring
        expr: min by (cluster) (holdfast_api_token_expiry_timestamp_seconds) - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'An API token without a successor {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastapitokenexpiring

      - alert: HoldfastInsecure
        expr: holdfast_insecure == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} runs without TLS or authentication.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastinsecure

      - alert: HoldfastAuditWriteFailing
        expr: holdfast_audit_write_failing == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot write its audit log, and will stop when its buffer is full.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastauditwritefailing

      # A gap usually occurs before a node's first scrape, where increase() cannot see it.
      - alert: HoldfastAuditGap
        expr: |
          max by (cluster, instance) (
            increase(holdfast_audit_gaps_total[1h]) > 0
            or holdfast_audit_gaps_total > 0 and on (cluster, instance) time() - process_start_time_seconds{job="holdfast"} < 3600
          )
        labels: {severity: info}
        annotations:
          summary: 'The audit log of {{ $labels.instance }} has a gap.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastauditgap

      - alert: HoldfastAccessDenied
        expr: sum by (cluster, reason) (rate(holdfast_denials_total[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanize }} requests per second are refused as {{ $labels.reason }}.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastaccessdenied

      - alert: HoldfastOIDCKeysStale
        expr: time() - holdfast_oidc_key_refresh_timestamp_seconds > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot fetch the signing keys of {{ $labels.provider }}.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastoidckeysstale

      - alert: HoldfastEncryptionKeysNotRetired
        expr: holdfast_encryption_data_keys > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has not retired its old data keys.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastencryptionkeysnotretired
