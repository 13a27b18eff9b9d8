{{- $name := include "holdfast.name" . }}
{{- $selector := include "holdfast.selector" (list . "server") }}
{{- /* Scaling must not restart the remaining servers, which are all needed for a quorum at that time. */}}
{{- $checksum := omit (include "holdfast.serverConfig" . | fromYaml) "join" "bootstrap_expect" | toYaml | sha256sum -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "holdfast.metadata" (list . "") | nindent 2 }}
spec:
  replicas: {{ eq .Values.recovery.step "none" | ternary .Values.replicas 0 }}
  serviceName: {{ $name }}-peers
  # No pod is ready without a quorum, so they must start together. Updates still replace one at a time.
  podManagementPolicy: Parallel
  {{- if include "holdfast.operated" . }}
  updateStrategy: {type: OnDelete}
  {{- else }}
  # Without a partition, a pod that is deleted out of turn would return with the old revision.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- end }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata: {{- include "holdfast.podMetadata" (list . "server" (dict "checksum/config" $checksum)) | nindent 6 }}
    spec:
      {{- include "holdfast.nodePod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      affinity:
        podAntiAffinity:
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (fromYaml $selector)) }}
          {{- if eq .Values.spread.hosts "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: {{- list $term | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{- toYaml $term | nindent 16 }}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          {{- if eq .Values.spread.zones "required" }}
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          {{- else }}
          whenUnsatisfiable: ScheduleAnyway
          {{- end }}
          labelSelector:
            matchLabels: {{- $selector | nindent 14 }}
      containers:
        - name: holdfast
          args:
            - server
            - --config=/etc/holdfast/config/server.yaml
            - --name=$(POD_NAME)
            - --advertise=$(POD_NAME).{{ include "holdfast.peersHost" . }}
          {{- include "holdfast.nodeContainer" . | nindent 10 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            {{- include "holdfast.nodeEnv" . | nindent 12 }}
          envFrom:
            - configMapRef: {name: {{ $name }}-bootstrapped, optional: true}
            {{- with .Values.extraEnvFrom }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          volumeMounts:
            {{- include "holdfast.nodeMounts" . | nindent 12 }}
            {{- if .Values.backup.existingClaim }}
            - {name: backups, mountPath: {{ include "holdfast.backupURL" . }}}
            {{- end }}
      volumes:
        {{- include "holdfast.nodeVolumes" . | nindent 8 }}
        {{- with .Values.backup.existingClaim }}
        - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec: {{- include "holdfast.claimSpec" . | nindent 8 }}
