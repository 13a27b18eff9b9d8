{{- $name := include "holdfast.name" . }}
{{- $monitor := .Values.metrics.serviceMonitor }}
{{- $cluster := $monitor.cluster | default (print .Release.Namespace "/" $name) }}
{{- if $monitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "holdfast.metadata" (list . "") | nindent 2 }}
    {{- with $monitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "holdfast.selector" (list . "peers") | nindent 6 }}
  endpoints:
    - port: admin
      scheme: https
      interval: {{ $monitor.interval }}
      tlsConfig:
        serverName: {{ include "holdfast.clientHost" . }}
        ca:
          secret: {name: {{ include "holdfast.tlsSecret" . | quote }}, key: ca.crt}
        {{- with $monitor.clientCertSecret | default (.Values.tls.certManager.enabled | ternary (print $name "-prometheus") "") }}
        cert:
          secret: {name: {{ quote . }}, key: tls.crt}
        keySecret: {name: {{ quote . }}, key: tls.key}
        {{- end }}
      # The rules and dashboards need these labels. Unlike its address, a pod's name survives a restart.
      relabelings:
        - {action: replace, targetLabel: job, replacement: holdfast}
        - {action: replace, targetLabel: cluster, replacement: {{ quote $cluster }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if and $monitor.enabled .Values.redisProxy.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "holdfast.metadata" (list . "-redis-proxy") | nindent 2 }}
    {{- with $monitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "holdfast.selector" (list . "redis-proxy") | nindent 6 }}
  endpoints:
    - port: admin
      interval: {{ $monitor.interval }}
      # The rules take every target in the job "holdfast" for a node.
      relabelings:
        - {action: replace, targetLabel: job, replacement: holdfast-redis-proxy}
        - {action: replace, targetLabel: cluster, replacement: {{ quote $cluster }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.metrics.rules.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "holdfast.metadata" (list . "") | nindent 2 }}
    {{- with .Values.metrics.rules.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    {{- range $path, $_ := .Files.Glob "rules/*.yml" }}
    {{- ($.Files.Get $path | fromYaml).groups | toYaml | nindent 4 }}
    {{- end }}
{{- end }}
