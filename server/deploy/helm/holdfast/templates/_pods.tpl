{{/* Takes (list ROOT COMPONENT ANNOTATIONS). */}}
{{- define "holdfast.podMetadata" -}}
{{- $values := (first .).Values -}}
labels: {{- merge (include "holdfast.selector" (initial .) | fromYaml) ($values.podLabels | default dict) | toYaml | nindent 2 }}
{{- with merge (last .) ($values.podAnnotations | default dict) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Fields of every pod. Service links would add variables with the prefix of the server's settings. */}}
{{- define "holdfast.pod" -}}
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{/* Fields of every container. */}}
{{- define "holdfast.container" -}}
{{- $image := .Values.image -}}
image: "{{ $image.repository }}{{ with $image.digest }}@{{ . }}{{ else }}:{{ $image.tag | default .Chart.AppVersion }}{{ end }}"
imagePullPolicy: {{ $image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* Fields of the pods of servers and gateways. The token serves only to fetch the signing keys. */}}
{{- define "holdfast.nodePod" -}}
{{ include "holdfast.pod" . }}
serviceAccountName: {{ include "holdfast.serviceAccount" . }}
automountServiceAccountToken: {{ and .Values.auth.serviceAccounts.enabled (eq .Values.auth.serviceAccounts.keysFrom "apiServer") }}
{{- end }}

{{/*
Fields of the containers of servers and gateways. /healthz succeeds while a node loads its data and while
there is no quorum, so neither causes a restart. A node that fails it is hung, and gets no time to wait for
a spare voter. The kubelet does not verify certificates.
*/}}
{{- define "holdfast.nodeContainer" -}}
{{ include "holdfast.container" . }}
ports:
  - {name: client, containerPort: 7480}
  - {name: peer, containerPort: 7481}
  - {name: admin, containerPort: 7482}
livenessProbe:
  httpGet: {path: /healthz, port: admin, scheme: HTTPS}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
  terminationGracePeriodSeconds: {{ include "holdfast.shutdownSeconds" . }}
readinessProbe:
  httpGet: {path: /readyz, port: admin, scheme: HTTPS}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 3
lifecycle:
  preStop:
    sleep: {seconds: {{ .Values.shutdownDelaySeconds }}}
{{- end }}

{{/* The zone is empty unless Kubernetes copies it to the pod. */}}
{{- define "holdfast.nodeEnv" -}}
- name: HOLDFAST_ZONE
  valueFrom:
    fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/*
Volumes of every pod that reads the replicated state. The files of a Secret belong to root and to fsGroup,
so their mode is 0440 (288). No mount uses subPath, which would prevent the kubelet from updating it.
*/}}
{{- define "holdfast.stateVolumes" -}}
- {name: tmp, emptyDir: {}}
{{- with .Values.encryption.existingSecret }}
- name: encryption
  secret: {secretName: {{ quote . }}, defaultMode: 288, items: [{key: key, path: key}]}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "holdfast.stateMounts" -}}
- {name: tmp, mountPath: /tmp}
{{- if .Values.encryption.existingSecret }}
- {name: encryption, mountPath: /etc/holdfast/encryption, readOnly: true}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "holdfast.nodeVolumes" -}}
- name: config
  configMap: {name: {{ include "holdfast.name" . }}}
- name: tls
  secret: {secretName: {{ include "holdfast.tlsSecret" . | quote }}, defaultMode: 288}
{{- with .Values.auth.adminTokenSecret }}
- name: admin
  secret: {secretName: {{ quote . }}, defaultMode: 288, items: [{key: token, path: token}]}
{{- end }}
{{ include "holdfast.stateVolumes" . }}
{{- end }}

{{- define "holdfast.nodeMounts" -}}
- {name: data, mountPath: /var/lib/holdfast}
- {name: config, mountPath: /etc/holdfast/config, readOnly: true}
- {name: tls, mountPath: /etc/holdfast/tls, readOnly: true}
{{- if .Values.auth.adminTokenSecret }}
- {name: admin, mountPath: /etc/holdfast/admin, readOnly: true}
{{- end }}
{{ include "holdfast.stateMounts" . }}
{{- end }}

{{/* Fields of the containers that load the state without running a member. */}}
{{- define "holdfast.offlineContainer" -}}
{{ include "holdfast.container" . }}
resources: {{- toYaml .Values.resources | nindent 2 }}
env:
  - {name: HOLDFAST_ENCRYPTION_KEY, value: {{ include "holdfast.encryptionKey" . | quote }}}
  {{- with .Values.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{- define "holdfast.hookContainer" -}}
{{ include "holdfast.container" . }}
resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 128Mi}
{{- end }}

{{- define "holdfast.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.persistence.storageClass }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ .Values.persistence.size }}}
{{- end }}
