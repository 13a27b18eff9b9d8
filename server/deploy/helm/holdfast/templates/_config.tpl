{{/* The settings that the chart gives every node. */}}
{{- define "holdfast.baseConfig" -}}
{{- $accounts := .Values.auth.serviceAccounts }}
{{- $config := .Values.config | default dict -}}
dir: /var/lib/holdfast
listen: 0.0.0.0
tls:
  dir: /etc/holdfast/tls
  {{- if .Values.tls.certManager.enabled }}
  peer:
    allowed_identities: {{ append (dig "tls" "peer" "allowed_identities" list $config) (include "holdfast.nodeIdentity" .) | toJson }}
  {{- end }}
auth:
  enabled: true
  {{- if .Values.auth.adminTokenSecret }}
  admin_token_file: /etc/holdfast/admin/token
  {{- end }}
  {{- if $accounts.enabled }}
  admins:
    - oidc:k8s:system:serviceaccount:{{ .Release.Namespace }}:{{ include "holdfast.name" . }}-admin
    {{- range dig "auth" "admins" list $config }}
    - {{ toJson . }}
    {{- end }}
  oidc:
    - name: k8s
      issuer: {{ quote $accounts.issuer }}
      audience: {{ quote $accounts.audience }}
      groups_claim: /kubernetes.io/namespace
      {{- if eq $accounts.keysFrom "apiServer" }}
      jwks_url: https://kubernetes.default.svc/openid/v1/jwks
      ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
      bearer_token_file: /var/run/secrets/kubernetes.io/serviceaccount/token
      {{- end }}
    {{- range dig "auth" "oidc" list $config }}
    - {{ toJson . }}
    {{- end }}
  {{- end }}
{{- with include "holdfast.encryptionKey" . }}
encryption: {key: {{ quote . }}}
{{- end }}
{{- end }}

{{/* The time that a node needs to stop if it does not wait for a spare voter. Flushing the log takes up to 5s. */}}
{{- define "holdfast.shutdownSeconds" -}}
{{ add .Values.shutdownDelaySeconds (include "holdfast.seconds" (dig "drain" "10s" (.Values.config | default dict))) 5 }}
{{- end }}

{{- define "holdfast.nodeConfig" -}}
{{- mergeOverwrite (deepCopy (.Values.config | default dict)) (include "holdfast.baseConfig" . | fromYaml) | toYaml }}
{{- end }}

{{/*
A headless Service omits pods that have no address, so three empty pods could see only each other and
create a second cluster. Every name in join must respond before a bootstrap, so it also lists each pod.
*/}}
{{- define "holdfast.serverConfig" -}}
{{- $peers := include "holdfast.peersHost" . }}
{{- $join := list (printf "%s:7481" $peers) }}
{{- range until (int .Values.replicas) }}
{{- $join = append $join (printf "%s-%d.%s:7481" (include "holdfast.name" $) . $peers) }}
{{- end }}
{{- $own := dict "join" $join "bootstrap_expect" .Values.replicas "rejoin" true "autopilot" (dict "min_voters" 3) }}
{{- $_ := set $own "shutdown_wait" (printf "%ds" (sub .Values.terminationGracePeriodSeconds (include "holdfast.shutdownSeconds" .))) }}
{{- with include "holdfast.backupURL" . }}
{{- $_ := set $own "backup" (dict "url" .) }}
{{- end }}
{{- mergeOverwrite $own (include "holdfast.nodeConfig" . | fromYaml) | toYaml }}
{{- end }}

{{/* A gateway's pod has no DNS name, and its own name can be too long for a node. */}}
{{- define "holdfast.gatewayConfig" -}}
{{- $own := dict "gateway" true "name" "gateway" "join" (list (printf "%s:7481" (include "holdfast.peersHost" .))) }}
{{- $_ := set $own "client" (dict "advertise" (printf "https://%s-gateway.%s:7480" (include "holdfast.name" .) (include "holdfast.domain" .))) }}
{{- mergeOverwrite $own (omit (include "holdfast.nodeConfig" . | fromYaml) "backup") | toYaml }}
{{- end }}
