{{- define "holdfast.name" -}}
{{- .Values.fullnameOverride | default (contains "holdfast" .Release.Name | ternary .Release.Name (printf "%s-holdfast" .Release.Name)) }}
{{- end }}

{{/* The DNS suffix of the release's Services. */}}
{{- define "holdfast.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "holdfast.clientHost" -}}
{{ include "holdfast.name" . }}.{{ include "holdfast.domain" . }}
{{- end }}

{{- define "holdfast.peersHost" -}}
{{ include "holdfast.name" . }}-peers.{{ include "holdfast.domain" . }}
{{- end }}

{{/* Unique to the release, so that clusters that share an issuer reject each other's nodes. */}}
{{- define "holdfast.nodeIdentity" -}}
holdfast://node/{{ include "holdfast.name" . }}.{{ .Release.Namespace }}
{{- end }}

{{- define "holdfast.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (include "holdfast.name" .) }}
{{- end }}

{{- define "holdfast.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "holdfast.name" .)) }}
{{- end }}

{{/* Empty if backups are off. */}}
{{- define "holdfast.backupURL" -}}
{{ if .Values.backup.existingClaim }}/var/backups/holdfast{{ else }}{{ .Values.backup.url }}{{ end }}
{{- end }}

{{/* Empty if encryption is off. */}}
{{- define "holdfast.encryptionKey" -}}
{{- if .Values.encryption.existingSecret }}/etc/holdfast/encryption/key{{ end }}
{{- with .Values.encryption.kmsKeyArn }}awskms://{{ . }}{{ end }}
{{- end }}

{{/* Empty unless the operator renders the chart. It restarts and scales the servers, and grows their volumes. */}}
{{- define "holdfast.operated" -}}
{{ if eq .Release.Service "holdfast-operator" }}true{{ end }}
{{- end }}

{{- define "holdfast.releaseLabels" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Takes (list ROOT COMPONENT). */}}
{{- define "holdfast.selector" -}}
{{ include "holdfast.releaseLabels" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Selects servers and gateways, but not Redis proxies or the pods of Jobs. */}}
{{- define "holdfast.nodeSelector" -}}
matchLabels: {{- include "holdfast.releaseLabels" . | nindent 2 }}
matchExpressions:
  - {key: app.kubernetes.io/component, operator: In, values: [server, gateway]}
{{- end }}

{{/* Takes (list ROOT NAME_SUFFIX). It ends with the labels, so that the caller can add more. */}}
{{- define "holdfast.metadata" -}}
{{- $root := first . -}}
name: {{ include "holdfast.name" $root }}{{ last . }}
namespace: {{ $root.Release.Namespace | quote }}
labels: {{- include "holdfast.labels" $root | nindent 2 }}
{{- end }}

{{- define "holdfast.labels" -}}
{{ include "holdfast.releaseLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 }}
{{- end }}

{{/* The command that grows the servers' claims to persistence.size. */}}
{{- define "holdfast.growCommand" -}}
{{- $kubectl := print "kubectl -n " .Release.Namespace -}}
{{ $kubectl }} get pvc -o name -l app.kubernetes.io/instance={{ .Release.Name }},app.kubernetes.io/component=server | xargs {{ $kubectl }} patch -p '{"spec":{"resources":{"requests":{"storage":"{{ .Values.persistence.size }}"}}}}'
{{- end }}
