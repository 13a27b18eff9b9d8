{{- $recovery := .Values.recovery }}
{{- $name := include "holdfast.name" . }}
{{- $restore := eq $recovery.step "restore" }}
{{- $pod := printf "%s-%d" $name (int $recovery.ordinal) }}
{{- $backupClaim := and $restore .Values.backup.existingClaim -}}
# Only an upgrade to the step "stop" lets the Job write, and only until the nodes start again or the release
# is rolled back. This is a hook, so that a rollback cannot bring back an earlier value, and it is not kept
# on a volume, which could be replaced.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "holdfast.metadata" (list . "-recovery-guard") | nindent 2 }}
  annotations:
    helm.sh/hook-delete-policy: before-hook-creation
{{- if eq $recovery.step "stop" }}
    helm.sh/hook: post-install,post-upgrade
data: {GUARD_FLAG: --dry-run=false}
{{- else if eq $recovery.step "none" }}
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
# The Job fails, and prints this value.
data: {GUARD_FLAG: "--dry-run=the nodes have run since the last stop: set recovery.step=stop first"}
{{- else }}
    helm.sh/hook: pre-rollback
# The Job does nothing. Even a dry run could fail, and the rollback with it.
data: {GUARD_FLAG: --help}
{{- end }}
{{- /* Helm cannot adopt a claim that the StatefulSet created. Tools without lookup can. */}}
{{- if and $restore (not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (print "data-" $pod))) }}
---
# The StatefulSet uses this claim when it starts again, so it must outlive this step.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $pod }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "holdfast.selector" (list . "server") | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
spec: {{- include "holdfast.claimSpec" . | nindent 2 }}
{{- end }}
{{- if or $restore (eq $recovery.step "recover") }}
---
# Applies to a new installation, which has no guard yet.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "holdfast.metadata" (list . "-recovery-default") | nindent 2 }}
data: {GUARD_FLAG: --dry-run=false}
---
# The name depends on the arguments, so the Job runs once for each set of them.
apiVersion: batch/v1
kind: Job
metadata: {{- include "holdfast.metadata" (list . (print "-recovery-" (toJson $recovery | sha256sum | trunc 8))) | nindent 2 }}
spec:
  backoffLimit: 0
  template:
    metadata: {{- include "holdfast.podMetadata" (list . "recovery" dict) | nindent 6 }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      serviceAccountName: {{ include "holdfast.serviceAccount" . }}
      automountServiceAccountToken: false
      restartPolicy: Never
      containers:
        - name: holdfast
          {{- $command := $restore | ternary (list "backup" "restore" (include "holdfast.backupURL" .) "--move-aside" (print "--name=" $pod)) (list "cluster" "recover") }}
          args: {{ concat $command (list "--dir=/var/lib/holdfast" "$(GUARD_FLAG)") ($recovery.args | default list) | toJson }}
          {{- include "holdfast.offlineContainer" . | nindent 10 }}
          envFrom:
            {{- with .Values.extraEnvFrom }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
            - configMapRef: {name: {{ $name }}-recovery-default}
            - configMapRef: {name: {{ $name }}-recovery-guard, optional: true}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            {{- include "holdfast.stateMounts" . | nindent 12 }}
            {{- if $backupClaim }}
            - {name: backups, mountPath: {{ include "holdfast.backupURL" . }}}
            {{- end }}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data-{{ $pod }}}}
        {{- include "holdfast.stateVolumes" . | nindent 8 }}
        {{- with $backupClaim }}
        - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
        {{- end }}
{{- end }}
