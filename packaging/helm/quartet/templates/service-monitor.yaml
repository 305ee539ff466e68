{{- if .Values.serviceMonitor.enabled }}
{{- $name := include "quartet.name" . }}
{{- $login := .Values.serviceMonitor.existingSecret }}
{{- $user := include "quartet.metricsUser" . }}
{{- if not $login }}
# A ServiceMonitor can read a user name only from a Secret.
apiVersion: v1
kind: Secret
metadata:
  {{- include "quartet.metadata" (list $ (printf "%s-metrics" $name)) | nindent 2 }}
data:
  username: {{ b64enc $user }}
---
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "quartet.metadata" (list $ $name .Values.serviceMonitor.labels) | nindent 2 }}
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
          key: {{ and (not $login) (eq $user "metrics") | ternary "metrics-password" "password" }}
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ .Values.tls.serverName | default (printf "%s.%s.svc.%s" $name .Release.Namespace .Values.clusterDomain) }}
        {{- if include "quartet.hasCA" . }}
        ca:
          secret:
            name: {{ include "quartet.tlsSecret" . }}
            key: ca.crt
        {{- end }}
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
