{{- /* Rules that values.schema.json cannot express, or cannot explain. This file renders nothing. */}}
{{- $name := include "holdfast.name" . }}
{{- $config := .Values.config | default dict }}
{{- with .Values }}

{{- if not .image.repository }}
{{- fail "image.repository is required: build the image with `make image`, and push it to your registry" }}
{{- end }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,37}$" $name) }}
{{- fail (printf "the name %q must start with a letter and have at most 38 letters, digits or '-': set fullnameOverride" $name) }}
{{- end }}
{{- if ne (empty .tls.existingSecret) .tls.certManager.enabled }}
{{- fail "set exactly one of tls.existingSecret and tls.certManager.enabled" }}
{{- end }}
{{- if not (or .auth.serviceAccounts.enabled .auth.adminTokenSecret) }}
{{- fail "auth.adminTokenSecret is required if auth.serviceAccounts.enabled is false" }}
{{- end }}
{{- if and .encryption.existingSecret .encryption.kmsKeyArn }}
{{- fail "set at most one of encryption.existingSecret and encryption.kmsKeyArn" }}
{{- end }}
{{- if and .backup.url .backup.existingClaim }}
{{- fail "set at most one of backup.url and backup.existingClaim" }}
{{- end }}
{{- if and (eq .recovery.step "restore") (not (include "holdfast.backupURL" $)) }}
{{- fail "recovery.step=restore requires backup.url or backup.existingClaim" }}
{{- end }}
{{- if ge (int .recovery.ordinal) (int .replicas) }}
{{- fail "recovery.ordinal must be less than replicas" }}
{{- end }}
{{- $shutdown := add .shutdownDelaySeconds (include "holdfast.seconds" (dig "drain" "10s" $config)) 5 }}
{{- if lt (int .terminationGracePeriodSeconds) $shutdown }}
{{- fail (printf "terminationGracePeriodSeconds must be at least %d: shutdownDelaySeconds + config.drain + 5" $shutdown) }}
{{- end }}
{{- if and (include "holdfast.backupURL" $) .backup.restoreCheck.enabled }}
{{- $interval := dig "backup" "interval" "1h" $config }}
{{- if le (int (include "holdfast.seconds" .backup.restoreCheck.maxAge)) (int (include "holdfast.seconds" $interval)) }}
{{- fail (printf "backup.restoreCheck.maxAge must exceed config.backup.interval (%v)" $interval) }}
{{- end }}
{{- end }}
{{- range $field, $resources := dict "resources" .resources "gateways.resources" .gateways.resources }}
{{- range $resource, $limit := ($resources).limits }}
{{- $request := dig "requests" $resource 0 $resources }}
{{- if and $limit (gt (float64 (include "holdfast.quantity" $request)) (float64 (include "holdfast.quantity" $limit))) }}
{{- fail (printf "%s.requests.%s must not exceed its limit (%v)" $field $resource $limit) }}
{{- end }}
{{- if and $limit (eq $resource "memory") (lt (float64 (include "holdfast.quantity" $limit)) (float64 (include "holdfast.quantity" "256Mi"))) }}
{{- fail (printf "%s.limits.memory must be at least 256Mi" $field) }}
{{- end }}
{{- end }}
{{- end }}
{{- if gt (int .gateways.autoscaling.minReplicas) (int .gateways.autoscaling.maxReplicas) }}
{{- fail "gateways.autoscaling.minReplicas must not exceed maxReplicas" }}
{{- end }}
{{- if and .gateways.autoscaling.enabled (not (and .gateways.enabled (dig "resources" "requests" "cpu" "" .gateways))) }}
{{- fail "gateways.autoscaling requires gateways.enabled and gateways.resources.requests.cpu" }}
{{- end }}

{{- $admitsAddresses := not .networkPolicy.enabled }}
{{- range .networkPolicy.clients }}
{{- $admitsAddresses = or $admitsAddresses (hasKey . "ipBlock") }}
{{- end }}
{{- if and (not $admitsAddresses) (or (ne .service.type "ClusterIP") (and .gateways.enabled (ne .gateways.service.type "ClusterIP"))) }}
{{- fail "the network policy would block the clients of a LoadBalancer or NodePort Service: add an ipBlock to networkPolicy.clients" }}
{{- end }}

{{- if .metrics.serviceMonitor.enabled }}
{{- if not (or .metrics.serviceMonitor.clientCertSecret .tls.certManager.enabled (dig "admin" "public_metrics" false $config)) }}
{{- fail "Prometheus has no credential: set metrics.serviceMonitor.clientCertSecret or config.admin.public_metrics" }}
{{- end }}
{{- if and .networkPolicy.enabled (not .networkPolicy.monitoring) }}
{{- fail "the network policy would block Prometheus: add it to networkPolicy.monitoring" }}
{{- end }}
{{- end }}

{{- $variables := list }}
{{- range .extraEnv }}
{{- $variables = append $variables .name }}
{{- end }}
{{- $managed := list "dir" "name" "zone" "gateway" "standby" "bootstrap" "bootstrap_expect" "join" "rejoin" "listen" "client_port" "advertise" "insecure" "encryption" }}
{{- range concat $managed (list "client.listen" "peer.listen" "peer.advertise" "admin.listen" "tls.dir" "auth.enabled" "auth.admin_token" "auth.admin_token_file" "backup.url") }}
{{- $path := splitList "." . }}
{{- $section := $config }}
{{- range initial $path }}
{{- $section = get $section . | default dict }}
{{- end }}
{{- if hasKey $section (last $path) }}
{{- fail (printf "config.%s is managed by the chart; see values.yaml" .) }}
{{- end }}
{{- $variable := printf "HOLDFAST_%s" (upper (join "_" $path)) }}
{{- if has $variable $variables }}
{{- fail (printf "extraEnv: %s is managed by the chart; see values.yaml" $variable) }}
{{- end }}
{{- end }}

{{- /* lookup finds nothing under `helm template`, so it may only reject a change, and never affect the output. */}}
{{- if eq .recovery.step "none" }}
{{- $running := lookup "apps/v1" "StatefulSet" $.Release.Namespace $name | dig "spec" "replicas" 0 | int }}
{{- if le (mul 2 .replicas) $running }}
{{- fail (printf "replicas: going from %d to %d would lose the quorum; go to 5 first, and wait until there are 5 voters" $running (int .replicas)) }}
{{- end }}
{{- if and $.Release.IsInstall (lookup "v1" "ConfigMap" $.Release.Namespace (printf "%s-bootstrapped" $name)) }}
{{- $hasVolume := false }}
{{- range until (int .replicas) }}
{{- $hasVolume = or $hasVolume (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .)) }}
{{- end }}
{{- if not $hasVolume }}
{{- fail (printf "a cluster of this name has lost its volumes: set recovery.step=restore, or delete the ConfigMap %s-bootstrapped to start again with fencing token 1" $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- end }}
