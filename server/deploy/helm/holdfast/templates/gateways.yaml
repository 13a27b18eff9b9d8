{{- if and .Values.gateways.enabled (eq .Values.recovery.step "none") }}
{{- $selector := include "holdfast.selector" (list . "gateway") }}
{{- $autoscaling := .Values.gateways.autoscaling }}
{{- $checksum := include "holdfast.gatewayConfig" . | sha256sum -}}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "holdfast.metadata" (list . "-gateway") | nindent 2 }}
spec:
  {{- if not $autoscaling.enabled }}
  replicas: {{ .Values.gateways.replicas }}
  {{- end }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata: {{- include "holdfast.podMetadata" (list . "gateway" (dict "checksum/config" $checksum)) | nindent 6 }}
    spec:
      {{- include "holdfast.nodePod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ include "holdfast.shutdownSeconds" . }}
      containers:
        - name: holdfast
          args:
            - server
            - --config=/etc/holdfast/config/gateway.yaml
            - --advertise=$(POD_IP)
          {{- include "holdfast.nodeContainer" . | nindent 10 }}
          resources: {{- toYaml .Values.gateways.resources | nindent 12 }}
          env:
            - name: POD_IP
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            {{- include "holdfast.nodeEnv" . | nindent 12 }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts: {{- include "holdfast.nodeMounts" . | nindent 12 }}
      volumes:
        - {name: data, emptyDir: {}}
        {{- include "holdfast.nodeVolumes" . | nindent 8 }}
{{- if $autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{- include "holdfast.metadata" (list . "-gateway") | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ include "holdfast.name" . }}-gateway}
  minReplicas: {{ $autoscaling.minReplicas }}
  maxReplicas: {{ $autoscaling.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: {{ $autoscaling.targetCPUUtilizationPercentage }}}
  # The leader sends a snapshot to each new gateway, and a gateway that stops disconnects its clients.
  behavior:
    scaleUp:
      policies: [{type: Pods, value: 1, periodSeconds: 60}]
    scaleDown:
      policies: [{type: Pods, value: 1, periodSeconds: 120}]
{{- end }}
{{- end }}
