{{- if .Values.podDisruptionBudget.enabled }}
{{- range compact (list "server" (.Values.gateways.enabled | ternary "gateway" "") (.Values.redisProxy.enabled | ternary "redis-proxy" "")) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "holdfast.metadata" (list $ (print "-" .)) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "holdfast.selector" (list $ .) | nindent 6 }}
{{- end }}
{{- end }}
