{{- if .Values.tls.certManager.enabled }}
{{- $name := include "holdfast.name" . }}
{{- $settings := .Values.tls.certManager }}
{{- $issuer := $settings.issuerRef | default (dict "name" (print $name "-ca")) -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "holdfast.metadata" (list . "") | nindent 2 }}
spec:
  secretName: {{ include "holdfast.tlsSecret" . }}
  issuerRef: {{ toJson $issuer }}
  commonName: {{ $name }}
  duration: {{ $settings.duration }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  usages: [digital signature, server auth, client auth]
  uris: [{{ include "holdfast.nodeIdentity" . | quote }}]
  dnsNames:
    - localhost
    - "*.{{ include "holdfast.peersHost" . }}"
    {{- range list $name (print $name "-gateway") }}
    - {{ . }}
    - {{ . }}.{{ $.Release.Namespace }}
    - {{ . }}.{{ $.Release.Namespace }}.svc
    - {{ . }}.{{ include "holdfast.domain" $ }}
    {{- end }}
    {{- range $settings.dnsNames }}
    - {{ quote . }}
    {{- end }}
{{- if and .Values.metrics.serviceMonitor.enabled (not .Values.metrics.serviceMonitor.clientCertSecret) }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "holdfast.metadata" (list . "-prometheus") | nindent 2 }}
spec:
  secretName: {{ $name }}-prometheus
  issuerRef: {{ toJson $issuer }}
  commonName: prometheus
  duration: {{ $settings.duration }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  usages: [digital signature, client auth]
{{- end }}
{{- if and .Values.redisProxy.enabled (not .Values.redisProxy.tlsSecret) }}
{{- $proxy := print $name "-redis-proxy" }}
---
# Without client auth, this certificate can act neither as a node nor as a principal.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "holdfast.metadata" (list . "-redis-proxy") | nindent 2 }}
spec:
  secretName: {{ $proxy }}-tls
  issuerRef: {{ toJson $issuer }}
  commonName: {{ $proxy }}
  duration: {{ $settings.duration }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  usages: [digital signature, server auth]
  dnsNames:
    - {{ $proxy }}
    - {{ $proxy }}.{{ .Release.Namespace }}
    - {{ $proxy }}.{{ .Release.Namespace }}.svc
    - {{ $proxy }}.{{ include "holdfast.domain" . }}
{{- end }}
{{- if not $settings.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{- include "holdfast.metadata" (list . "-self-signed") | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "holdfast.metadata" (list . "-ca") | nindent 2 }}
spec:
  secretName: {{ $name }}-ca
  issuerRef: {name: {{ $name }}-self-signed}
  commonName: {{ $name }} CA
  isCA: true
  duration: 87600h
  # A new key would invalidate the copies of ca.crt that nodes and clients have.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{- include "holdfast.metadata" (list . "-ca") | nindent 2 }}
spec:
  ca: {secretName: {{ $name }}-ca}
{{- end }}
{{- end }}
