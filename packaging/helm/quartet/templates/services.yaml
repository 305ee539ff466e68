# Gives each pod its host name. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quartet.name" . }}-nodes
  labels:
    {{- include "quartet.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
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
    {{- end }}
---
# For clients. It has only ready pods, and no peer port.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quartet.name" . }}
  labels:
    {{- include "quartet.labels" . | nindent 4 }}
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
    {{- end }}
