{{- /* A service mesh would otherwise infer plain HTTP from the port's name. */}}
{{- $protocols := dict "http" (.Values.tls.enabled | ternary "https" "http") -}}
# Gives each pod its host name. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "quartet.metadata" (list $ (printf "%s-nodes" (include "quartet.name" .)) (dict "app.kubernetes.io/component" "nodes")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "quartet.nodeLabels" . | nindent 4 }}
  ports:
    {{- range $port, $number := .Values.ports }}
    - name: {{ $port }}
      port: {{ $number }}
      targetPort: {{ $port }}
      appProtocol: {{ get $protocols $port | default "tcp" }}
    {{- end }}
---
# For clients. It has only ready pods, and no peer port.
apiVersion: v1
kind: Service
metadata:
  {{- include "quartet.metadata" (list $ (include "quartet.name" .)) | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "quartet.nodeLabels" . | nindent 4 }}
  ports:
    {{- range $port, $number := omit .Values.ports "peer" }}
    - name: {{ $port }}
      port: {{ $number }}
      targetPort: {{ $port }}
      appProtocol: {{ get $protocols $port | default "tcp" }}
    {{- end }}
