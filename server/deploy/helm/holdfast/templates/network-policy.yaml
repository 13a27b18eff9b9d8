{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "holdfast.metadata" (list . "") | nindent 2 }}
spec:
  podSelector: {{- include "holdfast.nodeSelector" . | nindent 4 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: 7480, protocol: TCP}
        {{- with dig "admin" "health_listen" "" (.Values.config | default dict) }}
        - {port: {{ splitList ":" . | last }}, protocol: TCP}
        {{- end }}
      from:
        - podSelector:
            matchLabels: {{- include "holdfast.releaseLabels" . | nindent 14 }}
        {{- with .Values.networkPolicy.clients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    - ports: [{port: 7481, protocol: TCP}]
      from:
        - podSelector: {{- include "holdfast.nodeSelector" . | nindent 12 }}
        {{- with .Values.networkPolicy.peers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- /* An empty "from" would allow everyone. The kubelet's probes are always allowed. */}}
    {{- with .Values.networkPolicy.monitoring }}
    - ports: [{port: 7482, protocol: TCP}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- if .Values.redisProxy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "holdfast.metadata" (list . "-redis-proxy") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "holdfast.selector" (list . "redis-proxy") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 6379, protocol: TCP}]
      from:
        - podSelector:
            matchLabels: {{- include "holdfast.releaseLabels" . | nindent 14 }}
        {{- with .Values.networkPolicy.clients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - ports: [{port: 7482, protocol: TCP}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
{{- end }}
