{{- if eq .Values.recovery.step "none" -}}
# Checks the settings and the policy with the new image before anything is changed. The ConfigMap is not
# up to date yet, so the pod carries the files in annotations.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "holdfast.metadata" (list . "-config-check") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 900
  template:
    {{- $files := dict "holdfast/config" (include "holdfast.serverConfig" .) "holdfast/policy" (toYaml .Values.policy) }}
    metadata: {{- include "holdfast.podMetadata" (list . "config-check" $files) | nindent 6 }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: Never
      containers:
        - name: holdfast
          args: [config, check, /etc/holdfast/config/server.yaml, --skip-files, --advertise={{ include "holdfast.peersHost" . }}]
          {{- include "holdfast.hookContainer" . | nindent 10 }}
          volumeMounts:
            - {name: config, mountPath: /etc/holdfast/config, readOnly: true}
        {{- if .Values.policy }}
        - name: policy
          args: [policy, check, --file=/etc/holdfast/config/policy.yaml]
          {{- include "holdfast.hookContainer" . | nindent 10 }}
          volumeMounts:
            - {name: config, mountPath: /etc/holdfast/config, readOnly: true}
        {{- end }}
      volumes:
        - name: config
          downwardAPI:
            items:
              - {path: server.yaml, fieldRef: {fieldPath: "metadata.annotations['holdfast/config']"}}
              - {path: policy.yaml, fieldRef: {fieldPath: "metadata.annotations['holdfast/policy']"}}
---
# Waits until the cluster accepts an administrator, and applies the policy if there is one.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "holdfast.metadata" (list . "-setup") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 1200
  template:
    metadata: {{- include "holdfast.podMetadata" (list . "setup" (dict "holdfast/policy" (toYaml .Values.policy))) | nindent 6 }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      serviceAccountName: {{ include "holdfast.name" . }}-admin
      restartPolicy: Never
      containers:
        - name: holdfast
          args:
            - policy
            {{- if .Values.policy }}
            - apply
            - --file=/etc/holdfast/setup/policy.yaml
            - --yes
            {{- else }}
            - get
            {{- end }}
            - --local
            - --endpoints=https://{{ include "holdfast.clientHost" . }}:7480
            - --cacert=/etc/holdfast/setup/ca.crt
            - --auth-token-file=/etc/holdfast/setup/token
            - --timeout=4m
          {{- include "holdfast.hookContainer" . | nindent 10 }}
          volumeMounts:
            - {name: setup, mountPath: /etc/holdfast/setup, readOnly: true}
      volumes:
        - name: setup
          projected:
            defaultMode: 288
            sources:
              - downwardAPI:
                  items:
                    - {path: policy.yaml, fieldRef: {fieldPath: "metadata.annotations['holdfast/policy']"}}
              - secret: {name: {{ include "holdfast.tlsSecret" . | quote }}, items: [{key: ca.crt, path: ca.crt}]}
              {{- if .Values.auth.serviceAccounts.enabled }}
              - serviceAccountToken: {path: token, audience: {{ quote .Values.auth.serviceAccounts.audience }}, expirationSeconds: 600}
              {{- else }}
              - secret: {name: {{ quote .Values.auth.adminTokenSecret }}, items: [{key: token, path: token}]}
              {{- end }}
---
# Created once the cluster works. Servers that start later never create another, even if all volumes are
# empty, because it would grant held locks again. Like the volumes, it remains after an uninstall.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "holdfast.metadata" (list . "-bootstrapped") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation
data:
  HOLDFAST_BOOTSTRAP_EXPECT: "0"
{{- end }}
