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
{{- $shutdown := include "holdfast.shutdownSeconds" $ | int }}
{{- if lt (int .terminationGracePeriodSeconds) $shutdown }}
{{- fail (printf "terminationGracePeriodSeconds must be at least %d: shutdownDelaySeconds + config.drain + 5" $shutdown) }}
{{- end }}
{{- if and (include "holdfast.backupURL" $) .backup.restoreCheck.enabled }}
{{- $interval := dig "backup" "interval" "1h" $config }}
{{- if le (int (include "holdfast.seconds" .backup.restoreCheck.maxAge)) (int (include "holdfast.seconds" $interval)) }}
{{- fail (printf "backup.restoreCheck.maxAge must exceed config.backup.interval (%v)" $interval) }}
{{- end }}
{{- end }}
{{- range $field, $resources := dict "resources" .resources "gateways.resources" .gateways.resources "redisProxy.resources" .redisProxy.resources }}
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

{{- if and .redisProxy.enabled (not (or .redisProxy.tlsSecret .tls.certManager.enabled)) }}
{{- fail "redisProxy.tlsSecret is required without tls.certManager.enabled" }}
{{- end }}
{{- if eq .redisProxy.tlsSecret (include "holdfast.tlsSecret" $) }}
{{- fail "redisProxy.tlsSecret must not be the nodes' Secret, whose key would let a proxy join the cluster" }}
{{- end }}
{{- with .redisProxy.defaultTTL }}
{{- $seconds := include "holdfast.seconds" . | int }}
{{- if or (lt $seconds 1) (gt $seconds 86400) }}
{{- fail "redisProxy.defaultTTL must be from 1s to 24h" }}
{{- end }}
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
{{- $managed := list "dir" "name" "zone" "gateway" "standby" "bootstrap" "bootstrap_expect" "join" "rejoin" "listen" "client_port" "advertise" "insecure" "encryption" "shutdown_wait" }}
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

{{- /* lookup finds nothing under `helm template`, so the output must also be safe without these checks. */}}
{{- $namespace := $.Release.Namespace }}
{{- $kubectl := print "kubectl -n " $namespace }}
{{- $servers := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- $running := dig "spec" "replicas" 0 $servers | int }}
{{- $operated := include "holdfast.operated" $ }}

{{- $persistence := .persistence }}
{{- range empty $operated | ternary (dig "spec" "volumeClaimTemplates" list $servers) list }}
{{- $size := .spec.resources.requests.storage }}
{{- $growth := subf (include "holdfast.quantity" $persistence.size) (include "holdfast.quantity" $size) }}
{{- if lt $growth 0.0 }}
{{- fail (printf "persistence.size: volumes cannot shrink from %s to %s; keep %[1]s" $size $persistence.size) }}
{{- else if gt $growth 0.0 }}
{{- fail (printf "persistence.size: a StatefulSet cannot change from %s to %s. Run these commands, which stop no pod, and repeat the upgrade:\n  %s\n  %s delete statefulset %s --cascade=orphan" $size $persistence.size (include "holdfast.growCommand" $) $kubectl $name) }}
{{- else if ne (dig "spec" "storageClassName" "" .) $persistence.storageClass }}
{{- fail (printf "persistence.storageClass: a StatefulSet cannot change from %q to %q. Run `%s delete statefulset %s --cascade=orphan`, repeat the upgrade, and replace the volumes one at a time" (dig "spec" "storageClassName" "" .) $persistence.storageClass $kubectl $name) }}
{{- end }}
{{- end }}

{{- /* Helm forgets the objects of a failed upgrade, and the pod of a Job prevents the deletion of its volume. */}}
{{- if ne .recovery.step "stop" }}
{{- range (lookup "batch/v1" "Job" $namespace "").items }}
{{- if and (hasPrefix (print $name "-recovery-") .metadata.name) (eq (dig "spec" "template" "metadata" "labels" "app.kubernetes.io/component" "" .) "recovery") (dig "status" "failed" 0 .) }}
{{- fail (printf "the Job %s failed, so do not delete any volume. Read `%s logs job/%[1]s`, run `%[2]s delete job %[1]s`, and repeat the upgrade" .metadata.name $kubectl) }}
{{- end }}
{{- end }}
{{- end }}

{{- if has .recovery.step (list "restore" "recover") }}
{{- $guard := lookup "v1" "ConfigMap" $namespace (print $name "-recovery-guard") }}
{{- if or $running (ne (dig "data" "GUARD_FLAG" "--dry-run=false" $guard) "--dry-run=false") }}
{{- fail (printf "recovery.step=%s would end all sessions and may discard data: upgrade to recovery.step=stop first, or set recovery.step=none to run the nodes" .recovery.step) }}
{{- end }}
{{- range until 7 }}
{{- if lookup "v1" "Pod" $namespace (printf "%s-%d" $name .) }}
{{- fail (printf "the pod %s-%d still exists: wait until it is gone, and repeat the upgrade" $name .) }}
{{- end }}
{{- end }}
{{- $claim := printf "data-%s-%d" $name (int .recovery.ordinal) }}
{{- $volume := lookup "v1" "PersistentVolumeClaim" $namespace $claim }}
{{- if dig "metadata" "deletionTimestamp" "" $volume }}
{{- fail (printf "recovery.ordinal: the claim %s is being deleted; set recovery.step=stop until it is gone, or choose another server" $claim) }}
{{- end }}
{{- if and $servers (not $volume) (eq .recovery.step "recover") }}
{{- fail (printf "recovery.ordinal: the claim %s does not exist; choose a server whose volume has survived, or set recovery.step=restore" $claim) }}
{{- end }}
{{- end }}

{{- if eq .recovery.step "none" }}
{{- if and (not $operated) (le (mul 2 .replicas) $running) }}
{{- fail (printf "replicas: going from %d to %d would lose the quorum; go to 5 first, and wait until there are 5 voters" $running (int .replicas)) }}
{{- end }}
{{- if and $.Release.IsInstall (lookup "v1" "ConfigMap" $.Release.Namespace (printf "%s-bootstrapped" $name)) }}
{{- $hasVolume := false }}
{{- range until (int .replicas) }}
{{- $hasVolume = or $hasVolume (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .)) }}
{{- end }}
{{- if not $hasVolume }}
{{- fail (printf "a cluster of this name has lost its volumes: set recovery.step=stop and then restore, or delete the ConfigMap %s-bootstrapped to start an empty cluster" $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- end }}
