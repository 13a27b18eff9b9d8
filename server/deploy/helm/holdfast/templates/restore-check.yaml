{{- $check := .Values.backup.restoreCheck }}
{{- $url := include "holdfast.backupURL" . }}
{{- if and $url $check.enabled -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "holdfast.metadata" (list . "-restore-check") | nindent 2 }}
  {{- with $check.serviceAccountAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
---
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "holdfast.metadata" (list . "-restore-check") | nindent 2 }}
spec:
  schedule: {{ quote $check.schedule }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 1
      activeDeadlineSeconds: 3600
      template:
        metadata: {{- include "holdfast.podMetadata" (list . "restore-check" dict) | nindent 10 }}
        spec:
          {{- include "holdfast.pod" . | nindent 10 }}
          serviceAccountName: {{ include "holdfast.name" . }}-restore-check
          restartPolicy: Never
          containers:
            - name: holdfast
              args: [backup, verify, {{ quote $url }}, --latest, --max-age={{ $check.maxAge }}, --rehearse]
              {{- include "holdfast.offlineContainer" . | nindent 14 }}
              {{- with .Values.extraEnvFrom }}
              envFrom: {{- toYaml . | nindent 16 }}
              {{- end }}
              volumeMounts:
                {{- include "holdfast.stateMounts" . | nindent 16 }}
                {{- if .Values.backup.existingClaim }}
                - {name: backups, mountPath: {{ $url }}, readOnly: true}
                {{- end }}
          volumes:
            {{- include "holdfast.stateVolumes" . | nindent 12 }}
            {{- with .Values.backup.existingClaim }}
            - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
            {{- end }}
{{- end }}
