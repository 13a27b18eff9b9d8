{{- if .Values.redisProxy.enabled }}
{{- $name := include "holdfast.name" . }}
{{- $proxy := .Values.redisProxy }}
{{- $selector := include "holdfast.selector" (list . "redis-proxy") }}
{{- /* The first three servers give fast failover. The Service covers the others without a restart on scaling. */}}
{{- $endpoints := list }}
{{- range until 3 }}
{{- $endpoints = append $endpoints (printf "https://%s-%d.%s:7480" $name . (include "holdfast.peersHost" $)) }}
{{- end }}
{{- $endpoints = append $endpoints (printf "https://%s:7480" (include "holdfast.clientHost" .)) -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "holdfast.metadata" (list . "-redis-proxy") | nindent 2 }}
    app.kubernetes.io/component: redis-proxy
spec:
  # Each proxy has its own script cache, and a client may send SCRIPT LOAD and EVALSHA on different connections.
  sessionAffinity: ClientIP
  selector: {{- $selector | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis, appProtocol: tls}
    - {name: admin, port: 7482, targetPort: admin, appProtocol: http}
{{- if eq .Values.recovery.step "none" }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "holdfast.metadata" (list . "-redis-proxy") | nindent 2 }}
spec:
  replicas: {{ $proxy.replicas }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata: {{- include "holdfast.podMetadata" (list . "redis-proxy" dict) | nindent 6 }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      {{- /* A command in progress has 10s to finish. */}}
      terminationGracePeriodSeconds: {{ add .Values.shutdownDelaySeconds 15 }}
      containers:
        - name: holdfast
          args:
            - redis-proxy
            - --listen=0.0.0.0:6379
            - --admin-listen=0.0.0.0:7482
            - --tls-cert-file=/etc/holdfast/tls/tls.crt
            - --tls-key-file=/etc/holdfast/tls/tls.key
            - --endpoints={{ join "," $endpoints }}
            - --cacert=/etc/holdfast/tls/ca.crt
            - --namespace={{ $proxy.namespace }}
            - --output={{ dig "log" "format" "text" (.Values.config | default dict) }}
            {{- with $proxy.defaultTTL }}
            - --default-ttl={{ . }}
            {{- end }}
          {{- include "holdfast.container" . | nindent 10 }}
          resources: {{- toYaml $proxy.resources | nindent 12 }}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: admin, containerPort: 7482}
          {{- /* /healthz does not depend on the cluster, so clients get an error reply during an outage. */}}
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          lifecycle:
            preStop:
              sleep: {seconds: {{ .Values.shutdownDelaySeconds }}}
          volumeMounts:
            - {name: tls, mountPath: /etc/holdfast/tls, readOnly: true}
      volumes:
        {{- /* Only the CA comes from the nodes' Secret. With their key, a proxy could join the cluster. */}}
        - name: tls
          projected:
            defaultMode: 288
            sources:
              - secret: {name: {{ include "holdfast.tlsSecret" . | quote }}, items: [{key: ca.crt, path: ca.crt}]}
              - secret:
                  name: {{ $proxy.tlsSecret | default (print $name "-redis-proxy-tls") | quote }}
                  items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
{{- end }}
{{- end }}
