{{- if .Values.serviceMonitor.enabled }}
{{- $name := include "quartet.name" . }}
{{- $login := .Values.serviceMonitor.existingSecret }}
{{- if not $login }}
# A ServiceMonitor can read a user name only from a Secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-metrics
  labels:
    {{- include "quartet.labels" . | nindent 4 }}
data:
  username: {{ b64enc "default" }}
---
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "quartet.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  jobLabel: app.kubernetes.io/name
  # The headless Service, which also lists pods that are not ready.
  selector:
    matchLabels:
      {{- include "quartet.instanceLabels" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      basicAuth:
        username:
          name: {{ $login | default (printf "%s-metrics" $name) }}
          key: username
        password:
          name: {{ $login | default (include "quartet.authSecret" .) }}
          key: password
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
        ca:
          secret:
            name: {{ include "quartet.tlsSecret" . }}
            key: ca.crt
      {{- end }}
      relabelings:
        # The alerts and the dashboard use this label to separate clusters.
        - action: replace
          targetLabel: cluster
          replacement: {{ .Release.Namespace }}/{{ $name }}
        # A pod keeps its name across restarts, but not its address.
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
